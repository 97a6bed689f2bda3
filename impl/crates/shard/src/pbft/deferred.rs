//! Defers COMMITs on a backup where no request waits for them.
//!
//! A commit covers all earlier batches. In a busy group, such a backup therefore verifies the
//! COMMITs of only one batch in several, and applies those batches together while the next ones
//! wait for the disk. Its own votes are not delayed.
//!
//! A deferred COMMIT is unverified and counts for nothing, as if it were still in the network.

use super::core::{Core, delay_ms_max};
use crate::{
    context::Context,
    timers::{Millis, Timers},
};
use roadstead_spec::{Index, pbft::Message, wire::body::Signed};

/// Consecutive batches whose COMMITs may be deferred. They stay open, so this must leave room below
/// [`super::OPEN_BATCHES_MAX`] for the primary's next proposals.
const BATCHES_MAX: usize = 3;

#[derive(Debug, Default)]
pub(super) struct DeferredCommits {
    /// Sorted by index. At most one per member for each of [`BATCHES_MAX`] batches.
    commits: Vec<(Index, Signed)>,
    /// Shortly after the last commit, so that an occasional write is never delayed.
    deadline: Millis,
}

impl DeferredCommits {
    /// Keeps a message for later if it is a COMMIT that can wait. Returns whether it did.
    pub(super) fn defer(&mut self, core: &Core, now: Millis, signed: &Signed) -> bool {
        let Message::Commit { view, at } = signed.message else { return false };
        // A second one is verified at once, because the first may be a forgery.
        let is_repeated = self.commits.iter().any(|it| (it.0, it.1.by) == (at.index, signed.by));
        let defers = !self.are_due(core, now)
            && !is_repeated
            && view == core.view()
            && core.state.log.open().iter().take(BATCHES_MAX).any(|end| *end == at);
        if defers {
            let place = self.commits.partition_point(|(index, _)| *index < at.index);
            self.commits.insert(place, (at.index, signed.clone()));
        }
        defers
    }

    /// The next COMMIT to verify now. The newest come first, since they may supersede the rest.
    pub(super) fn poll(
        &mut self,
        now: Millis,
        timers: &mut Timers,
        core: &Core,
        urgent: bool,
    ) -> Option<Signed> {
        if urgent || self.are_due(core, now) {
            return self.commits.pop().map(|(_, signed)| signed);
        }
        if !self.commits.is_empty() {
            core.wake_at(timers, self.deadline);
        }
        None
    }

    pub(super) fn on_commit(&mut self, ctx: &Context, committed: Index) {
        self.commits.retain(|(index, _)| *index > committed);
        // Those that remain must not wait a second time.
        if self.commits.is_empty() {
            self.deadline = ctx.now.plus(delay_ms_max(&ctx.options));
        }
    }

    fn are_due(&self, core: &Core, now: Millis) -> bool {
        now >= self.deadline || core.state.log.open().len() > BATCHES_MAX + 1
    }
}
