//! Routes a node's requests to a local group, through a peer to a remote one, or to the peer itself.

use crate::{
    Shard,
    forwards::Hop,
    io::{Operation, Origin, PeerCall, ReplyTo, Request},
    timers::Millis,
};
use bytes::Bytes;
use roadstead_base::{
    frame::Frame,
    outcome::Outcome,
    response::{Rejection, Response},
};
use roadstead_spec::{
    GroupId, Index, NodeId, Term,
    wire::{
        ExtendedHeader, WireError,
        body::{self, ClientResponse, ForwardResponse, Purpose, Relay, RelayKind},
    },
};

/// Surveys that one turn answers. Each may look at thousands of groups.
const SURVEYS_MAX: usize = 16;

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
