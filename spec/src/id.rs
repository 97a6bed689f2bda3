//! Numbers with a meaning, each in a type of its own.

use core::fmt;
use serde::{Deserialize, Serialize};

macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(
            Clone,
            Copy,
            Debug,
            Default,
            PartialEq,
            Eq,
            PartialOrd,
            Ord,
            Hash,
            Serialize,
            Deserialize
        )]
        #[serde(transparent)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number! {
    /// Raft's logical clock. Each term has at most one leader; 0 before the first election. Source:
    /// Raft paper §5.1.
    Term(u64)
}

number! {
    /// A position in a log. The first entry has index 1. Source: Raft paper §5.3.
    Index(u64)
}

number! {
    /// Identifies a node, and its member in each group. Valid ids are `1..=i32::MAX`, because the
    /// wire format uses an i32 in which 0 means a client; see [`NodeId::is_valid`].
    NodeId(u32)
}

number! {
    /// Distinguishes groups that have had the same id: a hash of the cluster, group, generation and
    /// initial members. Members that were configured differently get different incarnations, and a
    /// re-created group never receives its predecessor's messages.
    Incarnation(u64)
}

impl NodeId {
    /// Whether this id may name a node: `1..=i32::MAX`.
    pub const fn is_valid(self) -> bool {
        self.0 >= 1 && self.0 <= i32::MAX as u32
    }
}

impl Incarnation {
    /// Computes the incarnation: FNV-1a over the little-endian bytes of cluster, group, generation
    /// and the sorted members, followed by the SplitMix64 finalizer. It detects misconfiguration,
    /// but is not a cryptographic hash.
    pub fn of(cluster: u128, group: GroupId, generation: u64, members: &[NodeId]) -> Self {
        let mut members = members.to_vec();
        members.sort_unstable();
        members.dedup();
        let bytes = cluster
            .to_le_bytes()
            .into_iter()
            .chain(group.get().to_le_bytes())
            .chain(generation.to_le_bytes());
        let bytes = bytes.chain(members.iter().flat_map(|member| member.0.to_le_bytes()));
        let hash = bytes.fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
            (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
        });
        let hash = (hash ^ (hash >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let hash = (hash ^ (hash >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        Self(hash ^ (hash >> 31))
    }
}

impl Term {
    /// The next term, saturating at the maximum.
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl Index {
    /// The next index, saturating at the maximum.
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// The previous index, saturating at 0.
    pub const fn prev(self) -> Self {
        Self(self.0.saturating_sub(1))
    }

    /// The index `count` positions later, saturating at the maximum.
    pub const fn plus(self, count: u64) -> Self {
        Self(self.0.saturating_add(count))
    }
}

/// Identifies a group. 0 is the default group, which legacy (NuRaft) frames address implicitly, and
/// `1..=i32::MAX` are ordinary groups. Negative ids are invalid, and cannot be constructed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct GroupId(i32);

impl GroupId {
    /// The default group, 0. Legacy (version 0) frames always belong to it. It does not support
    /// exactly-once writes, so prefer another id unless you need the legacy header.
    pub const DEFAULT: Self = Self(0);

    /// Creates a group id. Returns `None` if `id` is negative.
    pub const fn new(id: i32) -> Option<Self> {
        if id < 0 { None } else { Some(Self(id)) }
    }

    /// Returns the id as a number in `0..=i32::MAX`.
    pub const fn get(self) -> i32 {
        self.0
    }
}

impl<'de> Deserialize<'de> for GroupId {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let id = i32::deserialize(deserializer)?;
        Self::new(id).ok_or_else(|| serde::de::Error::custom("a group id is 0 to 2147483647"))
    }
}

impl fmt::Display for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Identifies a log entry. Entries with the same id have the same contents (Log Matching, Raft
/// paper §5.3). Ids are ordered by term, then by index, which is the "more up-to-date" order of
/// §5.4.1.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct EntryId {
    /// The term of the leader that created the entry.
    pub term: Term,
    /// Position in the log.
    pub index: Index,
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_incarnation_depends_on_all_that_members_are_given_and_on_nothing_else() {
        let members = [NodeId(1), NodeId(2), NodeId(3)];
        let of = |cluster, group, generation, members: &[NodeId]| {
            Incarnation::of(cluster, GroupId::new(group).unwrap_or_default(), generation, members)
        };
        let reference = of(7, 4, 1, &members);
        assert_eq!(
            reference,
            of(7, 4, 1, &[NodeId(3), NodeId(1), NodeId(2)]),
            "order does not matter"
        );
        let others = [
            of(8, 4, 1, &members),
            of(7, 5, 1, &members),
            of(7, 4, 2, &members),
            of(7, 4, 1, &members[..2]),
        ];
        assert!(others.iter().all(|other| *other != reference));
        let stored = of(1, 17, 1, &members);
        assert_eq!(stored, Incarnation(0x7f08_441c_3beb_066c), "stored and sent: never changes");
    }
}
