//! What a shard collects for status, metrics and listeners.

use crate::condition::Condition;
use roadstead_spec::GroupId;
use roadstead_store::stats::Histogram;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

#[derive(Default)]
pub(crate) struct Reports {
    /// Whether somebody wants to know what groups have applied.
    pub(crate) tells_applied: bool,
    /// Those that have changed, and were not taken yet.
    pub(crate) conditions: BTreeMap<GroupId, Option<Condition>>,
    /// The same for changes of members.
    pub(crate) changed_members: BTreeMap<GroupId, String>,
    /// The same for the rounded sizes of replicas.
    pub(crate) resized: BTreeSet<GroupId>,
    pub(crate) counters: Counters,
    pub(crate) latencies: Arc<Latencies>,
}

/// Counters since the node started, for metrics.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counters {
    /// Frames received from peers and delivered to a group.
    pub frames_received: u64,
    /// Messages sent to peers.
    pub messages_sent: u64,
    /// Frames for groups that are not on this node.
    pub no_such_group: u64,
    /// Frames of another incarnation of a group.
    pub wrong_incarnation: u64,
    /// Frames whose body was malformed.
    pub malformed: u64,
    /// Messages dropped because a group's queue was full.
    pub dropped: u64,
    /// Requests rejected as busy.
    pub busy: u64,
    /// Writes refused for lack of disk space.
    pub no_space: u64,
    /// Writes acknowledged.
    pub writes: u64,
    /// Requests answered with an unknown outcome.
    pub unknown: u64,
    /// Queries answered.
    pub queries: u64,
    /// Elections started, excluding pre-votes.
    pub elections: u64,
    /// Ranges of data compared with other members to detect corruption.
    pub comparisons: u64,
    /// Times that an idle replica paused its timers.
    pub sleeps: u64,
    /// Times that an idle replica became active again, or stopped.
    pub wakes: u64,
}

/// Latency histograms since the node started. Samples are rounded up to whole milliseconds.
#[derive(Debug, Default)]
pub struct Latencies {
    /// Writes, until they were applied and acknowledged here.
    pub writes: Histogram,
    /// Reads, until they were answered here.
    pub reads: Histogram,
    /// Time from passing committed entries to the state machine until it has applied them.
    pub applies: Histogram,
}
