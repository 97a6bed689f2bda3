//! `roadstead group`: list, add and remove groups while the cluster runs.
//!
//! A group is added on and removed from each of its members by a request of its own. The command
//! asks one node for the addresses of the others, so one endpoint is enough; done in part, it says
//! where, and may be repeated.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Args as ClapArgs, Subcommand};
use serde::Serialize;

use roadstead_base::{
    api_types::{
        ErrorCode, GroupChanged, GroupList, GroupSpec, GroupState, GroupStatus, Led, NextLeader,
        NodeStatus,
    },
    settings::{HostPort, Invalid, Problem},
};
use roadstead_config::{GroupDraft, Protocol, read_genesis};

use super::{
    admin::{Admin, AdminError},
    block_on,
    copies::{Answers, ask_each, newest},
    endpoints::{self, Endpoints, Writer},
    failure::Failure,
    members,
    output::{Output, lines, list, table},
};

const ADD_HELP: &str = "\
Examples:
  roadstead group add 9 --members 1,2,3 --consensus-protocol raft
  roadstead group add 9 --members 1,2,3 --consensus-protocol raft --generation 2     (9 was \
  removed before)
  roadstead group add 10 --members 1,2,3,4 --service utxo --genesis coins.toml";

const REMOVE_HELP: &str = "\
The group's data is deleted on every member, not only at the endpoint, and cannot be brought back. \
A new group under the same id needs a higher --generation.
To repair a member whose data is damaged while others are healthy, run `roadstead repair DATA \
--group N` on its node instead.

Example:
  roadstead group remove 9 --yes";

const LEAD_HELP: &str = "\
The leader stops taking writes, brings the other member's log up to date, and lets it campaign at \
once: clients wait for some milliseconds. The command
ends with 0 when the node leads, also if it did before, and with 1 when it cannot or does not take \
over; then the old leader goes on.

Examples:
  roadstead group lead 7 --to 2
  roadstead group lead 7 --to 2 --endpoints 10.0.0.1:7400 --token \"$TOKEN\"";

/// List, add and remove groups while the cluster runs
#[derive(ClapArgs, Debug)]
#[command(arg_required_else_help = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// List the groups of the first answering endpoint
    #[command(after_help = "Example:\n  roadstead group list --endpoints 10.0.0.1:7400")]
    List(List),
    /// Add a group on all its members
    #[command(after_help = ADD_HELP)]
    Add(Add),
    /// Remove a group, with its data, from all its members
    #[command(after_help = REMOVE_HELP)]
    Remove(Remove),
    /// Have another member lead a group
    #[command(after_help = LEAD_HELP)]
    Lead(Lead),
    Balance(members::leaders::Args),
    Members(members::group::Args),
    Recover(members::recover::Args),
    Digest(super::digest::Args),
}

#[derive(ClapArgs, Debug)]
struct Lead {
    /// The group's id
    #[arg(value_parser = clap::value_parser!(i32).range(0..))]
    id: i32,
    /// The node that is to lead
    #[arg(long, value_name = "NODE")]
    to: u32,
    #[command(flatten)]
    writer: Writer,
}

#[derive(ClapArgs, Debug)]
struct List {
    #[command(flatten)]
    endpoints: Endpoints,
}

#[derive(ClapArgs, Debug)]
struct Add {
    /// The group's id, 0 to 2147483647
    #[arg(allow_negative_numbers = true)]
    id: i64,
    /// Its members, by node id
    #[arg(long, value_name = "NODE,…", required = true)]
    members: Vec<endpoints::List<u32>>,
    /// "raft"; absent means "pbft", as in the configuration
    #[arg(long, value_name = "PROTOCOL")]
    consensus_protocol: Option<String>,
    /// What it replicates
    #[arg(long, default_value = "kv")]
    service: String,
    /// The file that a contract or utxo group begins with
    #[arg(long, value_name = "FILE", value_parser = |file: &str| read_genesis(file.as_ref()))]
    genesis: Option<String>,
    /// A higher one makes a new group under the id of one that was removed
    #[arg(long, default_value_t = 1)]
    generation: u64,
    #[command(flatten)]
    writer: Writer,
}

