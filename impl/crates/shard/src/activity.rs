//! What each member needs [ticks](crate::ticks) for, so that idle ones get fewer.

use crate::pace::Pace;
use roadstead_store::prefix::Local;

/// Among many awake groups, an idle follower gets one of so many ticks. Its election timer does not
/// depend on them.
const FOLLOWER_TICKS: u64 = 7;

/// What a member needs ticks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Activity {
    /// It has something under way.
    #[default]
    Busy,
    /// Its followers have all entries, and need only heartbeats.
    IdleLeader,
    /// It has applied all entries.
    IdleFollower,
}

/// Each member's activity after its last call, by local number. Empty while few groups are awake.
#[derive(Debug, Default)]
pub(crate) struct Activities(Vec<Activity>);

impl Activities {
    pub(crate) fn update(&mut self, local: Local, activity: impl FnOnce() -> Activity) {
        if let Some(known) = self.0.get_mut(local.0 as usize) {
            *known = activity();
        }
    }

    pub(crate) fn of(&self, local: Local) -> Activity {
        self.0.get(local.0 as usize).copied().unwrap_or_default()
    }

    /// Keeps track of so many places from now on.
    pub(crate) fn track(&mut self, places: usize) {
        self.0.resize(places, Activity::Busy);
    }
}

impl Activity {
    /// Ticks from one visit to the next.
    pub(crate) fn period(self, pace: &Pace) -> u64 {
        match self {
            Self::Busy => 1,
            Self::IdleLeader => pace.beat_period(),
            Self::IdleFollower => FOLLOWER_TICKS,
        }
    }
}
