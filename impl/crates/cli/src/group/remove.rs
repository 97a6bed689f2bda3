//! `roadstead group remove`.

use super::outcome::{Outcome, finish};
use crate::{
    admin::Admin,
    block_on,
    copies::{Answers, ask_each, newest},
    endpoints::Writer,
    failure::Failure,
    nodes::{addresses, pick},
    output::{Output, list},
};
use roadstead_base::{
    api_types::{ErrorCode, GroupChanged, GroupState, GroupStatus},
    settings::HostPort,
};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const HELP: &str = "\
The group's data is deleted on every member, not only at the endpoint, and cannot be brought back. \
A new group under the same id needs a higher --generation.
To repair a member whose data is damaged while others are healthy, run `roadstead repair DATA \
--group N` on its node instead.

Example:
  roadstead group remove 9 --yes";

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// The group's id
    #[arg(value_parser = clap::value_parser!(i32).range(0..))]
    id: i32,
    /// Yes, delete its data on every member
    #[arg(long)]
    yes: bool,
    /// Also if the group has stopped on some members, and the others are healthy or do not answer
    #[arg(long)]
    even_healthy: bool,
    /// Delete only this node's copy, which is out of use; the node cannot join this life of the
    /// group again
    #[arg(long, value_name = "NODE")]
    only_on: Option<u32>,
    #[command(flatten)]
    writer: Writer,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let admin = Admin::writer(&args.writer)?;
    let path = format!("/v1/groups/{}", args.id);
    let outcomes = block_on(async {
        let nodes = addresses(&admin, &args.writer.endpoints).await?;
        let (group, members) = to_delete(&admin, args, &nodes, &path).await?;
        if !args.yes {
            return Err(Failure::Usage(format!(
                "this deletes group {} with {} log entries and all its data on nodes {}; add --yes \
                 if that is what you want",
                args.id,
                group.last.saturating_sub(group.first.saturating_sub(1)),
                list(&members),
            )));
        }
        let members = pick(&nodes, &members)?;
        if !args.even_healthy {
            spare_healthy(&admin, &path, args.id, &members).await?;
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
        Ok(outcomes)
    })?;
    finish(output, &format!("group {}", args.id), outcomes)
}

/// The group, and the nodes that are to delete it.
async fn to_delete(
    admin: &Admin,
    args: &Args,
    nodes: &BTreeMap<u32, HostPort>,
    path: &str,
) -> Result<(GroupStatus, Vec<u32>), Failure> {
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
                        "no node that answers has group {}; node {} may",
                        args.id,
                        list(&silent)
                    ),
                    "repeat the command when they run",
                ));
            }
        };
        let members = BTreeSet::from_iter(copies.into_keys().chain(group.everybody()));
        return Ok((group, Vec::from_iter(members)));
    };
    let (_, endpoint) = pick(nodes, &[node])?.remove(0);
    let group: GroupStatus = admin.get(&endpoint, path).await?;
    if group.leader.is_some() && !args.even_healthy {
        return Err(Failure::Usage(format!(
            "node {node} takes part in the group; `roadstead group members {} remove {node}` takes \
             it out",
            args.id
        )));
    }
    Ok((group, vec![node]))
}

/// Whoever wants to repair one member must not delete the others' copies.
async fn spare_healthy(
    admin: &Admin,
    path: &str,
    id: i32,
    members: &[(u32, HostPort)],
) -> Result<(), Failure> {
    let members = BTreeMap::from_iter(members.iter().cloned());
    let Answers { said, silent } = ask_each::<GroupStatus>(admin, &members, path).await;
    let (stopped, healthy): (Vec<u32>, Vec<u32>) =
        said.keys().partition(|node| matches!(said[node].state, GroupState::Failed { .. }));
    let at_risk = if stopped.is_empty() {
        return Ok(());
    } else if !healthy.is_empty() {
        format!(" only; this would delete the healthy copies on node {}, too", list(&healthy))
    } else if !silent.is_empty() {
        format!("; node {} may have a healthy copy, and does not answer", list(&silent))
    } else {
        return Ok(());
    };
    Err(Failure::Usage(format!(
        "group {id} has stopped on node {}{at_risk}. To repair a node, stop it and run `roadstead \
         repair DATA --group {id}` there; to delete the group everywhere, add --even-healthy",
        list(&stopped),
    )))
}
