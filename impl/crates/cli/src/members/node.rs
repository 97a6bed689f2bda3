//! `roadstead node replace`, `remove`, `rekey`, `address`, `forget`, `drain`, `priority` and
//! `clear-alarm`: operations on one node across all its groups.

use super::{
    COPIES_MAX, LOOK_AGAIN, Nodes, Seen, all_done,
    batch::Batch,
    group::{Verb, edit},
    moves::{self, Moving},
    recover::warn_of_lost_quorums,
};
use crate::{
    block_on,
    endpoints::Writer,
    failure::Failure,
    output::{Output, list},
};
use clap::Subcommand;
use roadstead_api::types::{
    AlarmsCleared, GroupList, GroupStatus, NodeAddress, NodePriority, NodeStatus, PeerState,
};
use roadstead_base::settings::HostPort;
use roadstead_command::ids::Ids;
use roadstead_spec::{
    NodeId,
    cluster::{NodeState, Request},
};
use std::collections::{BTreeMap, BTreeSet};
use tokio::time::{Instant, sleep};

const REMOVE_HELP: &str = "\
Moves each of the node's replicas to another node, chosen by zone and load. For each group, the \
destination must be a running node that is not yet one of its voters. NODE is then removed from \
the cluster, and you must stop it. This also works if NODE is already down. Clients can keep \
writing through the other nodes.

The operation continues even if you interrupt the command. For pbft groups, run it again.

Examples:
  roadstead node remove 5 --dry-run
  roadstead node remove 5";

const REPLACE_HELP: &str = "\
Start the new node first, with `roadstead node --join`. The old node may be down; otherwise, stop \
it afterwards. Clients can keep writing while the data is copied, at a rate limited by each leader's \
copy_bytes_per_second.

The operation continues even if you interrupt the command. For pbft groups, run it again.

Example:
  roadstead node replace 3 5 --addr 10.0.0.5:7400";

const REKEY_HELP: &str = "\
A member of a pbft group cannot vote after it has lost its disk, or was started with an older \
copy of its data or a different key. This command makes the other members approve the node's \
current key. The node must be running. Clients can keep writing.

Example:
  roadstead node rekey 3";

const FORGET_HELP: &str = "\
The cluster no longer sends anything to a forgotten node. If the node comes back, it is not told \
about its removal, and keeps its replicas. Members that `group recover` declared lost can then \
continue as a second group (split brain). Only forget nodes that cannot come back with their data. \
To undo this, run `roadstead node address`.

Example:
  roadstead node forget 3";

const PRIORITY_HELP: &str = "\
A raft group transfers leadership to the voter with the highest priority. A voter with priority 0 \
leads only while no other voter can. To keep a priority across restarts, set `priority` in the \
node's configuration.

Examples:
  roadstead node priority 2 5
  roadstead node priority 3 0 --group 7";

const CLEAR_ALARM_HELP: &str = "\
Moves the files listed in the set_aside alarm to set-aside/cleared/ in the node's data directory. \
Nothing is deleted. Other alarms clear automatically when their cause is fixed.

Example:
  roadstead node clear-alarm 2";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// List the nodes with their zones, states and replicas
    #[command(after_help = "Example:\n  roadstead node list")]
    List(Writer),
    /// Replace a node with a new one in all its groups
    #[command(after_help = REPLACE_HELP)]
    Replace {
        /// Id of the node to replace
        old: u32,
        /// Id of the new node
        new: u32,
        /// Address of the new node, if the cluster does not know it yet
        #[arg(long, value_name = "HOST:PORT")]
        addr: Option<HostPort>,
        #[command(flatten)]
        writer: Writer,
    },
    /// Move all replicas off a node, and remove it from the cluster
    #[command(after_help = REMOVE_HELP)]
    Remove {
        /// Node id
        node: u32,
        #[command(flatten)]
        moving: Moving,
        #[command(flatten)]
        writer: Writer,
    },
    /// Approve a node's new signing key, so that it can vote in its pbft groups again
    #[command(after_help = REKEY_HELP)]
    Rekey(OneNode),
    /// Set a node's address on all nodes; overrides the configured address
    #[command(after_help = "Example:\n  roadstead node address 4 10.0.0.4:7400")]
    Address {
        /// Node id
        node: u32,
        /// Address that other nodes connect to
        #[arg(value_name = "HOST:PORT")]
        addr: HostPort,
        /// Update only the nodes in --endpoints, which must all be running; use this if the other
        /// nodes have different operators
        #[arg(long)]
        own: bool,
        #[command(flatten)]
        writer: Writer,
    },
    /// Stop connecting to a node that is no longer in any group, and reject its connections
    #[command(after_help = FORGET_HELP)]
    Forget {
        /// Node id
        node: u32,
        /// Update only the nodes in --endpoints, which must all be running; use this if the other
        /// nodes have different operators
        #[arg(long)]
        own: bool,
        #[command(flatten)]
        writer: Writer,
    },
    /// Transfer leadership of all groups away from a node; a node also does this on SIGTERM
    #[command(after_help = "Example:\n  roadstead node drain 2")]
    Drain(OneNode),
    /// Set a node's leader election priority, until it restarts
    #[command(after_help = PRIORITY_HELP)]
    Priority {
        /// Node id
        node: u32,
        /// Priority from 0 to 255; nodes have priority 1 by default
        priority: u8,
        /// Apply only to this group id or range [default: all groups without their own priority]
        #[arg(long, value_name = "ID", value_parser = Ids::valid)]
        group: Option<Ids>,
        #[command(flatten)]
        writer: Writer,
    },
    /// Clear a node's set_aside alarm, which reports data that the node has quarantined
    #[command(after_help = CLEAR_ALARM_HELP)]
    ClearAlarm(OneNode),
}

