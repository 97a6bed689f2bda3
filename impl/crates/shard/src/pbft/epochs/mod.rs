//! Changes of the members: the driver around [`roadstead_spec::pbft::epoch`].
//!
//! A node that has the group and no seat in it is a *learner*: a newcomer, or a member that has
//! lost its disk or has a new key. It fetches what is committed, and signs only ballots.

mod addresses;
mod ballots;
mod exchange;
mod invitation;
mod membership;
mod operator;
mod reconfiguration;
mod state;
#[cfg(test)]
mod tests;
mod trace;

pub use crate::io::Joining;
pub(super) use membership::Membership;
pub(crate) use membership::own_key;
pub use operator::NotApproved;

pub(super) use state::EpochState;

use super::{Replica, core::Core, log::Log, params, step::NO_PAYLOAD, stored};
use crate::{
    context::{Context, Network},
    io::{Lifecycle, Outputs},
    timers::Millis,
    trace::Keeper,
};
use ballots::Ballots;
use reconfiguration::Reconfiguration;
use roadstead_spec::{
    Index, NodeId,
    pbft::{
        Event, Paper,
        epoch::{self, Roster, Rules, Stage},
    },
    raft::HardState,
    trace::{EpochFact, PbftFact},
    wire::body::{EpochBody, Resolution},
};
use std::{collections::BTreeSet, sync::Arc};

/// Election timeouts after which a silent node's ballots lapse, and an invitation does.
const LAPSE_TIMEOUTS: u64 = 3;

/// What is under way in one epoch. A restart forgets it.
#[derive(Debug, Default)]
pub(super) struct Handover {
    ballots: Ballots,
    /// A valid change, and since when it is known.
    released: Option<(Resolution, Millis)>,
    /// How far the members had committed at some moment.
    awaited: (Index, Millis),
    /// Whether this node applies that within half an election timeout.
    keeps_up: bool,
    /// Nodes that have named this epoch.
    informed: BTreeSet<NodeId>,
    /// When invitations were sent last.
    invited: Option<Millis>,
    /// When a change or an invitation last named this node, which is no member.
    wanted: Option<Millis>,
    removed: Option<Millis>,
}

impl Handover {
    pub(super) fn is_idle(&self) -> bool {
        self.ballots.is_empty() && self.released.is_none()
    }

    /// The change that the primary has yet to order, and since when.
    pub(super) fn unordered(&self, log: &Log) -> Option<&(Resolution, Millis)> {
        self.released.as_ref().filter(|_| log.change.is_none())
    }

    /// Whether invitations are due. If so, that interval starts again.
    fn is_time_to_invite(&mut self, ctx: &Context) -> bool {
        let is_due = self.invited.is_none_or(|at| ctx.now.since(at) >= ctx.election_ms());
        if is_due {
            self.invited = Some(ctx.now);
        }
        is_due
    }
}

impl Core {
    fn report_members(&self, net: &mut Network, out: &mut Outputs) {
        let nodes = self.epoch().members.nodes();
        net.may_lie.extend(&nodes);
        out.lifecycle.push(Lifecycle::Signers(self.group, nodes));
    }
}

