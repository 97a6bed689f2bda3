//! The monotonic clock, and the wall clock.

use super::simulator;
use rustix::time::{ClockId, clock_gettime};
use std::{
    ops::{Add, AddAssign, Sub},
    time::{self, Duration, SystemTime, UNIX_EPOCH},
};

/// A reading of the monotonic clock. Its methods are those of [`std::time::Instant`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Instant(time::Instant);

impl Instant {
    /// Reads the clock.
    #[inline]
    pub fn now() -> Self {
        simulator().map_or_else(|| Self(time::Instant::now()), |it| it.now())
    }

    /// The time since this instant, or zero if it is in the future.
    #[inline]
    pub fn elapsed(&self) -> Duration {
        Self::now() - *self
    }

    /// The time since `earlier`, or zero if that is later.
    pub fn saturating_duration_since(&self, earlier: Self) -> Duration {
        *self - earlier
    }

    /// The time since `earlier`, unless that is later.
    pub fn checked_duration_since(&self, earlier: Self) -> Option<Duration> {
        self.0.checked_duration_since(earlier.0)
    }

    /// `None` on overflow.
    pub fn checked_add(&self, duration: Duration) -> Option<Self> {
        self.0.checked_add(duration).map(Self)
    }

    /// `None` on overflow.
    pub fn checked_sub(&self, duration: Duration) -> Option<Self> {
        self.0.checked_sub(duration).map(Self)
    }

    /// For libraries that take their clock as a parameter.
    pub const fn into_std(self) -> time::Instant {
        self.0
    }

    /// The inverse of [`Self::into_std`].
    pub const fn from_std(instant: time::Instant) -> Self {
        Self(instant)
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    #[inline]
    fn add(self, duration: Duration) -> Self {
        Self(self.0 + duration)
    }
}

impl AddAssign<Duration> for Instant {
    fn add_assign(&mut self, duration: Duration) {
        self.0 += duration;
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, duration: Duration) -> Self {
        Self(self.0 - duration)
    }
}

impl Sub for Instant {
    type Output = Duration;

    #[inline]
    fn sub(self, earlier: Self) -> Duration {
        self.0.saturating_duration_since(earlier.0)
    }
}

/// The wall clock. It may jump, so use it for dates, and never to order events or to time a wait.
pub fn unix_time() -> Duration {
    let system = || SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    simulator().map_or_else(system, |it| it.unix_time())
}

/// A monotonic clock that, unlike [`Instant`], keeps running while the machine is suspended.
pub fn uptime() -> Duration {
    #[cfg(target_os = "linux")]
    const UPTIME: ClockId = ClockId::Boottime;
    #[cfg(not(target_os = "linux"))]
    const UPTIME: ClockId = ClockId::Monotonic;
    simulator().map_or_else(|| read(UPTIME), |it| it.uptime())
}

/// The CPU time of this worker. Computing takes no time in a simulation.
pub fn thread_cpu_time() -> Duration {
    simulator().map_or_else(|| read(ClockId::ThreadCPUTime), |_| Duration::ZERO)
}

fn read(clock: ClockId) -> Duration {
    clock_gettime(clock).try_into().unwrap_or_default()
}
