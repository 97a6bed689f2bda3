//! `roadstead group remove`.

use super::outcome::{Outcome, finish};
use crate::{
    copies::{Answers, ask_each, newest},
    endpoints::Writer,
    failure::Failure,
    members::{Nodes, all_done, batch::Batch, pause},
    nodes::pick,
    output::{Output, list},
};
use roadstead_api::types::{ErrorCode, GroupChanged, GroupState, GroupStatus};
use roadstead_base::settings::HostPort;
use roadstead_command::{catalog::Catalog, ids::Ids};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{Request, Wait},
};
use std::collections::BTreeSet;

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
pub(crate) struct Args {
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
    let lists = nodes.groups.values().filter(|it| args.only_on.is_none_or(|only| only == it.node));
    let replicas = lists.flat_map(|it| &it.groups).filter(|it| args.id.contains(it.id));
    let mut ids = BTreeSet::from_iter(replicas.clone().map(|it| it.id));
    if let Some(node) = args.only_on {
        let (_, address) = pick(&nodes.known, &[node])?.remove(0);
        confirm(args, ids.len(), &format!(" on node {node}"))?;
        let one = async |id| delete_leftover(&nodes, args, (node, &address), id).await;
        return each(args, ids, output, one).await;
    }
    let catalog = nodes.require_catalog(args.id).await?;
    for (id, group) in catalog.groups() {
        if let Some(tenant) = &group.tenant {
            return Err(Failure::refused(format!(
                "group {id} belongs to a tenant, so nothing was removed; use `roadstead tenant \
                 delete {}`",
                tenant.policy.name
            )));
        }
        ids.insert(id);
    }
    // No list has a catalog's own group, so that is deleted directly, and never by a range.
    let unlisted = args.id.single().filter(|_| ids.is_empty());
    if let Some(id) = unlisted.filter(|_| nodes.silent.is_empty()) {
        nodes.admin.get_any::<GroupStatus>(&args.writer.endpoints, &path(id)).await?;
    } else if let Some(id) = unlisted {
        nodes.group(id).await?;
    }
    confirm(args, ids.len(), "")?;
    let stopped = replicas.filter(|it| matches!(it.state, GroupState::Failed { .. }));
    for id in stopped.map(|it| it.id).chain(unlisted).filter(|_| !args.even_healthy) {
        spare_healthy(&nodes, id).await?;
    }
    if !ids.is_empty() {
        let [first, last] = args.id.ends();
        catalog.submit(&Request::RemoveGroups { first, last }).await?;
    }
    if args.id.single().is_none() {
        output.warn_of_silent(
            &nodes.silent,
            "members of Raft groups delete their replicas when they return; for PBFT groups, run \
             this command again then",
        );
    }
    each(args, ids, output, async |id| follow(&nodes, &catalog, id, unlisted.is_none()).await).await
}

fn path(id: i32) -> String {
    format!("/v1/groups/{id}")
}

fn confirm(args: &Args, count: usize, place: &str) -> Result<(), Failure> {
    let what = match args.id.single() {
        _ if args.yes => return Ok(()),
        Some(id) => format!("group {id} and all its"),
        None if count == 1 => "1 group and all its".to_owned(),
        None => format!("{count} groups and all their"),
    };
    Err(Failure::Usage(format!(
        "this deletes {what} data{place}; add --yes if that is what you want"
    )))
}

/// Prints the outcomes for one id, or a summary for a range.
async fn each(
    args: &Args,
    ids: BTreeSet<i32>,
    output: Output,
    one: impl AsyncFn(i32) -> Result<Vec<Outcome>, Failure>,
) -> Result<(), Failure> {
    if let Some(id) = args.id.single() {
        return finish(output, &args.id.to_string(), one(id).await?);
    }
    let count = ids.len();
    let work = async |id| {
        let outcomes = one(id).await?;
        Outcome::all_done(&outcomes)?;
        Ok(serde_json::json!({ "id": id, "outcomes": outcomes }))
    };
    let show = |it| if output.json { output.value(&it, |_| String::new()) } else { Ok(()) };
    let batch = Batch::new(output, "removing groups", REMOVED_MAX);
    let failed = batch.run(ids.into_iter(), work, show).await?;
    all_done(failed, || format!("{failed} of {count} groups are not removed from all members"))?;
    output.note(&format!("{}: {count} removed", args.id))
}

/// Waits for the controller, and deletes what it cannot: PBFT replicas, those of former members,
/// and those of a group that is not listed.
async fn follow(
    nodes: &Nodes,
    catalog: &Catalog,
    id: i32,
    is_listed: bool,
) -> Result<Vec<Outcome>, Failure> {
    let (begun, group) = (tokio::time::Instant::now(), GroupId::new(id).unwrap_or_default());
    while is_listed
        && begun.elapsed() < nodes.timeout
        && catalog.progress(group).await?.waiting.contains_key(&Wait::Deleting)
    {
        pause(begun).await;
    }
    let (record, mut outcomes) = (catalog.intent.groups().get(&group), Vec::new());
    let is_automatic = is_listed && record.is_none_or(|it| !it.is_pbft);
    for (&node, address) in &nodes.known {
        let is_member = record.is_some_and(|it| it.involves(NodeId(node)));
        if nodes.silent.contains(&node) && (is_automatic || !is_member) {
            outcomes.extend(
                is_member.then(|| Outcome::done(node, "will be removed when the node is back")),
            );
            continue;
        }
        match nodes.admin.delete::<GroupChanged>(address, &path(id)).await {
            Err(error) if !lacks(nodes, address, id).await => {
                outcomes.push(Outcome::failed(node, &error))
            }
            Err(_) if !is_member => {}
            _ => outcomes.push(Outcome::done(node, "removed")),
        }
    }
    Ok(outcomes)
}

/// Whether a node says that it does not have a group.
async fn lacks(nodes: &Nodes, address: &HostPort, id: i32) -> bool {
    let answer = nodes.admin.get::<GroupStatus>(address, &path(id)).await;
    answer.err().and_then(|error| error.code()) == Some(ErrorCode::NoSuchGroup)
}

/// `--only-on`, which changes nothing that the catalog records.
async fn delete_leftover(
    nodes: &Nodes,
    args: &Args,
    (node, address): (u32, &HostPort),
    id: i32,
) -> Result<Vec<Outcome>, Failure> {
    // A node does not show the replica that it keeps as a former member.
    if !args.even_healthy && !lacks(nodes, address, id).await {
        let group: GroupStatus = nodes.admin.get(address, &path(id)).await?;
        if group.leader.is_some() {
            return Err(Failure::Usage(format!(
                "node {node} is still a member of the group; `roadstead group members {id} remove \
                 {node}` removes the member"
            )));
        }
    }
    nodes.admin.delete::<GroupChanged>(address, &path(id)).await?;
    Ok(vec![Outcome::done(node, "removed")])
}

/// Whoever wants to repair one member must not delete the others' copies.
async fn spare_healthy(nodes: &Nodes, id: i32) -> Result<(), Failure> {
    let Answers { said, mut silent } =
        ask_each::<GroupStatus>(&nodes.admin, &nodes.known, &path(id)).await;
    let members = newest(said.values()).map(GroupStatus::everybody).unwrap_or_default();
    silent.retain(|it| members.contains(it));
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
