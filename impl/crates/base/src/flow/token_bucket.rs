//! A token bucket: it limits the average cost of work per second, and allows short bursts.
//!
//! Start work when [`TokenBucket::delay`] is zero, and [charge](TokenBucket::charge) its cost as soon
//! as that is known. The bucket can go into debt, so no work is too large to be admitted.

use roadstead_env::Instant;
use std::{num::NonZeroU64, time::Duration};

/// A full bucket holds the tokens of this much time.
const BURST: Duration = Duration::from_secs(2);
/// Debt beyond this is forgiven, so that one huge request cannot block its owner for minutes.
const DEBT_MAX: Duration = Duration::from_secs(10);

/// See the [module](self). It needs no timer to refill.
#[derive(Clone, Copy, Debug)]
pub struct TokenBucket {
    rate: NonZeroU64,
    full_at: Instant,
}

impl TokenBucket {
    /// A full bucket that gains `rate` tokens per second.
    pub const fn new(rate: NonZeroU64, now: Instant) -> Self {
        Self { rate, full_at: now }
    }

    /// Tokens per second.
    pub const fn rate(&self) -> NonZeroU64 {
        self.rate
    }

    /// The time until it holds a token.
    pub fn delay(&self, now: Instant) -> Duration {
        (self.full_at - now + self.time_of(1)).saturating_sub(BURST)
    }

    /// The time until it is out of debt.
    pub fn debt(&self, now: Instant) -> Duration {
        (self.full_at - now).saturating_sub(BURST)
    }

    /// Takes tokens, even if it has too few.
    pub fn charge(&mut self, tokens: u64, now: Instant) {
        self.full_at = now + (self.full_at - now + self.time_of(tokens)).min(BURST + DEBT_MAX);
    }

    /// Returns tokens that were charged as an estimate.
    pub fn refund(&mut self, tokens: u64, now: Instant) {
        self.full_at = now + (self.full_at - now).saturating_sub(self.time_of(tokens));
    }

    fn time_of(&self, tokens: u64) -> Duration {
        let nanos = Duration::from_secs(tokens).as_nanos() / u128::from(self.rate.get());
        Duration::from_nanos(nanos.try_into().unwrap_or(u64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RATE: NonZeroU64 = NonZeroU64::new(100).unwrap();

    #[test]
    fn it_admits_a_burst_and_then_its_rate() {
        let start = Instant::now();
        let mut bucket = TokenBucket::new(RATE, start);
        let admitted = [0, 9, 10, 1_010, 60_000].map(|millis| {
            let now = start + Duration::from_millis(millis);
            let admit = || bucket.delay(now).is_zero().then(|| bucket.charge(1, now));
            std::iter::from_fn(admit).count()
        });
        assert_eq!(admitted, [200, 0, 1, 100, 200]);
    }

    #[test]
    fn debt_and_refunds_are_bounded() {
        let now = Instant::now();
        let mut bucket = TokenBucket::new(RATE, now);
        bucket.charge(u64::MAX, now);
        bucket.refund(1, now);
        assert_eq!(bucket.delay(now), DEBT_MAX);
        bucket.refund(u64::MAX, now);
        bucket.charge(299, now);
        assert_eq!(bucket.delay(now), Duration::from_secs(1));
    }
}
