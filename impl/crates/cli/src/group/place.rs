//! `roadstead group add` for a range of groups, or with members that the planner chooses.

use super::{add, check_keys, ids::Ids, outcome::Outcome};
use crate::{
    endpoints::Writer,
    failure::Failure,
    members::{Nodes, Seen, all_done, batch::Batch, layout::Layout, leaders},
    nodes::pick,
    output::{Output, list},
};
use roadstead_base::api_types::GroupSpec;
use serde::Serialize;
use std::collections::BTreeSet;

/// Groups that are added at a time. Their records share the nodes' syncs.
const ADDED_MAX: usize = 64;

/// What `--json` prints of each group.
#[derive(Serialize)]
struct Placed {
    id: i64,
    members: Vec<u32>,
    /// Of the members that lacked it.
    outcomes: Vec<Outcome>,
}

/// Adds groups like `model`. If it names no members, each gets `replicas` of them.
pub(super) async fn run(
    writer: &Writer,
    (ids, model): (Ids, &GroupSpec),
    replicas: usize,
    output: Output,
) -> Result<(), Failure> {
    let nodes = Nodes::find(writer).await?;
    let layout = Layout::of(&nodes).await;
    let unheard = layout.unheard(&nodes);
    if let Some(node) = model.members.iter().find(|it| unheard.contains(it)) {
        let hint = "nothing was added; start it, or name other members";
        return Err(Failure::unavailable(format!("node {node} does not answer"), hint));
    }
    pick(&nodes.addresses, &model.members)?;
    output.warn_of_silent(&unheard, "no members go there, and groups there are not noticed");
    let plan = plan(&nodes, &layout, (ids, model), replicas, unheard.is_empty())?;
    // An earlier run of this very command may have put all members of a group there.
    let is_unseen = |(spec, lacking): &&(GroupSpec, Vec<u32>)| spec.members == *lacking;
    if model.members.is_empty()
        && unheard.len() >= replicas
        && let Some((spec, _)) = plan.iter().find(is_unseen)
    {
        let error =
            format!("no answer from node {}, where group {} may be", list(&unheard), spec.id);
        let hint = "nothing was added; bring that back, or name --members if the id is surely free";
        return Err(Failure::unavailable(error, hint));
    }
    let mut checked = BTreeSet::new();
    for (spec, lacking) in &plan {
        if checked.insert((spec.members.clone(), lacking.clone())) {
            check_keys(&nodes.admin, &pick(&nodes.addresses, lacking)?, spec).await?;
        }
    }
    let work = async |(spec, lacking): (GroupSpec, Vec<u32>)| {
        let outcomes = add(&nodes.admin, &pick(&nodes.addresses, &lacking)?, &spec).await;
        Outcome::all_done(spec.id, &outcomes)?;
        Ok(Placed { id: spec.id, members: spec.members, outcomes })
    };
    let (count, mut added, mut members) = (plan.len(), Vec::new(), Vec::new());
    let show = |placed: Placed| {
        added.extend((!placed.outcomes.is_empty()).then_some(placed.id as i32));
        members.clone_from(&placed.members);
        if output.json { output.value(&placed, |_| String::new()) } else { Ok(()) }
    };
    let batch = Batch::new(output, "adding groups", ADDED_MAX);
    let failed = batch.run(plan.into_iter(), work, show).await?;
    all_done(failed, || format!("{failed} of {count} groups are not on all their members"))?;

    let is_added = |id: i32| added.binary_search(&id).is_ok();
    let nodes = Nodes::find_led(writer, is_added).await?;
    let transfers = leaders::plan(&nodes, is_added).await;
    leaders::transfer(&nodes, &transfers, output, |_| Ok(())).await?;
    if output.json {
        return Ok(());
    }
    let protocol = model.consensus_protocol.as_deref().unwrap_or("pbft").to_lowercase();
    let mut line = match count {
        1 => format!("{ids}: {protocol}, members {}", list(&members)),
        _ => format!("{ids}: {protocol}, {replicas} members each"),
    };
    line += &format!("; {} added, {} there already\n", added.len(), count - added.len());
    output.line(&(line + nodes.shares().trim_end()))
}

/// Each group, and the members that lack it.
fn plan(
    nodes: &Nodes,
    layout: &Layout,
    (ids, model): (Ids, &GroupSpec),
    replicas: usize,
    all_answer: bool,
) -> Result<Vec<(GroupSpec, Vec<u32>)>, Failure> {
    let mut planner = layout.planner();
    let one = |id: i64| {
        let spec = GroupSpec { id, ..model.clone() };
        let found = layout.seen.binary_search_by_key(&id, |it| it.status.id.into());
        if let Some(seen) = found.ok().and_then(|at| layout.seen.get(at)) {
            return complete(nodes, seen, spec, replicas);
        }
        let chosen = if spec.members.is_empty() {
            planner.place(id as i32, replicas)
        } else {
            Some(spec.members.clone())
        };
        let members = chosen.ok_or_else(|| {
            let error =
                format!("--replicas {replicas} needs as many nodes; {}", layout.explain_targets());
            Failure::unavailable(error, "nothing was added; ask for fewer replicas, or add nodes")
        })?;
        // If a pbft group has moved to silent nodes, enough founders remember that to refuse.
        let is_new = all_answer || !add::is_raft(&spec);
        Ok((GroupSpec { members: members.clone(), is_new, ..spec }, members))
    };
    (ids.first..=ids.last).map(one).collect()
}

/// A group that exists counts as added if it is as asked for. Founders may still lack it.
fn complete(
    nodes: &Nodes,
    Seen { node, status }: &Seen,
    mut spec: GroupSpec,
    replicas: usize,
) -> Result<(GroupSpec, Vec<u32>), Failure> {
    if spec.members.is_empty() && status.members.len() == replicas {
        spec.members.clone_from(&status.members);
    }
    if !add::same(status, &spec) {
        return Err(Failure::refused(format!(
            "group {} exists on node {node}, as {} on {} with the members {} in generation {}; \
             nothing was added, choose other ids",
            status.id,
            status.service,
            status.consensus_protocol,
            list(&status.members),
            status.generation
        )));
    }
    // Once its members have changed, the group invites those that lack it.
    let has_founders = status.configuration.as_ref().is_none_or(|it| it.index == 0);
    let lacks = |it: &&u32| {
        has_founders && nodes.addresses.contains_key(it) && nodes.copy(**it, status.id).is_none()
    };
    let lacking = status.members.iter().filter(lacks).copied().collect();
    Ok((spec, lacking))
}
