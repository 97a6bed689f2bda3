//! What a shard is started with.

use roadstead_base::{keys::Keyring, settings};
use roadstead_spec::NodeId;
use std::{collections::BTreeMap, sync::Arc};

/// A shard's options at its start.
#[derive(Clone, Debug)]
pub struct ShardOptions {
    /// This node.
    pub node: NodeId,
    /// Boot nonce: makes read ids unique forever.
    pub boot: u64,
    /// When things happen.
    pub timers: settings::Timers,
    /// How much there may be.
    pub limits: settings::Limits,
    /// Where clients reach the nodes, to tell them where a leader lives.
    pub addresses: BTreeMap<NodeId, String>,
    /// Signs for this node in groups whose members need not trust each other; `None`: it has none.
    pub keys: Option<Arc<Keyring>>,
    /// Whether to record all that happens, for [`crate::Outputs::trace`], and not only to keep the
    /// last of it.
    pub traced: bool,
}

impl ShardOptions {
    /// The configured election timeout.
    pub(crate) fn election_ms(&self) -> u64 {
        self.timers.election_timeout.as_millis() as u64
    }

    /// The configured heartbeat interval.
    pub(crate) fn heartbeat_ms(&self) -> u64 {
        self.timers.heartbeat.as_millis() as u64
    }
}
