//! The JSON of a node that follows a NuRaft cluster.

use serde::{Deserialize, Serialize};

/// Response to `GET /v1/nuraft` and of a takeover. Indices are those of NuRaft's log.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NuRaftStatus {
    /// The group that gets NuRaft's state.
    pub group: i32,
    /// Whether the NuRaft cluster has added this node.
    pub joined: bool,
    /// Whether a snapshot transfer is in progress.
    pub receives_snapshot: bool,
    /// Whether it has taken over, and serves its own clients.
    pub taken_over: bool,
    /// The last entry that it has applied.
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
    /// The end of the NuRaft leader's log, once its writers had stopped.
    pub last_index: u64,
}

impl TakeOver {
    /// Creates a request to take over at this index.
    pub const fn new(last_index: u64) -> Self {
        Self { last_index }
    }
}
