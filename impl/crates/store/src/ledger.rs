//! Checks that the key prefixes in use do not overlap: it refuses equal, nested and cross-group
//! claims, so that no group can read or delete another's keys. The layout of [`super::prefix`]
//! cannot produce such claims; the ledger and its tests check that, also when a purpose is added.

use super::{
    prefix,
    prefix::{LENGTH_MAX, Local, NODE, PEERS, Prefix, Purpose, REGISTRY, TOMBSTONES},
};
use roadstead_env::engine::Space;
use std::collections::BTreeSet;

/// A conflict between storage key prefixes. This indicates a bug, not a user error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Clash {
    /// The prefix already has an owner.
    #[error("key prefix {claimed:02x?} is already owned by {owner:?}")]
    Equal {
        /// The requested prefix.
        claimed: Vec<u8>,
        /// The current owner.
        owner: Owner,
    },
    /// The prefix contains an existing prefix, or is contained in one.
    #[error("key prefix {claimed:02x?} overlaps prefix {taken:02x?} of {owner:?}")]
    Nested {
        /// The requested prefix.
        claimed: Vec<u8>,
        /// The existing prefix.
        taken: Vec<u8>,
        /// The current owner.
        owner: Owner,
    },
    /// The prefix belongs to a different group.
    #[error(
        "local replica {claimant} claims key prefix {claimed:02x?}, which belongs to local \
         replica {named}"
    )]
    CrossGroup {
        /// The requested prefix.
        claimed: Vec<u8>,
        /// The replica that requested the prefix.
        claimant: Local,
        /// The replica that the prefix belongs to.
        named: Local,
    },
    /// The prefix matches no [`Purpose`].
    #[error("key prefix {claimed:02x?} is not a known storage prefix")]
    Unknown {
        /// The requested prefix.
        claimed: Vec<u8>,
    },
}

/// The owner of a storage key prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Owner {
    /// The group, or [`Local::NODE`].
    pub local: Local,
    /// What the keys store.
    pub purpose: Purpose,
}

/// The ledger of all prefixes in use.
#[derive(Clone, Debug, Default)]
pub struct Prefixes {
    taken: BTreeSet<Claim>,
}

/// The head of some keys, in their order. It has no allocation: each group has seven.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Claim {
    space: Space,
    /// The bytes from the highest one down, and their number in the lowest one.
    bytes: [u64; 2],
}

impl Claim {
    /// Bytes beyond the longest prefix and one more change nothing of the order among prefixes.
    fn new(space: Space, bytes: &[u8]) -> Self {
        let (mut padded, length) = ([0; 16], bytes.len().min(LENGTH_MAX + 1));
        padded[..length].copy_from_slice(&bytes[..length]);
        let number = u128::from_be_bytes(padded) | length as u128;
        Self { space, bytes: [(number >> 64) as u64, number as u64] }
    }

    fn of(prefix: &Prefix) -> Self {
        Self::new(prefix.space(), prefix.as_slice())
    }

    /// Of one that was accepted.
    fn prefix(&self) -> Option<Prefix> {
        Prefix::of_key(self.bytes.map(u64::to_be_bytes).as_flattened())
    }
}

impl Prefixes {
    /// A ledger with the node's own prefixes.
    pub fn new() -> Self {
        Self { taken: [NODE, REGISTRY, TOMBSTONES, PEERS].iter().map(Claim::of).collect() }
    }

    /// Claims all prefixes of a group and of the state epoch under which its data lies. On an error
    /// nothing is claimed.
    pub fn claim_group(&mut self, local: Local, epoch: u64) -> Result<(), Clash> {
        let wanted = of_group(local, epoch);
        for (at, prefix) in wanted.iter().enumerate() {
            if let Err(clash) = self.claim(local, prefix.space(), prefix.as_slice()) {
                for done in wanted.iter().take(at) {
                    self.taken.remove(&Claim::of(done));
                }
                return Err(clash);
            }
        }
        Ok(())
    }

