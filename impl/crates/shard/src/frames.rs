//! Frames in: whose they are, and what they say. Nothing that a stranger sends can do more than be
//! counted and answered.

use super::{
    Shard,
    context::{Context, encoded},
    io::{Operation, ReplyTo, Request},
    note::received,
    replica::{Payloads, Replica},
    slot::Phase,
    transfer::Arrived,
};
use roadstead_applier::{Chunk, TransferId};
use roadstead_base::{
    frame::{ConnId, Frame},
    response::{Rejection, Response},
};
use roadstead_spec::{
    GroupId, Index, NodeId, Term,
    dispatch::Unroutable,
    history::Summary,
    raft::{Event, Message},
    trace::Dispatched,
    wire::{
        self, ExtendedHeader, Lane, MessageType, WireError,
        body::{
            self, ClientRequest, Forward, ForwardResponse, NoSpace, NotTaken, RaftBody, Route,
            SnapshotAnswer, SnapshotChunk,
        },
    },
};
use roadstead_store::{Backlog, prefix::Local};

impl Shard {
    pub(super) fn peer_frame(&mut self, peer: NodeId, frame: Frame) {
        let wire::Header::Extended(header) = frame.header else {
            // Version 0 frames come as inputs of their own.
            self.ctx.counters.malformed += 1;
            return;
        };
        let Some(incarnation) = body::incarnation_of(header.message_type, &frame.body) else {
            self.ctx.counters.malformed += 1;
            return;
        };
        if incarnation == body::Relay::INCARNATION {
            return self.relay_frame(peer, &header, &frame);
        }
        if matches!(header.message_type, MessageType::NoSuchGroup | MessageType::Busy) {
            return self.not_taken(peer, &header, &frame.body);
        }
        if header.message_type == MessageType::Members {
            return self.members_frame(peer, &header, &frame.body);
        }
        let local = match self.registry.route(header.group, incarnation, self.ctx.now.0) {
            Ok(&local) => local,
            Err(unroutable) => return self.unroutable(peer, &header, incarnation, &unroutable),
        };
        self.ctx.counters.frames_received += 1;
        let decoded = match header.message_type {
            MessageType::Forward => self.forward(peer, &header, &frame, local),
            MessageType::ForwardResponse => self.forward_response(&header, &frame),
            MessageType::Comparison => self.comparison_frame(peer, &header, &frame.body, local),
            _ => self.group_frame(peer, &header, &frame, local),
        };
        if let Err(error) = decoded {
            self.ctx.counters.malformed += 1;
            tracing::warn!(
                %peer,
                group = %header.group,
                %error,
                "a peer's frame is malformed and is dropped; the peer may run another version"
            );
        }
    }

    fn group_frame(
        &mut self,
        peer: NodeId,
        header: &ExtendedHeader,
        frame: &Frame,
        local: Local,
    ) -> Result<(), WireError> {
        let mut result = Ok(());
        self.with(local, |replica, ctx| result = replica.frame(ctx, peer, header, frame));
        if matches!(header.message_type, MessageType::AppendEntries | MessageType::PreVote) {
            self.say_if_failed(peer, header, local);
        }
        result
    }

    /// A leader or candidate must not count on a member that is connected, but has stopped.
    fn say_if_failed(&mut self, peer: NodeId, header: &ExtendedHeader, local: Local) {
        if let Some(Some(slot)) = self.slots.get(local.0 as usize)
            && matches!(slot.phase, Phase::Failed(_))
            && self.ctx.links.contains(&peer)
        {
            let (from, incarnation) = (self.ctx.options.node, slot.key.incarnation);
            let route = Route { from, to: peer, group: header.group, incarnation };
            let answer = NotTaken { refused: header.message_type, index: header.index };
            encoded(answer.encode_busy(&route, self.ctx.out.peer(peer, Lane::Control)));
        }
    }