impl Replica {
    pub(crate) const fn reconfiguration(&self) -> Reconfiguration<'_> {
        let Self { core, log, membership, peers, epoch, .. } = self;
        Reconfiguration { core, log, membership, peers, handover: &epoch.handover }
    }

    /// Whether this node only keeps the data of a group that does not want it.
    pub(crate) const fn is_removed(&self) -> bool {
        self.epoch.handover.removed.is_some()
    }

    /// Since when it is removed, and what must stay of it, if its data may be deleted.
    pub(crate) fn deletable(&self) -> Option<(Millis, HardState)> {
        let is_idle =
            self.outbox.pending() == 0 && self.log.is_saved() && self.log.change.is_none();
        let since =
            self.epoch.handover.removed.filter(|_| self.membership.is_needless && is_idle)?;
        Some((since, HardState::new(self.core.view(), None)))
    }

    pub(super) fn save_membership(&mut self, out: &mut Outputs, records: &mut Keeper) {
        let ticket = self.log.save_members(out, self.membership.to_bytes());
        let approved = &self.membership.approved;
        self.core.trace_epoch(records, || EpochFact::Saving { ticket, approved: approved.clone() });
    }

    /// Others have signed under the founders' keys, so the configuration may change from now on.
    pub(super) fn confirm_founders(&mut self, out: &mut Outputs, records: &mut Keeper) {
        if !std::mem::replace(&mut self.membership.is_confirmed, true) {
            self.save_membership(out, records);
        }
    }

    /// The member has come up.
    pub(super) fn start_handover(&mut self, ctx: &mut Context) {
        let is_newcomer = !self.core.is_member() && !self.membership.is_needless;
        self.epoch.handover.wanted = is_newcomer.then_some(ctx.now);
        if self.core.epoch().number > 0 {
            self.core.report_members(&mut ctx.net, &mut ctx.out);
        }
        self.hand_over(ctx);
    }

    fn renew_signer(&mut self, records: &mut Keeper) {
        let signer = self.membership.signer(self.core.signer.keys(), self.core.state.id, u64::MAX);
        self.core.params =
            params(&signer.epoch().members).unwrap_or_else(|_| self.core.params.clone());
        self.core.signer = Arc::new(signer.behind(self.log.record.base));
        self.checkpoints.forget_votes();
        self.reconfiguration().trace_entered(records);
    }

    /// This node may have forgotten what it signed. It goes on as a learner, under a new key.
    pub(super) fn give_up_key(&mut self, ctx: &mut Context) {
        (self.membership.salt, self.membership.approved) = (Some(ctx.salt), None);
        self.renew_signer(&mut ctx.records);
        self.epoch.forget_signatures();
        self.save_membership(&mut ctx.out, &mut ctx.records);
        self.log.unfence(&mut ctx.out, stored(&self.core.params, self.core.state.hard));
        self.clients.abandon_bundles(ctx, crate::intake::STOPPED);
    }

    /// Does what the ballots and the log allow.
    pub(super) fn hand_over(&mut self, ctx: &mut Context) {
        let is_idle = self.epoch.handover.is_idle()
            && self.log.change.is_none()
            && self.membership.approved.is_none()
            && self.core.learners.is_empty();
        if is_idle && self.core.has_seat() && !self.is_removed() {
            return;
        }
        // One ballot may complete the quorum for the next.
        let mut has_news = false;
        while self.log.are_members_saved()
            && let ballots = self.reconfiguration().own_ballots()
            && self.epoch.handover.ballots.cast(ctx.now, &self.core.signer, ballots)
        {
            has_news = true;
            for (by, ballot) in self.epoch.handover.ballots.signed_by(self.core.state.id) {
                self.core.trace_epoch(&mut ctx.records, || EpochFact::Signed(by, ballot));
            }
        }
        let next = self.reconfiguration().next().cloned();
        let nodes = next.iter().flat_map(Roster::nodes);
        self.core.learners = nodes.filter(|it| !self.core.params.members().contains(*it)).collect();
        ctx.net.may_lie.extend(&self.core.learners);
        if has_news {
            self.core.tell_all(&mut ctx.net, &self.reconfiguration().ballots_frame(None));
        }
        let (members, ballots) = (&self.core.epoch().members, &self.epoch.handover.ballots);
        if let Some((next, change)) = next.as_ref().zip(self.log.change.as_ref())
            && Paper::is_certified(members, next, ballots.says(Stage::End(change.at), next))
        {
            let certificate = ballots.resolution(Stage::End(change.at), next);
            return self.begin_epoch(ctx, &[certificate]);
        }
        if let Some(next) = next.as_ref().filter(|_| self.reconfiguration().change().is_none())
            && Paper::is_valid(members, ballots.says(Stage::Release, next))
        {
            self.epoch.handover.released =
                Some((ballots.resolution(Stage::Release, next), ctx.now));
        }
        self.check_removed(ctx);
    }

    fn check_removed(&mut self, ctx: &mut Context) {
        let (core, handover) = (&self.core, &mut self.epoch.handover);
        if core.learners.contains(&core.state.id) {
            handover.wanted = Some(ctx.now);
        }
        handover.wanted.take_if(|at| ctx.now.since(*at) >= LAPSE_TIMEOUTS * ctx.election_ms());
        if core.is_member() || handover.wanted.is_some() {
            handover.removed = None;
        } else if handover.removed.is_none() {
            handover.removed = Some(ctx.now);
            ctx.out.lifecycle.push(Lifecycle::Removed(core.group));
            roadstead_base::group_info!(
                group = %core.group,
                "this node is not a member of the group; its replica will be deleted after \
                 timers.removed_keep_ms"
            );
        }
        let members = &core.epoch().members;
        let has_begun = handover.ballots.says(Stage::Begun, members);
        let may_delete = Paper::deletes(members, has_begun, self.log.change_index());
        let is_needless = self.is_removed() && (self.membership.is_needless || may_delete);
        if std::mem::replace(&mut self.membership.is_needless, is_needless) != is_needless {
            self.save_membership(&mut ctx.out, &mut ctx.records);
        }
    }

    /// Moves to the epoch that these valid certificates lead to.
    fn begin_epoch(&mut self, ctx: &mut Context, certificates: &[Resolution]) {
        // Before anything of the new epoch, which would be dropped without it.
        let Some(last) = certificates.last().cloned() else { return };
        let ended = self.core.epoch().number + certificates.len() as u64 - 1;
        self.core.learners = last.ballot.next.nodes();
        self.core.tell_all(&mut ctx.net, &EpochBody::Certificates(ended, vec![last]));
        self.core.learners.clear();

        let Membership { epochs, salt, .. } = &self.membership;
        self.membership = Membership::new(epochs.clone(), true, *salt);
        self.membership.epochs.certificates.extend_from_slice(certificates);
        self.reconfiguration().trace_certificates(&mut ctx.records);
        self.log.end_epoch();
        self.renew_signer(&mut ctx.records);
        self.save_membership(&mut ctx.out, &mut ctx.records);
        let (number, base) = (self.core.epoch().number, self.core.epoch().base);
        self.epoch.replace(ctx, &self.core);
        self.peers.end_epoch(&self.core);
        super::evidence::prune(&self.core, &self.membership, &mut self.log);
        self.state_receiver.abort(&mut ctx.out, &self.core);

        let (before, mut effects) = (self.core.state.hard, Vec::new());
        epoch::begin(&mut self.core.state, number, base, &mut effects);
        let params = Box::new(self.core.params.clone());
        self.core.trace(&mut ctx.records, || PbftFact::Began { params, epoch: number, base });
        self.carry_out(ctx, before, effects, &NO_PAYLOAD);
        self.core.report_members(&mut ctx.net, &mut ctx.out);
        let members = operator::list(self.core.params.members().iter());
        let group = self.core.group;
        roadstead_base::group_info!(%group, epoch = number, %members, "membership changed");
        if self.core.leads() {
            ctx.reports.changed_members.insert(self.core.group, members);
        }
        if !self.core.is_member() && !self.log.chain.holds(base) {
            self.clients.abandon_bundles(
                ctx,
                "this node was removed from the group; the write may still be committed",
            );
        }
        self.multicast_standing(&mut ctx.net);
        // The first primary is chosen by its id, and may be the member that is down.
        if self.core.votes() && !self.core.leads() && !ctx.net.links.contains(&self.core.primary())
        {
            self.step(ctx, Event::Impatient, &NO_PAYLOAD);
        }
        self.check_removed(ctx);
    }
}
