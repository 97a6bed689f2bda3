//! Tracks the size of a log in bytes, to decide when to compact it and how much of it to keep.

use roadstead_spec::Index;
use std::collections::VecDeque;

/// Entries are counted in stretches of so many bytes, so that a million of them cost some thousand
/// numbers.
const STRETCH_BYTES: u64 = 64 << 10;

/// The size of a log. Where it is not exact it counts too much, never too little.
#[derive(Clone, Debug, Default)]
pub struct LogSize {
    stretches: VecDeque<Stretch>,
    bytes: u64,
}

/// Entries from `first` up to the next stretch.
#[derive(Clone, Copy, Debug)]
struct Stretch {
    first: Index,
    bytes: u64,
}

impl LogSize {
    /// Bytes of all entries.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Entries from `first` on were appended, of so many bytes together.
    pub fn append(&mut self, first: Index, bytes: u64) {
        self.bytes += bytes;
        match self.stretches.back_mut() {
            Some(last) if last.bytes + bytes <= STRETCH_BYTES => last.bytes += bytes,
            _ => self.stretches.push_back(Stretch { first, bytes }),
        }
    }

    /// Entries from `from` on are gone.
    pub fn truncate(&mut self, from: Index) {
        while let Some(gone) = self.stretches.pop_back_if(|stretch| stretch.first >= from) {
            self.bytes -= gone.bytes;
        }
    }

    /// Entries up to `through` are gone, of a log that ends with `last`.
    pub fn compact(&mut self, through: Index, last: Index) {
        while let Some(oldest) = self.stretches.front().copied() {
            let end = self.stretches.get(1).map_or(last, |next| next.first.prev());
            if end > through {
                return;
            }
            self.stretches.pop_front();
            self.bytes -= oldest.bytes;
        }
    }

    /// Bytes of the entries that follow `index`, to within one stretch.
    pub fn bytes_after(&self, index: Index) -> u64 {
        self.stretches.iter().rev().take_while(|it| it.first > index).map(|it| it.bytes).sum()
    }

    /// How many entries up to `at` have at most `bytes` together; `u64::MAX` if all have.
    pub fn entries_within(&self, at: Index, bytes: u64) -> u64 {
        let (mut left, mut first) = (bytes, at.next());
        for stretch in self.stretches.iter().rev().filter(|stretch| stretch.first <= at) {
            match left.checked_sub(stretch.bytes) {
                Some(rest) => (left, first) = (rest, stretch.first),
                None => return at.next().0 - first.0,
            }
        }
        u64::MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A log of entries 1 to 100, each as large as half a stretch.
    fn hundred() -> LogSize {
        let mut size = LogSize::default();
        (1..=100).for_each(|index| size.append(Index(index), STRETCH_BYTES / 2));
        size
    }

    #[test]
    fn a_log_is_cut_at_both_ends() {
        let mut size = hundred();
        assert_eq!(size.bytes(), 50 * STRETCH_BYTES);
        size.truncate(Index(91));
        assert_eq!(size.bytes(), 45 * STRETCH_BYTES);
        size.compact(Index(11), Index(90));
        assert_eq!(size.bytes(), 40 * STRETCH_BYTES, "half of a stretch that goes still counts");
        size.compact(Index(90), Index(90));
        assert_eq!((size.bytes(), size.stretches.len()), (0, 0));
    }

    #[test]
    fn what_may_stay_is_counted_from_the_end() {
        let size = hundred();
        let within = |at, stretches| size.entries_within(Index(at), stretches * STRETCH_BYTES);
        assert_eq!([within(100, 0), within(100, 3), within(100, 49)], [0, 6, 98]);
        assert_eq!(within(100, 50), u64::MAX);
        assert_eq!(within(50, 3), 6, "what comes behind it does not count");
        assert_eq!(LogSize::default().entries_within(Index(7), 0), u64::MAX);
    }

    #[test]
    fn an_entry_larger_than_what_may_stay_goes() {
        let mut size = LogSize::default();
        size.append(Index(5), 10 * STRETCH_BYTES);
        assert_eq!(size.entries_within(Index(5), STRETCH_BYTES), 0);
    }
}
