//! The condition of a member: whether it serves, and if not, why. Probes, alarms and the streams of
//! clients act on it.

use crate::{context::Context, progress::Progress, slowness::SlowFollower};
use roadstead_base::restore::Closure;
use roadstead_spec::{Index, NodeId, Term, cluster::health::Fault};
use roadstead_store::space::Room;
use serde::{Deserialize, Serialize};

/// The condition of this node's replica of a group. Every change is reported.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Condition {
    /// The leader, if known.
    pub leader: Option<NodeId>,
    /// The problem, if any, for which clients should use another member.
    pub trouble: Option<Trouble>,
    /// Whether the member forwards requests to the leader. A PBFT member trusts only its own state.
    pub forwards: bool,
    /// An id that changes when the group is recreated, which resets its terms and revisions. It is
    /// 0 if the log does not record it.
    pub lineage: u64,
    /// Raft's term, PBFT's view.
    pub term: Term,
    /// The log index of the current membership.
    pub configured_at: Index,
}

/// The lineage of a member that does not know its group's first entry yet.
pub(crate) const UNKNOWN_LINEAGE: u64 = 1;

/// Why a member is not applying committed entries. The variant order is part of the wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum Trouble {
    /// The member has received entries, but its disk has not persisted them.
    #[error("the member's disk is slow or stalled; check the disk")]
    DiskStalled,
    /// The member drops entries, or cannot apply them, because its disk is full.
    #[error("the member's disk is full; free up space on that node")]
    DiskFull,
    /// The entries are durable, but the state machine has not applied them.
    #[error(
        "the member's state machine is behind on applying entries; check the node's load and disk"
    )]
    StateMachine,
    /// The member has not received the entries.
    #[error("the member lags behind the others; if this persists, check the network")]
    Lag,
    /// The member is loading its data, has just joined, has lost data, or has a conflicting
    /// history.
    #[error("the member is joining or recovering; if this persists, check `roadstead status`")]
    Recovering,
    /// All members reject clients because the group is being restored.
    #[error("{}", roadstead_base::restore::CLOSED)]
    Restoring,
    /// The member was removed from the group.
    #[error(
        "the member was removed from the group; add it again, or stop its node if that hosts no \
         other groups"
    )]
    Removed,
    /// The member has stopped permanently.
    #[error("the member has stopped; `roadstead status` shows why")]
    Failed,
    /// The member has stopped because a NuRaft server leads its group.
    #[error("{}", crate::legacy::MET_NURAFT)]
    NuRaft,
    /// The whole group is replicating from a NuRaft cluster.
    #[error("{}", roadstead_base::restore::FOLLOWS)]
    FollowsNuRaft,
}

impl From<Closure> for Trouble {
    fn from(closure: Closure) -> Self {
        match closure {
            Closure::Restore => Self::Restoring,
            Closure::NuRaft => Self::FollowsNuRaft,
        }
    }
}

impl Trouble {
    /// All variants.
    pub const ALL: [Self; 10] = [
        Self::DiskStalled,
        Self::DiskFull,
        Self::StateMachine,
        Self::Lag,
        Self::Recovering,
        Self::Restoring,
        Self::Removed,
        Self::Failed,
        Self::NuRaft,
        Self::FollowsNuRaft,
    ];

    /// Its label in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::DiskStalled => "disk_stalled",
            Self::DiskFull => "disk_full",
            Self::StateMachine => "state_machine",
            Self::Lag => "lag",
            Self::Recovering => "recovering",
            Self::Restoring => "restoring",
            Self::Removed => "removed",
            Self::Failed => "failed",
            Self::NuRaft => "nuraft",
            Self::FollowsNuRaft => "follows_nuraft",
        }
    }

    /// Returns whether the member participates in its group, and is only lagging.
    pub const fn is_lag(self) -> bool {
        matches!(self, Self::DiskStalled | Self::DiskFull | Self::StateMachine | Self::Lag)
    }

    /// Whether the member is working, but the whole group rejects clients.
    pub const fn is_closure(self) -> bool {
        matches!(self, Self::Restoring | Self::FollowsNuRaft)
    }
}

impl From<Trouble> for Fault {
    /// What it means for the group's health.
    fn from(trouble: Trouble) -> Self {
        match trouble {
            Trouble::DiskStalled | Trouble::DiskFull | Trouble::StateMachine | Trouble::Lag => {
                Self::Lagging
            }
            Trouble::Recovering => Self::Recovering,
            Trouble::Restoring => Self::Restoring,
            Trouble::Removed => Self::Removed,
            Trouble::Failed | Trouble::NuRaft => Self::Failed,
            Trouble::FollowsNuRaft => Self::FollowsNuRaft,
        }
    }
}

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
