//! Sends and receives ballots, certificates and invitations. Nothing is acknowledged: each is
//! repeated while it matters.

use super::{
    super::{Replica, reminders::Reminder},
    LAPSE_TIMEOUTS, invitation,
    reconfiguration::Reconfiguration,
};
use crate::{
    context::{Context, Network},
    pbft::core::Core,
};
use roadstead_spec::{
    NodeId,
    pbft::epoch::Stage,
    trace::EpochFact,
    wire::{
        Lane,
        body::{Ballot, EpochBody, EpochInvitation, Members, PbftBody, Resolution},
    },
};
use std::{cmp::Ordering, collections::BTreeSet};

/// Certificates in one frame of the control lane.
const CERTIFICATES_MAX: usize = 8;

impl Core {
    fn tell(&self, net: &mut Network, to: NodeId, body: EpochBody) {
        self.send(net, to, Lane::Control, &PbftBody::Epoch(body));
    }

    /// The other members and learners.
    fn audience(&self) -> BTreeSet<NodeId> {
        let learners = self.learners.iter().copied().filter(|it| *it != self.state.id);
        self.others().chain(learners).collect()
    }

    pub(super) fn tell_all(&self, net: &mut Network, body: &EpochBody) {
        self.audience().into_iter().for_each(|to| self.tell(net, to, body.clone()));
    }
}

impl Replica {
    /// Whether a node is in this epoch. Otherwise the one that is behind gets certificates.
    pub(in crate::pbft) fn meet(&mut self, ctx: &mut Context, node: NodeId, epoch: u64) -> bool {
        match epoch.cmp(&self.core.epoch().number) {
            Ordering::Equal => return true,
            Ordering::Greater => {
                self.core.tell(&mut ctx.net, node, self.reconfiguration().ballots_frame(None))
            }
            Ordering::Less => {
                self.epoch.handover.informed.remove(&node);
                self.peers.standings.remove(&node);
                if self.epoch.reminders.poll(ctx, node, Reminder::Certificates { reported: epoch })
                {
                    let lacking = self.membership.epochs.certificates.iter().skip(epoch as usize);
                    let lacking = lacking.take(CERTIFICATES_MAX).cloned().collect();
                    self.core.tell(&mut ctx.net, node, EpochBody::Certificates(epoch, lacking));
                }
            }
        }
        false
    }

    /// A frame of any node.
    pub(in crate::pbft) fn on_epoch_frame(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        body: EpochBody,
    ) {
        match body {
            EpochBody::Certificates(first, certificates) => self.follow(ctx, first, &certificates),
            EpochBody::Ballots { epoch, name, ballots } => {
                self.epoch.handover.informed.remove(&from);
                if self.meet(ctx, from, epoch)
                    && name == self.core.epoch().name
                    && self.core.audience().contains(&from)
                {
                    self.peers.absent.remove(&from);
                    self.epoch.handover.informed.insert(from);
                    if self.epoch.handover.ballots.hear(ctx.now, self.core.epoch(), from, ballots) {
                        let ballots = self.epoch.handover.ballots.signed_by(from);
                        self.core.trace_epoch(&mut ctx.records, || EpochFact::Received {
                            from,
                            ballots,
                        });
                    }
                }
            }
            EpochBody::Change(epoch, change) => {
                let is_named =
                    self.core.is_member() || change.ballot.next.seat(self.core.state.id).is_some();
                if self.meet(ctx, from, epoch)
                    && is_named
                    && self.epoch.handover.released.is_none()
                    && self.core.epoch().is_change(&change)
                {
                    self.epoch.handover.released = Some((change, ctx.now));
                }
            }
            EpochBody::Leaving(epoch) => {
                if self.meet(ctx, from, epoch)
                    && self.core.has_seat()
                    && self.log.are_members_saved()
                {
                    let begun =
                        Ballot { stage: Stage::Begun, next: self.core.epoch().members.clone() };
                    let own = self.core.signer.seat();
                    self.core
                        .trace_epoch(&mut ctx.records, || EpochFact::Signed(own, begun.clone()));
                    self.core.tell(
                        &mut ctx.net,
                        from,
                        self.reconfiguration().ballots_frame(Some(begun)),
                    );
                }
            }
        }
    }

    /// Takes the new ones of the certificates from epoch `first` on, if they are valid.
    fn follow(&mut self, ctx: &mut Context, first: u64, certificates: &[Resolution]) {
        let known = self.core.epoch().number.checked_sub(first);
        let Some(new) = known.and_then(|known| certificates.get(known as usize..)) else { return };
        if self.core.epoch().follow(new).is_some() {
            self.begin_epoch(ctx, new);
        } else {
            ctx.reports.counters.malformed += 1;
        }
    }

