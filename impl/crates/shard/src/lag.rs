//! Measures how far a member is behind its group, and finds the cause.

use crate::{condition::Trouble, context::Context, progress::Progress, slowness::SlowFollower};
use roadstead_spec::Index;
use roadstead_store::space::Room;

/// How far a member is behind, in time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Level {
    #[default]
    KeepsUp,
    /// The leader answers reads sooner.
    Slow,
    Behind(Trouble),
}

/// Measures how long a committed entry waits until this member has applied it, one entry at a time.
///
/// A quorum has that entry on its disks, so a member that lacks it is slower than others, and they
/// can take its clients. State machines may be slow on all members alike, so they get more time.
/// Time is counted in ticks: a process that was paused has had no chance to catch up yet.
#[derive(Debug, Default)]
pub(crate) struct Lag {
    /// The entry that is waited for, and for how many ticks.
    awaited: Index,
    ticks: u64,
    level: Level,
    /// Whether it has applied some entry in time since its start.
    has_kept_up: bool,
    disk: SlowFollower,
}

impl Lag {
    pub(crate) const fn level(&self) -> Level {
        self.level
    }

    pub(crate) const fn trouble(&self) -> Option<Trouble> {
        if let Level::Behind(trouble) = self.level { Some(trouble) } else { None }
    }

    /// The same for a learner. Until it first keeps up it is being copied to, which is paced.
    pub(crate) fn learners_trouble(&self) -> Option<Trouble> {
        let is_copy = |trouble| trouble == Trouble::Lag && !self.has_kept_up;
        self.trouble().map(|trouble| if is_copy(trouble) { Trouble::Recovering } else { trouble })
    }

    /// For a member that is still receiving its first copy. That is paced, so the time that it takes
    /// must not raise an alarm once it is complete.
    pub(crate) const fn allow_for_copy(&mut self) {
        if let Level::Behind(_) = self.level {
            self.level = Level::Slow;
        }
        if let Level::Slow = self.level {
            self.ticks = 0;
        }
    }

    /// `last`: the end of the log. `committed`: how far the group is, as others report it. Returns
    /// whether the level has risen.
    pub(crate) fn tick(
        &mut self,
        ctx: &mut Context,
        apply: &Progress,
        last: Index,
        committed: Index,
        waits_for_disk: bool,
    ) -> bool {
        self.disk.tick(ctx, last, committed, if waits_for_disk { apply.released } else { last });
        let timeout = ctx.options.timers.request_timeout.as_millis() as u64;
        let (slow, behind) = (timeout / 10, timeout / 2);
        self.ticks += 1;
        let waited = (self.ticks - 1) * ctx.heartbeat_ms();
        self.awaited = self.awaited.min(committed);
        if apply.applied.index >= self.awaited {
            // One entry that came late at last does not show that the member keeps up again.
            if waited < slow {
                self.level = Level::KeepsUp;
                self.has_kept_up |= self.awaited > Index(0);
            } else if waited < behind / 2 && self.level != Level::KeepsUp {
                self.level = Level::Slow;
            }
            (self.awaited, self.ticks) = (committed, 0);
            return false;
        }
        let before = self.level;
        if apply.released >= self.awaited && !apply.lacks_space() {
            if waited >= timeout {
                self.level = Level::Behind(Trouble::StateMachine);
            }
        } else if waited >= behind {
            self.level = Level::Behind(match ctx.space.room() {
                Room::Full => Trouble::DiskFull,
                _ if apply.lacks_space() => Trouble::DiskFull,
                _ if waits_for_disk => Trouble::DiskStalled,
                _ => Trouble::Lag,
            });
        } else if waited >= slow && before == Level::KeepsUp {
            self.level = Level::Slow;
        }
        self.level != before
    }
}
