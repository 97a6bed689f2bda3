//! Replaces the keys for tokens that have come from a backup, even if nobody logs in.

use super::{Etcd, KV_SERVICE, asked::Asked};
use roadstead_base::api_types::GroupStatus;
use roadstead_rt::time::sleep;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// How often a node looks at the key-value groups that it leads.
const INTERVAL: Duration = Duration::from_secs(5);

/// Starts the task, which ends with the node. It asks a group again only when that has applied
/// something, so that idle groups cost nothing.
pub(super) fn start(etcd: &Etcd) {
    let (shared, mut settled) = (Arc::downgrade(&etcd.0), BTreeMap::new());
    roadstead_rt::spawn(async move {
        loop {
            sleep(INTERVAL).await;
            let Some(etcd) = shared.upgrade().map(Etcd) else { return };
            let before = std::mem::take(&mut settled);
            for (group, at) in etcd.0.handle.internal().led_groups(KV_SERVICE).await {
                if before.get(&group) == Some(&at)
                    || etcd.replace_key(&Asked::by_this_node(), group, true).await.is_ok()
                {
                    settled.insert(group, at);
                }
            }
        }
    });
}

impl Etcd {
    pub(super) fn leads(&self, group: &GroupStatus) -> bool {
        group.leader.map(u64::from) == Some(self.0.member_id)
    }
}
