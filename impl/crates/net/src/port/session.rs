//! The sans-I/O protocol of one connection: bytes in; frames, the peer's identity and bytes out.
//!
//! A session is a plain struct that is given the time, so production wraps it in a task and a
//! simulation calls it directly. It decides who the other end is (`roadstead_spec::wire`'s
//! negotiation), which frames it may send, and when a silent one times out. Its output does not
//! depend on how the bytes were split into reads.

use super::{
    Frame,
    event::PeerIdentity,
    silence::{Due, Silence},
};
use crate::access::{Senders, senders};
use bytes::{Buf, BytesMut};
use roadstead_base::close::CloseReason;
use roadstead_spec::{
    GroupId, NodeId,
    watermark::{Pair, Watermark},
    wire::{
        ExtendedHeader, FEATURE_PIECES, FrameSpan, Header, Lane, LegacyRequest, Limits,
        MessageType, Version, WireError, announced_frame, batched, bytes_wanted, encode_alive,
        negotiation::{
            Acceptor, Dialer, Greeting, Identity, Known, Link, Local, Recollection, Refusal, Target,
        },
        next_frame,
    },
};
use std::time::Duration;

/// A frame that has begun must bring this much more, or its end, within the read timeout: one byte
/// now and then is no progress.
pub const PROGRESS_BYTES_MIN: usize = 4096;

/// What bounds a session.
#[derive(Clone, Copy, Debug)]
pub struct SessionLimits {
    /// Sizes of clients' frames. Between nodes the protocol's own limits hold.
    pub client_frames: Limits,
    /// How long the negotiation may take.
    pub handshake: Duration,
    /// How long a begun frame may stall.
    pub read: Duration,
    /// How long a peer that sends keepalives may be silent.
    pub silence: Duration,
}

/// Who is at the other end, once that is settled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remote {
    /// A peer.
    Node {
        /// Its node id.
        peer: NodeId,
        /// What a version 1 peer says about itself; `None` for a legacy peer.
        identity: Option<PeerIdentity>,
        /// The header version while the connection is open.
        version: Version,
        /// What the connection is for; [`Lane::Control`] with a peer that has one connection for
        /// everything.
        lane: Lane,
    },
    /// A client: a native one, always of version 1, or somebody with version 0 who is no peer.
    Client,
}

/// What one call brought about. To be carried out in this order.
#[derive(Debug, Default)]
pub struct Turn {
    /// Bytes to send, also the reason of a refusal.
    pub write: Vec<u8>,
    /// The other end is settled now: before any frame of it.
    pub opened: Option<Remote>,
    /// The last watermark that the peer reported among these frames.
    pub watermark: Option<(NodeId, Watermark)>,
    /// Whole frames, in the order of the wire. Each message of a batch appears as a frame.
    pub frames: Vec<Frame>,
    /// The connection is to be closed, once `write` is written.
    pub close: Option<CloseReason>,
}

/// One connection's protocol state.
#[derive(Debug)]
pub struct Session {
    phase: Phase,
    local: Local,
    /// Those of this end's hello.
    watermarks: Option<Pair>,
    limits: SessionLimits,
    /// End of the negotiation's time.
    introduce_by: Duration,
    partial: Option<Partial>,
    /// Bytes still to come of a client's request that is too large: they are dropped as they come.
    unwanted: usize,
    /// With a peer that sends keepalives.
    silence: Option<Silence>,
    /// With a client that takes large answers so.
    takes_pieces: bool,
    /// Reused from read to read.
    spans: Vec<FrameSpan>,
}

#[derive(Debug)]
enum Phase {
    Accepting(Acceptor),
    Dialing { dialer: Dialer, peer: NodeId },
    Open(Rule),
    Over,
}

/// Which frames may come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    /// Version 1, dialled by the peer: whatever it says.
    FromNode(NodeId),
    /// Version 1, dialled by us: keepalives. The peer answers on its own connection.
    ToNode(NodeId),
    /// Version 1, dialled by a client: requests.
    FromClient,
    /// Version 0, dialled by somebody whose first frame will say who.
    FromLegacyUnidentified,
    /// Version 0, dialled by the peer: requests.
    FromLegacy(NodeId),
    /// Version 0, dialled by somebody who is no peer and says this number; 0: a client.
    FromLegacyVisitor(i32),
    /// Version 0, dialled by us: answers.
    ToLegacy(NodeId),
}

