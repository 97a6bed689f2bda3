//! The names of groups, of versions of their data, of transfers and of queries.

use roadstead_spec::{Incarnation, NodeId};
use roadstead_store::prefix::Local;
use std::fmt;

/// Identifies a group on this node: its number in the store, never reused, and its incarnation,
/// which every completion echoes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct GroupKey {
    /// Number of the group in this node's store.
    pub local: Local,
    /// The group's incarnation.
    pub incarnation: Incarnation,
}

/// The version of a group's stored data, unrelated to Raft terms. Each incoming snapshot is written
/// under a higher number. The log database records which version is current.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StateEpoch(pub u64);

impl fmt::Display for StateEpoch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Names one snapshot transfer forever: two transfers cut their chunks at different places, so one
/// must never be continued as the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TransferId {
    /// Who sends.
    pub sender: NodeId,
    /// Never used before by the sender, in any boot: its boot counter above a counter within the
    /// boot. A receiver stages under a number of its own.
    pub number: u64,
}

impl fmt::Display for TransferId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x} of node {}", self.number, self.sender)
    }
}

/// Names one query; chosen by the asker and echoed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct QueryId(pub u64);
