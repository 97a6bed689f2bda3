//! States the request of `roadstead group add`, and prints what the controller has placed.

use super::{
    add,
    outcome::{Outcome, finish},
};
use crate::{
    copies::ask_each,
    failure::Failure,
    intent::{Job, numbers},
    members::{COPIES_MAX, Nodes, all_done, batch::Batch},
    output::{Output, lines, list, table},
};
use roadstead_api::types::{GroupSpec, NodeStatus};
use roadstead_config::Protocol;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{NewGroups, Request},
};
use std::collections::BTreeMap;

/// Adds groups like `model`.
pub(super) async fn run(
    nodes: &Nodes,
    args: &add::Args,
    model: &GroupSpec,
    output: Output,
) -> Result<(), Failure> {
    let (ids, new) = (args.id, new_groups(args, model));
    let job = Job::state(nodes, ids, Request::AddGroups(new.clone())).await?;
    let intent = &job.catalog.intent;
    let active = intent.nodes().keys().filter(|it| !intent.is_leaving(**it));
    let unheard =
        Vec::from_iter(active.map(|it| it.0).filter(|it| !nodes.addresses.contains_key(it)));
    output.warn_of_silent(
        &unheard,
        "unreachable nodes get no replicas, and their existing groups cannot be detected",
    );

    let plan = intent.groups().range(new.first..=new.last);
    let plan = BTreeMap::from_iter(plan.map(|(id, it)| (*id, numbers(&it.members.voters))));
    let batch = Batch::new(output, "adding groups", COPIES_MAX);
    let work = async |id: &GroupId| {
        let is_added = job.groups.binary_search(id).is_ok();
        if is_added || intent.groups()[id].genesis.is_some() {
            job.follow(*id, &batch).await?;
        }
        let added = plan[id].iter().filter(|it| is_added && !unheard.contains(it));
        let outcomes = Vec::from_iter(added.map(|node| Outcome::done(*node, "added")));
        Ok(serde_json::json!({ "id": id, "members": plan[id], "outcomes": outcomes }))
    };
    let is_by_member = args.replicas.is_none() && ids.single().is_some();
    let is_json = output.json && !is_by_member;
    let show = |it: serde_json::Value| if is_json { output.line(&it.to_string()) } else { Ok(()) };
    let (count, failed) = (plan.len(), batch.run(plan.keys(), work, show).await?);
    all_done(failed, || format!("{failed} of {count} groups are not ready"))?;

    let protocol = if new.is_pbft { Protocol::Pbft } else { Protocol::Raft };
    let exposed = plan.values().filter(|it| needs_one_zone(nodes, protocol, it)).count();
    if exposed > 0 {
        output.warn(&format!(
            "{exposed} of {count} groups lose their quorum if one zone fails; `roadstead group \
             balance` spreads them once nodes of more zones are up"
        ));
    }
    let added = job.groups.len();
    if is_by_member {
        let how = if added > 0 { "added" } else { "was there already" };
        let outcomes = model.members.iter().map(|node| Outcome::done(*node, how));
        finish(output, &ids.to_string(), outcomes.collect())?;
        return output.note(&format!("consensus protocol: {protocol}"));
    } else if output.json {
        return Ok(());
    }
    let members = match plan.get(&new.first).filter(|_| count == 1) {
        Some(members) => format!("members {}", list(members)),
        None => format!("{} members each", new.replicas),
    };
    let (mut table, protocol, old) = (table(&[">NODE", ">GROUPS"]), protocol.name(), count - added);
    let now = ask_each::<NodeStatus>(&nodes.admin, &nodes.addresses, "/v1/status").await.said;
    table.add_rows(now.values().map(|it| [it.node.to_string(), it.groups.total.to_string()]));
    output.line(&format!("{ids}: {protocol}, {members}; {added} added, {old} there already"))?;
    output.line(lines(&table).trim_end())
}

fn new_groups(args: &add::Args, model: &GroupSpec) -> NewGroups {
    let mut new = NewGroups::default();
    [new.first, new.last] = args.id.ends();
    new.generation = model.generation.unwrap_or(1);
    new.service = model.service.clone().unwrap_or_default();
    new.genesis.clone_from(&model.genesis);
    new.members = model.members.iter().copied().map(NodeId).collect();
    new.replicas = args.replicas.map_or(model.members.len(), usize::from);
    (new.is_pbft, new.is_public) = (!add::is_raft(model), args.public);
    new
}

/// Whether several voters share one of the cluster's zones, and the others are no quorum.
fn needs_one_zone(nodes: &Nodes, protocol: Protocol, voters: &[u32]) -> bool {
    let zone = |node: &u32| nodes.statuses.get(node)?.zone.as_ref();
    voters.iter().filter_map(zone).any(|shared| {
        let inside = voters.iter().filter(|it| zone(it) == Some(shared)).count();
        let has_others = nodes.known.keys().any(|it| zone(it) != Some(shared));
        has_others && inside > 1 && voters.len() - inside < protocol.quorum(voters.len())
    })
}
