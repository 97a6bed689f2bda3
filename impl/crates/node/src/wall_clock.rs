//! Reads the wall clock. It may jump, so it dates things, and never orders them or times a wait.

use roadstead_spec::clock::Reading;
use rustix::time::{ClockId, clock_gettime};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// Unlike `Instant` it runs during a suspend, which would otherwise look like a jump.
#[cfg(target_os = "linux")]
const UPTIME: ClockId = ClockId::Boottime;
#[cfg(not(target_os = "linux"))]
const UPTIME: ClockId = ClockId::Monotonic;

#[expect(clippy::disallowed_methods, reason = "backups and blocks have dates")]
pub(crate) fn since_1970() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

pub(crate) fn read() -> Reading {
    let wall = since_1970().as_millis() as u64;
    let uptime = Duration::try_from(clock_gettime(UPTIME)).unwrap_or_default();
    Reading { wall, uptime: uptime.as_millis() as u64 }
}
