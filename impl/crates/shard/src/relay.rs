//! Routes a node's requests to a local group, through a peer to a remote one, or to the peer itself.

use super::{
    Shard,
    context::{Context, encoded},
    forwards::Forwarded,
    io::{Operation, ReplyTo, Request},
    member::Origin,
    timers::Millis,
};
use bytes::Bytes;
use roadstead_base::{
    frame::Frame,
    outcome::Outcome,
    response::{Rejection, Response},
};
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId, Term,
    wire::{
        ExtendedHeader, Lane, WireError,
        body::{self, ClientResponse, ForwardResponse, Purpose, Relay, RelayKind, Route, Routing},
    },
};

/// Surveys that one turn answers. Each may look at thousands of groups.
const SURVEYS_MAX: usize = 16;

/// How a request travels to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Hop {
    peer: NodeId,
    kind: RelayKind,
    purpose: Option<Purpose>,
    is_renewal: bool,
}

impl Hop {
    /// A plain request.
    pub const fn new(peer: NodeId, kind: RelayKind) -> Self {
        Self { peer, kind, purpose: None, is_renewal: false }
    }

    /// Marks a lease renewal, which may exceed its group's quota of forwarded requests.
    #[must_use]
    pub const fn renewing(self, is_renewal: bool) -> Self {
        Self { is_renewal, ..self }
    }

    /// The same with a purpose.
    #[must_use]
    pub const fn with(self, purpose: Purpose) -> Self {
        Self { purpose: Some(purpose), ..self }
    }
}

/// A peer's request that no single query answers. The node passes it to [`Shard::respond`].
#[derive(Debug)]
#[non_exhaustive]
pub struct PeerCall {
    /// The caller.
    pub peer: NodeId,
    /// The group in the frame's header.
    pub group: GroupId,
    /// What it asks for.
    pub purpose: Purpose,
    /// Its arguments.
    pub bytes: Bytes,
    reply: ReplyTo,
}

impl Shard {
    /// Peers that ask for [`Relay::USERS`] reach this group.
    pub fn set_default_group(&mut self, group: GroupId) {
        self.default_group = Some(group);
    }

    /// Whether frames can be sent to a peer.
    pub fn is_connected_to(&self, peer: NodeId) -> bool {
        self.ctx.peers.links.contains(&peer)
    }

    /// Whether a request can be relayed to some peer. That comes later than its connection.
    pub fn can_relay(&self) -> bool {
        !self.ctx.peers.links.is_empty()
    }

    /// Hands a request to this node's member of a group, or to a peer.
    /// A stale read is one about the member that is asked, and never goes on to the leader.
    pub fn request_as_node(
        &mut self,
        now: Millis,
        via: Option<Hop>,
        group: GroupId,
        request: Request,
    ) {
        self.ctx.now = now;
        if let Some(hop) = via {
            let own = self.slot(group).filter(|it| !it.is_removed()).map(|it| it.key.incarnation);
            if let Err(rejection) = self.ctx.relay(hop, (group, own), &request, Index(0)) {
                self.ctx.reject(group, request.reply, rejection);
            }
            return;
        }
        if let ReplyTo::Local(token) = request.reply {
            self.ctx.requests.own_requests.insert(token);
        }
        self.request(Origin::Node, group, request);
    }

    /// Responds to a peer's call, with the next turn.
    pub fn respond(&mut self, call: PeerCall, response: Response) {
        self.ctx.reply(call.group, call.reply, response);
    }

    /// The questions that peers have put to this node since the last call.
    pub fn take_surveys(&mut self) -> Vec<(ReplyTo, Bytes)> {
        std::mem::take(&mut self.surveys)
    }

    /// Answers one of them, with the next turn.
    pub fn answer_survey(&mut self, reply: ReplyTo, answer: Option<Bytes>) {
        let unknown = || {
            Response::Rejected(Rejection::Malformed(
                "unsupported status query from a peer".to_owned(),
            ))
        };
        let answered = |answer| Response::Answered { applied: Index(0), term: Term(0), answer };
        self.ctx.reply(Relay::USERS, reply, answer.map_or_else(unknown, answered));
    }

    /// A frame with [`Relay::INCARNATION`]: a relayed request, or the answer to one.
    pub(super) fn relay_frame(&mut self, peer: NodeId, header: &ExtendedHeader, frame: &Frame) {
        let is_sound = match RelayKind::of(header.message_type) {
            Some(kind) => self.relayed(kind, peer, header, frame),
            None => self.relay_answered(peer, header, frame),
        };
        self.ctx.reports.counters.malformed += u64::from(is_sound.is_err());
    }

