//! Counts the calls that a front has accepted and not answered. The shard knows nothing of one
//! whose body is still arriving, or whose password is being checked.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

#[derive(Clone, Debug, Default)]
pub(crate) struct Calls(Arc<AtomicUsize>);

impl Calls {
    pub(crate) fn begin(&self) -> Call {
        self.0.fetch_add(1, Relaxed);
        Call(self.clone())
    }

    pub(crate) fn are_under_way(&self) -> bool {
        self.0.load(Relaxed) > 0
    }
}

/// While it lives, a node that stops goes on serving, for up to half of its time.
#[derive(Debug)]
pub struct Call(Calls);

impl Drop for Call {
    fn drop(&mut self) {
        self.0.0.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {

    #[test]
    fn calls_are_in_flight_until_the_last_is_dropped() {
        let node = crate::tests::detached();
        for call in [node.internal().begin_call(), node.internal().begin_call()] {
            assert!(node.calls.are_under_way());
            drop(call);
        }
        assert!(!node.calls.are_under_way());
    }
}
