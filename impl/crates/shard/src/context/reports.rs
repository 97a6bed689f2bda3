//! What a shard collects for status, metrics and listeners.

use super::{Counters, Latencies};
use crate::condition::Condition;
use roadstead_spec::GroupId;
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
