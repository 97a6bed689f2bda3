//! Which wall-clock time a member may write to the log.
//!
//! A time in the log is permanent: block times never decrease, so one that is a year ahead stops
//! the chain's clock for a year. A time that is too early is corrected by the next one. So both
//! rules here err towards the past. [`quorum_time`] outvotes a minority of wrong clocks, and
//! [`JumpFilter`] covers a jump of all clocks at once, or of a group's only one.
//!
//! All times are in milliseconds.

use crate::{NodeId, pbft::time::SKEW_SECONDS};
use alloc::collections::BTreeMap;

/// A larger step of the wall clock is a jump.
pub const STEP_MS_MAX: u64 = SKEW_SECONDS * 1_000;
/// A jump that has lasted this long was a correction.
pub const SETTLE_MS: u64 = 15 * 60 * 1_000;

/// The latest time that the clocks of a quorum have reached. It is not ahead of all correct clocks
/// unless a whole quorum is. `None` if too few clocks are known.
///
/// `clocks` has the members' clocks, as far as they are known. Members that `cannot_report` theirs
/// speak only NuRaft's header; where the quorum needs them, the earliest known clock decides.
pub fn quorum_time(
    clocks: &BTreeMap<NodeId, u64>,
    cannot_report: impl Fn(NodeId) -> bool,
    is_quorum: impl Fn(&dyn Fn(NodeId) -> bool) -> bool,
) -> Option<u64> {
    let is_reached = |time: &u64| is_quorum(&|node| clocks.get(&node) >= Some(time));
    clocks.values().copied().filter(is_reached).max().or_else(|| {
        let is_complete = is_quorum(&|node| clocks.contains_key(&node) || cannot_report(node));
        clocks.values().copied().min().filter(|_| is_complete)
    })
}

/// Both clocks of a machine at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Reading {
    /// Since 1970.
    pub wall: u64,
    /// From a clock that nobody can set, and that runs while the machine is suspended.
    pub uptime: u64,
}

impl Reading {
    /// What the wall clock shows at `later` if it was not set in between.
    const fn expected(self, later: Self) -> u64 {
        self.wall.saturating_add(later.uptime.saturating_sub(self.uptime))
    }

    const fn explains(self, later: Self) -> bool {
        self.expected(later).abs_diff(later.wall) <= STEP_MS_MAX
    }
}

/// Follows a wall clock, but forward jumps only after [`SETTLE_MS`].
#[derive(Clone, Copy, Debug, Default)]
pub struct JumpFilter {
    trusted: Option<Reading>,
    /// The first reading after the last jump, until that is undone or has settled.
    jump: Option<Reading>,
}

impl JumpFilter {
    /// The time at this reading. It is never ahead of the wall clock.
    pub fn time(&mut self, now: Reading) -> u64 {
        if let Some(trusted) = self.trusted.filter(|it| !it.explains(now)) {
            let jump = self.jump.filter(|it| it.explains(now)).unwrap_or(now);
            if now.uptime.saturating_sub(jump.uptime) < SETTLE_MS {
                self.jump = Some(jump);
                return trusted.expected(now).min(now.wall);
            }
        }
        *self = Self { trusted: Some(now), jump: None };
        now.wall
    }

    /// Whether the wall clock has jumped, and has neither returned nor settled.
    pub const fn has_jumped(&self) -> bool {
        self.jump.is_some()
    }
}
