//! Finds the groups that a scheduled backup must hold, and the nodes that host them.

use crate::Handle;
use futures_util::future::join_all;
use roadstead_backup::{CatalogCopy, Manifest};
use roadstead_spec::NodeId;
use std::collections::BTreeMap;

/// The nodes to read each group from, in order. `None` is this node, which comes first.
pub(super) type Hosts = BTreeMap<i32, Vec<Option<NodeId>>>;

/// With a catalog the backup covers the cluster, and otherwise this node. `None` if it has stopped.
pub(super) async fn take(node: &Handle) -> Option<(Hosts, Manifest)> {
    let (catalog, own) = (node.internal().catalog_copy().await, node.groups().await);
    let (status, mut manifest) = (node.status().await?, Manifest::default());
    let mut replicas = Vec::from_iter(own.iter().map(|it| {
        (it.id, it.generation, u64::from_str_radix(&it.incarnation, 16).unwrap_or_default(), None)
    }));
    manifest.surveyed.insert(status.node);
    let peers = status.peers.iter().map(|it| NodeId(it.id));
    let reports = join_all(peers.clone().map(|it| node.internal().summaries(Some(it)))).await;
    for (peer, report) in peers.zip(reports) {
        let Ok(groups) = report else {
            manifest.silent.insert(peer.0);
            continue;
        };
        manifest.surveyed.insert(peer.0);
        replicas.extend(groups.iter().map(|it| (it.id, it.generation, it.incarnation, Some(peer))));
    }

    let tombstones = catalog.as_ref().map(CatalogCopy::tombstones).unwrap_or_default();
    replicas.retain(|&(id, _, incarnation, _)| !tombstones.contains(&(id, incarnation)));
    let mut generations = catalog.as_ref().map(CatalogCopy::groups).unwrap_or_default();
    for &(id, generation, ..) in &replicas {
        let newest = generations.entry(id).or_default();
        *newest = generation.max(*newest);
    }
    let mut hosts = Hosts::new();
    for (id, generation, _, host) in replicas {
        // Without a catalog no peer's claim keeps a node from saving its own replica.
        let is_source =
            if catalog.is_some() { generations[&id] == generation } else { host.is_none() };
        if is_source {
            hosts.entry(id).or_default().push(host);
        }
    }
    let unhosted = generations.into_keys().filter(|id| !hosts.contains_key(id));
    match &catalog {
        Some(_) => unhosted.for_each(|id| manifest.add_unhosted(id)),
        None => manifest.elsewhere.extend(unhosted),
    }
    if catalog.as_ref().is_some_and(|it| it.is_current && it.is_exhaustive()) {
        manifest.silent.clear();
    }
    manifest.catalog = catalog;
    Some((hosts, manifest))
}