/// A frame that has begun.
#[derive(Clone, Copy, Debug)]
struct Partial {
    since: Duration,
    bytes: usize,
}

impl Session {
    /// A session for a connection that was accepted at `now`. `local` is a node.
    pub const fn accept(now: Duration, local: Local, limits: SessionLimits) -> Self {
        Self::new(now, Phase::Accepting(Acceptor::new(local)), local, limits)
    }

    /// A session for a connection to `peer`, established at `now`, and what it begins with. The
    /// features of `local` say for which lane it is. `known` is what is remembered of the peer;
    /// `nonce` is drawn for this connection.
    pub fn dial(
        now: Duration,
        local: impl Into<Greeting>,
        limits: SessionLimits,
        peer: NodeId,
        known: Known,
        nonce: u64,
    ) -> (Self, Turn) {
        Self::dial_from(None, now, local, limits, (peer, known), nonce)
    }

    /// The same of a node at `address`, which also tells the peer what it remembers of it.
    pub fn dial_from(
        address: Option<roadstead_spec::wire::body::Address>,
        now: Duration,
        local: impl Into<Greeting>,
        limits: SessionLimits,
        (peer, known): (NodeId, Known),
        nonce: u64,
    ) -> (Self, Turn) {
        let mut turn = Turn::default();
        let Greeting { local, watermarks, .. } = local.into();
        let (store, start) =
            if let Known::Peer { store, start } = known { (store, start) } else { (None, None) };
        let recollection = store.zip(address).map(|(store, address)| Recollection {
            store,
            start: start.unwrap_or_default(),
            address,
        });
        let target = Target { node: Some(peer), store, start };
        let dialer = Dialer::start_with_watermarks(
            watermarks,
            recollection.as_ref(),
            local.into(),
            target,
            nonce,
            &mut turn.write,
        );
        let mut session = Self::new(now, Phase::Dialing { dialer, peer }, local, limits);
        session.watermarks = watermarks;
        session.settle_dialer(now, &mut turn);
        (session, turn)
    }

    const fn new(now: Duration, phase: Phase, local: Local, limits: SessionLimits) -> Self {
        let introduce_by = now.saturating_add(limits.handshake);
        Self {
            phase,
            local,
            limits,
            introduce_by,
            watermarks: None,
            partial: None,
            unwanted: 0,
            silence: None,
            takes_pieces: false,
            spans: Vec::new(),
        }
    }

    /// Takes everything whole out of `buffer`, which holds all that has come and was not taken yet.
    ///
    /// `known` tells of a node id whether it is a peer, and which data folder it had before.
    pub fn on_bytes(
        &mut self,
        now: Duration,
        buffer: &mut BytesMut,
        known: impl Fn(NodeId) -> Known,
    ) -> Turn {
        let mut turn = Turn::default();
        let had = buffer.len();
        self.negotiate(now, buffer, &known, &mut turn);
        if let Some(silence) = &mut self.silence {
            silence.heard(now);
        }
        if turn.close.is_none()
            && let Phase::Open(rule) = self.phase
            && let Err(reason) = self.take_frames(rule, buffer, &known, &mut turn)
        {
            turn.close = Some(reason);
        }
        self.note_progress(now, had, buffer.len());
        if turn.close.is_some() {
            self.phase = Phase::Over;
        }
        turn
    }

    /// An accepted connection whose offer is not answered yet is answered as `local`.
    pub fn answer_as(&mut self, local: impl Into<Greeting>) {
        let Greeting { local, watermarks, .. } = local.into();
        if let Phase::Accepting(acceptor @ Acceptor::Listening { .. }) = &mut self.phase {
            (*acceptor, self.local, self.watermarks) = (Acceptor::new(local), local, watermarks);
        }
    }

    /// In which start of its data folder this node introduces itself.
    pub const fn boot(&self) -> u64 {
        self.local.boot
    }

