//! `roadstead group list`, `group show` and `node list`. None of them needs the catalog's quorum.

use crate::{
    endpoints::Writer,
    failure::Failure,
    intent::numbers,
    members::Nodes,
    output::{Output, lines, list, table},
    text::{joined, node_or_none},
};
use roadstead_api::types::{GroupList, GroupStatus, Role};
use roadstead_command::{catalog::Catalog, ids::Ids};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{GroupState, NodeState},
    tenant::TenantName,
};
use serde::Serialize;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// What `--json` prints.
#[derive(Serialize)]
struct Listed {
    /// Of the first endpoint that answers.
    #[serde(flatten)]
    here: GroupList,
    /// The groups that only other nodes have, each as the member that knows most sees it.
    elsewhere: Vec<GroupStatus>,
    /// The groups in the catalog that no node that answers has.
    missing: Vec<i32>,
    /// The tenants' names, by group.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    tenants: BTreeMap<i32, TenantName>,
}

pub(super) async fn groups(writer: &Writer, output: Output) -> Result<(), Failure> {
    let nodes = Nodes::find(writer).await?;
    let (_, here): (_, GroupList) = nodes.admin.get_any(&writer.endpoints, "/v1/groups").await?;
    output.warn_of_silent(&nodes.silent, "groups hosted only on unreachable nodes are not listed");
    let lacks = |all: &[GroupStatus], id| all.binary_search_by_key(&id, |it| it.id).is_err();
    let mut elsewhere = Vec::from_iter(nodes.all().map(|it| it.status));
    let catalog = nodes.catalog(Ids::ALL).await;
    let listed = catalog.iter().flat_map(Catalog::groups).map(|it| it.0);
    let missing = listed.filter(|id| lacks(&elsewhere, *id)).collect();
    elsewhere.retain(|it| lacks(&here.groups, it.id));
    let tenants = catalog.iter().flat_map(|it| it.intent.tenants());
    let tenants = tenants.map(|(id, it)| (id.get(), it.policy.name.clone())).collect();
    output.value(&Listed { here, elsewhere, missing, tenants }, text)
}

fn text(Listed { here, elsewhere, missing, tenants }: &Listed) -> String {
    let roles = here.groups.iter().map(|it| (it, format!("{:?}", it.role).to_lowercase()));
    let mut rows = Vec::from_iter(roles.chain(elsewhere.iter().map(|it| (it, "-".to_owned()))));
    rows.sort_by_key(|(group, _)| group.id);
    let mut table =
        table(&[">GROUP", ">GENERATION", "SERVICE", "PROTOCOL", "MEMBERS", "LEADER", "ROLE HERE"]);
    for (group, role) in rows {
        table.add_row([
            group.id.to_string(),
            group.generation.to_string(),
            tenants
                .get(&group.id)
                .map_or_else(|| group.service.clone(), |it| format!("tenant {it}")),
            group.consensus_protocol.clone(),
            joined(&group.members, ","),
            node_or_none(group.leader),
            role,
        ]);
    }
    let further = match elsewhere.len() {
        0 => String::new(),
        count => format!(", {count} only on other nodes"),
    };
    let mut rows = lines(&table);
    rows.extend(missing.iter().map(|id| format!("! group {id} is missing\n")));
    format!("{} groups on node {}{further}\n{rows}", here.groups.len(), here.node)
}

/// Show the current state of groups, and their desired state in the catalog
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  roadstead group show 7")]
pub(crate) struct Show {
    /// The group's id, or a range such as 100..199
    #[arg(value_parser = Ids::valid)]
    id: Ids,
    #[command(flatten)]
    writer: Writer,
}

