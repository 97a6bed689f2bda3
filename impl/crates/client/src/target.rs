//! The node that a group's requests go to: an index into the append-only list of addresses.

use roadstead_base::sync::{AtomicUsize, Relaxed};

/// Shared by all requests of a group: one that learns of another leader redirects them all.
#[derive(Debug)]
pub(crate) struct Target(AtomicUsize);

impl Target {
    pub(crate) fn new() -> Self {
        Self(AtomicUsize::new(0))
    }

    /// The index into a list of `of` addresses; `None` if the list is empty.
    pub(crate) fn position(&self, of: usize) -> Option<usize> {
        self.0.load(Relaxed).checked_rem(of)
    }

    /// Points at the next address, unless another request has moved it already.
    pub(crate) fn rotate(&self, from: usize, of: usize) {
        let next = (from + 1) % of.max(1);
        // Losing the race means that it was moved: good as well.
        let _ = self.0.compare_exchange(from, next, Relaxed, Relaxed);
    }

    /// Points at the leader that a node named. Another request may have been told something newer,
    /// and this one will be told again if it is wrong.
    pub(crate) fn follow(&self, position: usize) {
        self.0.store(position, Relaxed);
    }
}