#[derive(Debug, clap::Args)]
pub(crate) struct OneNode {
    /// Node id
    node: u32,
    #[command(flatten)]
    writer: Writer,
}

pub(crate) fn run(command: &Command, output: Output) -> Result<(), Failure> {
    block_on(async {
        match command {
            Command::List(writer) => crate::group::list::nodes(writer, output).await,
            Command::Address { node, addr, own, writer } => {
                set_address(Nodes::of(writer, *own).await?, *node, Some(addr), output).await
            }
            Command::Remove { node, moving, writer } => {
                remove(writer, *node, *moving, output).await
            }
            Command::Rekey(OneNode { node, writer }) => rekey(writer, *node, output).await,
            Command::Forget { node, own, writer } => {
                set_address(Nodes::of(writer, *own).await?, *node, None, output).await
            }
            Command::Drain(OneNode { node, writer }) => {
                let request = Request::DrainLeaders { node: NodeId(*node) };
                moves::run(&Nodes::find(writer).await?, request, Moving::default(), output).await
            }
            Command::Priority { node, priority, group, writer } => {
                let nodes = Nodes::find(writer).await?;
                let set = async |id| {
                    set_priority(&nodes, *node, NodePriority::new(id, *priority), output).await
                };
                let Some(ids) = *group else { return set(None).await };
                nodes.each(ids, output, async |id| set(Some(id)).await).await
            }
            Command::ClearAlarm(OneNode { node, writer }) => {
                clear_alarm(writer, *node, output).await
            }
            Command::Replace { old, new, addr, writer } => {
                if addr.is_some() {
                    let nodes = Nodes::find(writer).await?;
                    // A new peer that is down would keep the cluster from adopting one.
                    nodes.require_catalog(Ids::ALL).await?;
                    set_address(nodes, *new, addr.as_ref(), output).await?;
                }
                replace(&Nodes::find(writer).await?, [*old, *new], addr.as_ref(), output).await
            }
        }
    })
}

fn address_of(nodes: &Nodes, node: u32) -> Result<&HostPort, Failure> {
    nodes.addresses.get(&node).ok_or_else(|| {
        Failure::refused(format!(
            "node {node} does not respond; start it, or check its id with `roadstead status`"
        ))
    })
}

async fn set_priority(
    nodes: &Nodes,
    node: u32,
    body: NodePriority,
    output: Output,
) -> Result<(), Failure> {
    let address = address_of(nodes, node)?;
    nodes.admin.post::<NodePriority>(address, "/v1/priority", &body).await?;
    let scope = body.group.map_or(String::new(), |id| format!(" in group {id}"));
    output.value(&body, |body| {
        format!("node {node} has priority {}{scope}, until it restarts", body.priority)
    })
}

async fn clear_alarm(writer: &Writer, node: u32, output: Output) -> Result<(), Failure> {
    let nodes = Nodes::find(writer).await?;
    let address = address_of(&nodes, node)?;
    let cleared: AlarmsCleared = nodes.admin.post(address, "/v1/alarms/clear", &()).await?;
    output.value(&cleared, |cleared| {
        if cleared.groups.is_empty() {
            return format!("node {node} has no set_aside alarm");
        }
        let line = |group| format!("group {group}: cleared the set_aside alarm of node {node}");
        Vec::from_iter(cleared.groups.iter().map(line)).join("\n")
    })
}

