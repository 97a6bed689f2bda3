//! The JSON of a node that follows a NuRaft cluster.

use serde::{Deserialize, Serialize};

/// Answer of `GET /v1/nuraft` and of a takeover. Indices are those of NuRaft's log.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NuRaftStatus {
    /// The group that gets NuRaft's state.
    pub group: i32,
    /// Whether NuRaft has invited it.
    pub joined: bool,
    /// Whether a snapshot has begun, and is not whole yet.
    pub receives_snapshot: bool,
    /// Whether it has taken over, and serves its own clients.
    pub taken_over: bool,
    /// The last entry that it has applied.
    pub applied: u64,
    /// The last entry that this node knows to be committed.
    pub commit: u64,
    /// The leader that this node has heard last, and how long ago.
    pub leader: Option<u32>,
    /// See `leader`.
    pub heard_seconds_ago: Option<f64>,
    /// Why it does not follow, and what to do.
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
    /// At this index.
    pub const fn new(last_index: u64) -> Self {
        Self { last_index }
    }
}
