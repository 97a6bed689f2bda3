//! A token bucket with a queue in front of it.

use parking_lot::Mutex;
use roadstead_base::flow::TokenBucket;
use roadstead_env::Instant;
use std::{num::NonZeroU64, time::Duration};

/// How soon the head of the queue notices a new rate, or a refund.
const RECHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Admits work in the order of its arrival. A rate of `None` is unlimited.
///
/// Tokens are taken at the head of the queue, so a caller that gives up costs nothing, and a late
/// charge delays all who still wait. Callers bound the queue by charging their memory.
#[derive(Debug, Default)]
pub struct Throttle {
    queue: tokio::sync::Mutex<()>,
    bucket: Mutex<Option<TokenBucket>>,
}

impl Throttle {
    /// Takes `cost` if that needs no wait.
    pub fn try_acquire(&self, rate: Option<u64>, cost: u64) -> bool {
        rate.is_none() || self.queue.try_lock().is_ok_and(|_head| self.take(rate, cost).is_zero())
    }

    /// Waits for a token, and takes `cost`. The thread does its other work between two callers.
    pub async fn acquire(&self, rate: impl Fn() -> Option<u64>, cost: u64) {
        let _head = self.queue.lock().await;
        roadstead_env::rt::task::yield_now().await;
        loop {
            match self.take(rate(), cost) {
                Duration::ZERO => return,
                delay => roadstead_env::rt::time::sleep(delay.min(RECHECK_INTERVAL)).await,
            }
        }
    }

    /// Waits until the bucket is out of debt, and takes `estimate`. That is ahead of the queue, which
    /// needs a token more.
    pub(super) async fn prepay(&self, rate: impl Fn() -> Option<u64>, estimate: u64) {
        loop {
            match self.with_bucket(rate(), |bucket, now| bucket.debt(now)) {
                Duration::ZERO => return self.charge(rate(), estimate),
                debt => roadstead_env::rt::time::sleep(debt.min(RECHECK_INTERVAL)).await,
            }
        }
    }

    /// Whether it has no token.
    pub fn is_exhausted(&self, rate: Option<u64>) -> bool {
        !self.take(rate, 0).is_zero()
    }

    /// Takes the cost of work that was already admitted.
    pub fn charge(&self, rate: Option<u64>, cost: u64) {
        self.with_bucket(rate, |bucket, now| bucket.charge(cost, now));
    }

    /// Undoes a charge.
    pub fn refund(&self, rate: Option<u64>, cost: u64) {
        self.with_bucket(rate, |bucket, now| bucket.refund(cost, now));
    }

    /// Returns the time until there is a token, and takes `cost` if that is zero.
    fn take(&self, rate: Option<u64>, cost: u64) -> Duration {
        self.with_bucket(rate, |bucket, now| {
            let delay = bucket.delay(now);
            if delay.is_zero() {
                bucket.charge(cost, now);
            }
            delay
        })
    }

    /// A new rate starts with a full bucket, so raising a limit helps at once.
    fn with_bucket<T: Default>(
        &self,
        rate: Option<u64>,
        change: impl FnOnce(&mut TokenBucket, Instant) -> T,
    ) -> T {
        let Some(rate) = rate else { return T::default() };
        let rate = NonZeroU64::new(rate).unwrap_or(NonZeroU64::MIN);
        let (mut bucket, now) = (self.bucket.lock(), Instant::now());
        bucket.take_if(|it| it.rate() != rate);
        change(bucket.get_or_insert_with(|| TokenBucket::new(rate, now)), now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt;

    #[tokio::test]
    async fn an_estimate_holds_back_further_work_until_it_is_refunded() {
        let (throttle, rate) = (Throttle::default(), Some(1));
        let begins = || throttle.prepay(|| rate, 12).now_or_never().is_some();
        assert_eq!([begins(), begins()], [true, false]);
        throttle.refund(rate, 12);
        assert!(begins());
    }
}
