//! The end that opens the connection.

use super::{
    Caller, Known, Link, Policy, Recollection, Refusal, RefusalCode, VERSION, check_release,
    negotiation_limits, recognise,
};
use crate::NodeId;
use crate::version::Release;
use crate::watermark::Pair;
use crate::wire::error::WireError;
use crate::wire::frame::next_frame;
use crate::wire::header::{FLAG_EXTENDED_HEADER, Header, LegacyRequest, LegacyResponse, Version};
use crate::wire::hello::{ClusterId, HELLO_BYTES_NODE, Hello, HelloKind, Start, StoreId};
use crate::wire::legacy::{Entry, LegacyError, ResponseBody, ValueType, flags};
use crate::wire::message_type::MessageType;
use alloc::vec::Vec;

/// Whom a dialer wants to reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Target {
    /// The node at that address; `None`: whoever listens (a client's first contact).
    pub node: Option<NodeId>,
    /// The data folder that this node had before; `None`: not met yet.
    pub store: Option<StoreId>,
    /// The start in which this node was met last.
    pub start: Option<Start>,
}

/// The dialer's side of a negotiation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Dialer {
    /// The offer is on its way.
    Offered {
        /// Who we are.
        caller: Caller,
        /// Whom we want.
        target: Target,
        /// This connection's nonce.
        nonce: u64,
    },
    /// Over: agreed, or to be closed.
    Done(Result<Link, Refusal>),
}

impl Dialer {
    /// Opens the negotiation: appends the offer to `out`. A node under [`Policy::Legacy`] is done
    /// at once and sends nothing. `nonce` is random, drawn for this connection.
    pub fn start(caller: impl Into<Caller>, target: Target, nonce: u64, out: &mut Vec<u8>) -> Self {
        Self::start_with(None, caller.into(), target, nonce, out)
    }

    /// The same, and the offer says what this node remembers of the other.
    pub fn start_with(
        recollection: Option<&Recollection>,
        caller: Caller,
        target: Target,
        nonce: u64,
        out: &mut Vec<u8>,
    ) -> Self {
        Self::start_with_watermarks(None, recollection, caller, target, nonce, out)
    }

    /// The same with this node's watermarks.
    pub fn start_with_watermarks(
        watermarks: Option<Pair>,
        recollection: Option<&Recollection>,
        caller: Caller,
        target: Target,
        nonce: u64,
        out: &mut Vec<u8>,
    ) -> Self {
        if matches!(caller, Caller::Node(local) if local.policy == Policy::Legacy) {
            return Self::Done(Ok(Link::Legacy));
        }
        let header = LegacyRequest {
            message_type: MessageType::Ping,
            src: caller.node().map_or(0, |node| node.0 as i32),
            dst: target.node.map_or(0, |node| node.0 as i32),
            term: 0,
            last_log_term: 0,
            last_log_index: 0,
            commit_index: 0,
            flags: flags::OFFER,
        };
        let mut hello = Vec::with_capacity(HELLO_BYTES_NODE);
        caller
            .hello(HelloKind::Offer, (lowest_offered(&caller), VERSION), nonce)
            .encode_with(watermarks, &mut hello);
        let mut values = [hello].into_iter().chain(recollection.map(Recollection::encode));
        let entries = |body: &mut Vec<u8>| {
            values.try_for_each(|it| {
                Entry::plain(0, ValueType::Custom, &it).encode(flags::OFFER, body)
            })
        };
        match header.encode(out, entries) {
            Ok(()) => Self::Offered { caller, target, nonce },
            Err(LegacyError::Frame(error)) => Self::Done(Err(error.into())),
            Err(_) => Self::Done(Err(Refusal::Contradiction("the offer does not fit a frame"))),
        }
    }

    /// Has the answer judged by what is known now: the other node may have been met on another
    /// connection since the offer, in a start that the one who answers has forgotten.
    pub fn update(&mut self, known: Known) {
        if let (Self::Offered { target, .. }, Known::Peer { store, start }) = (self, known) {
            (target.store, target.start) = (store, start);
        }
    }

    /// Takes all that has come on the connection and is not consumed yet; returns how much is
    /// consumed now.
    ///
    /// Call again with more bytes while the machine is [`Self::Offered`]. Once it is
    /// [`Self::Done`], the bytes behind what is consumed are frames of the link's version.
    pub fn receive(&mut self, buffer: &[u8]) -> usize {
        self.receive_with_watermarks(None, buffer)
    }