    /// Whether the other end is a client that takes large answers in pieces.
    pub const fn takes_pieces(&self) -> bool {
        self.takes_pieces
    }

    /// When to call [`Self::on_timer`] unless bytes come first.
    pub fn deadline(&self) -> Option<Duration> {
        match self.phase {
            Phase::Accepting(_) | Phase::Dialing { .. } => Some(self.introduce_by),
            Phase::Open(Rule::FromLegacyUnidentified) => Some(self.introduce_by),
            Phase::Open(_) => {
                self.read_by().into_iter().chain(self.silence.as_ref().map(Silence::deadline)).min()
            }
            Phase::Over => None,
        }
    }

    /// Until when the frame that has begun must go on.
    fn read_by(&self) -> Option<Duration> {
        self.partial.map(|partial| partial.since.saturating_add(self.limits.read))
    }

    /// Does what is due by now: sends a keepalive, or closes.
    pub fn on_timer(&mut self, now: Duration) -> Turn {
        let mut turn = Turn::default();
        if self.deadline().is_none_or(|deadline| now < deadline) {
            return turn;
        }
        turn.close = match self.phase {
            Phase::Open(rule) if rule != Rule::FromLegacyUnidentified => {
                if self.read_by().is_some_and(|by| by <= now) {
                    Some(CloseReason::ReadTimeout)
                } else {
                    self.keep_alive(now, &mut turn.write)
                }
            }
            _ => Some(CloseReason::HandshakeTimeout),
        };
        if turn.close.is_some() {
            self.phase = Phase::Over;
        }
        turn
    }

    /// The keepalive timers, if the other end is a peer that sends keepalives.
    pub(super) const fn silence(&mut self) -> Option<&mut Silence> {
        self.silence.as_mut()
    }

    /// When our next keepalive is due, also while nothing is read.
    pub fn speak_at(&self) -> Option<Duration> {
        self.silence.as_ref().map(Silence::speak_at)
    }

    /// The node takes nothing more for now, so nothing is read: the other end's silence means
    /// nothing, but it must hear from us. Returns bytes to send.
    pub fn on_wait(&mut self, now: Duration) -> Vec<u8> {
        let mut write = Vec::new();
        if let Some(silence) = &mut self.silence {
            silence.heard(now);
            self.keep_alive(now, &mut write);
        }
        write
    }

    fn keep_alive(&mut self, now: Duration, write: &mut Vec<u8>) -> Option<CloseReason> {
        let (Phase::Open(Rule::FromNode(peer) | Rule::ToNode(peer)), Some(silence)) =
            (&self.phase, &mut self.silence)
        else {
            return None;
        };
        match silence.due(now)? {
            Due::Close(limit) => Some(CloseReason::Silent(limit)),
            Due::Speak => encode_alive(self.local.node, *peer, write).err().map(CloseReason::from),
        }
    }

    /// Bytes that the frame at the front of `buffer` still lacks: 0 if it does not even have a
    /// header.
    pub fn bytes_lacking(&self, buffer: &[u8]) -> usize {
        let Phase::Open(rule) = self.phase else { return 0 };
        bytes_wanted(rule.version(), buffer, &self.limits_of(rule))
            .map_or(0, |wanted| wanted.saturating_sub(buffer.len()))
    }

    /// The group of the native client's request that begins at the front of `buffer`.
    pub(crate) fn group_asked(&self, buffer: &[u8]) -> Option<GroupId> {
        let Phase::Open(rule @ Rule::FromClient) = self.phase else { return None };
        match announced_frame(rule.version(), buffer, &self.limits_of(rule)).ok()??.header {
            Header::Extended(header) => Some(header.group),
            Header::LegacyRequest(_) | Header::LegacyResponse(_) => None,
        }
    }

    fn negotiate(
        &mut self,
        now: Duration,
        buffer: &mut BytesMut,
        known: &impl Fn(NodeId) -> Known,
        turn: &mut Turn,
    ) {
        match &mut self.phase {
            Phase::Accepting(acceptor) => {
                let consumed = acceptor.receive_with_watermarks(
                    self.watermarks,
                    buffer,
                    known,
                    &mut turn.write,
                );
                buffer.advance(consumed.min(buffer.len()));
                self.settle_acceptor(now, turn);
            }
            Phase::Dialing { dialer, peer } => {
                dialer.update(known(*peer));
                let consumed = dialer.receive_with_watermarks(self.watermarks, buffer);
                buffer.advance(consumed.min(buffer.len()));
                self.settle_dialer(now, turn);
            }
            Phase::Open(_) | Phase::Over => {}
        }
    }

