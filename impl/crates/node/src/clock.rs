//! Reads the clocks in the units of the shard.

use roadstead_env::{clock, rt::time::Instant};
use roadstead_shard::Millis;
use roadstead_spec::clock::Reading;
use std::time::Duration;

/// The moment as the shard counts it.
pub(crate) fn millis(started: Instant) -> Millis {
    Millis(started.elapsed().as_millis() as u64)
}

pub(crate) fn wall_clock() -> Reading {
    let millis = |time: Duration| time.as_millis() as u64;
    Reading { wall: millis(clock::unix_time()), uptime: millis(clock::uptime()) }
}
