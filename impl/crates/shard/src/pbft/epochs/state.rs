//! The parts of a replica that last for one epoch.

use super::Handover;
use crate::{
    context::Context,
    pbft::{
        batcher::Batcher, catch_up::CatchUp, core::Core, deferred::DeferredCommits,
        evidence::Evidence, read_index::Round, reminders::Reminders, send::Sender,
        state_sender::StateSender, view_change_timer::ViewChangeTimer, votes::Votes,
    },
    timers::Millis,
};
use roadstead_store::entry::Entry;

/// Volatile state that depends on the members, keys or views of an epoch. The next epoch replaces
/// it as a whole, so a new field cannot leak from one epoch into another.
#[derive(Debug, Default)]
pub(in crate::pbft) struct EpochState {
    pub(in crate::pbft) batcher: Batcher,
    pub(in crate::pbft) sender: Sender,
    pub(in crate::pbft) votes: Votes,
    pub(in crate::pbft) deferred: DeferredCommits,
    pub(in crate::pbft) timer: ViewChangeTimer,
    pub(in crate::pbft) catch_up: CatchUp,
    pub(in crate::pbft) reminders: Reminders,
    pub(in crate::pbft) state_sender: StateSender,
    pub(in crate::pbft) evidence: Evidence,
    pub(in crate::pbft) handover: Handover,
    pub(in crate::pbft) read_round: Option<Round>,
    /// Messages whose signatures other threads check.
    pub(in crate::pbft) lent_checks: usize,
}

impl EpochState {
    /// `log`: the entries that were recovered from the disk.
    pub(in crate::pbft) fn new(now: Millis, core: &Core, log: &[Entry]) -> Self {
        Self {
            batcher: Batcher::new(core, log),
            timer: ViewChangeTimer::new(now),
            ..Self::default()
        }
    }

    /// Starts over for the epoch that `core` has entered, and ends the previous one's transfers.
    pub(super) fn replace(&mut self, ctx: &mut Context, core: &Core) {
        let mut ended = std::mem::replace(self, Self::new(ctx.now, core, &[]));
        ended.state_sender.close_all(ctx, core);
        ctx.transfers.end_group(core.key.local);
        // Further changes must not postpone the deletion of a removed replica.
        self.handover.removed = ended.handover.removed;
    }

    /// The signer has changed within the epoch. Drops what the previous one signed or was checking.
    pub(super) fn forget_signatures(&mut self) {
        let Handover { wanted, removed, .. } = self.handover;
        self.handover = Handover { wanted, removed, ..Handover::default() };
        (self.sender, self.lent_checks) = Default::default();
    }
}