    fn settle_acceptor(&mut self, now: Duration, turn: &mut Turn) {
        let Phase::Accepting(Acceptor::Done(outcome)) = &self.phase else { return };
        let rule = match outcome {
            Err(refusal) => return turn.close = Some(refusal.clone().into()),
            Ok(Link::Node(identity)) => {
                let lane = Lane::of_features(identity.features);
                turn.opened = Some(Remote::Node {
                    peer: identity.node,
                    identity: Some(identity.into()),
                    version: Version::Extended,
                    lane,
                });
                self.silence = Some(Silence::new(now, self.limits.silence, false));
                Rule::FromNode(identity.node)
            }
            Ok(Link::Client { features, .. }) => {
                self.takes_pieces = features & FEATURE_PIECES != 0;
                turn.opened = Some(Remote::Client);
                Rule::FromClient
            }
            Ok(Link::Legacy) => Rule::FromLegacyUnidentified,
        };
        self.phase = Phase::Open(rule);
    }

    fn settle_dialer(&mut self, now: Duration, turn: &mut Turn) {
        let Phase::Dialing { dialer: Dialer::Done(outcome), peer } = &self.phase else { return };
        let peer = *peer;
        let lane = Lane::of_features(self.local.features);
        let (rule, identity, version) = match outcome {
            Err(refusal) => return turn.close = Some(refusal.clone().into()),
            Ok(Link::Legacy) if lane == Lane::Bulk => {
                return turn.close = Some(
                    Refusal::Contradiction(
                        "the peer no longer offers a separate connection for bulk data",
                    )
                    .into(),
                );
            }
            Ok(Link::Node(identity)) => {
                self.silence = Some(Silence::new(now, self.limits.silence, true));
                (Rule::ToNode(peer), Some(identity.into()), Version::Extended)
            }
            Ok(Link::Legacy) => (Rule::ToLegacy(peer), None, Version::Legacy),
            Ok(Link::Client { .. }) => {
                return turn.close = Some(Refusal::Contradiction("the remote end of an outgoing peer connection identified itself as a client").into());
            }
        };
        turn.opened = Some(Remote::Node { peer, identity, version, lane });
        self.phase = Phase::Open(rule);
    }

    /// Cuts all whole frames off in one piece; the bodies are views into it. Frames before a broken
    /// one still count.
    fn take_frames(
        &mut self,
        mut rule: Rule,
        buffer: &mut BytesMut,
        known: &impl Fn(NodeId) -> Known,
        turn: &mut Turn,
    ) -> Result<(), CloseReason> {
        let dropped = self.unwanted.min(buffer.len());
        buffer.advance(dropped);
        self.unwanted -= dropped;
        let limits = self.limits_of(rule);
        let mut spans = std::mem::take(&mut self.spans);
        let mut taken = 0;
        let outcome = loop {
            let rest = buffer.get(taken..).unwrap_or_default();
            let next = match next_frame(rule.version(), rest, &limits) {
                Err(WireError::BodyTooLarge { .. }) if rule == Rule::FromClient => {
                    self.leave_out(rest)
                }
                next => next,
            };
            let mut span = match next {
                Ok(Some(span)) => span,
                Ok(None) => break Ok(()),
                Err(error) => break Err(error.into()),
            };
            match self.admit(rule, &span.header, known, turn) {
                Ok(next) => {
                    rule = next;
                    span.body = span.body.start + taken..span.body.end + taken;
                    taken = span.body.end;
                    if !is_alive(&span.header) {
                        if let Err(error) = push_messages(span, buffer, &mut spans) {
                            break Err(error.into());
                        }
                    } else if let (Rule::FromNode(peer), Header::Extended(header)) =
                        (rule, span.header)
                        && header.term != 0
                    {
                        let watermark = Watermark { boot: header.term, batch: header.index };
                        turn.watermark = Some((peer, watermark));
                    } else if let Some(silence) = &mut self.silence {
                        silence.on_keepalive();
                    }
                }
                Err(reason) => break Err(reason),
            }
        };
        let block = buffer.split_to(taken).freeze();
        turn.frames = spans
            .drain(..)
            .map(|span| Frame { header: span.header, body: block.slice(span.body) })
            .collect();
        self.spans = spans;
        self.phase = Phase::Open(rule);
        outcome
    }

