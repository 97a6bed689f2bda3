//! The settings that can change while a node runs. With etcd's flags, those decide instead.

use roadstead_config::EtcdConfig;
use roadstead_node::Handle;
use std::time::Duration;

/// Where the settings come from.
#[derive(Clone, Copy, Debug)]
pub(super) enum Settings {
    /// `--quota-backend-bytes` and `--auto-compaction-retention`.
    Flags { quota_bytes: Option<u64>, retention: Option<Duration> },
    /// `roadstead cluster set`.
    Cluster,
}

impl Settings {
    pub(super) const fn new(config: &EtcdConfig) -> Self {
        match config.member {
            Some(_) => Self::Flags { quota_bytes: config.quota_bytes, retention: config.history },
            None => Self::Cluster,
        }
    }

    /// The default group's storage quota.
    pub(super) fn quota_bytes(self, handle: &Handle) -> Option<u64> {
        if let Self::Flags { quota_bytes, .. } = self {
            return quota_bytes;
        }
        handle.internal().shared_settings().quota_bytes.filter(|it| *it > 0)
    }

    /// How long old revisions are kept.
    pub(super) fn retention(self, handle: &Handle) -> Option<Duration> {
        if let Self::Flags { retention, .. } = self {
            return retention;
        }
        let millis = handle.internal().shared_settings().history_ms;
        millis.filter(|it| *it > 0).map(Duration::from_millis)
    }
}
