//! Decodes the requests of native clients, and those that other members forward for theirs.

use super::RequestHandler;
use crate::io::{Operation, Origin, ReplyTo, Request};
use roadstead_base::{
    frame::{ConnId, Frame},
    response::{Rejection, Response},
};
use roadstead_spec::{
    GroupId, Index, NodeId, Term,
    tenant::TENANT,
    wire::{
        self, ExtendedHeader, MessageType, WireError,
        body::{self, ClientRequest, EpochsAnswer, Forward},
    },
};
use roadstead_store::prefix::Local;

impl RequestHandler<'_> {
    pub(crate) fn client_frame(&mut self, conn: ConnId, frame: Frame) {
        let wire::Header::Extended(header) = frame.header else {
            return self.legacy_request(conn, None, &frame);
        };
        let (group, reply) = (header.group, ReplyTo::Client { conn, request: header.index });
        if header.message_type == MessageType::Discover {
            return self.discover(reply);
        }
        if frame.body.is_empty() {
            // The port leaves out what is larger than a client may send; a request has some bytes.
            return self.ctx.reject(group, reply, Rejection::too_large(&self.ctx.options.limits));
        }
        let request = match ClientRequest::decode(&header, &frame.body) {
            Ok(request) => request,
            Err(error) => {
                self.ctx.reports.counters.malformed += 1;
                return self.ctx.reject(group, reply, Rejection::Malformed(error.to_string()));
            }
        };
        // Not even a tenant's existence or commit index is for native clients.
        if self.groups.slot(group).is_some_and(|slot| slot.record.service == TENANT) {
            return self.ctx.reject(group, reply, Rejection::NoSuchGroup);
        }
        let operation = match request.operation {
            body::Operation::Write(command) => Operation::Write(frame.body.slice_ref(command)),
            // The log of group 0 must remain one that the legacy header can carry.
            body::Operation::Numbered(_) if group == GroupId::DEFAULT => {
                return self.ctx.reject(group, reply, Rejection::Unnumbered);
            }
            body::Operation::Numbered(command) => {
                Operation::Numbered(frame.body.slice_ref(command))
            }
            body::Operation::Floor => {
                let floor = self.floor(group).unwrap_or_else(Response::Rejected);
                return self.ctx.reply(group, reply, floor);
            }
            body::Operation::Epochs => {
                let epochs = self.epochs(group);
                return self.ctx.reply(group, reply, epochs);
            }
            body::Operation::Query { bytes, consistency } => {
                Operation::Query { bytes: frame.body.slice_ref(bytes), consistency }
            }
        };
        let deadline = self.ctx.now.plus(request.timeout_ms.into());
        self.request(Origin::Client, group, Request { operation, deadline, reply });
    }

    /// A member passes a write of one of its clients on to us.
    pub(crate) fn forward(
        &mut self,
        peer: NodeId,
        header: &ExtendedHeader,
        frame: &Frame,
        local: Local,
    ) -> Result<(), WireError> {
        let (incarnation, forward) = Forward::decode(header, &frame.body)?;
        let Forward { origin_boot: boot, request, timeout_ms, command, numbered } = forward;
        let operation = Operation::write(numbered, frame.body.slice_ref(command));
        let deadline = self.ctx.now.plus(timeout_ms.into());
        let reply = ReplyTo::Peer { node: peer, boot, request, incarnation };
        self.request_at(
            Origin::Client,
            header.group,
            local,
            Request { operation, deadline, reply },
        );
        Ok(())
    }

    /// Tells a client where the other nodes are.
    fn discover(&mut self, reply: ReplyTo) {
        let nodes = Vec::from_iter(self.ctx.options.addresses.iter().map(|(id, at)| (id.0, at)));
        let answer = postcard::to_allocvec(&nodes).unwrap_or_default().into();
        let response = Response::Answered { applied: Index(0), term: Term(0), answer };
        self.ctx.reply(GroupId::DEFAULT, reply, response);
    }

    /// How far a group is committed, as this node knows it.
    fn floor(&mut self, group: GroupId) -> Result<Response, Rejection> {
        let local = self.groups.registry.route_any(group, self.ctx.now.0).ok().copied();
        let slot = local.and_then(|local| self.groups.slot_mut(local));
        let slot = slot.filter(|slot| !slot.is_removed()).ok_or(Rejection::NoSuchGroup)?;
        let commit = slot.running().map(|running| running.member().extent().commit);
        let applied = commit.ok_or_else(|| slot.rejection())?;
        let answer = self
            .groups
            .pbft(group)
            .and_then(|it| postcard::to_allocvec(&it.core.for_clients()).ok());
        Ok(Response::Answered { applied, term: Term(0), answer: answer.unwrap_or_default().into() })
    }

    /// For a verifying client.
    fn epochs(&self, group: GroupId) -> Response {
        let answer = EpochsAnswer {
            node: self.ctx.options.node,
            epochs: self.groups.pbft(group).map(|it| it.epochs().clone()),
            addresses: self.ctx.options.addresses.clone().into_iter().collect(),
        };
        let answer = postcard::to_allocvec(&answer).unwrap_or_default().into();
        Response::Answered { applied: Index(0), term: Term(0), answer }
    }
}