    /// The frame's group is not here. The sender is reported, and the connection with all its other
    /// groups lives on.
    fn unroutable(
        &mut self,
        peer: NodeId,
        header: &ExtendedHeader,
        incarnation: roadstead_spec::Incarnation,
        unroutable: &Unroutable,
    ) {
        self.ctx.records.dispatched(|| Dispatched::Refuse {
            from: peer,
            group: header.group,
            incarnation,
            why: *unroutable,
        });
        match unroutable {
            Unroutable::NoSuchGroup(_) => self.ctx.counters.no_such_group += 1,
            Unroutable::WrongIncarnation { .. } => self.ctx.counters.wrong_incarnation += 1,
        }
        self.tell_if_superseded(peer, header.group, incarnation);
        if self.ctx.links.contains(&peer) {
            let route =
                Route { from: self.ctx.options.node, to: peer, group: header.group, incarnation };
            let answer = NotTaken { refused: header.message_type, index: header.index };
            encoded(answer.encode_no_such_group(&route, self.ctx.out.peer(peer, Lane::Control)));
        }
    }

    fn not_taken(&mut self, peer: NodeId, header: &ExtendedHeader, body: &[u8]) {
        let Ok((_, NotTaken { refused, .. })) = NotTaken::decode(header, body) else {
            self.ctx.counters.malformed += 1;
            return;
        };
        let Ok(&local) = self.registry.route_any(header.group, self.ctx.now.0) else { return };
        if header.message_type == MessageType::Busy {
            self.with_raft(local, |replica, ctx| replica.declined(ctx, peer, refused));
        } else {
            self.with(local, |member, _| member.absent_at(peer));
            self.invite(peer, local);
        }
    }

    /// A member passes a write of one of its clients on to us.
    fn forward(
        &mut self,
        peer: NodeId,
        header: &ExtendedHeader,
        frame: &Frame,
        local: Local,
    ) -> Result<(), WireError> {
        let (incarnation, forward) = Forward::decode(header, &frame.body)?;
        let request = Request {
            operation: Operation::write(forward.numbered, frame.body.slice_ref(forward.command)),
            deadline: self.ctx.now.plus(forward.timeout_ms.into()),
            reply: ReplyTo::Peer {
                node: peer,
                boot: forward.origin_boot,
                request: forward.request,
                incarnation,
            },
        };
        self.request_at(header.group, local, request);
        Ok(())
    }

    fn forward_response(
        &mut self,
        header: &ExtendedHeader,
        frame: &Frame,
    ) -> Result<(), WireError> {
        let (_, response) = ForwardResponse::decode(header, &frame.body)?;
        if response.origin_boot == self.ctx.options.boot
            && let Some(forwarded) = self.ctx.forwarded.remove(response.request)
        {
            self.ctx.reply(
                forwarded.group,
                forwarded.reply,
                Response::from_wire(response.outcome, &frame.body),
            );
        }
        Ok(())
    }

    pub(super) fn client_frame(&mut self, conn: ConnId, frame: Frame) {
        let wire::Header::Extended(header) = frame.header else {
            return self.legacy_request(conn, None, &frame);
        };
        let reply = ReplyTo::Client { conn, request: header.index };
        if frame.body.is_empty() {
            // The port leaves out what is larger than a client may send; a request has some bytes.
            return self.ctx.reply(
                header.group,
                reply,
                Response::Rejected(Rejection::too_large(&self.ctx.options.limits)),
            );
        }
        let request = match ClientRequest::decode(&header, &frame.body) {
            Ok(request) => request,
            Err(error) => {
                self.ctx.counters.malformed += 1;
                return self.ctx.reply(
                    header.group,
                    reply,
                    Response::Rejected(Rejection::Malformed(error.to_string())),
                );
            }
        };
        let operation = match request.operation {
            body::Operation::Write(command) => Operation::Write(frame.body.slice_ref(command)),
            // The log of group 0 must remain one that the legacy header can carry.
            body::Operation::Numbered(_) if header.group == GroupId::DEFAULT => {
                return self.ctx.reply(
                    header.group,
                    reply,
                    Response::Rejected(Rejection::Unnumbered),
                );
            }
            body::Operation::Numbered(command) => {
                Operation::Numbered(frame.body.slice_ref(command))
            }
            body::Operation::Floor => {
                let floor = self.floor(header.group).unwrap_or_else(Response::Rejected);
                return self.ctx.reply(header.group, reply, floor);
            }
            body::Operation::Query { bytes, consistency } => {
                Operation::Query { bytes: frame.body.slice_ref(bytes), consistency }
            }
        };
        let deadline = self.ctx.now.plus(request.timeout_ms.into());
        self.request(header.group, Request { operation, deadline, reply });
    }

