//! The unique and the random numbers of a shard.

use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_applier::TransferId;
use roadstead_spec::NodeId;
use std::ops::RangeInclusive;

/// The top bit stays clear so that numbers never wrap, and the low half numbers snapshot transfers.
const FIRST_NUMBER_MASK: u64 = 0x7fff_ffff << 32;

pub(crate) struct Numbers {
    rng: StdRng,
    last: u64,
}

impl Numbers {
    pub(super) fn new(seed: u64) -> Self {
        Self { rng: StdRng::seed_from_u64(seed), last: seed & FIRST_NUMBER_MASK }
    }

    /// A number that was not used before with this boot count. A restored copy of the data directory
    /// repeats that count, and must not take the responses to an earlier process's requests, so each
    /// process counts from a random number.
    pub(crate) fn next(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// A new name under which the applier stages a snapshot. The sender's name will not do: an
    /// aborted transfer may begin again, and a late `Staged` would then install deleted data.
    pub(crate) fn staging_id(&mut self, sender: NodeId) -> TransferId {
        TransferId { sender, number: self.next() }
    }

    /// The number of a snapshot that this node sends. It grows with each start.
    pub(crate) fn transfer(&mut self, boot: u64) -> u64 {
        boot << 32 | self.next() & u64::from(u32::MAX)
    }

    /// A number that the seed decides.
    pub(crate) fn random(&mut self, range: RangeInclusive<u64>) -> u64 {
        self.rng.random_range(range)
    }
}