    /// A client's request is larger than this node takes: it costs the request, which is answered,
    /// and not the connection.
    fn leave_out(&mut self, rest: &[u8]) -> Result<Option<FrameSpan>, WireError> {
        let Some(announced) = announced_frame(Version::Extended, rest, &Limits::default())? else {
            return Ok(None);
        };
        let end = announced.len().min(rest.len());
        self.unwanted = announced.len() - end;
        Ok(Some(FrameSpan { body: end..end, ..announced }))
    }

    fn limits_of(&self, rule: Rule) -> Limits {
        match rule {
            Rule::FromClient => self.limits.client_frames,
            _ => Limits::default(),
        }
    }

    /// Whether a frame may come here, and what the rule is from now on.
    fn admit(
        &self,
        rule: Rule,
        header: &Header,
        known: &impl Fn(NodeId) -> Known,
        turn: &mut Turn,
    ) -> Result<Rule, CloseReason> {
        match (rule, header) {
            (Rule::FromNode(peer), Header::Extended(header)) => {
                expect_source(peer.0.into(), number(header.src))?;
                self.expect_here(number(header.dst))?;
            }
            (Rule::ToNode(peer), Header::Extended(header))
                if header.message_type == MessageType::Alive =>
            {
                expect_source(peer.0.into(), number(header.src))?;
                self.expect_here(number(header.dst))?;
            }
            (Rule::FromClient, Header::Extended(header)) => self.admit_client(header)?,
            (Rule::FromLegacyUnidentified, Header::LegacyRequest(header)) => {
                let Some(peer) = legacy_peer(header, known) else {
                    self.admit_visitor(header)?;
                    turn.opened = Some(Remote::Client);
                    return Ok(Rule::FromLegacyVisitor(header.src));
                };
                self.expect_here(header.dst.into())?;
                turn.opened = Some(Remote::Node {
                    peer,
                    identity: None,
                    version: Version::Legacy,
                    lane: Lane::Control,
                });
                return Ok(Rule::FromLegacy(peer));
            }
            (Rule::FromLegacyVisitor(visitor), Header::LegacyRequest(header)) => {
                expect_source(visitor.into(), header.src.into())?;
                self.admit_visitor(header)?;
            }
            (Rule::FromLegacy(peer), Header::LegacyRequest(header)) => {
                expect_source(peer.0.into(), header.src.into())?;
                self.expect_here(header.dst.into())?;
            }
            (Rule::ToLegacy(peer), Header::LegacyResponse(header)) => {
                expect_source(peer.0.into(), header.src.into())?
            }
            (rule, header) => {
                return Err(CloseReason::OutOfPlace {
                    what: message_type(header),
                    place: rule.place(),
                });
            }
        }
        Ok(rule)
    }

    fn admit_client(&self, header: &ExtendedHeader) -> Result<(), CloseReason> {
        expect_source(0, number(header.src))?;
        if header.dst.is_some() {
            self.expect_here(number(header.dst))?;
        }
        // A client that could send a vote would be a member of every group.
        if matches!(senders(header.message_type), Senders::Clients | Senders::NativeClients) {
            Ok(())
        } else {
            Err(CloseReason::OutOfPlace {
                what: header.message_type,
                place: Rule::FromClient.place(),
            })
        }
    }

