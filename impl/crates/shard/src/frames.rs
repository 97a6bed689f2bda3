//! Routes the frames of peers to their group, or to the part of the shard that they are for. A
//! frame that is malformed or names an unknown group is only counted, and perhaps answered.

mod legacy;
mod members;

use crate::{
    announcements::Announcements,
    comparisons::Comparisons,
    context::Context,
    groups::Groups,
    locate::Searches,
    requests::{Arrivals, RequestHandler},
    shutdown::Shutdown,
    slot::Phase,
};
use roadstead_base::{frame::Frame, outcome::Outcome, response::Response};
use roadstead_spec::{
    Incarnation, NodeId,
    dispatch::Unroutable,
    quiet,
    trace::Dispatched,
    wire::{
        self, ExtendedHeader, Lane, MessageType, WireError,
        body::{self, Comparison, ForwardResponse, NotTaken, Route},
    },
};
use roadstead_store::prefix::Local;

/// See the [module](self).
pub(crate) struct FrameHandler<'a> {
    pub(crate) ctx: &'a mut Context,
    pub(crate) groups: &'a mut Groups,
    pub(crate) arrivals: &'a mut Arrivals,
    pub(crate) shutdown: &'a mut Shutdown,
    pub(crate) searches: &'a mut Searches,
    pub(crate) comparisons: &'a mut Comparisons,
    pub(crate) announcements: &'a Announcements,
}

impl FrameHandler<'_> {
    pub(crate) fn peer_frame(&mut self, peer: NodeId, frame: Frame) {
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
            return self.groups.quiet_frame(self.ctx, peer, &header, &frame.body);
        }
        if (header.message_type, incarnation) == (MessageType::NoSpace, Incarnation(0))
            && let Ok((_, report)) = body::NoSpace::decode(&header, &frame.body)
        {
            return self.ctx.space.on_report(self.ctx.now, &self.ctx.options, peer, report);
        }
        if incarnation == body::Relay::INCARNATION {
            return self.requests().relay_frame(peer, &header, &frame);
        }
        if matches!(header.message_type, MessageType::NoSuchGroup | MessageType::Busy) {
            return self.not_taken(peer, &header, &frame.body);
        }
        if header.message_type == MessageType::Members {
            return self.members_frame(peer, &header, &frame.body);
        }
        let local = match self.groups.registry.route(header.group, incarnation, self.ctx.now.0) {
            Ok(&local) => local,
            Err(why) => return self.unroutable(peer, &header, incarnation, why),
        };
        self.ctx.reports.counters.frames_received += 1;
        let decoded = match header.message_type {
            MessageType::Forward => self.requests().forward(peer, &header, &frame, local),
            MessageType::ForwardResponse => self.forward_response(&header, &frame, local),
            MessageType::Comparison => Comparison::decode(&header, &frame.body)
                .map(|(_, it)| self.comparisons.on_message(self.ctx, self.groups, local, peer, it)),
            _ if self.ctx.net.held.contains_key(&header.group) => Ok(()),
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
        let resting = self.groups.slot_at(local).filter(|slot| !slot.sleep.is_awake());
        let disturbance = resting.and_then(|slot| match &slot.phase {
            Phase::Running(it) => Some(it.member().disturbance(peer, header, &frame.body)),
            _ => None,
        });
        // Before the frame: a member that has not missed its leader yet would refuse a pre-vote.
        disturbance.into_iter().for_each(|event| self.groups.disturb(self.ctx, local, event));
        let mut result = Ok(());
        self.groups
            .with(self.ctx, local, |replica, ctx| result = replica.frame(ctx, peer, header, frame));
        if matches!(header.message_type, MessageType::AppendEntries | MessageType::PreVote) {
            self.say_if_failed(peer, header, local);
        }
        result
    }

    /// A leader or candidate must not count on a member that is connected, but has stopped.
    fn say_if_failed(&mut self, peer: NodeId, header: &ExtendedHeader, local: Local) {
        if let Some(slot) = self.groups.slot_at(local)
            && matches!(slot.phase, Phase::Failed(_))
        {
            let (from, incarnation) = (self.ctx.options.node, slot.key.incarnation);
            let route = Route { from, to: peer, group: header.group, incarnation };
            let answer = NotTaken { refused: header.message_type, index: header.index };
            self.ctx.net.send(peer, Lane::Control, |out| answer.encode_busy(&route, out));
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
        self.announcements.tell_if_superseded(&mut self.ctx.net, peer, group, incarnation);
        let route = Route { from: self.ctx.options.node, to: peer, group, incarnation };
        let answer = NotTaken { refused: header.message_type, index: header.index };
        self.ctx.net.send(peer, Lane::Control, |out| answer.encode_no_such_group(&route, out));
    }

    fn not_taken(&mut self, peer: NodeId, header: &ExtendedHeader, body: &[u8]) {
        let Ok((_, NotTaken { refused, .. })) = NotTaken::decode(header, body) else {
            self.ctx.reports.counters.malformed += 1;
            return;
        };
        let Ok(&local) = self.groups.registry.route_any(header.group, self.ctx.now.0) else {
            return;
        };
        self.groups.disturb(self.ctx, local, quiet::Event::Activity);
        if header.message_type == MessageType::Busy {
            self.groups
                .with_raft(self.ctx, local, |replica, ctx| replica.on_refused(ctx, peer, refused));
        } else {
            self.groups.with(self.ctx, local, |member, _| member.absent_at(peer));
            self.invite(peer, local);
        }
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
            self.groups.leader_answered(self.ctx, local, response.request, outcome);
        }
        Ok(())
    }

    fn requests(&mut self) -> RequestHandler<'_> {
        let Self { ctx, groups, arrivals, shutdown, .. } = self;
        RequestHandler { ctx, groups, arrivals, shutdown }
    }
}