#[derive(ClapArgs, Debug)]
struct Remove {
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

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    match &args.command {
        Command::List(list) => run_list(list, output),
        Command::Add(add) => run_add(add, output),
        Command::Remove(remove) => run_remove(remove, output),
        Command::Lead(lead) => run_lead(lead, output),
        Command::Balance(args) => members::leaders::run(args, output),
        Command::Members(args) => members::group::run(args, output),
        Command::Recover(args) => members::recover::run(args, output),
        Command::Digest(args) => super::digest::run(args, output),
    }
}

/// Whichever node was asked knows who leads; only the leader can pass the group on.
fn run_lead(args: &Lead, output: Output) -> Result<(), Failure> {
    let admin = Admin::writer(&args.writer)?;
    let path = format!("/v1/groups/{}", args.id);
    let led: Led = block_on(async {
        let (_, group): (_, GroupStatus) = admin.get_any(&args.writer.endpoints, &path).await?;
        let leader = group.leader.ok_or_else(|| {
            let hint = "`roadstead status` says why; try again when it has one";
            Failure::unavailable(format!("group {} has no leader", args.id), hint)
        })?;
        let nodes = addresses(&admin, &args.writer.endpoints).await?;
        let (_, endpoint) = pick(&nodes, &[leader])?.remove(0);
        let next = NextLeader { to: args.to };
        admin.post(&endpoint, &format!("{path}/lead"), &next).await.map_err(Failure::from)
    })?;
    output.value(&led, |led| format!("group {}: node {} leads\n", led.id, led.leader))
}

fn run_list(args: &List, output: Output) -> Result<(), Failure> {
    let admin = Admin::reader(&args.endpoints)?;
    let (_, list): (_, GroupList) = block_on(admin.get_any(&args.endpoints, "/v1/groups"))?;
    output.value(&list, |list| {
        let mut table = table(&[
            ">GROUP",
            ">GENERATION",
            "SERVICE",
            "PROTOCOL",
            "MEMBERS",
            "LEADER",
            "ROLE HERE",
        ]);
        for group in &list.groups {
            let members: Vec<String> = group.members.iter().map(ToString::to_string).collect();
            table.add_row([
                group.id.to_string(),
                group.generation.to_string(),
                group.service.clone(),
                group.consensus_protocol.clone(),
                members.join(","),
                group.leader.map_or("none".to_owned(), |leader| format!("node {leader}")),
                format!("{:?}", group.role).to_lowercase(),
            ]);
        }
        format!("{} groups on node {}\n{}", list.groups.len(), list.node, lines(&table))
    })
}

fn run_add(args: &Add, output: Output) -> Result<(), Failure> {
    let spec = GroupSpec {
        id: args.id,
        generation: Some(args.generation),
        service: Some(args.service.clone()),
        members: endpoints::items(&args.members),
        consensus_protocol: args.consensus_protocol.clone(),
        genesis: args.genesis.clone().unwrap_or_default(),
        is_new: false,
    };
    // The nodes check it, too; but a slip should not cost a request to each of them.
    GroupDraft::from(&spec).check().map_err(refuse)?;
    let admin = Admin::writer(&args.writer)?;
    let outcomes = block_on(async {
        let nodes = addresses(&admin, &args.writer.endpoints).await?;
        let members = pick(&nodes, &spec.members)?;
        let is_nowhere = refuse_if_elsewhere(&admin, nodes, &members, spec.id, output).await?;
        // The members of a pbft group never change, so it cannot have moved to a silent node.
        let may_move = spec.consensus_protocol.as_deref() == Some("raft");
        let is_new = (is_nowhere || !may_move) && is_new(&admin, &members, spec.id).await;
        Ok(add(&admin, &members, &GroupSpec { is_new, ..spec.clone() }).await)
    })?;
    finish(output, &format!("group {}", spec.id), outcomes)
}

/// Adds a group on each of its members.
pub(super) async fn add(
    admin: &Admin,
    members: &[(u32, HostPort)],
    spec: &GroupSpec,
) -> Vec<Outcome> {
    let mut outcomes = Vec::new();
    for &(node, ref endpoint) in members {
        outcomes.push(match add_on(admin, endpoint, spec).await {
            Ok(_) if waits(admin, endpoint, spec.id).await => Outcome::done(node, WAITS),
            Ok(_) => Outcome::done(node, "added"),
            Err(error) if is_there(admin, endpoint, spec, &error).await => {
                Outcome::done(node, "was there already")
            }
            Err(error) => Outcome::failed(node, &error),
        });
    }
    outcomes
}

