//! `roadstead group add` as a request: with a catalog, for a range, or with a replica count.

use super::{add, check_keys, outcome::Outcome};
use crate::{
    copies::ask_each,
    failure::Failure,
    intent::{Job, numbers},
    members::{COPIES_MAX, Nodes, all_done, batch::Batch},
    output::{Output, lines, list, table},
};
use roadstead_base::api_types::{GroupSpec, NodeStatus};
use roadstead_command::{catalog::Catalog, nodes::pick};
use roadstead_config::Protocol;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{NewGroups, Request},
};
use std::collections::{BTreeMap, BTreeSet};

/// Groups that are added at a time. Their records share the nodes' syncs.
const ADDED_MAX: usize = 64;

/// Adds groups like `model`.
pub(super) async fn run(
    nodes: &Nodes,
    catalog: Option<&Catalog>,
    args: &add::Args,
    model: &GroupSpec,
    output: Output,
) -> Result<(), Failure> {
    let (ids, new) = (args.id, new_groups(nodes, args, model));
    let job = Job::state(nodes, catalog, ids, Request::AddGroups(new.clone())).await?;
    let active = job.intent.nodes().keys().filter(|it| !job.intent.is_leaving(**it));
    let unheard =
        Vec::from_iter(active.map(|it| it.0).filter(|it| !nodes.addresses.contains_key(it)));
    output.warn_of_silent(
        &unheard,
        "unreachable nodes get no replicas, and their existing groups cannot be detected",
    );

    let (mut plan, mut checked) = (BTreeMap::new(), BTreeSet::new());
    for (&id, group) in job.intent.groups().range(new.first..=new.last) {
        let has = |node: &u32| {
            let list = nodes.groups.get(node).map_or(&[][..], |it| &it.groups);
            list.binary_search_by_key(&id.get(), |it| it.id).is_ok() || unheard.contains(node)
        };
        let (members, is_added) =
            (numbers(&group.members.voters), job.groups.binary_search(&id).is_ok());
        let lacking = Vec::from_iter(members.iter().copied().filter(|it| is_added && !has(it)));
        // An earlier run of this very command may have put all members of the group there.
        let may_exist = args.replicas.is_some() && unheard.len() >= new.replicas;
        if catalog.is_none() && may_exist && lacking == members {
            let error = format!(
                "no response from node {}, which may already host group {id}",
                list(&unheard)
            );
            let hint = "nothing was added; start the node, or pass --members if you are sure that the group id is unused";
            return Err(Failure::unavailable(error, hint));
        }
        // If a pbft group has moved to silent nodes, enough founders remember that to refuse.
        let is_new = lacking == members && (unheard.is_empty() || new.is_pbft);
        let spec = GroupSpec { id: id.get().into(), members, is_new, ..model.clone() };
        if catalog.is_none() && checked.insert((spec.members.clone(), lacking.clone())) {
            check_keys(&nodes.admin, &pick(&nodes.known, &lacking)?, &spec).await?;
        }
        plan.insert(id, (spec, lacking));
    }
    let batch = Batch::new(output, "adding groups", catalog.map_or(ADDED_MAX, |_| COPIES_MAX));
    let work = async |id: &GroupId| {
        let (spec, lacking) = &plan[id];
        let outcomes = match catalog {
            Some(_) => lacking.iter().map(|node| Outcome::done(*node, "added")).collect(),
            None => add(&nodes.admin, &pick(&nodes.known, lacking)?, spec).await,
        };
        Outcome::all_done(&outcomes)?;
        if !lacking.is_empty() || job.intent.groups()[id].genesis.is_some() {
            job.follow(*id, &batch).await?;
        }
        Ok(serde_json::json!({ "id": id, "members": spec.members, "outcomes": outcomes }))
    };
    let is_by_member = args.replicas.is_none() && ids.single().is_some();
    let is_json = output.json && !is_by_member;
    let show = |it: serde_json::Value| if is_json { output.line(&it.to_string()) } else { Ok(()) };
    let (count, failed) = (plan.len(), batch.run(plan.keys(), work, show).await?);
    all_done(failed, || format!("{failed} of {count} groups are not ready"))?;

    let protocol = if new.is_pbft { Protocol::Pbft } else { Protocol::Raft };
    let exposed = plan.values().filter(|it| needs_one_zone(nodes, protocol, &it.0.members)).count();
    if exposed > 0 {
        output.warn(&format!(
            "{exposed} of {count} groups lose their quorum if one zone fails; `roadstead group \
             balance` spreads them once nodes of more zones are up"
        ));
    }
    let added = plan.values().filter(|it| !it.1.is_empty()).count();
    if is_by_member {
        let how = if added > 0 { "added" } else { "was there already" };
        let outcomes = model.members.iter().map(|node| Outcome::done(*node, how));
        return add::report(output, model, outcomes.collect());
    } else if output.json {
        return Ok(());
    }
    let members = match plan.get(&new.first).filter(|_| count == 1) {
        Some((spec, _)) => format!("members {}", list(&spec.members)),
        None => format!("{} members each", new.replicas),
    };
    let (mut table, protocol, old) = (table(&[">NODE", ">GROUPS"]), protocol.name(), count - added);
    let now = ask_each::<NodeStatus>(&nodes.admin, &nodes.addresses, "/v1/status").await.said;
    table.add_rows(now.values().map(|it| [it.node.to_string(), it.groups.total.to_string()]));
    output.line(&format!("{ids}: {protocol}, {members}; {added} added, {old} there already"))?;
    output.line(lines(&table).trim_end())
}

fn new_groups(nodes: &Nodes, args: &add::Args, model: &GroupSpec) -> NewGroups {
    let cluster = nodes.statuses.values().next().map_or("", |it| &it.cluster);
    let cluster = u128::from_str_radix(cluster.trim_start_matches("0x"), 16).unwrap_or(0);
    let mut new = NewGroups::default();
    [new.first, new.last] = args.id.ends();
    new.generation = model.generation.unwrap_or(1);
    new.service = model.service.clone().unwrap_or_default();
    new.genesis.clone_from(&model.genesis);
    new.members = model.members.iter().copied().map(NodeId).collect();
    new.replicas = args.replicas.map_or(model.members.len(), usize::from);
    new.salt = roadstead_store::salt(cluster, &model.genesis);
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