/// Every node is asked: those of pbft groups do not believe each other.
async fn set_address(
    nodes: Nodes,
    node: u32,
    addr: Option<&HostPort>,
    output: Output,
) -> Result<(), Failure> {
    if let Some(seen) =
        nodes.all().find(|it| addr.is_none() && it.status.everybody().contains(&node))
    {
        return Err(Failure::refused(format!(
            "node {node} is a member of group {}; remove it from that group first",
            seen.status.id
        )));
    }
    if let Some((other, at)) =
        nodes.addresses.iter().find(|(it, at)| **it != node && Some(*at) == addr)
    {
        return Err(Failure::refused(format!(
            "node {other} is already running at {at}; choose another address, or stop that node \
             first"
        )));
    }
    let silent = nodes.silent_besides(node);
    if !silent.is_empty() && nodes.addresses.keys().all(|it| *it == node) {
        return Err(Failure::unavailable(
            format!("no response from node {}, so no node was updated", list(&silent)),
            "start one of those nodes, and run the command again",
        ));
    }
    let body = NodeAddress { node, addr: addr.map(HostPort::to_string) };
    let outdated = if addr.is_none() { unaware_of_removal(&nodes, node) } else { Vec::new() };
    for (other, address) in nodes.addresses.iter().filter(|(other, _)| **other != node) {
        if outdated.contains(other) {
            output.warn(&format!(
                "skipped node {other}, which has missed its own removal from a group, and still \
                 lists node {node} as a member of it; stop node {other} if it is no longer needed"
            ));
            continue;
        }
        nodes.admin.post::<NodeAddress>(address, "/v1/nodes", &body).await?;
    }
    if addr.is_none() {
        let consequence = format!(
            "if node {node} is a member of a group on an unreachable node, undo this with \
             `roadstead node address {node} HOST:PORT`"
        );
        output.warn_of_silent(&silent, &consequence);
    }
    let again = addr.map_or(format!("forget {node}"), |addr| format!("address {node} {addr}"));
    output.warn_of_silent(
        &in_pbft_groups(&nodes, silent),
        &format!(
            "pbft members do not learn every address change from their peers; when the \
             unreachable nodes are back, run `roadstead node {again}`"
        ),
    );
    output.value(&body, |body| match &body.addr {
        Some(addr) => format!("node {node} is at {addr}"),
        None => format!("node {node} is no longer a peer"),
    })
}

/// The nodes that list `node` in a group from which they were removed themselves. They would refuse
/// to forget it, and may never learn better.
fn unaware_of_removal(nodes: &Nodes, node: u32) -> Vec<u32> {
    let members = BTreeMap::from_iter(nodes.all().map(|it| (it.status.id, it.status.everybody())));
    let is_unaware = |other: u32, view: &GroupStatus| {
        view.everybody().contains(&node)
            && members.get(&view.id).is_some_and(|it| !it.contains(&other))
    };
    let unaware = nodes
        .groups
        .iter()
        .filter(|(other, it)| it.groups.iter().any(|view| is_unaware(**other, view)));
    unaware.map(|(other, _)| *other).collect()
}

fn in_pbft_groups(nodes: &Nodes, mut these: Vec<u32>) -> Vec<u32> {
    let groups = nodes.all().filter(|it| !it.is_raft());
    let members: BTreeSet<u32> = groups.flat_map(|it| it.status.members).collect();
    these.retain(|node| members.contains(node));
    these
}

async fn replace(
    nodes: &Nodes,
    [old, new]: [u32; 2],
    addr: Option<&HostPort>,
    output: Output,
) -> Result<(), Failure> {
    // It comes first, because no node can join while the catalog has no quorum.
    warn_of_lost_quorums(nodes, old, output);
    if !nodes.addresses.contains_key(&new) {
        let hint = match addr {
            Some(addr) => format!(
                "node {new} is now registered at {addr}; start it and run this command again, or \
                 remove it with `roadstead node remove {new}` if its id or address is wrong"
            ),
            None => "start the new node, and pass its address with --addr".to_owned(),
        };
        return Err(Failure::unavailable(format!("node {new} does not respond"), hint));
    }
    let consequence =
        format!("node {old} remains a member of any groups that exist only on unreachable nodes");
    output.warn_of_silent(&nodes.silent_besides(old), &consequence);
    let groups = Vec::from_iter(nodes.all().filter(|it| it.status.everybody().contains(&old)));
    if groups.is_empty() {
        return Err(Failure::refused(format!(
            "no reachable node has a group with node {old}; if its replicas have already moved, \
             run `roadstead node remove {old}`"
        )));
    } else if groups.iter().all(|it| it.status.configuration.is_none()) {
        groups[0].configuration()?;
    }
    let request = Request::RemoveNode { node: NodeId(old), successor: Some(NodeId(new)) };
    moves::run(nodes, request, Moving::default(), output).await?;
    warn_if_running(nodes, old, output);
    Ok(())
}

/// Unlike an etcd member, a removed node does not exit.
fn warn_if_running(nodes: &Nodes, node: u32, output: Output) {
    if nodes.addresses.contains_key(&node) {
        output.warn(&format!(
            "node {node} is still running; stop it, because it no longer serves requests"
        ));
    }
}