const WAITS: &str = "added; this node has lost data once and may have had the group, so it asks \
                     the other members first; `roadstead status` says for whom it waits";

/// Whether a member that was just added takes no part yet.
async fn waits(admin: &Admin, endpoint: &HostPort, id: i64) -> bool {
    let status = admin.get::<GroupStatus>(endpoint, &format!("/v1/groups/{id}")).await;
    status.is_ok_and(|status| status.state == GroupState::Recovering)
}

/// A node of release 0.1 does not know `is_new`, and needs no such word: it begins every group that
/// it lacks as a new one.
async fn add_on(
    admin: &Admin,
    endpoint: &HostPort,
    spec: &GroupSpec,
) -> Result<GroupChanged, AdminError> {
    match admin.post(endpoint, "/v1/groups", spec).await {
        Err(error) if error.lacks_field("is_new") => {
            admin.post(endpoint, "/v1/groups", &GroupSpec { is_new: false, ..spec.clone() }).await
        }
        answer => answer,
    }
}

/// A group may have moved to other nodes than a client's endpoints. Its id is not free then.
/// Returns whether all other nodes have said that they do not have it.
async fn refuse_if_elsewhere(
    admin: &Admin,
    mut nodes: BTreeMap<u32, HostPort>,
    members: &[(u32, HostPort)],
    id: i64,
    output: Output,
) -> Result<bool, Failure> {
    // An endpoint that has lost its disk may know only some of the nodes.
    for status in ask_each::<NodeStatus>(admin, &nodes, "/v1/status").await.said.into_values() {
        for peer in status.peers {
            if let Ok(address) = peer.addr.parse() {
                nodes.entry(peer.id).or_insert(address);
            }
        }
    }
    nodes.retain(|_, address| members.iter().all(|(_, member)| member != address));
    let copies = ask_each::<GroupStatus>(admin, &nodes, &format!("/v1/groups/{id}")).await;
    let Some(node) = copies.said.keys().next() else {
        output.warn_of_silent(&copies.silent, &format!("another group {id} there is not noticed"));
        return Ok(copies.silent.is_empty());
    };
    Err(Failure::refused(format!(
        "group {id} exists on node {node}; reach it with --endpoints {}, or choose another id",
        nodes[node]
    )))
}

/// Whether all members say that they do not have the group. Then none of them has anything to ask
/// the others for, whatever its folder has forgotten.
async fn is_new(admin: &Admin, members: &[(u32, HostPort)], id: i64) -> bool {
    for (_, endpoint) in members {
        let answer = admin.get::<GroupStatus>(endpoint, &format!("/v1/groups/{id}")).await;
        if answer.err().and_then(|error| error.code()) != Some(ErrorCode::NoSuchGroup) {
            return false;
        }
    }
    true
}

/// The configuration's words with the option in place of the line.
pub(super) fn refuse(invalid: Invalid) -> Failure {
    Failure::Usage(match invalid.problem {
        Problem::Protocol { asked, because } => {
            format!(
                "consensus_protocol: {asked}, but {because}; for Raft (it tolerates crashed \
                 members, not lying ones) add --consensus-protocol raft"
            )
        }
        _ => invalid.to_string(),
    })
}

