//! The settings that can change while a node runs. With etcd's flags, those decide instead.

use super::Etcd;
use std::time::Duration;

impl Etcd {
    /// The default group's storage quota.
    pub(super) fn quota_bytes(&self) -> Option<u64> {
        if self.0.published.is_some() {
            return self.0.quota_bytes;
        }
        self.0.handle.internal().shared_settings().quota_bytes.filter(|it| *it > 0)
    }

    /// How long old revisions are kept. `flag` is what this node was started with.
    pub(super) fn retention(&self, flag: Option<Duration>) -> Option<Duration> {
        if self.0.published.is_some() {
            return flag;
        }
        let millis = self.0.handle.internal().shared_settings().history_ms;
        millis.filter(|it| *it > 0).map(Duration::from_millis)
    }
}