    /// How far a group is committed, as this node knows it.
    fn floor(&mut self, group: GroupId) -> Result<Response, Rejection> {
        let local = self.registry.route_any(group, self.ctx.now.0).ok();
        let slot = local.and_then(|local| self.slots.get_mut(local.0 as usize)?.as_mut());
        let slot = slot.filter(|slot| !slot.is_removed()).ok_or(Rejection::NoSuchGroup)?;
        let commit = slot.running().map(|running| running.member().extent().commit);
        let applied = commit.ok_or_else(|| slot.rejection())?;
        Ok(Response::Answered { applied, term: Term(0), answer: Default::default() })
    }
}

impl Replica {
    pub(crate) fn frame(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        header: &ExtendedHeader,
        frame: &Frame,
    ) -> Result<(), WireError> {
        match header.message_type {
            MessageType::InstallSnapshot if !self.talks_to(ctx, from) => Ok(()),
            MessageType::InstallSnapshot => {
                let (_, chunk, configs) = SnapshotChunk::decode(header, &frame.body)?;
                if !self.has_compared(ctx, from, chunk.term) {
                    return Ok(()); // it is sent again, behind a heartbeat
                }
                let items = frame.body.slice_ref(chunk.items);
                let transfer = TransferId { sender: from, number: chunk.transfer };
                let (term, at) = (chunk.term, chunk.at);
                let chunk = Chunk::new(transfer, chunk.sequence, items, chunk.done);
                self.chunk_received(ctx, from, Arrived { term, at, configs, transfer, chunk });
                Ok(())
            }
            MessageType::InstallSnapshotResponse => {
                let (_, answer) = SnapshotAnswer::decode(header, &frame.body)?;
                self.snapshot_answer(ctx, from, answer);
                Ok(())
            }
            MessageType::NoSpace => {
                let (_, complaint) = NoSpace::decode(header, &frame.body)?;
                ctx.complained(from, complaint);
                Ok(())
            }
            MessageType::Diverged => {
                let (_, summary) = Summary::decode(header, &frame.body)?;
                self.diverged(ctx, from, &summary);
                Ok(())
            }
            _ => self.message(ctx, from, header, frame),
        }
    }

    fn message(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        header: &ExtendedHeader,
        frame: &Frame,
    ) -> Result<(), WireError> {
        let body = RaftBody::decode(header, &frame.body, &wire::Limits::default())?;
        let spans: Vec<_> = body.payloads(&frame.body).collect();
        self.note_whole(ctx, || received(from, &body.message, &spans, &frame.body, false));
        let brings_entries =
            matches!(&body.message, Message::AppendEntries { slice, .. } if !slice.is_empty());
        if self.outbox.is_congested() || (brings_entries && ctx.backlog == Backlog::Full) {
            ctx.counters.dropped += 1; // as a network may; the disk is far behind
            return Ok(());
        }
        if !self.shares_history(ctx, from, &body.message, body.summary) {
            return Ok(());
        }
        self.follow_message(ctx, from, &body.message);
        if !self.talks_to(ctx, from) {
            return Ok(());
        }
        self.present_at(from);
        if matches!(body.message, Message::Recovery { .. }) {
            self.out_of_order.insert(from);
        }
        let first = match &body.message {
            Message::AppendEntries { slice, .. } => slice.prev.index.next(),
            _ => Index(0),
        };
        if self.leaves_out(ctx, &body.message, &spans) {
            ctx.counters.dropped += 1;
            return Ok(());
        }
        if matches!(body.message, Message::TimeoutNow { .. }) && self.declines(ctx, from, header) {
            return Ok(());
        }
        let heartbeat =
            matches!(&body.message, Message::AppendEntries { slice, .. } if slice.is_empty());
        let event = Event::Receive { from, message: body.message };
        self.step(ctx, event, Payloads::Received { first, spans: &spans, body: &frame.body });
        if heartbeat {
            self.complain(ctx, from);
        }
        Ok(())
    }
}
