//! Does for the catalog under `roadstead etcd` what an operator does elsewhere. etcd's users add and
//! remove only members, and may stop a removed one before the catalog has left it.

use super::{
    ClusterHandle,
    adopt::{found, observe},
};
use roadstead_api::types::{NodeStatus, Role};
use roadstead_env::rt::time::{Instant, sleep};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{CATALOG, GroupState, Request, former_members, is_catalog_lost},
};
use std::{collections::BTreeMap, time::Duration};

const INTERVAL: Duration = Duration::from_secs(1);
/// `member add` registers the new member's address before it changes the group.
const GRACE: Duration = Duration::from_secs(5);

/// Ends when the node stops. Only the group's leader changes the cluster.
pub(super) async fn run(handle: &ClusterHandle) {
    let Some(group) = handle.catalog().options.follows else { return };
    let mut absent_since = BTreeMap::new();
    while let Some(status) = handle.node.status().await {
        let led = handle.node.group(group).await.filter(|it| it.role == Role::Leader);
        let absent =
            led.as_ref().map_or_else(Vec::new, |it| absent(handle, &status, &it.everybody()));
        let since = |node| (node, absent_since.get(&node).copied().unwrap_or_else(Instant::now));
        absent_since = absent.into_iter().map(since).collect();
        let due = absent_since.iter().filter(|it| it.1.elapsed() >= GRACE).map(|it| *it.0);
        let due = Vec::from_iter(due);
        if led.is_some() && (!due.is_empty() || lacks_leader(handle).await) {
            repair(handle, &status, &due).await;
            absent_since.retain(|node, _| !due.contains(node));
        }
        delete_replaced(handle).await;
        sleep(INTERVAL).await;
    }
}

/// `--force-new-cluster` would bring a catalog back that a rebuild has replaced.
async fn delete_replaced(handle: &ClusterHandle) {
    let replaced = handle.catalog().read(|catalog| {
        let replaced = catalog.intent.groups().iter().filter(|(id, it)| {
            it.service == CATALOG
                && it.state == GroupState::Deleted
                && **id != catalog.head.lineage.group
        });
        Vec::from_iter(replaced.map(|it| *it.0))
    });
    for group in replaced.unwrap_or_default() {
        if handle.node.group(group).await.is_some() {
            // The next round tries again.
            handle.node.remove_group(group).await;
        }
    }
}

/// The nodes that are neither members nor connected. This spares most rounds the survey.
fn absent(handle: &ClusterHandle, status: &NodeStatus, members: &[u32]) -> Vec<NodeId> {
    let listed = handle.catalog().read(|it| {
        Vec::from_iter(it.intent.nodes().keys().copied().filter(|id| !it.intent.is_leaving(*id)))
    });
    let nodes = status.peers.iter().map(|it| NodeId(it.id)).chain(listed.unwrap_or_default());
    nodes.filter(|it| !members.contains(&it.0) && !handle.node.is_connected_to(*it)).collect()
}

fn catalog(handle: &ClusterHandle) -> Option<GroupId> {
    Some(handle.catalog().copy.head().lineage).filter(|it| it.epoch > 0).map(|it| it.group)
}

async fn lacks_leader(handle: &ClusterHandle) -> bool {
    let Some(group) = catalog(handle) else { return false };
    handle.node.group(group).await.is_none_or(|it| it.leader.is_none())
}

async fn repair(handle: &ClusterHandle, status: &NodeStatus, due: &[NodeId]) {
    let (observed, newest, _) = observe(handle).await;
    let caller = format!("node {}", handle.catalog().node);
    if catalog(handle).is_some() && is_catalog_lost(newest.lineage.group, &observed) {
        match found(handle, caller, true).await {
            Ok(rebuilt) => _ = handle.sync_copy(rebuilt.head).await,
            Err(why) => tracing::info!("the catalog has not been rebuilt yet: {}", why.error),
        }
        return;
    }
    let intent = handle.catalog().read(|it| it.intent.clone()).unwrap_or_default();
    for node in former_members(&intent, &observed).into_iter().filter(|it| due.contains(it)) {
        if status.peers.iter().any(|it| it.id == node.0) {
            tracing::info!(%node, "forgetting a removed member");
            handle.node.remove_address(node).await;
        }
        if intent.nodes().contains_key(&node) && !lacks_leader(handle).await {
            let request = Request::RemoveNode { node, successor: None };
            // The next round tries again.
            let _ = handle.change_cluster(&caller, request).await;
        }
    }
}
