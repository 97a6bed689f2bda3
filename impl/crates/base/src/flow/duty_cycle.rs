//! A duty cycle: it limits bulk work to a tenth of the time. That leaves room for other work on
//! whichever of disk, processor and network is the bottleneck, without knowing which.
//!
//! Call [`DutyCycle::begin`] when a burst of work is admitted and [`DutyCycle::end`] when it is
//! done. Admit the next burst at [`DutyCycle::next_burst`].

use std::{
    ops::{Add, Sub},
    time::Duration,
};

/// A burst and the pause behind it last this many times as long as the burst.
const PERIOD_PER_BURST: u32 = 10;

/// The latest burst and its pause, on a monotonic clock whose moments are `T`.
#[derive(Clone, Copy, Debug, Default)]
pub struct DutyCycle<T> {
    begun: T,
    next_burst: T,
}

impl<T: Copy + Ord + Add<Duration, Output = T> + Sub<Output = Duration>> DutyCycle<T> {
    /// A burst begins. The next one may begin after `period_max`, even if this one never ends.
    pub fn begin(now: T, period_max: Duration) -> Self {
        Self { begun: now, next_burst: now + period_max }
    }

    /// The burst is done.
    pub fn end(&mut self, now: T) {
        self.next_burst = self.next_burst.min(self.begun + PERIOD_PER_BURST * (now - self.begun));
    }

    /// When the pause is over.
    pub const fn next_burst(&self) -> T {
        self.next_burst
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_period_is_ten_bursts_long_up_to_its_limit() {
        let ms = Duration::from_millis;
        for (ends, next) in [(None, 1_500), (Some(500), 500), (Some(530), 800), (Some(700), 1_500)]
        {
            let mut cycle = DutyCycle::begin(ms(500), ms(1_000));
            ends.into_iter().for_each(|at| cycle.end(ms(at)));
            assert_eq!(cycle.next_burst(), ms(next), "the burst ends at {ends:?}");
        }
    }
}
