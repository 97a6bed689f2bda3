//! States a request, and follows it group by group. The catalog's controller carries it out. In a
//! cluster without a catalog, the same controller runs in this process.

mod approval;
mod follow;

use crate::{copies::ask_each, failure::Failure, members::Nodes, members::approvals};
use roadstead_base::api_types::{Approvals, PeerState};
use roadstead_command::{catalog::Catalog, ids::Ids, terminal};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{Controller, Intent, NodeReport, Record, Request, decide},
    raft::NodeSet,
};
use std::io::IsTerminal;

pub(crate) fn numbers(nodes: &NodeSet) -> Vec<u32> {
    nodes.iter().map(|it| it.0).collect()
}

/// A request on its way.
pub(crate) struct Job<'a> {
    nodes: &'a Nodes,
    request: Request,
    /// It has the nodes' reports, and no replicas.
    controller: Controller,
    catalog: Option<Catalog>,
    /// What this process would decide, if the request leaves the catalog free to choose all members.
    own_plan: Option<Intent>,
    /// The intent, including the request.
    pub(crate) intent: Intent,
    /// The groups whose records the request changes, ascending.
    pub(crate) groups: Vec<GroupId>,
}

impl<'a> Job<'a> {
    /// Records a request about these ids in the catalog. Without one, it is only planned.
    pub(crate) async fn state(
        nodes: &'a Nodes,
        catalog: Option<&Catalog>,
        ids: Ids,
        request: Request,
    ) -> Result<Self, Failure> {
        let Some(catalog) = catalog else { return Self::plan(nodes, None, request).await };
        let mut own_plan = None;
        if matches!(request, Request::Balance { .. }) && nodes.all().any(|it| !it.is_raft()) {
            own_plan = Some(Self::plan(nodes, None, request.clone()).await?.intent);
        }
        let groups = catalog.submit(&request).await?.groups;
        if std::io::stderr().is_terminal() && !groups.is_empty() {
            terminal::report(
                "the request is recorded in the catalog, and continues even if you interrupt \
                 this command",
            );
        }
        let lost = || Failure::unavailable("lost contact with all nodes", follow::RECORDED);
        let catalog = nodes.catalog(ids).await.ok_or_else(lost)?;
        let (intent, controller) = (catalog.intent.clone(), Controller::of_command());
        Ok(Self { nodes, request, controller, catalog: Some(catalog), own_plan, intent, groups })
    }

    /// Decides a request on what the admin API has shown, and changes nothing.
    pub(crate) async fn plan(
        nodes: &'a Nodes,
        catalog: Option<&Catalog>,
        request: Request,
    ) -> Result<Self, Failure> {
        let mut keyless = Vec::new();
        if let Some(pbft) = nodes.all().find(|it| !it.is_raft()) {
            let path = approvals::path(pbft.status.id);
            keyless = ask_each::<Approvals>(&nodes.admin, &nodes.addresses, &path).await.silent;
        }
        let controller = with_reports(nodes, &keyless, &request);
        let mut observed = controller.observed().clone();
        for (node, list) in &nodes.groups {
            for (id, it) in list.groups.iter().filter_map(|it| Some((GroupId::new(it.id)?, it))) {
                observed.set_replica(id, NodeId(*node), Some(it.into()));
            }
        }
        let mut intent = catalog.map(|it| it.intent.clone()).unwrap_or_default();
        intent.extend(decide(&intent, &observed, &Request::Adopt).map_err(Failure::refused)?);
        let records = decide(&intent, &observed, &request).map_err(|why| {
            let hint = match keyless[..] {
                _ if !why.is_about_availability() => return Failure::refused(why),
                [] => "`roadstead node list` shows the nodes",
                _ => {
                    "some reachable nodes have no signing key; pbft needs `key` in each member's \
                     configuration"
                }
            };
            Failure::unavailable(why.to_string(), hint)
        })?;
        let groups = roadstead_base::catalog::applied(&records).groups;
        intent.extend(records.into_iter().filter(|it| matches!(it, Record::Group(..))));
        Ok(Self { nodes, request, controller, catalog: None, own_plan: None, intent, groups })
    }
}

fn with_reports(nodes: &Nodes, keyless: &[u32], request: &Request) -> Controller {
    let mut controller = Controller::of_command();
    // A successor whose address has just been registered may not be connected yet.
    let named = if let Request::RemoveNode { successor, .. } = request { *successor } else { None };
    for (node, status) in &nodes.statuses {
        let connected = status.peers.iter().filter(|it| it.state == PeerState::Connected);
        let signers = nodes.statuses.keys().filter(|it| !keyless.contains(it));
        let priority = |(id, it): (&i32, &u8)| Some((GroupId::new(*id)?, *it));
        let mut report = NodeReport::default();
        report.zone.clone_from(&status.zone);
        report.peers = status.peers.iter().map(|it| (NodeId(it.id), it.addr.clone())).collect();
        report.connected = connected.map(|it| NodeId(it.id)).chain(named).collect();
        report.is_full = !status.alarms.is_empty();
        report.signers = signers.copied().map(NodeId).collect();
        report.priority = status.priority;
        report.group_priorities = status.group_priorities.iter().filter_map(priority).collect();
        controller.set_node(NodeId(*node), Some(report));
    }
    controller
}
