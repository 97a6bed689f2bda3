//! The window of one group to one peer: it limits the bytes of appends in flight, and chooses their
//! lane. Ask [`Inflights::is_full`] and [`Inflights::fitting`] before an append, call
//! [`Inflights::send`] when it leaves, and [`Inflights::acknowledged`] or [`Inflights::lost`] when
//! the peer has answered.
//!
//! Small appends go with the votes and heartbeats. Once something large is on its way, everything
//! follows it on the bulk lane until all of it has arrived: an entry that overtook others would be
//! refused. From the control lane to the bulk lane a group changes at any time, since what waits
//! there is short.

use roadstead_spec::{Index, wire::Lane};
use std::collections::VecDeque;

/// Entries of one group that were sent to one peer and that it has not acknowledged.
#[derive(Debug, Default)]
pub(crate) struct Inflights {
    sent: VecDeque<Sent>,
    bytes: usize,
}

/// An append.
#[derive(Debug)]
struct Sent {
    last: Index,
    bytes: usize,
    lane: Lane,
}

impl Inflights {
    /// The peer holds everything through `matched`.
    pub(crate) fn acknowledged(&mut self, matched: Index) {
        while let Some(sent) = self.sent.pop_front_if(|sent| sent.last <= matched) {
            self.bytes -= sent.bytes;
        }
    }

    /// The entries from `first` on are sent again: they did not arrive.
    pub(crate) fn lost(&mut self, first: Index) {
        while let Some(sent) = self.sent.pop_back_if(|sent| sent.last >= first) {
            self.bytes -= sent.bytes;
        }
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// The last entry in flight.
    pub(crate) fn last(&self) -> Option<Index> {
        self.sent.back().map(|sent| sent.last)
    }

    /// The lane that the newest entries under way are on.
    pub(crate) fn lane(&self) -> Lane {
        self.sent.back().map_or(Lane::Control, |sent| sent.lane)
    }

    /// Whether `window` bytes are under way on the bulk lane: more would only wait in this node's
    /// memory.
    pub(crate) fn is_full(&self, window: usize) -> bool {
        self.lane() == Lane::Bulk && self.bytes >= window
    }

    /// How many entries of these sizes fit the window; at least one.
    pub(crate) fn fitting(&self, window: usize, sizes: impl Iterator<Item = usize>) -> usize {
        let mut bytes = self.bytes;
        let within = sizes.take_while(|size| {
            bytes += size;
            bytes <= window
        });
        within.count().max(1)
    }

    /// The lane on which so many bytes would leave now.
    pub(crate) fn lane_for(&self, bytes: usize) -> Lane {
        match self.lane() {
            Lane::Bulk => Lane::Bulk,
            // Many small ones are as long as a large one.
            Lane::Control => Lane::of_bytes(self.bytes + bytes),
        }
    }

    /// Entries through `last` leave now, on this lane. `others`: bytes in flight of other groups that
    /// count against the control lane together with these.
    pub(crate) fn send(&mut self, last: Index, bytes: usize, others: usize) -> Lane {
        let lane = self.lane_for(bytes + others);
        self.bytes += bytes;
        self.sent.push_back(Sent { last, bytes, lane });
        lane
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use Lane::{Bulk, Control};

    const WINDOW: usize = 4 << 20;

    #[test]
    fn small_appends_follow_a_large_one_until_it_has_arrived() {
        let mut inflights = Inflights::default();
        assert_eq!(
            [
                inflights.send(Index(1), 100, 0),
                inflights.send(Index(2), 1 << 20, 0),
                inflights.send(Index(3), 100, 0)
            ],
            [Control, Bulk, Bulk]
        );
        inflights.acknowledged(Index(2));
        assert_eq!(inflights.send(Index(4), 100, 0), Bulk, "entry 3 is still under way there");
        inflights.acknowledged(Index(4));
        assert_eq!(inflights.send(Index(5), 100, 0), Control);
    }

    #[test]
    fn many_small_appends_are_bulk() {
        let mut inflights = Inflights::default();
        let lanes: Vec<Lane> =
            (1..=10).map(|index| inflights.send(Index(index), 10 << 10, 0)).collect();
        assert_eq!(lanes, [[Control; 6].as_slice(), &[Bulk; 4]].concat());
    }

    #[test]
    fn the_window_holds_and_the_largest_entry_passes() {
        let mut inflights = Inflights::default();
        assert_eq!(inflights.fitting(WINDOW, [8 << 20, 1].into_iter()), 1);
        assert_eq!(inflights.fitting(WINDOW, [1 << 20; 9].into_iter()), 4);
        inflights.send(Index(1), 3 << 20, 0);
        assert!(!inflights.is_full(WINDOW));
        inflights.send(Index(2), 1 << 20, 0);
        assert!(inflights.is_full(WINDOW));
        inflights.lost(Index(2));
        assert!(!inflights.is_full(WINDOW), "what was lost is not under way");
        inflights.acknowledged(Index(9));
        assert_eq!((inflights.bytes, inflights.lane()), (0, Control));
    }
}
