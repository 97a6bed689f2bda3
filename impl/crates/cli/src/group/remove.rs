//! `roadstead group remove`.

use super::{
    add::lacks,
    outcome::{Outcome, finish},
};
use crate::{
    admin::Admin,
    copies::{Answers, ask_each, newest},
    endpoints::Writer,
    failure::Failure,
    members::{Nodes, all_done, batch::Batch, pause},
    nodes::pick,
    output::{Output, list},
};
use roadstead_base::{
    api_types::{ErrorCode, GroupChanged, GroupState, GroupStatus},
    settings::HostPort,
};
use roadstead_command::{catalog::Catalog, ids::Ids};
use roadstead_spec::{
    GroupId,
    cluster::{Group, Request, Wait},
};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const HELP: &str = "\
The group's data is deleted on every member, not only at the endpoint, and cannot be recovered. \
A new group under the same id needs a higher --generation.
To repair a member whose data is damaged while others are healthy, run `roadstead repair DATA \
--group N` on its node instead.

Examples:
  roadstead group remove 9 --yes
  roadstead group remove 100..199 --yes";

/// Groups that are removed at a time.
const REMOVED_MAX: usize = 16;

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// Group id, or an inclusive range such as 100..199
    #[arg(value_parser = Ids::valid)]
    id: Ids,
    /// Confirm deleting the group's data on every member
    #[arg(long)]
    yes: bool,
    /// Remove a group whose replicas have failed on some members, even though this also deletes
    /// replicas that are or may be healthy; with --only-on, delete the replica even if NODE is
    /// still a member
    #[arg(long)]
    even_healthy: bool,
    /// Delete only the replica that is left on NODE, a former member, which then cannot rejoin this
    /// incarnation of the group
    #[arg(long, value_name = "NODE")]
    only_on: Option<u32>,
    #[command(flatten)]
    writer: Writer,
}

pub(super) async fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let nodes = Nodes::find(&args.writer).await?;
    let catalog = nodes.catalog(args.id).await.filter(|_| args.only_on.is_none());
    let lists = nodes.groups.values().filter(|it| args.only_on.is_none_or(|only| only == it.node));
    let mut ids = BTreeSet::from_iter(lists.flat_map(|it| &it.groups).map(|it| it.id));
    ids.extend(catalog.iter().flat_map(Catalog::groups).map(|it| it.0));
    ids.retain(|id| args.id.contains(*id));
    let tenant = catalog
        .iter()
        .flat_map(Catalog::groups)
        .find_map(|(id, it)| ids.contains(&id).then_some((id, &it.tenant.as_ref()?.policy.name)));
    if let Some((id, name)) = tenant {
        return Err(Failure::refused(format!(
            "group {id} belongs to a tenant, so nothing was removed; use `roadstead tenant delete \
             {name}`"
        )));
    }
    // No list has the catalog's own group, so that is deleted directly, and never by a range.
    let (catalog, count) = (catalog.filter(|_| !ids.is_empty() && args.yes), ids.len());
    let is_missing = count == 1 && nodes.all().all(|it| !ids.contains(&it.status.id));
    if !args.yes && (args.id.single().is_none() || is_missing) {
        let groups = if count == 1 { "group and all its" } else { "groups and all their" };
        return Err(Failure::Usage(format!(
            "this deletes {count} {groups} data; add --yes if that is what you want"
        )));
    }
    if let Some(catalog) = &catalog {
        let replicas = nodes.groups.values().flat_map(|it| &it.groups);
        let stopped = replicas.filter(|it| matches!(it.state, GroupState::Failed { .. }));
        for id in stopped.map(|it| it.id).filter(|id| ids.contains(id) && !args.even_healthy) {
            let (id, path) = (id.into(), format!("/v1/groups/{id}"));
            let members = to_delete(&nodes.admin, args, &nodes.known, id, &path).await?.members;
            spare_healthy(&nodes.admin, &path, id, &pick(&nodes.known, &members)?).await?;
        }
        let [first, last] = args.id.ends();
        catalog.submit(&Request::RemoveGroups { first, last }).await?;
    }
    let one = async |id: i32| match catalog.as_ref().zip(GroupId::new(id)) {
        Some((catalog, id)) => follow(&nodes, catalog, id).await,
        None => remove(&nodes.admin, args, &nodes.known, id.into()).await,
    };
    if let Some(id) = args.id.single() {
        return finish(output, &args.id.to_string(), one(id).await?);
    }
    output.warn_of_silent(
        &nodes.silent,
        "replicas on unreachable nodes are not deleted; run this command again when the nodes \
         return (with a catalog, members of Raft groups then delete theirs automatically)",
    );
    let work = async |id| {
        let outcomes = one(id).await?;
        Outcome::all_done(&outcomes)?;
        Ok(serde_json::json!({ "id": id, "outcomes": outcomes }))
    };
    let show = |it| if output.json { output.value(&it, |_| String::new()) } else { Ok(()) };
    let batch = Batch::new(output, "removing groups", REMOVED_MAX);
    let failed = batch.run(ids.into_iter(), work, show).await?;
    all_done(failed, || format!("{failed} of {count} groups are not removed from all members"))?;
    if output.json { Ok(()) } else { output.line(&format!("{}: {count} removed", args.id)) }
}

