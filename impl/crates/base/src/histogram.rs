//! A latency histogram: one thread records durations in buckets, others read at any time.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

/// The upper bounds of the histogram buckets, in microseconds. An additional overflow bucket counts
/// longer durations.
pub const BOUNDS_US: [u64; 18] = [
    50, 100, 150, 200, 300, 500, 1_000, 2_000, 5_000, 10_000, 20_000, 50_000, 100_000, 200_000,
    500_000, 1_000_000, 5_000_000, 10_000_000,
];

/// How many durations each bucket has; not cumulative.
pub type Counts = [u64; BOUNDS_US.len() + 1];

/// A histogram of durations. Its counters only grow.
#[derive(Debug, Default)]
pub struct Histogram {
    counts: [AtomicU64; BOUNDS_US.len() + 1],
    nanos: AtomicU64,
}

impl Histogram {
    /// Records one duration.
    pub fn record(&self, took: Duration) {
        let micros = took.as_micros();
        let bucket = BOUNDS_US.partition_point(|bound| u128::from(*bound) < micros);
        if let Some(count) = self.counts.get(bucket) {
            count.fetch_add(1, Relaxed);
        }
        self.nanos.fetch_add(u64::try_from(took.as_nanos()).unwrap_or(u64::MAX), Relaxed);
    }

    /// The sum of all durations.
    pub fn sum(&self) -> Duration {
        Duration::from_nanos(self.nanos.load(Relaxed))
    }

    /// Returns the number of samples in each bucket. The counts are not cumulative.
    pub fn counts(&self) -> Counts {
        self.counts.each_ref().map(|count| count.load(Relaxed))
    }

    /// Returns the given quantile in seconds, as the upper bound of its bucket, or 0 if the
    /// histogram is empty. A quantile in the overflow bucket is reported as the highest bound.
    pub fn quantile(&self, share: f64) -> f64 {
        quantile(&self.counts(), share)
    }
}

/// [`Histogram::quantile`] of counts, such as the difference between two moments.
pub fn quantile(counts: &Counts, share: f64) -> f64 {
    let wanted = (counts.iter().sum::<u64>() as f64 * share).ceil() as u64;
    let mut seen = 0;
    let bucket = counts.iter().position(|count| {
        seen += count;
        seen >= wanted
    });
    let longest = BOUNDS_US.last().copied().unwrap_or_default();
    let bound = bucket
        .filter(|_| wanted > 0)
        .map_or(0, |bucket| BOUNDS_US.get(bucket).copied().unwrap_or(longest));
    bound as f64 / 1e6
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_counts_in_the_bucket_whose_bound_it_does_not_pass() {
        let times = Histogram::default();
        assert_eq!(times.quantile(0.99), 0.0);
        for micros in [0, 50, 51, 1_000, 1_001, 60_000_000] {
            times.record(Duration::from_micros(micros));
        }
        let counts = times.counts();
        assert_eq!((counts[0], counts[1], counts[6], counts[7], counts[18]), (2, 1, 1, 1, 1));
        assert_eq!(times.sum(), Duration::from_micros(60_002_102));
        assert_eq!(
            (times.quantile(0.5), times.quantile(0.51), times.quantile(1.0)),
            (1e-4, 1e-3, 10.0)
        );
    }
}