    /// What somebody who is no peer may ask: nothing that could change a term, a vote or a log
    /// without the leader.
    fn admit_visitor(&self, header: &LegacyRequest) -> Result<(), CloseReason> {
        // NuRaft's clients do not say whom they mean.
        if header.dst != 0 {
            self.expect_here(header.dst.into())?;
        }
        let what = header.message_type;
        match (header.src, senders(what)) {
            (_, Senders::Legacy) | (0, Senders::Clients | Senders::LegacyClients) => Ok(()),
            (0, _) => {
                Err(CloseReason::OutOfPlace { what, place: Rule::FromLegacyVisitor(0).place() })
            }
            (_, Senders::LegacyNonPeers) => Ok(()),
            (src, _) => Err(CloseReason::UnknownPeer(src.into())),
        }
    }

    fn expect_here(&self, found: i64) -> Result<(), CloseReason> {
        let this = self.local.node;
        if found == i64::from(this.0) {
            Ok(())
        } else {
            Err(CloseReason::WrongDestination { this, found })
        }
    }

    fn note_progress(&mut self, now: Duration, had: usize, left: usize) {
        self.partial = match self.partial {
            _ if left == 0 => None,
            // Nothing was taken and too little came: the clock goes on.
            Some(partial)
                if left == had && left < partial.bytes.saturating_add(PROGRESS_BYTES_MIN) =>
            {
                Some(partial)
            }
            _ => Some(Partial { since: now, bytes: left }),
        };
    }
}

impl Rule {
    const fn version(self) -> Version {
        match self {
            Self::FromNode(_) | Self::ToNode(_) | Self::FromClient => Version::Extended,
            Self::FromLegacyUnidentified
            | Self::FromLegacy(_)
            | Self::FromLegacyVisitor(_)
            | Self::ToLegacy(_) => Version::Legacy,
        }
    }

    /// For the text of a refusal.
    const fn place(self) -> &'static str {
        match self {
            Self::FromNode(_) => "from a peer",
            Self::ToNode(_) => "on an outgoing connection that uses wire protocol version 1",
            Self::FromClient | Self::FromLegacyVisitor(_) => "from a client",
            Self::FromLegacyUnidentified | Self::FromLegacy(_) => {
                "on an incoming peer connection that uses wire protocol version 0 (NuRaft's format)"
            }
            Self::ToLegacy(_) => {
                "on an outgoing connection that uses wire protocol version 0 (NuRaft's format)"
            }
        }
    }
}

impl From<&Identity> for PeerIdentity {
    fn from(identity: &Identity) -> Self {
        Self {
            store: identity.store,
            store_is_new: identity.store_is_new,
            start: identity.start,
            features: identity.features,
        }
    }
}

/// Adds a frame of `buffer`, or all messages of a batch. Of a malformed batch it adds none.
fn push_messages(
    frame: FrameSpan,
    buffer: &[u8],
    spans: &mut Vec<FrameSpan>,
) -> Result<(), WireError> {
    match frame.header {
        Header::Extended(batch) if batch.message_type == MessageType::Batch => {
            let (before, start) = (spans.len(), frame.body.start);
            for message in batched(&batch, buffer.get(frame.body).unwrap_or_default()) {
                let (header, body) = message.inspect_err(|_| spans.truncate(before))?;
                let body = start + body.start..start + body.end;
                spans.push(FrameSpan { header: Header::Extended(header), body });
            }
        }
        _ => spans.push(frame),
    }
    Ok(())
}

const fn is_alive(header: &Header) -> bool {
    matches!(header, Header::Extended(header) if matches!(header.message_type, MessageType::Alive))
}

fn legacy_peer(header: &LegacyRequest, known: &impl Fn(NodeId) -> Known) -> Option<NodeId> {
    let peer = u32::try_from(header.src).ok().filter(|id| *id > 0).map(NodeId)?;
    (known(peer) != Known::Stranger).then_some(peer)
}

fn expect_source(expected: i64, found: i64) -> Result<(), CloseReason> {
    if expected == found { Ok(()) } else { Err(CloseReason::WrongSource { expected, found }) }
}

fn number(node: Option<NodeId>) -> i64 {
    node.map_or(0, |node| node.0.into())
}

const fn message_type(header: &Header) -> MessageType {
    match header {
        Header::LegacyRequest(header) => header.message_type,
        Header::LegacyResponse(header) => header.message_type,
        Header::Extended(header) => header.message_type,
    }
}