    fn relayed(
        &mut self,
        kind: RelayKind,
        node: NodeId,
        header: &ExtendedHeader,
        frame: &Frame,
    ) -> Result<(), WireError> {
        let (relay, routing) = Relay::decode_routed(header, &frame.body)?;
        let (incarnation, purpose) = (Relay::INCARNATION, routing.map(|it| it.purpose));
        let may_forward = purpose == Some(Purpose::Forward);
        let reply =
            ReplyTo::Peer { node, boot: relay.origin_boot, request: relay.request, incarnation };
        if let Some(wanted) = routing.and_then(|it| it.incarnation)
            && self.slot(header.group).is_none_or(|slot| slot.key.incarnation.0 != wanted)
        {
            self.ctx.reject(header.group, reply, Rejection::NoSuchGroup);
            return Ok(());
        }
        let operation = match relay.operation {
            // The log of group 0 must remain one that the legacy header can carry.
            body::Operation::Numbered(command)
                if may_forward && header.group != GroupId::DEFAULT =>
            {
                Operation::Numbered(frame.body.slice_ref(command))
            }
            body::Operation::Write(command) => Operation::Write(frame.body.slice_ref(command)),
            body::Operation::Query { bytes, consistency } => {
                Operation::Query { bytes: frame.body.slice_ref(bytes), consistency }
            }
            body::Operation::Numbered(_) | body::Operation::Floor | body::Operation::Epochs => {
                self.ctx.reject(header.group, reply, Rejection::Unnumbered);
                return Ok(());
            }
        };
        if let Some(purpose) = purpose.filter(|_| !may_forward) {
            // A copy, since a credit would keep the connection's read buffer while it waits.
            let (group, bytes) = (header.group, Bytes::copy_from_slice(operation.payload()));
            self.ctx.out.calls.push(PeerCall { peer: node, group, purpose, bytes, reply });
            return Ok(());
        }
        let origin = Origin::Peer { may_forward };
        let deadline = self.ctx.now.plus(relay.timeout_ms.into());
        let request = Request { operation, deadline, reply };
        match kind {
            RelayKind::Own => {
                let is_named = header.group != Relay::USERS || self.slot(header.group).is_some();
                let group = self.default_group.filter(|_| !is_named).unwrap_or(header.group);
                self.request(origin, group, request);
            }
            RelayKind::Proxy => self.request(origin, header.group, request),
            RelayKind::Survey if self.surveys.len() < SURVEYS_MAX => {
                self.surveys.push((reply, request.operation.payload().clone()));
            }
            RelayKind::Survey => {
                self.ctx.reject(
                    header.group,
                    reply,
                    Rejection::Busy("too many pending status queries from peers"),
                );
            }
        }
        Ok(())
    }

    fn relay_answered(
        &mut self,
        peer: NodeId,
        header: &ExtendedHeader,
        frame: &Frame,
    ) -> Result<(), WireError> {
        let (_, answer) = ForwardResponse::decode(header, &frame.body)?;
        if answer.origin_boot != self.ctx.options.boot {
            return Ok(());
        }
        let Some(asked) = self.ctx.requests.forwarded.remove(answer.request) else { return Ok(()) };
        let response = match answer.outcome {
            // A node that was not asked must not choose the users of a group.
            _ if asked.to != peer => Response::Unknown {
                why: "the response came from a different node than the request was sent to".into(),
            },
            // The peer has restarted, or is a new leader that is behind. The caller asks again.
            ClientResponse::QueryResult { applied, .. } if applied < asked.floor => {
                Response::Rejected(Rejection::NotLeader { leader: Some(peer) })
            }
            ClientResponse::QueryResult { applied, bytes } => {
                let term = Term(header.term);
                Response::Answered { applied, term, answer: frame.body.slice_ref(bytes) }
            }
            outcome => Response::from_wire(outcome, &frame.body),
        };
        if let Response::Committed { index, .. } = response {
            self.ctx.requests.relayed.note(asked.group, index, self.ctx.now);
        }
        let outcome = Outcome::from_peer(response, header);
        self.ctx.reply(asked.group, asked.reply, outcome);
        Ok(())
    }
}

impl Context {
    /// Hands a request to a peer. An answer from before `floor` is refused.
    pub(crate) fn relay(
        &mut self,
        Hop { peer: to, kind, purpose, is_renewal }: Hop,
        (group, incarnation): (GroupId, Option<Incarnation>),
        request: &Request,
        floor: Index,
    ) -> Result<(), Rejection> {
        if !self.peers.links.contains(&to) {
            return Err(Rejection::NoSuchGroup);
        }
        let operation = match &request.operation {
            Operation::Write(command) => body::Operation::Write(command),
            Operation::Numbered(command) if purpose.is_some() => body::Operation::Numbered(command),
            Operation::Numbered(_) => return Err(Rejection::Unnumbered),
            Operation::Query { bytes, consistency } => {
                body::Operation::Query { bytes, consistency: *consistency }
            }
        };
        let (number, bytes, room) = (self.number(), request.bytes(), self.bulk_room_left(to));
        let (forwarded, limits) = (&self.requests.forwarded, &self.options.limits);
        let lane = forwarded.lane_for(limits, group, bytes, room).or_else(|why| {
            let has_room = is_renewal && forwarded.has_room_for_renewal(limits, group, bytes);
            if has_room { Ok(Lane::Control) } else { Err(why) }
        });
        // Credits must arrive in order, and their stream's window bounds them.
        let is_credit = matches!(purpose, Some(Purpose::Changes { .. }));
        let lane = if is_credit { Lane::Control } else { lane.map_err(Rejection::Busy)? };
        let Request { reply, deadline, .. } = *request;
        let timeout_ms = deadline.since(self.now).try_into().unwrap_or(u32::MAX);
        let relay =
            Relay { origin_boot: self.options.boot, request: number, timeout_ms, operation };
        let route = Route { from: self.options.node, to, group, incarnation: Relay::INCARNATION };
        let out = self.frames.to(to, lane);
        encoded(match purpose {
            Some(it) => relay.encode_routed(kind, Routing::new(it, incarnation), &route, out),
            None => relay.encode_as(kind, &route, out),
        });
        let is_query = matches!(request.operation, Operation::Query { .. });
        self.requests.forwarded.insert(
            number,
            Forwarded { to, lane, bytes, reply, group, deadline, is_query, is_credit, floor },
        );
        Ok(())
    }
}
