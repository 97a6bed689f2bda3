//! Routes a node's requests to a local group, through a peer to a remote one, or to the peer itself.

use super::RequestHandler;
use crate::io::{Operation, Origin, PeerCall, ReplyTo, Request};
use bytes::Bytes;
use roadstead_base::{
    frame::Frame,
    outcome::Outcome,
    response::{Rejection, Response},
};
use roadstead_spec::{
    GroupId, NodeId, Term,
    wire::{
        ExtendedHeader, WireError,
        body::{self, ClientResponse, ForwardResponse, Purpose, Relay, RelayKind},
    },
};

/// Surveys that one turn answers. Each may look at thousands of groups.
const SURVEYS_MAX: usize = 16;

impl RequestHandler<'_> {
    /// A frame with [`Relay::INCARNATION`]: a relayed request, or the answer to one.
    pub(crate) fn relay_frame(&mut self, peer: NodeId, header: &ExtendedHeader, frame: &Frame) {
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
            && self.groups.slot(header.group).is_none_or(|slot| slot.key.incarnation.0 != wanted)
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
                let is_named =
                    header.group != Relay::USERS || self.groups.slot(header.group).is_some();
                let group =
                    self.arrivals.default_group.filter(|_| !is_named).unwrap_or(header.group);
                self.request(origin, group, request);
            }
            RelayKind::Proxy => self.request(origin, header.group, request),
            RelayKind::Survey if self.arrivals.surveys.len() < SURVEYS_MAX => {
                self.arrivals.surveys.push((reply, request.operation.payload().clone()));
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
