//! Counts the requests of one group and their time, in all and lately. It needs no timer, so a
//! group that sleeps costs nothing.

use super::timers::Millis;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// "Lately" is the current window of this length and the one before.
const WINDOW_MS: u64 = 2_000;

/// The writes or the reads that a member has answered. Times are whole milliseconds, rounded up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Load {
    /// How many, since the member began on its node.
    pub count: u64,
    /// The sum of their times, in milliseconds.
    pub millis: u64,
    /// How many a second, over the last two to four seconds.
    pub per_second: f32,
    /// The mean time of those, in seconds; 0 if there were none.
    pub mean_seconds: f32,
}

#[derive(Clone, Copy, Debug, Default)]
struct Tally {
    count: u64,
    millis: u64,
}

/// See the [module](self).
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Meter {
    total: Tally,
    /// The number of the window in which the last request ended.
    window: u64,
    /// The total when the window before that one began, and when that one did.
    marks: [Tally; 2],
}

impl Meter {
    pub(crate) fn record(&mut self, now: Millis, took: Duration) {
        self.advance(now);
        self.total.count += 1;
        self.total.millis += took.as_millis() as u64;
    }

    pub(crate) fn load(mut self, now: Millis) -> Load {
        self.advance(now);
        let (Tally { count, millis }, before) = (self.total, self.marks[0]);
        let (lately, waited) = (count - before.count, millis - before.millis);
        Load {
            count,
            millis,
            per_second: lately as f32 * 1e3 / (WINDOW_MS + now.0 % WINDOW_MS) as f32,
            mean_seconds: waited as f32 / 1e3 / lately.max(1) as f32,
        }
    }

    fn advance(&mut self, now: Millis) {
        let window = now.0 / WINDOW_MS;
        if window > self.window {
            let before = if window == self.window + 1 { self.marks[1] } else { self.total };
            (self.window, self.marks) = (window, [before, self.total]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_follow_the_load_and_totals_stay() {
        let mut meter = Meter::default();
        for now in (0..10_000).step_by(10) {
            meter.record(Millis(now), Duration::from_millis(if now < 5_000 { 1 } else { 3 }));
        }
        let at = |now| {
            let load = meter.load(Millis(now));
            assert_eq!((load.count, load.millis), (1_000, 2_000));
            (load.per_second.round(), (load.mean_seconds * 1e3).round())
        };
        assert_eq!(at(9_999), (100.0, 3.0));
        assert_eq!(at(11_999), (50.0, 3.0));
        assert_eq!(at(12_000), (0.0, 0.0));
    }
}
