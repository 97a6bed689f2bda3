//! Paces the copy of a group to a learner, so that clients keep the disks and processors.
//!
//! Nobody waits for a learner. A voter that is behind may be needed for a quorum, and is never
//! paced. Neither are entries that are newer than the copy, so a learner catches up with any rate
//! of writes.

use super::core::Core;
use crate::{context::Context, timers::Millis};
use roadstead_applier::VIEW_AGE_MAX;
use roadstead_spec::{Index, NodeId};
use std::num::NonZero;

/// What an entry counts beside its bytes: the learner stores and applies it.
pub(super) const ENTRY_COST: usize = 4 << 10;
/// The same for a key of a snapshot, which it only stores.
pub(super) const KEY_COST: usize = 1 << 10;
/// A piece of a log is what the bandwidth allows in one of so many parts of a second. Larger ones
/// would keep the learner's threads busy for longer than a write takes.
const PIECES_PER_SECOND: u64 = 200;
/// While a snapshot's view is held, the state database keeps in memory what any group writes. So a
/// snapshot is paced only until the node has applied this much.
const APPLIED_BYTES_MAX: u64 = 32 << 20;

/// What all copies of a node share.
#[derive(Debug, Default)]
pub(crate) struct Bandwidth {
    /// `None`: no limit.
    pub(crate) bytes_per_second: Option<NonZero<u64>>,
    /// Of all entries that the applier was given since the start.
    pub(crate) applied_bytes: u64,
    /// Until this microsecond it is spent.
    spent_until: u64,
}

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
    begun: Millis,
    /// [`Bandwidth::applied_bytes`] when it began.
    applied_bytes: u64,
    resumes: Millis,
}

impl Copy {
    /// Whether its view takes too much memory, or might expire before all is read.
    fn must_give_view_back(&self, now: Millis, applied_bytes: u64) -> bool {
        applied_bytes - self.applied_bytes > APPLIED_BYTES_MAX
            || u128::from(now.since(self.begun)) > VIEW_AGE_MAX.as_millis() / 2
    }
}

/// The copies of one group.
#[derive(Debug, Default)]
pub(super) struct Copies(Vec<Copy>);

impl Copies {
    /// For entries that begin at `from`. A snapshot begins at 0.
    pub(super) fn allowance(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        to: NodeId,
        from: Index,
    ) -> Allowance {
        let rate = ctx.bandwidth.bytes_per_second.filter(|_| !core.config().is_voter(to));
        let Some(rate) = rate else { return Allowance::All };
        let place = self.0.iter().position(|copy| copy.to == to).unwrap_or_else(|| {
            let (through, applied_bytes) = (core.state.commit, ctx.bandwidth.applied_bytes);
            self.0.push(Copy { to, through, begun: ctx.now, applied_bytes, resumes: ctx.now });
            self.0.len() - 1
        });
        let Copy { through, resumes, .. } = self.0[place];
        // The log must still reach back to the snapshot when that has arrived.
        let grown = core.state.commit.0.saturating_sub(through.0);
        if from > through
            || grown >= core.params.limits().keep_entries_transfer / 2
            || (from == Index(0)
                && self.0[place].must_give_view_back(ctx.now, ctx.bandwidth.applied_bytes))
        {
            Allowance::All
        } else if ctx.now < resumes {
            ctx.timers.arm(core.key.local.0, resumes);
            Allowance::Nothing
        } else {
            Allowance::Piece((rate.get() / PIECES_PER_SECOND) as usize)
        }
    }

    /// A piece has left. The next one follows when it is paid for, behind those of other copies. It
    /// stands in for heartbeats, so it waits for half an election timeout at most.
    pub(super) fn spend(&mut self, ctx: &mut Context, to: NodeId, cost: usize) {
        let Some(rate) = ctx.bandwidth.bytes_per_second else { return };
        let (now, latest) = (ctx.now.0 * 1_000, ctx.now.plus(ctx.election_ms() / 2).0 * 1_000);
        let until = ctx.bandwidth.spent_until.max(now) + cost as u64 * 1_000_000 / rate;
        ctx.bandwidth.spent_until = until.min(latest);
        if let Some(copy) = self.0.iter_mut().find(|copy| copy.to == to) {
            copy.resumes = Millis(ctx.bandwidth.spent_until / 1_000);
        }
    }

    /// The peers that a copy goes to, or has gone to.
    pub(super) fn peers(&self) -> Vec<NodeId> {
        self.0.iter().map(|copy| copy.to).collect()
    }

    /// Once per tick. A learner that comes back gets a new copy.
    pub(super) fn forget_ended(&mut self, ctx: &Context, core: &Core) {
        let is_learner = |id| core.config().part(id).is_some_and(|part| !part.votes());
        self.0.retain(|it| core.leads() && is_learner(it.to) && ctx.reaches(core.group, it.to));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_hurries_before_its_view_expires() {
        let begun = Millis(7);
        let copy =
            Copy { to: NodeId(2), through: Index(1), begun, applied_bytes: 0, resumes: begun };
        let half = VIEW_AGE_MAX.as_millis() as u64 / 2;
        assert!(!copy.must_give_view_back(begun.plus(half), 0));
        assert!(copy.must_give_view_back(begun.plus(half + 1), 0));
    }
}