    /// The same, and the answer is checked against the watermarks of the offer. Later ones would
    /// not do: a report may overtake the answer on another connection.
    pub fn receive_with_watermarks(&mut self, watermarks: Option<Pair>, buffer: &[u8]) -> usize {
        let Self::Offered { caller, target, nonce } = self else {
            return 0;
        };
        let (outcome, consumed) = match next_frame(Version::Legacy, buffer, &negotiation_limits()) {
            Ok(None) => return 0,
            Ok(Some(span)) => {
                let body = buffer.get(span.body.clone()).unwrap_or_default();
                (on_frame(caller, target, *nonce, span.header, body, watermarks), span.len())
            }
            Err(error) => (Err(error.into()), 0),
        };
        *self = Self::Done(outcome);
        consumed
    }
}

/// Whoever would settle for version 0 says so. `extended` would not; nor would a client that means
/// one cluster, since version 0 names none.
fn lowest_offered(caller: &Caller) -> u16 {
    match caller {
        Caller::Node(local) if local.policy != Policy::Extended => Version::Legacy as u16,
        Caller::Client { cluster: ClusterId::ANY, .. } => Version::Legacy as u16,
        Caller::Node(_) | Caller::Client { .. } => VERSION,
    }
}

fn on_frame(
    caller: &Caller,
    target: &Target,
    nonce: u64,
    header: Header,
    body: &[u8],
    watermarks: Option<Pair>,
) -> Result<Link, Refusal> {
    let Header::LegacyResponse(header) = header else {
        return Err(WireError::Marker { found: 0, version: Version::Legacy as u8 }.into());
    };
    if header.message_type != MessageType::PingResponse {
        return Err(Refusal::NotAPong(header.message_type));
    }
    let response = ResponseBody::decode(header.flags, body)
        .map_err(|_| Refusal::Contradiction("the response's flags do not match its body"))?;
    let says_extended = header.flags & FLAG_EXTENDED_HEADER != 0;
    match (says_extended, response.context.is_empty()) {
        (false, true) => on_legacy_answer(caller, target, &header),
        (true, false) => on_hello(caller, target, nonce, &header, response.context, watermarks),
        (true, true) => Err(Refusal::Contradiction("the response has flag 0x80, but no hello")),
        (false, false) => Err(Refusal::Contradiction("the response has a body, but not flag 0x80")),
    }
}

fn on_legacy_answer(
    caller: &Caller,
    target: &Target,
    header: &LegacyResponse,
) -> Result<Link, Refusal> {
    if lowest_offered(caller) > Version::Legacy as u16 {
        return Err(Refusal::PeerIsLegacy);
    }
    check_node(target, i64::from(header.src))?;
    Ok(Link::Legacy)
}

fn on_hello(
    caller: &Caller,
    target: &Target,
    nonce: u64,
    header: &LegacyResponse,
    context: &[u8],
    watermarks: Option<Pair>,
) -> Result<Link, Refusal> {
    let hello = Hello::decode(context).map_err(Refusal::Hello)?;
    match hello.kind {
        HelloKind::Offer => return Err(Refusal::Contradiction("the response is itself an offer")),
        // Before the nonce: whoever could not read our hello cannot repeat it.
        HelloKind::Refusal(code) => {
            let code = RefusalCode::from_u8(code);
            return Err(if code == RefusalCode::OlderCopy {
                Refusal::Outdated { met: hello.met }
            } else {
                Refusal::ByPeer(code)
            });
        }
        HelloKind::Agreement => {}
    }
    if hello.nonce != nonce {
        return Err(Refusal::WrongNonce { offered: nonce, found: hello.nonce });
    }
    if !header.accepted || i64::from(header.src) != i64::from(hello.node) {
        return Err(Refusal::Contradiction("the response's header and hello differ"));
    }
    if (hello.lowest, hello.highest) != (VERSION, VERSION) {
        return Err(Refusal::NoCommonVersion { lowest: hello.lowest, highest: hello.highest });
    }
    let ours = caller.cluster();
    if hello.cluster != ours && !(caller.node().is_none() && ours == ClusterId::ANY) {
        return Err(Refusal::WrongCluster { ours, theirs: hello.cluster });
    }
    check_node(target, hello.node.into())?;
    let node = NodeId(hello.node);
    if !node.is_valid() {
        return Err(Refusal::Contradiction("the server identified itself as a client"));
    }
    if caller.node() == Some(node) {
        return Err(Refusal::SameNode(node));
    }
    let version = if let Caller::Node(local) = caller { local.version } else { Release::PREVIOUS };
    check_release(&hello, version)?;
    recognise(&hello, target.store, target.start, watermarks.zip(Hello::watermarks(context)))
        .map(Link::Node)
}

fn check_node(target: &Target, found: i64) -> Result<(), Refusal> {
    match target.node {
        Some(node) if i64::from(node.0) != found => {
            Err(Refusal::WrongNode { expected: node.0.into(), found })
        }
        _ => Ok(()),
    }
}
