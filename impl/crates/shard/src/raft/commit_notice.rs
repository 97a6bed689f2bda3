//! Tells followers soon what is committed, so that their watches and stale reads do not wait for
//! the next heartbeat. In a busy group the next proposal tells them, and nothing extra is sent.
//!
//! A notice is an ordinary heartbeat. A follower leaves out its response if that would only repeat
//! the last one.

use super::core::Core;
use crate::{
    context::Context,
    timers::{Millis, Timers},
};
use roadstead_spec::{
    Index, Term,
    raft::{Message, Round},
};

/// How long a leader waits for a proposal that would carry the commit index.
const DELAY_MS_MIN: u64 = 2;
const DELAY_MS_MAX: u64 = 20;
/// So many commits of a node per tick allow a millisecond of that. Notices would double the messages
/// of many busy groups, and cost a few nothing.
const COMMITS_PER_MS: u64 = 5;

/// The commit index that a leader has sent to all followers, and whether a newer one is due.
#[derive(Debug, Default)]
pub(super) struct CommitNotice {
    told: Index,
    /// Its timer is armed.
    is_due: bool,
    /// When the last appends went to all followers.
    broadcast: Millis,
    /// When the last notice became due.
    committed: Millis,
    /// The last proposal came too late to replace a notice, so the next one probably will too.
    is_sparse: bool,
}

impl CommitNotice {
    /// After each step. Both a heartbeat and an append go to all followers.
    pub(super) fn after_step(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        beats: bool,
        has_appended: bool,
    ) {
        let (state, timer) = (&core.state, core.key.local.0);
        if has_appended {
            self.is_sparse = ctx.now.since(self.committed) > DELAY_MS_MAX;
        }
        let leader = state.as_leader().filter(|it| it.peers.iter().next().is_some());
        let Some(leader) = leader.filter(|_| !beats && !has_appended) else {
            if std::mem::take(&mut self.is_due) {
                ctx.notices.cancel(timer);
            }
            (self.told, self.broadcast) = (state.commit, ctx.now);
            return;
        };
        if !self.is_due && self.told < state.commit {
            // On a loaded node clients take about as long for their next writes as commits do.
            let expected = 2 * ctx.now.since(self.broadcast);
            let delay = expected.min(ctx.leadership.pace.note_commit() / COMMITS_PER_MS);
            (self.is_due, self.committed) = (true, ctx.now);
            ctx.notices.arm(timer, ctx.now.plus(delay.clamp(DELAY_MS_MIN, DELAY_MS_MAX)));
        }
        // Waiting would cost a wake-up. Before its response, a follower would get two heartbeats.
        if self.is_sparse && leader.peers.iter().all(|(_, it)| it.matched == state.log.last()) {
            self.hurry(ctx.now, &mut ctx.notices, core, state.commit);
        }
    }

    /// Makes the notice of `index` leave in this turn. A follower that gets the answer to that entry
    /// must show it from then on, even if the leader dies right afterwards.
    pub(super) fn hurry(&self, now: Millis, notices: &mut Timers, core: &Core, index: Index) {
        if self.is_due && self.told < index {
            notices.arm(core.key.local.0, now);
        }
    }

    pub(super) const fn is_due(&self) -> bool {
        self.is_due
    }

    /// When the last appends went to all followers.
    pub(super) const fn broadcast(&self) -> Millis {
        self.broadcast
    }
}

/// A follower's last successful response to an append.
#[derive(Debug, Default)]
pub(super) struct LastResponse {
    content: (Term, Index, Round),
    sent: Millis,
    /// The follower's commit index when it last had that to say.
    commit: Index,
}

impl LastResponse {
    /// Whether `message` only repeats a recent response because the commit index has advanced. If
    /// that one was lost, the next heartbeat is answered.
    pub(super) fn is_repeated(&mut self, ctx: &Context, core: &Core, message: &Message) -> bool {
        let &Message::AppendEntriesResponse { term, result: Ok(matched), round } = message else {
            return false;
        };
        let is_repeated = std::mem::replace(&mut self.commit, core.state.commit)
            < core.state.commit
            && self.content == (term, matched, round)
            && ctx.now.since(self.sent) < ctx.heartbeat_ms();
        if !is_repeated {
            (self.content, self.sent) = ((term, matched, round), ctx.now);
        }
        is_repeated
    }
}
