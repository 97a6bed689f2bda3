//! Replaces the keys for tokens that have come from a backup, even if nobody logs in.

use super::{asked::Asked, groups::Groups, users::replace_key};
use roadstead_env::rt::time::sleep;
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// The service that has keys and users.
const KV_SERVICE: &str = "kv";
/// How often a node looks at the key-value groups that it leads.
const INTERVAL: Duration = Duration::from_secs(5);

/// Starts the task, which ends with the node. It asks a group again only when that has applied
/// something, so that idle groups cost nothing.
pub(super) fn start(groups: &Arc<Groups>) {
    let (shared, mut settled) = (Arc::downgrade(groups), BTreeMap::new());
    roadstead_env::rt::spawn(async move {
        loop {
            sleep(INTERVAL).await;
            let Some(groups) = shared.upgrade() else { return };
            let before = std::mem::take(&mut settled);
            for (group, at) in groups.handle.internal().led_groups(KV_SERVICE).await {
                if before.get(&group) == Some(&at)
                    || replace_key(&groups, &Asked::by_this_node(), group, true).await.is_ok()
                {
                    settled.insert(group, at);
                }
            }
        }
    });
}