    /// Claims the keys of `space` that begin with `bytes` for a group.
    pub fn claim(&mut self, local: Local, space: Space, bytes: &[u8]) -> Result<(), Clash> {
        let claimed = || bytes.to_vec();
        if let Some(taken) = self.overlapping(space, bytes) {
            let owner = Owner { local: taken.local(), purpose: taken.purpose() };
            return Err(match taken.as_slice() {
                taken if taken == bytes => Clash::Equal { claimed: claimed(), owner },
                taken => Clash::Nested { claimed: claimed(), taken: taken.to_vec(), owner },
            });
        }
        let Some(prefix) = Prefix::of_key(bytes)
            .filter(|prefix| prefix.as_slice() == bytes && prefix.space() == space)
        else {
            return Err(Clash::Unknown { claimed: claimed() });
        };
        let named = prefix.local();
        if named != local {
            return Err(Clash::CrossGroup { claimed: claimed(), claimant: local, named });
        }
        self.taken.insert(Claim::of(&prefix));
        Ok(())
    }

    /// Gives back everything of a group.
    pub fn release_group(&mut self, local: Local) {
        for (first, last) in of_group(local, 0).iter().zip(&of_group(local, u64::MAX)) {
            self.taken.extract_if(Claim::of(first)..=Claim::of(last), |_| true).for_each(drop);
        }
    }

    /// A claim that contains these bytes, or that lies within them. No claim contains another, so
    /// only the two neighbours can.
    fn overlapping(&self, space: Space, bytes: &[u8]) -> Option<Prefix> {
        let claim = Claim::new(space, bytes);
        let neighbours = [self.taken.range(..claim).next_back(), self.taken.range(claim..).next()];
        neighbours.into_iter().filter_map(|it| it?.prefix()).find(|taken| {
            taken.space() == space
                && (bytes.starts_with(taken.as_slice()) || taken.as_slice().starts_with(bytes))
        })
    }
}

fn of_group(local: Local, epoch: u64) -> [Prefix; 7] {
    [
        prefix::hard_state(local),
        prefix::snapshot_meta(local),
        prefix::kept(local),
        prefix::log(local),
        prefix::state_data(local, epoch),
        prefix::state_applied(local, epoch),
        prefix::staging(local, epoch),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::prefix::{hard_state, log, state_data};
    use proptest::prelude::*;

    #[test]
    fn equal_nested_and_cross_group_claims_are_refused() {
        let mut ledger = Prefixes::new();
        ledger.claim_group(Local(1), 7).unwrap();
        assert!(matches!(ledger.claim_group(Local(1), 7), Err(Clash::Equal { .. })));

        let log_of_1 = log(Local(1));
        let inside = log_of_1.key(&[0]);
        assert!(matches!(ledger.claim(Local(1), Space::Log, &inside), Err(Clash::Nested { .. })));
        assert!(matches!(
            ledger.claim(Local(1), Space::Log, &log_of_1.as_slice()[..3]),
            Err(Clash::Nested { .. })
        ));
        assert!(matches!(
            ledger.claim(Local(2), Space::Log, log(Local(3)).as_slice()),
            Err(Clash::CrossGroup { .. })
        ));
        assert!(matches!(ledger.claim(Local(2), Space::Log, &[0x7f]), Err(Clash::Unknown { .. })));
        assert!(
            matches!(
                ledger.claim(Local(2), Space::Log, hard_state(Local(2)).as_slice()),
                Err(Clash::Unknown { .. })
            ),
            "wrong keyspace"
        );

        // A refused claim leaves nothing behind, a released one is free again.
        ledger.claim(Local(2), Space::State, state_data(Local(2), 1).as_slice()).unwrap();
        assert!(ledger.claim_group(Local(2), 1).is_err());
        ledger.claim(Local(2), Space::Log, log(Local(2)).as_slice()).unwrap();
        ledger.release_group(Local(1));
        ledger.claim_group(Local(1), 7).unwrap();
        assert!(ledger.claim(Local(2), Space::Log, log(Local(2)).as_slice()).is_err());
    }

    proptest! {
        /// Groups with different numbers never clash.
        #[test]
        fn groups_are_disjoint(
            locals in proptest::collection::btree_set(1u32.., 1..30),
            epoch in any::<u64>(),
        ) {
            let mut ledger = Prefixes::new();
            for local in locals {
                prop_assert_eq!(ledger.claim_group(Local(local), epoch), Ok(()));
            }
        }
    }
}
