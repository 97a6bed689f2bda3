//! Random inputs from a seed: the same seed, the same run.

use roadstead_spec::raft::Limits;

/// SplitMix64 (Steele, Lea, Flood 2014): tiny, and good enough for tests.
pub(crate) struct Random(pub u64);

impl Random {
    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Below `bound`, which is at least 1.
    pub(crate) fn below(&mut self, bound: usize) -> usize {
        (self.next() % bound as u64) as usize
    }

    pub(crate) fn one_in(&mut self, chance: usize) -> bool {
        chance > 0 && self.below(chance) == 0
    }
}

/// Small limits, so that windows fill and logs are compacted away within a short run.
pub(crate) fn tight_limits(random: &mut Random) -> Limits {
    let keep_entries = random.below(4) as u64;
    Limits {
        inflight_messages_max: 1 + random.below(3) as u16,
        inflight_entries_max: 1 + random.below(6) as u32,
        slice_entries_max: 1 + random.below(3) as u32,
        keep_entries,
        keep_entries_transfer: keep_entries + random.below(10) as u64,
        reads_max: 3,
    }
}
