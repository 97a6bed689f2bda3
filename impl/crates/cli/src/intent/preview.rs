//! Decides a request on what the admin API has shown, and changes nothing. This serves `--dry-run`,
//! and tells a command which moves of PBFT groups it may approve without trusting the catalog.

use crate::{
    copies::ask_each,
    failure::Failure,
    members::{Nodes, approvals},
};
use roadstead_api::types::{Approvals, PeerState};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{DiskSpace, Intent, NodeReport, Observed, Record, Request, decide},
};

/// The intent with the request, and the groups whose records that changes.
pub(crate) async fn preview(
    nodes: &Nodes,
    mut intent: Intent,
    request: &Request,
) -> Result<(Intent, Vec<GroupId>), Failure> {
    let observed = observe(nodes).await;
    intent.extend(decide(&intent, &observed, &Request::Adopt).map_err(Failure::refused)?);
    let records = decide(&intent, &observed, request).map_err(|why| {
        if why.is_about_availability() {
            Failure::unavailable(why.to_string(), "`roadstead node list` shows the nodes")
        } else {
            Failure::refused(why)
        }
    })?;
    let groups = roadstead_api::catalog::applied(&records).groups;
    intent.extend(records.into_iter().filter(|it| matches!(it, Record::Group(..))));
    Ok((intent, groups))
}

async fn observe(nodes: &Nodes) -> Observed {
    let (mut observed, mut keyless) = (Observed::default(), Vec::new());
    if let Some(pbft) = nodes.all().find(|it| !it.is_raft()) {
        let path = approvals::path(pbft.status.id);
        keyless = ask_each::<Approvals>(&nodes.admin, &nodes.addresses, &path).await.silent;
    }
    for (node, status) in &nodes.statuses {
        let connected = status.peers.iter().filter(|it| it.state == PeerState::Connected);
        let signers = nodes.statuses.keys().filter(|it| !keyless.contains(it));
        let priority = |(id, it): (&i32, &u8)| Some((GroupId::new(*id)?, *it));
        let mut report = NodeReport::default();
        report.zone.clone_from(&status.zone);
        report.peers = status.peers.iter().map(|it| (NodeId(it.id), it.addr.clone())).collect();
        report.connected = connected.map(|it| NodeId(it.id)).collect();
        report.has_bad_disk = !status.alarms.is_empty();
        // A node of release 0.4 shows its space here, but does not report it to the controller.
        let disk = &status.storage;
        report.space = (status.max_cluster_version.is_some() && disk.disk_bytes > 0)
            .then(|| DiskSpace::new(disk.disk_free_bytes, disk.reserve_bytes));
        report.signers = signers.copied().map(NodeId).collect();
        report.priority = status.priority;
        report.group_priorities = status.group_priorities.iter().filter_map(priority).collect();
        observed.set_node(NodeId(*node), Some(report));
    }
    for (node, list) in &nodes.groups {
        for (id, it) in list.groups.iter().filter_map(|it| Some((GroupId::new(it.id)?, it))) {
            observed.set_replica(id, NodeId(*node), Some(it.into()));
        }
    }
    observed
}