    /// An invitation to a group that this node has. After the loss of a disk its configuration may
    /// name other keys than those of the founders.
    pub(crate) fn on_invitation(
        &mut self,
        ctx: &mut Context,
        it: &EpochInvitation,
    ) -> Result<(), &'static str> {
        if !self.membership.is_confirmed && self.membership.epochs.founding != it.epochs.founding {
            let route = (self.core.state.id, self.core.group, self.core.key.incarnation);
            invitation::check(self.core.signer.keys(), route, it)?;
            if self.membership.epochs.founding.service != it.epochs.founding.service {
                return Err("the group runs a different service on this node");
            }
            self.membership.epochs.founding = it.epochs.founding.clone();
            self.renew_signer(&mut ctx.records);
            self.epoch.forget_signatures();
            self.confirm_founders(&mut ctx.out, &mut ctx.records);
        }
        self.follow(ctx, 0, &it.epochs.certificates);
        self.settle(ctx);
        Ok(())
    }

    /// Once per heartbeat interval.
    pub(in crate::pbft) fn tick_handover(&mut self, ctx: &mut Context) {
        let (now, timeout, own) = (ctx.now, ctx.election_ms(), self.core.state.id);
        let (handover, epoch) = (&mut self.epoch.handover, self.core.epoch());
        handover.ballots.retain(|node, at| node == own || now.since(at) < LAPSE_TIMEOUTS * timeout);
        let is_in_time = now.since(handover.awaited.1) <= (timeout / 2).max(2 * ctx.heartbeat_ms());
        if self.peers.standings.len() + usize::from(self.core.has_seat()) < self.core.quorum() {
            (handover.keeps_up, handover.awaited) = (false, (Default::default(), now));
        } else if self.apply.applied.index >= handover.awaited.0 {
            let committed = self.peers.committed(&self.core).max(epoch.base.index);
            let has_waited = handover.awaited.0 != Default::default();
            handover.keeps_up = (is_in_time && has_waited) || self.apply.applied.index >= committed;
            handover.awaited = (committed, now);
        } else {
            handover.keeps_up &= is_in_time;
        }
        if self.is_removed() {
            if !self.membership.is_needless && self.epoch.handover.is_time_to_invite(ctx) {
                self.core.tell_all(&mut ctx.net, &EpochBody::Leaving(self.core.epoch().number));
            }
            return;
        }
        if ctx.leadership.pace.beats(self.core.key.local.0) {
            if !self.core.has_seat() || !self.epoch.handover.ballots.of(own).is_empty() {
                self.core.tell_all(&mut ctx.net, &self.reconfiguration().ballots_frame(None));
            }
            if let Some(change) = self.reconfiguration().change() {
                self.core.tell_all(&mut ctx.net, &EpochBody::Change(epoch.number, change.clone()));
            }
        }
        let uninformed = self.reconfiguration().uninformed(&ctx.net);
        if !uninformed.is_empty() && self.epoch.handover.is_time_to_invite(ctx) {
            self.reconfiguration().invite(&mut ctx.net, &uninformed, &self.genesis);
        }
    }
}

impl Reconfiguration<'_> {
    /// This node's ballots, and perhaps one more.
    pub(super) fn ballots_frame(self, more: Option<Ballot>) -> EpochBody {
        let (epoch, mut ballots) =
            (self.core.epoch(), self.handover.ballots.of(self.core.state.id));
        ballots.extend(more.map(|it| (it.clone(), self.core.signer.sign_ballot(&it))));
        EpochBody::Ballots { epoch: epoch.number, name: epoch.name, ballots }
    }

    /// Connected nodes that should be in this epoch, and are not known to be. Founders create the
    /// group by themselves.
    pub(in crate::pbft) fn uninformed(self, net: &Network) -> Vec<NodeId> {
        let epoch = self.core.epoch();
        let next = self.next().into_iter().flat_map(|it| it.seats());
        let newcomers = next.filter(|it| !epoch.members.has(it)).map(|it| it.node);
        let is_absent = |it: &NodeId| self.peers.absent.contains(it);
        let is_unheard = |it: &NodeId| is_absent(it) || !self.peers.standings.contains_key(it);
        let all =
            self.core.others().filter(|it| epoch.number > 0 && is_unheard(it)).chain(newcomers);
        all.filter(|it| is_absent(it) || !self.handover.informed.contains(it))
            .filter(|it| net.links.contains(it))
            .filter(|_| self.core.has_seat())
            .collect()
    }

    fn invite(self, net: &mut Network, invited: &[NodeId], genesis: &str) {
        let approvals = || Some(self.handover.ballots.resolution(Stage::Approve, self.next()?));
        let invitation = Members::InviteToEpoch(Box::new(EpochInvitation {
            epochs: self.membership.epochs.clone(),
            genesis: genesis.to_owned(),
            wanted: self.change().cloned().or_else(approvals),
        }));
        invited.iter().for_each(|to| net.send_members(&self.core.route(*to), &invitation));
    }
}
