//! Routes incoming frames to their group, and decodes those of clients. A frame that is malformed
//! or names an unknown group is only counted, and perhaps answered.

use crate::{
    Shard,
    io::{Operation, Origin, ReplyTo, Request},
    outgoing::encoded,
    signing::check::Checked,
    slot::{Phase, Running},
};
use roadstead_base::{
    frame::{ConnId, Frame},
    outcome::Outcome,
    response::{Rejection, Response},
};
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId, Term,
    dispatch::Unroutable,
    quiet,
    tenant::TENANT,
    trace::Dispatched,
    wire::{
        self, ExtendedHeader, Lane, MessageType, WireError,
        body::{self, ClientRequest, Forward, ForwardResponse, NotTaken, Route},
    },
};
use roadstead_store::prefix::Local;

impl Shard {
    pub(super) fn peer_frame(&mut self, peer: NodeId, frame: Frame) {
        let wire::Header::Extended(header) = frame.header else {
            // Version 0 frames come as inputs of their own.
            self.ctx.reports.counters.malformed += 1;
            return;
        };
        let Some(incarnation) = body::incarnation_of(header.message_type, &frame.body) else {
            self.ctx.reports.counters.malformed += 1;
            return;
        };
        if header.message_type == MessageType::Quiet {
            return self.quiet_frame(peer, &header, &frame.body);
        }
        if (header.message_type, incarnation) == (MessageType::NoSpace, Incarnation(0))
            && let Ok((_, report)) = body::NoSpace::decode(&header, &frame.body)
        {
            return self.ctx.peer_is_short(peer, report);
        }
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
            Err(why) => return self.unroutable(peer, &header, incarnation, why),
        };
        self.ctx.reports.counters.frames_received += 1;
        let decoded = match header.message_type {
            MessageType::Forward => self.forward(peer, &header, &frame, local),
            MessageType::ForwardResponse => self.forward_response(&header, &frame, local),
            MessageType::Comparison => self.comparison_frame(peer, &header, &frame.body, local),
            _ if self.is_held(header.group) => Ok(()),
            _ => self.group_frame(peer, &header, &frame, local),
        };
        if let Err(error) = decoded {
            self.ctx.reports.counters.malformed += 1;
            roadstead_base::group_warn!(
                group = %header.group,
                %peer,
                %error,
                "dropped a malformed message from a peer; the peer may be running a different \
                 version"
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
        let resting = self.slot_at(local).filter(|slot| !slot.sleep.is_awake());
        let disturbance = resting.and_then(|slot| match &slot.phase {
            Phase::Running(it) => Some(it.member().disturbance(peer, header, &frame.body)),
            _ => None,
        });
        // Before the frame: a member that has not missed its leader yet would refuse a pre-vote.
        disturbance.into_iter().for_each(|event| self.disturb(local, event));
        let mut result = Ok(());
        self.with(local, |replica, ctx| result = replica.frame(ctx, peer, header, frame));
        if matches!(header.message_type, MessageType::AppendEntries | MessageType::PreVote) {
            self.say_if_failed(peer, header, local);
        }
        result
    }

    /// A frame's way goes on, after another thread has checked its signatures.
    pub(super) fn checked(&mut self, checked: Checked) {
        self.ctx.checks.returned(&checked.check);
        self.with_running(checked.check.key.local, |running, ctx| {
            if let Running::Pbft(replica) = running {
                replica.on_checked(ctx, checked);
            }
        });
    }

    /// A leader or candidate must not count on a member that is connected, but has stopped.
    fn say_if_failed(&mut self, peer: NodeId, header: &ExtendedHeader, local: Local) {
        if let Some(Some(slot)) = self.slots.get(local.0 as usize)
            && matches!(slot.phase, Phase::Failed(_))
            && self.ctx.peers.links.contains(&peer)
        {
            let (from, incarnation) = (self.ctx.options.node, slot.key.incarnation);
            let route = Route { from, to: peer, group: header.group, incarnation };
            let answer = NotTaken { refused: header.message_type, index: header.index };
            encoded(answer.encode_busy(&route, self.ctx.frames.to(peer, Lane::Control)));
        }
    }

    /// The frame's group is not here. The sender is told, and the connection with all its other
    /// groups lives on.
    fn unroutable(
        &mut self,
        peer: NodeId,
        header: &ExtendedHeader,
        incarnation: Incarnation,
        why: Unroutable,
    ) {
        let group = header.group;
        self.ctx.records.dispatched(|| Dispatched::Refuse { from: peer, group, incarnation, why });
        match why {
            Unroutable::NoSuchGroup(_) => self.ctx.reports.counters.no_such_group += 1,
            Unroutable::WrongIncarnation { .. } => self.ctx.reports.counters.wrong_incarnation += 1,
        }
        self.tell_if_superseded(peer, group, incarnation);
        if self.ctx.peers.links.contains(&peer) {
            let route = Route { from: self.ctx.options.node, to: peer, group, incarnation };
            let answer = NotTaken { refused: header.message_type, index: header.index };
            encoded(answer.encode_no_such_group(&route, self.ctx.frames.to(peer, Lane::Control)));
        }
    }

    fn not_taken(&mut self, peer: NodeId, header: &ExtendedHeader, body: &[u8]) {
        let Ok((_, NotTaken { refused, .. })) = NotTaken::decode(header, body) else {
            self.ctx.reports.counters.malformed += 1;
            return;
        };
        let Ok(&local) = self.registry.route_any(header.group, self.ctx.now.0) else { return };
        self.disturb(local, quiet::Event::Activity);
        if header.message_type == MessageType::Busy {
            self.with_raft(local, |replica, ctx| replica.on_refused(ctx, peer, refused));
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

    fn forward_response(
        &mut self,
        header: &ExtendedHeader,
        frame: &Frame,
        local: Local,
    ) -> Result<(), WireError> {
        let (_, response) = ForwardResponse::decode(header, &frame.body)?;
        if response.origin_boot == self.ctx.options.boot {
            let outcome = Response::from_wire(response.outcome, &frame.body);
            let outcome = Outcome::from_peer(outcome, header);
            self.leader_answered(local, response.request, outcome);
        }
        Ok(())
    }

    /// Passes the leader's answer to a forwarded write on to its client.
    pub(super) fn leader_answered(
        &mut self,
        local: Local,
        number: u64,
        response: impl Into<Outcome>,
    ) {
        let response = response.into();
        let Some(write) = self.ctx.requests.forwarded.remove(number) else { return };
        if let Outcome::Plain(Response::Committed { index, .. }) = response {
            self.with_raft(local, |replica, _| replica.raise_floor(index));
        }
        self.ctx.reply_from(Some(write.to), write.group, write.reply, response);
    }

    pub(super) fn client_frame(&mut self, conn: ConnId, frame: Frame) {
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
        if self.slot(group).is_some_and(|slot| slot.record.service == TENANT) {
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

    /// Tells a client where the other nodes are.
    fn discover(&mut self, reply: ReplyTo) {
        let nodes = Vec::from_iter(self.ctx.options.addresses.iter().map(|(id, at)| (id.0, at)));
        let answer = postcard::to_allocvec(&nodes).unwrap_or_default().into();
        let response = Response::Answered { applied: Index(0), term: Term(0), answer };
        self.ctx.reply(GroupId::DEFAULT, reply, response);
    }

    /// How far a group is committed, as this node knows it.
    fn floor(&mut self, group: GroupId) -> Result<Response, Rejection> {
        let local = self.registry.route_any(group, self.ctx.now.0).ok();
        let slot = local.and_then(|local| self.slots.get_mut(local.0 as usize)?.as_mut());
        let slot = slot.filter(|slot| !slot.is_removed()).ok_or(Rejection::NoSuchGroup)?;
        let commit = slot.running().map(|running| running.member().extent().commit);
        let applied = commit.ok_or_else(|| slot.rejection())?;
        let answer = self.pbft(group).and_then(|it| postcard::to_allocvec(&it.for_clients()).ok());
        Ok(Response::Answered { applied, term: Term(0), answer: answer.unwrap_or_default().into() })
    }
}