fn run_remove(args: &Remove, output: Output) -> Result<(), Failure> {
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
    args: &Remove,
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

/// What one member answered.
#[derive(Debug, Serialize)]
pub(super) struct Outcome {
    node: u32,
    pub(super) done: bool,
    pub(super) message: String,
}

impl Outcome {
    fn done(node: u32, message: &str) -> Self {
        Self { node, done: true, message: message.to_owned() }
    }

    fn failed(node: u32, error: &AdminError) -> Self {
        let hint = match error {
            AdminError::Refused { body, .. } => {
                body.hint.as_deref().map(|hint| format!(" ({hint})"))
            }
            AdminError::Unreachable { .. } => None,
        };
        Self { node, done: false, message: format!("{error}{}", hint.unwrap_or_default()) }
    }
}

fn finish(output: Output, what: &str, outcomes: Vec<Outcome>) -> Result<(), Failure> {
    output.value(&outcomes, |outcomes| {
        outcomes
            .iter()
            .map(|outcome| format!("{what}, node {}: {}\n", outcome.node, outcome.message))
            .collect()
    })?;
    let missing: Vec<u32> =
        outcomes.iter().filter(|outcome| !outcome.done).map(|outcome| outcome.node).collect();
    if missing.is_empty() {
        return Ok(());
    }
    let hint = "fix what the nodes report and repeat the command; nodes that have done it are left \
                as they are";
    Err(Failure::unavailable(format!("{what}: not done on node {}", list(&missing)), hint))
}

/// Where each node of the cluster is reached: the endpoints themselves, and the peers that they
/// name.
pub(super) async fn addresses(
    admin: &Admin,
    options: &Endpoints,
) -> Result<BTreeMap<u32, HostPort>, Failure> {
    let (mut own, mut told, mut reasons) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
    for endpoint in options.nodes() {
        match admin.get::<NodeStatus>(&endpoint, "/v1/status").await {
            Ok(status) => {
                own.insert(status.node, endpoint);
                told.extend(
                    status
                        .peers
                        .into_iter()
                        .filter_map(|peer| Some((peer.id, peer.addr.parse::<HostPort>().ok()?))),
                );
            }
            Err(error) => reasons.push(error.to_string()),
        }
    }
    if own.is_empty() {
        return Err(options.nobody(&reasons));
    }
    told.extend(own);
    Ok(told)
}

/// The members' addresses, or which of them nobody knows.
pub(super) fn pick(
    nodes: &BTreeMap<u32, HostPort>,
    members: &[u32],
) -> Result<Vec<(u32, HostPort)>, Failure> {
    let known: Vec<String> = nodes.keys().map(ToString::to_string).collect();
    let pick = |&member: &u32| match nodes.get(&member) {
        Some(address) => Ok((member, address.clone())),
        None => Err(Failure::Usage(format!(
            "node {member} is unknown to the cluster; it has nodes {}",
            known.join(", ")
        ))),
    };
    members.iter().map(pick).collect()
}

/// Whether the member refused only because an earlier, partly done command had added the very same
/// group.
async fn is_there(
    admin: &Admin,
    endpoint: &HostPort,
    spec: &GroupSpec,
    error: &AdminError,
) -> bool {
    if error.code() != Some(ErrorCode::AlreadyRegistered) {
        return false;
    }
    let path = format!("/v1/groups/{}", spec.id);
    admin.get::<GroupStatus>(endpoint, &path).await.is_ok_and(|group| same(&group, spec))
}

pub(super) fn same(group: &GroupStatus, spec: &GroupSpec) -> bool {
    let mut members = spec.members.clone();
    members.sort_unstable();
    let protocol = spec.consensus_protocol.as_deref().unwrap_or(Protocol::Pbft.name());
    group.members == members
        && Some(group.generation) == spec.generation
        && Some(&group.service) == spec.service.as_ref()
        && group.consensus_protocol.eq_ignore_ascii_case(protocol)
}

#[cfg(test)]
mod tests {
    use super::{BTreeMap, GroupSpec, pick, same};
    use crate::cluster::tests::group;
    use roadstead_base::api_types::Role;

    #[test]
    fn a_group_that_is_there_counts_as_added_only_if_it_is_the_same() {
        let there = group(9, Role::Follower, None, 1, 1);
        let spec = GroupSpec {
            id: 9,
            genesis: String::new(),
            generation: Some(1),
            service: Some("kv".to_owned()),
            members: vec![3, 1, 2],
            consensus_protocol: Some("Raft".to_owned()),
            is_new: false,
        };
        assert!(same(&there, &spec));
        assert!(!same(&there, &GroupSpec { generation: Some(2), ..spec.clone() }));
        assert!(!same(&there, &GroupSpec { members: vec![1, 2], ..spec.clone() }));
        assert!(!same(&there, &GroupSpec { service: Some("ledger".to_owned()), ..spec }));
    }

    #[test]
    fn an_unknown_member_is_named_with_those_that_are_known() {
        let nodes = BTreeMap::from([(1, "a:1".parse().unwrap()), (2, "b:1".parse().unwrap())]);
        assert_eq!(pick(&nodes, &[2]).map(|picked| picked.len()).ok(), Some(1));
        let refusal = format!("{:?}", pick(&nodes, &[1, 4]).unwrap_err());
        assert!(
            refusal.contains("node 4 is unknown to the cluster; it has nodes 1, 2"),
            "{refusal}"
        );
    }
}