async fn rekey(writer: &Writer, node: u32, output: Output) -> Result<(), Failure> {
    let nodes = &Nodes::find(writer).await?;
    let ids = nodes.all().filter(|it| !it.is_raft() && it.status.members.contains(&node));
    let ids = Vec::from_iter(ids.map(|it| it.status.id));
    if ids.is_empty() {
        return Err(Failure::refused(format!(
            "no reachable node has a pbft group with node {node}"
        )));
    }
    wait_until_admitted(nodes, node).await?;
    let batch = Batch::new(output, "approving keys", COPIES_MAX);
    let work = async |id: &i32| {
        let seen = nodes.group(*id).await?;
        let change = edit(&seen, Verb::Rekey, &[node], false)?;
        let approval = nodes.approval(&seen, &change, &[node], Default::default()).await?;
        if nodes.has(&seen, &approval).await {
            return Ok((seen, "can already vote".to_owned()));
        }
        nodes.approve(&seen, &approval).await?;
        let seen = nodes.wait_for_epoch(*id, &approval, &|line| batch.note(line)).await?;
        Ok((seen, format!("votes with {}", approval.keys[&node])))
    };
    let show = |(seen, how): (Seen, String)| {
        output.value(&seen.status, |it| format!("group {}: node {node} {how}", it.id))
    };
    let failed = batch.run(ids.iter(), work, show).await?;
    all_done(failed, || {
        format!("node {node} still cannot vote in {failed} of {} groups", ids.len())
    })
}

/// A node learns from its peers that it has lost data, and takes its new key then.
async fn wait_until_admitted(nodes: &Nodes, node: u32) -> Result<(), Failure> {
    let hint = "make sure that the node is running and can reach its peers; with an empty data \
        directory it must be started with `--replaces ID`, where ID is the store id of the lost \
        directory, which `roadstead status` shows";
    let Some(address) = nodes.addresses.get(&node) else {
        return Err(Failure::unavailable(format!("node {node} does not respond"), hint));
    };
    let begun = Instant::now();
    loop {
        let mut peers = nodes.admin.get::<NodeStatus>(address, "/v1/status").await?.peers;
        peers.retain(|it| nodes.addresses.contains_key(&it.id));
        let connected = peers.iter().filter(|it| it.state == PeerState::Connected).count();
        match (connected, begun.elapsed() >= super::JOIN / 3) {
            (0, true) => {
                return Err(Failure::unavailable(
                    format!("no peer accepts connections from node {node}"),
                    hint,
                ));
            }
            (_, is_late) if is_late || connected == peers.len() => return Ok(()),
            _ => sleep(LOOK_AGAIN).await,
        }
    }
}

async fn remove(writer: &Writer, node: u32, moving: Moving, output: Output) -> Result<(), Failure> {
    let mut nodes = Nodes::find(writer).await?;
    let consequence =
        format!("node {node} remains a member of any groups that exist only on unreachable nodes");
    output.warn_of_silent(&nodes.silent_besides(node), &consequence);
    if nodes.silent.contains(&node) {
        output.warn_of_silent(
            &[node],
            "its replicas are rebuilt from the other members, so a group that exists only on that \
             node, if any, cannot be moved",
        );
    }
    warn_of_lost_quorums(&nodes, node, output);
    let request = Request::RemoveNode { node: NodeId(node), successor: None };
    let state = async |nodes: &Nodes| {
        Some(nodes.catalog(Ids::ALL).await?.intent.nodes().get(&NodeId(node))?.state)
    };
    if state(&nodes).await != Some(NodeState::Removed) {
        moves::run(&nodes, request, moving, output).await?;
    }
    if moving.dry_run {
        return Ok(());
    }
    // Followers hear of the last change a little later, and so does the node itself. Once it is
    // forgotten, nobody asks it to delete its copies.
    let begun = Instant::now();
    while begun.elapsed() < writer.endpoints.timeout {
        nodes = nodes.with_groups().await;
        let lists_it = |(own, list): (&u32, &GroupList)| {
            list.groups.iter().any(|it| *own == node || it.everybody().contains(&node))
        };
        if !nodes.groups.iter().any(lists_it) && state(&nodes).await != Some(NodeState::Draining) {
            break;
        }
        sleep(LOOK_AGAIN).await;
    }
    if state(&nodes).await == Some(NodeState::Draining) {
        let catalog = nodes.catalog(Ids::ALL).await;
        let hint = if catalog.is_some_and(|it| it.intent.settings().is_paused) {
            "moves are paused; run `roadstead cluster resume`, and then this command again"
        } else {
            "the remaining moves continue in the background; run the command again to wait for \
             them and finish the removal"
        };
        return Err(Failure::unavailable(format!("node {node} is still draining"), hint));
    }
    set_address(Nodes::find(writer).await?, node, None, output).await?;
    warn_if_running(&nodes, node, output);
    Ok(())
}
