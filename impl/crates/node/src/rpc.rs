//! The calls that a node makes to a peer itself, and not to one of its groups. They travel in
//! `survey` frames, as a [`Method`] in postcard and what follows it (docs/reference/wire.md).

use bytes::Bytes;
use roadstead_spec::NodeId;
use serde::{Deserialize, Serialize};

/// Pages that are taken from one node: a million groups. A peer that lies could go on for long.
pub(crate) const PAGES_MAX: usize = 500;
/// Groups in one page of a census.
pub(crate) const PAGE_GROUPS: usize = 2_000;

/// What a call asks for. Variants are only ever added at the end.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) enum Method {
    Ping,
    Node,
    Groups {
        from: i32,
    },
    Group(i32),
    /// Only nodes of 0.4 ask this. The empty answer says that there are none to compare.
    Routes,
    Transfers,
    Census {
        founder: NodeId,
        from: i32,
    },
    /// A message of [`roadstead_cluster`] follows.
    Cluster,
    /// The answer is a string of JSON, so that later releases can add fields.
    Diagnostics {
        /// Only nodes of 0.4 read this.
        lists_kv_groups: bool,
    },
    /// A call of [`crate::backup`] follows.
    Backup,
    /// The answer is a string of JSON, too.
    Tenants {
        from: i32,
    },
    Holding(i32),
    Elections(i32),
}

/// Why a call to a node has no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoReport {
    /// The peer is not connected.
    NotAsked,
    /// No answer came in time, or none that can be read.
    Unanswered,
}

pub(crate) fn encode(value: &impl Serialize) -> Option<Bytes> {
    postcard::to_allocvec(value).ok().map(Bytes::from)
}
