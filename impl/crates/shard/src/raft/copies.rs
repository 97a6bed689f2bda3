//! Paces the copy of a group to a learner, so that clients keep the disks and processors.
//!
//! Nobody waits for a learner. A voter that is behind may be needed for a quorum, and is never
//! paced. Neither are entries that are newer than the copy, so a learner catches up with any rate
//! of writes.

use super::core::Core;
use crate::{
    context::{Context, Network},
    timers::Millis,
};
use roadstead_spec::{Index, NodeId};

/// What an entry counts beside its bytes: the learner stores and applies it.
pub(super) const ENTRY_COST: usize = 4 << 10;
/// The same for a key of a snapshot, which it only stores.
pub(super) const KEY_COST: usize = 1 << 10;
/// A piece of a log is what the bandwidth allows in one of so many parts of a second. Larger ones
/// would keep the learner's threads busy for longer than a write takes.
const PIECES_PER_SECOND: u64 = 200;

/// What may be sent to a peer now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Allowance {
    /// The group's timer says when to ask again.
    Nothing,
    /// One piece, of about this cost. [`Copies::spend`] must follow.
    Piece(usize),
    All,
}

#[derive(Debug)]
struct Copy {
    to: NodeId,
    /// What was committed when it began.
    through: Index,
    resumes: Millis,
}

/// The copies of one group.
#[derive(Debug, Default)]
pub(super) struct Copies {
    all: Vec<Copy>,
    /// Of the group's log.
    pub(super) retained_bytes: u64,
}

impl Copies {
    /// For entries that begin at `from`. A snapshot begins at 0.
    pub(super) fn allowance(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        to: NodeId,
        from: Index,
    ) -> Allowance {
        let rate = ctx.quotas.bandwidth.bytes_per_second.filter(|_| !core.config().is_voter(to));
        let Some(rate) = rate else { return Allowance::All };
        let place = self.all.iter().position(|copy| copy.to == to).unwrap_or_else(|| {
            self.all.push(Copy { to, through: core.state.commit, resumes: ctx.now });
            self.all.len() - 1
        });
        let Copy { through, resumes, .. } = self.all[place];
        // The log is retained for the copy, and should not grow for the sake of pacing.
        let (grown, limits) = (core.state.commit.0.saturating_sub(through.0), &ctx.options.limits);
        let is_outrun = grown >= limits.snapshot_entries / 2
            || (from == Index(0) && self.retained_bytes >= limits.snapshot_bytes);
        if from > through || is_outrun {
            Allowance::All
        } else if ctx.now < resumes {
            ctx.transfers.paced(to);
            ctx.timers.arm(core.key.local.0, resumes);
            Allowance::Nothing
        } else {
            Allowance::Piece((rate.get() / PIECES_PER_SECOND) as usize)
        }
    }

    /// A piece has left. The next one follows when it is paid for, behind those of other copies. It
    /// stands in for heartbeats, so it waits for half an election timeout at most.
    pub(super) fn spend(&mut self, ctx: &mut Context, to: NodeId, cost: usize) {
        let Some(rate) = ctx.quotas.bandwidth.bytes_per_second else { return };
        let (now, latest) = (ctx.now.0 * 1_000, ctx.now.plus(ctx.election_ms() / 2).0 * 1_000);
        let until = ctx.quotas.bandwidth.spent_until.max(now) + cost as u64 * 1_000_000 / rate;
        ctx.quotas.bandwidth.spent_until = until.min(latest);
        if let Some(copy) = self.all.iter_mut().find(|copy| copy.to == to) {
            copy.resumes = Millis(ctx.quotas.bandwidth.spent_until / 1_000);
        }
    }

    /// The peers that a copy goes to, or has gone to.
    pub(super) fn peers(&self) -> Vec<NodeId> {
        self.all.iter().map(|copy| copy.to).collect()
    }

    /// Once per tick. A learner that comes back gets a new copy.
    pub(super) fn forget_ended(&mut self, net: &Network, core: &Core) {
        let is_learner = |id| core.config().part(id).is_some_and(|part| !part.votes());
        self.all.retain(|it| core.leads() && is_learner(it.to) && net.reaches(core.group, it.to));
    }
}
