//! Finds the groups that the archive must hold, and the nodes that host them.

use crate::{local_node::LocalNode, survey::Surveys};
use futures_util::future::join_all;
use roadstead_api::catalog::Catalog;
use roadstead_backup::archive::{Census, Listed, Subject};
use roadstead_env::clock::unix_time;
use roadstead_shard::Summary;
use roadstead_spec::{GroupId, NodeId, cluster::GroupState};
use std::collections::BTreeMap;

/// The replicas of each group with their nodes, this node's first.
type Replicas = BTreeMap<i32, Vec<(u32, Summary)>>;

/// With a catalog the archive covers the cluster, and otherwise this node. `None` if the node has
/// stopped, or has yet to fetch the catalog.
pub(super) async fn take(node: &LocalNode) -> Option<Census> {
    let mut census = Census { time: unix_time().as_secs(), ..Census::default() };
    let status = node.status().await?;
    let peers = status.peers.iter().map(|it| Some(NodeId(it.id)));
    let nodes = Vec::from_iter([None].into_iter().chain(peers));
    let reports = join_all(nodes.iter().map(|it| Surveys(node).summaries(*it))).await;
    let mut replicas = Replicas::new();
    for (host, report) in nodes.into_iter().zip(reports) {
        let id = host.map_or(status.node, |it| it.0);
        let Ok(report) = report else {
            host?;
            census.manifest.silent.insert(id);
            continue;
        };
        census.manifest.surveyed.insert(id);
        report.into_iter().for_each(|it| replicas.entry(it.id).or_default().push((id, it)));
    }
    if node.catalog.exists() {
        node.catalog.read(|catalog| add_cluster(&mut census, catalog, replicas))?;
        return Some(census);
    }
    // No peer's claim keeps a node from saving its own replica.
    for (id, replicas) in replicas {
        match replicas.iter().find(|it| it.0 == status.node) {
            None => _ = census.manifest.elsewhere.insert(id),
            Some((_, own)) => {
                let subject = Subject::Group { id, generation: own.generation, tenant: None };
                census
                    .groups
                    .push(Listed { hosts: vec![status.node], ..listed(subject, &replicas) });
            }
        }
    }
    Some(census)
}

fn add_cluster(
    census: &mut Census,
    Catalog { head, intent, .. }: &Catalog,
    mut replicas: Replicas,
) {
    (census.head, census.has_journals) = (Some(*head), intent.settings().shared.backup.is_some());
    if head.revision > 0 && !intent.settings().is_restored {
        census.manifest.silent.clear();
    }
    for (id, _) in intent.groups().iter().filter(|it| it.1.is_listed()) {
        replicas.entry(id.get()).or_default();
    }
    for (id, mut replicas) in replicas {
        let record = GroupId::new(id).and_then(|id| intent.groups().get(&id));
        let is_deleted = |it: &Summary| {
            record.is_some_and(|group| group.tombstones.iter().any(|old| old.0 == it.incarnation))
        };
        replicas.retain(|it| !is_deleted(&it.1));
        let recorded = record.filter(|it| it.is_listed());
        let generations = replicas.iter().map(|it| it.1.generation);
        if let Some(generation) = generations.chain(recorded.map(|it| it.generation)).max()
            && recorded.is_none_or(|it| it.state != GroupState::Creating)
        {
            let tenant = recorded.and_then(|it| it.tenant.as_ref());
            let tenant = tenant.map(|it| (it.policy.name.clone(), it.policy.id));
            census.groups.push(listed(Subject::Group { id, generation, tenant }, &replicas));
        }
    }
}

fn listed(subject: Subject, replicas: &[(u32, Summary)]) -> Listed {
    let current = replicas.iter().filter(|it| subject.group() == Some((it.1.id, it.1.generation)));
    let leader =
        current.clone().filter(|(node, it)| it.leader == Some(*node)).max_by_key(|it| it.1.epoch);
    let applied = current.clone().map(|it| it.1.applied).max();
    let applied = leader.map(|it| it.1.incarnation).zip(applied);
    Listed { hosts: current.map(|it| it.0).collect(), applied, subject }
}
