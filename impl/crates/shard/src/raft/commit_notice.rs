//! Tells followers soon what is committed, so that their watches and stale reads do not wait for
//! the next heartbeat. In a busy group the next proposal tells them, and nothing extra is sent.

use super::core::Core;
use crate::{context::Context, timers::Millis};
use roadstead_spec::{Index, raft::Event};

/// How long a leader waits for a proposal that would carry the commit index.
const DELAY_MS_MIN: u64 = 2;
const DELAY_MS_MAX: u64 = 20;
/// So many commits of a node per tick allow a millisecond of that. Notices would double the messages
/// of many busy groups, and cost a few nothing.
const COMMITS_PER_MS: u64 = 5;

/// The commit index that a leader has sent to all followers, and when the next one is due.
#[derive(Debug, Default)]
pub(super) struct CommitNotice {
    told: Index,
    due: Option<Millis>,
    /// When the last appends went to all followers.
    broadcast: Millis,
}

impl CommitNotice {
    /// After each step. `has_broadcast`: the step has sent appends to all followers.
    pub(super) fn after_step(&mut self, ctx: &mut Context, core: &Core, has_broadcast: bool) {
        let has_followers =
            core.state.as_leader().is_some_and(|it| it.peers.iter().next().is_some());
        if has_broadcast || !has_followers {
            *self = Self { told: core.state.commit, due: None, broadcast: ctx.now };
        } else if self.due.is_none() && self.told < core.state.commit {
            // On a loaded node clients take about as long for their next writes as commits do.
            let expected = 2 * ctx.now.since(self.broadcast);
            let delay = expected.min(ctx.leadership.pace.note_commit() / COMMITS_PER_MS);
            self.due = Some(ctx.now.plus(delay.clamp(DELAY_MS_MIN, DELAY_MS_MAX)));
            self.arm(ctx, core);
        }
    }

    /// A follower gets the answer to the entry at `index`. It must show that entry from then on,
    /// even if the leader dies right afterwards, so the notice leaves in the same turn.
    pub(super) fn hurry(&mut self, ctx: &mut Context, core: &Core, index: Index) {
        if self.due.is_some() && self.told < index {
            self.due = Some(ctx.now);
            self.arm(ctx, core);
        }
    }

    pub(super) const fn is_due(&self) -> bool {
        self.due.is_some()
    }

    /// The event that sends the notice, if it is due.
    pub(super) fn on_timer(&mut self, ctx: &mut Context, core: &Core) -> Option<Event> {
        let event = self.due.take_if(|due| *due <= ctx.now).map(|_| Event::HeartbeatTimeout);
        self.arm(ctx, core);
        event
    }

    fn arm(&self, ctx: &mut Context, core: &Core) {
        self.due.into_iter().for_each(|due| ctx.timers.arm(core.key.local.0, due));
    }
}