/// Waits for the controller, and deletes what it cannot: PBFT replicas, and those of former members.
async fn follow(nodes: &Nodes, catalog: &Catalog, id: GroupId) -> Result<Vec<Outcome>, Failure> {
    let (begun, path) = (tokio::time::Instant::now(), format!("/v1/groups/{id}"));
    while begun.elapsed() < nodes.timeout
        && catalog.progress(id).await?.waiting.contains_key(&Wait::Deleting)
    {
        pause(begun).await;
    }
    let (record, mut outcomes) = (catalog.intent.groups().get(&id), Vec::new());
    for (&node, address) in &nodes.known {
        let is_member = record.is_some_and(|it| it.involves(roadstead_spec::NodeId(node)));
        if nodes.silent.contains(&node)
            && !(is_member && matches!(record, Some(Group { is_pbft: true, .. })))
        {
            outcomes.extend(
                is_member.then(|| Outcome::done(node, "will be removed when the node is back")),
            );
            continue;
        }
        match nodes.admin.delete::<GroupChanged>(address, &path).await {
            Err(error) if !lacks(&nodes.admin, address, id.get().into()).await => {
                outcomes.push(Outcome::failed(node, &error))
            }
            Err(_) if !is_member => {}
            _ => outcomes.push(Outcome::done(node, "removed")),
        }
    }
    Ok(outcomes)
}

async fn remove(
    admin: &Admin,
    args: &Args,
    nodes: &BTreeMap<u32, HostPort>,
    id: i64,
) -> Result<Vec<Outcome>, Failure> {
    let path = format!("/v1/groups/{id}");
    // A node does not show the copy that it keeps as a former member.
    if let Some(node) = args.only_on.filter(|_| args.yes)
        && let Some(endpoint) = nodes.get(&node)
        && lacks(admin, endpoint, id).await
    {
        admin.delete::<GroupChanged>(endpoint, &path).await?;
        return Ok(vec![Outcome::done(node, "removed")]);
    }
    let Holders { group, members, others } = to_delete(admin, args, nodes, id, &path).await?;
    if !args.yes {
        return Err(Failure::Usage(format!(
            "this deletes group {id} with {} log entries and all its data on nodes {}; add --yes \
             if that is what you want",
            group.last.saturating_sub(group.first.saturating_sub(1)),
            list(&members),
        )));
    }
    let members = pick(nodes, &members)?;
    if !args.even_healthy {
        spare_healthy(admin, &path, id, &members).await?;
    }
    let mut outcomes = Vec::new();
    for (node, endpoint) in members {
        outcomes.push(match admin.delete::<GroupChanged>(&endpoint, &path).await {
            Ok(_) => Outcome::done(node, "removed"),
            Err(error) if error.code() == Some(ErrorCode::NoSuchGroup) => {
                Outcome::done(node, "was not there")
            }
            Err(error) => Outcome::failed(node, &error),
        });
    }
    if outcomes.iter().all(|it| it.done) {
        for (node, endpoint) in pick(nodes, &others)? {
            if admin.delete::<GroupChanged>(&endpoint, &path).await.is_ok() {
                outcomes.push(Outcome::done(node, "removed"));
            }
        }
    }
    Ok(outcomes)
}

/// A group, and the nodes that are to delete it.
struct Holders {
    group: GroupStatus,
    members: Vec<u32>,
    /// They answer, and may be former members that still keep a copy.
    others: Vec<u32>,
}

async fn to_delete(
    admin: &Admin,
    args: &Args,
    nodes: &BTreeMap<u32, HostPort>,
    id: i64,
    path: &str,
) -> Result<Holders, Failure> {
    let Some(node) = args.only_on else {
        // The endpoint may be behind or have removed the group already, and a removed member may
        // not know that it is one.
        let Answers { said: copies, silent } = ask_each(admin, nodes, path).await;
        let group = match newest(copies.values()) {
            Some(group) => group.clone(),
            // A node's own words say best why there is no such group.
            None if silent.is_empty() => admin.get_any(&args.writer.endpoints, path).await?.1,
            None => {
                return Err(Failure::unavailable(
                    format!(
                        "no reachable node hosts group {id}, but unreachable node {} might",
                        list(&silent)
                    ),
                    "run the command again when those nodes are up",
                ));
            }
        };
        let members = BTreeSet::from_iter(copies.into_keys().chain(group.everybody()));
        let others = nodes.keys().filter(|it| !members.contains(it) && !silent.contains(it));
        let others = others.copied().collect();
        return Ok(Holders { group, members: Vec::from_iter(members), others });
    };
    let (_, endpoint) = pick(nodes, &[node])?.remove(0);
    let group: GroupStatus = admin.get(&endpoint, path).await?;
    if group.leader.is_some() && !args.even_healthy {
        return Err(Failure::Usage(format!(
            "node {node} is still a member of the group; `roadstead group members {id} remove \
             {node}` removes the member"
        )));
    }
    Ok(Holders { group, members: vec![node], others: Vec::new() })
}

/// Whoever wants to repair one member must not delete the others' copies.
async fn spare_healthy(
    admin: &Admin,
    path: &str,
    id: i64,
    members: &[(u32, HostPort)],
) -> Result<(), Failure> {
    let members = BTreeMap::from_iter(members.iter().cloned());
    let Answers { said, silent } = ask_each::<GroupStatus>(admin, &members, path).await;
    let (stopped, healthy): (Vec<u32>, Vec<u32>) =
        said.keys().partition(|node| matches!(said[node].state, GroupState::Failed { .. }));
    let at_risk = if stopped.is_empty() {
        return Ok(());
    } else if !healthy.is_empty() {
        format!(
            " only; removing it would also delete the healthy replicas on node {}",
            list(&healthy)
        )
    } else if !silent.is_empty() {
        format!("; node {} is unreachable and may have a healthy replica", list(&silent))
    } else {
        return Ok(());
    };
    Err(Failure::Usage(format!(
        "group {id} has stopped on node {}{at_risk}. To repair a node, stop it and run `roadstead \
         repair DATA --group {id}` there; to delete the group everywhere, add --even-healthy",
        list(&stopped),
    )))
}