pub(super) async fn show(args: &Show, output: Output) -> Result<(), Failure> {
    let nodes = Nodes::find(&args.writer).await?;
    let catalog = nodes.catalog(args.id).await;
    let mut ids = BTreeSet::from_iter(nodes.all().map(|it| it.status.id));
    ids.extend(catalog.iter().flat_map(Catalog::groups).map(|it| it.0).chain(args.id.single()));
    ids.retain(|id| args.id.contains(*id));
    if ids.is_empty() {
        return Err(Failure::refused(format!("the cluster has none of the {}", args.id)));
    }
    let mut controller = catalog.as_ref();
    for id in ids.into_iter().filter_map(GroupId::new) {
        let record = catalog.as_ref().and_then(|it| it.intent.groups().get(&id));
        let record = record.filter(|it| it.state != GroupState::Deleted);
        let seen = nodes.group(id.get()).await;
        let seen = if record.is_some() { seen.ok() } else { Some(seen?) };
        let mut text =
            vec![seen.as_ref().map_or(format!("group {id} is missing"), |it| it.progress())];
        let (status, mut task) = (seen.map(|it| it.status), None);
        if let Some(GroupStatus { service, consensus_protocol, generation, leader, .. }) = &status {
            text.push(format!("{service} on {consensus_protocol}, generation {generation}"));
            text.push(leader.map_or("no leader".into(), |node| format!("node {node} leads")));
        }
        if let Some(it) = record {
            let placed = if it.is_pinned { "pinned to" } else { "placed on" };
            let access = match &it.tenant {
                Some(tenant) => &format!("tenant {}", tenant.policy.name),
                None if it.is_public => "public",
                None => "private",
            };
            let voters = list(&numbers(&it.planned().voters));
            text.push(format!("catalog: {} replicas, {placed} {voters}; {access}", it.replicas));
        }
        if let Some(catalog) = controller.take() {
            match catalog.progress(id).await {
                Ok(mut progress) => {
                    (task, controller) = (progress.tasks.remove(&id), Some(catalog))
                }
                Err(_) => output.warn(
                    "the catalog's controller, which moves and repairs replicas, is not \
                     responding, so its progress is not shown",
                ),
            }
        }
        text.extend(
            task.iter().flat_map(|it| [Some(it.wait.to_string()), it.error.clone()]).flatten(),
        );
        let value = json!({ "id": id, "status": status, "record": record, "task": task });
        output.value(&value, |_| text.join("\n  "))?;
    }
    Ok(())
}

pub(crate) async fn nodes(writer: &Writer, output: Output) -> Result<(), Failure> {
    let nodes = Nodes::find(writer).await?;
    let catalog = nodes.catalog(Ids::ALL).await;
    let mut all = catalog.as_ref().map_or_else(BTreeMap::new, |it| it.intent.nodes().clone());
    for (id, address) in &nodes.known {
        all.entry(NodeId(*id)).or_default().address = address.to_string();
    }
    let mut table = table(&[">NODE", "ADDRESS", "ZONE", "STATE", ">REPLICAS", ">LEADS"]);
    let (groups, mut rows) = (Vec::from_iter(nodes.all()), Vec::new());
    for (NodeId(id), node) in all {
        let status = nodes.statuses.get(&id);
        let zone = status.map_or(node.zone, |it| it.zone.clone());
        let state = match node.state {
            NodeState::Removed => "removed",
            NodeState::Draining => "draining",
            _ if status.is_some() => "up",
            _ if node.is_dead => "dead",
            _ => "down",
        };
        let replicas = groups.iter().filter(|it| it.status.everybody().contains(&id)).count();
        let leads =
            groups.iter().filter(|it| it.node == id && it.status.role == Role::Leader).count();
        rows.push(json!({
            "node": id, "address": node.address, "zone": zone, "state": state,
            "replicas": replicas, "leads": leads,
        }));
        let [id, replicas, leads] = [id as usize, replicas, leads].map(|it| it.to_string());
        table.add_row([
            &id,
            &node.address,
            zone.as_deref().unwrap_or("-"),
            state,
            &replicas,
            &leads,
        ]);
    }
    let catalog = catalog.map(|it| it.group);
    let last = catalog.map_or("no catalog".into(), |id| format!("the catalog is group {id}"));
    output.value(&json!({ "nodes": rows, "catalog": catalog }), |_| lines(&table) + &last)
}
