//! The JSON of a node that follows a NuRaft cluster.

use serde::{Deserialize, Serialize};

/// Response to `GET /v1/nuraft` and to a takeover. Indexes refer to NuRaft's log.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NuRaftStatus {
    /// The group that NuRaft's state is replicated into.
    pub group: i32,
    /// Whether the NuRaft cluster has added this node.
    pub joined: bool,
    /// Whether a snapshot transfer is in progress.
    pub receives_snapshot: bool,
    /// Whether the group has taken over from NuRaft, and serves clients.
    pub taken_over: bool,
    /// The index of the last applied entry.
    pub applied: u64,
    /// The last entry that this node knows to be committed.
    pub commit: u64,
    /// The NuRaft leader that last contacted this node.
    pub leader: Option<u32>,
    /// Seconds since that contact.
    pub heard_seconds_ago: Option<f64>,
    /// Why the group is not following NuRaft, and what to do.
    pub problem: Option<String>,
}

/// Body of `POST /v1/nuraft/take-over`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct TakeOver {
    /// The last index in the NuRaft leader's log, after all writers have stopped.
    pub last_index: u64,
}

impl TakeOver {
    /// Creates a request to take over at this index.
    pub const fn new(last_index: u64) -> Self {
        Self { last_index }
    }
}
