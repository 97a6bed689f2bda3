//! Evens out leaders, or moves them off a node.

use super::{LOOK_AGAIN, Nodes, REPORT, Seen, batch::Batch, is_transient, moves::naming};
use crate::{
    admin::Admin,
    copies::{ask_each, newest},
    failure::Failure,
    nodes::pick,
    output::Output,
    placement::{Move, leaders},
};
use roadstead_base::{
    api_types::{Led, NextLeader, Role, StatusAnswer},
    settings::HostPort,
};
use roadstead_spec::{GroupId, balance::preference, priority::DEFAULT};
use std::{cmp::Reverse, collections::BTreeMap, time::Duration};
use tokio::time::{Instant, sleep};

/// Transfers at a time. Each stops the writes of its group for some milliseconds.
const TRANSFERS_MAX: usize = 16;
/// How long a transfer that has failed looks for other leaders.
const ELECTION_MAX: Duration = Duration::from_secs(10);

/// The statuses of the nodes, for their priorities.
struct Priorities(BTreeMap<u32, StatusAnswer>);

impl Priorities {
    async fn ask(nodes: &Nodes) -> Self {
        Self(ask_each(&nodes.admin, &nodes.addresses, "/v1/status").await.said)
    }

    fn of(&self, node: u32, group: i32) -> u8 {
        let status = self.0.get(&node);
        let set = status.and_then(|it| it.group_priorities.get(&group).copied().or(it.priority));
        set.unwrap_or(DEFAULT)
    }
}

pub(super) async fn balance(nodes: &Nodes, dry_run: bool, output: Output) -> Result<(), Failure> {
    led(nodes, |_| true)?;
    carry_out(nodes, &plan(nodes, |_| true).await, dry_run, output).await
}

/// Transfers of `these` groups that even out the leaders of all.
pub(crate) async fn plan(nodes: &Nodes, these: impl Fn(i32) -> bool) -> Vec<Move> {
    let priorities = Priorities::ask(nodes).await;
    let led = nodes.all().filter(|it| it.status.role == Role::Leader).map(|seen| {
        let priority = |node: u32| priorities.of(node, seen.status.id);
        let (mut candidates, own) = (candidates(nodes, &priorities, &seen), priority(seen.node));
        // A leader that is outranked transfers by itself, and knows better when.
        let may_move = these(seen.status.id) && candidates.iter().all(|it| priority(*it) <= own);
        candidates.retain(|it| may_move && priority(*it) == own);
        leaders::Led { id: seen.status.id, leader: seen.node, candidates }
    });
    leaders::balance(&Vec::from_iter(led))
}

pub(super) async fn drain(nodes: &Nodes, node: u32, output: Output) -> Result<(), Failure> {
    if !nodes.addresses.contains_key(&node) {
        return Err(Failure::refused(format!("node {node} does not answer")));
    }
    let priorities = Priorities::ask(nodes).await;
    let away =
        |seen: Seen| match candidates(nodes, &priorities, &seen).into_iter().find(|it| *it != node)
        {
            Some(to) => Ok(Move { group: seen.status.id, from: node, to }),
            None => Err(Failure::refused(format!(
                "group {} has no other voter that answers and may lead",
                seen.status.id
            ))),
        };
    let moves: Result<Vec<_>, _> = led(nodes, |it| it == node)?.into_iter().map(away).collect();
    carry_out(nodes, &moves?, false, output).await
}

/// The Raft groups whose leader answers and is one of `these`. An error if one cannot be moved.
fn led(nodes: &Nodes, these: impl Fn(u32) -> bool) -> Result<Vec<Seen>, Failure> {
    let leads = |it: &Seen| it.status.role == Role::Leader && it.is_raft() && these(it.node);
    let led: Vec<Seen> = nodes.all().filter(leads).collect();
    led.iter().try_for_each(|seen| seen.configuration().map(drop))?;
    Ok(led)
}

/// The voters that can take over, by priority and then by preference. A PBFT group has none.
fn candidates(nodes: &Nodes, priorities: &Priorities, seen: &Seen) -> Vec<u32> {
    let status = &seen.status;
    let Some((group, it)) =
        GroupId::new(status.id).zip(status.configuration.as_ref()).filter(|_| seen.is_raft())
    else {
        return Vec::new();
    };
    let order = preference(group, &it.goal().voters).into_iter().map(|id| id.0);
    let running = order.filter(|id| status.members.contains(id) && nodes.runs(*id, seen));
    let mut all = Vec::from_iter(running.filter(|id| priorities.of(*id, status.id) > 0));
    all.sort_by_key(|id| Reverse(priorities.of(*id, status.id)));
    all
}

async fn carry_out(
    nodes: &Nodes,
    moves: &[Move],
    dry_run: bool,
    output: Output,
) -> Result<(), Failure> {
    if moves.is_empty() && !output.json {
        return output.line("no leader has to move");
    }
    let verb = if dry_run { "would lead" } else { "leads" };
    let show = |Move { group, from, to }| {
        let text = |_: &_| format!("group {group}: node {to} {verb} in place of node {from}");
        output.value(&Led { id: group, leader: to }, text)
    };
    if dry_run {
        return moves.iter().copied().try_for_each(show);
    }
    transfer(nodes, moves, output, show).await
}

pub(crate) async fn transfer(
    nodes: &Nodes,
    moves: &[Move],
    output: Output,
    show: impl FnMut(Move) -> Result<(), Failure>,
) -> Result<(), Failure> {
    let terms = BTreeMap::from_iter(nodes.all().map(|it| (it.status.id, it.status.epoch)));
    let work = async |it: &Move| {
        let led = transfer_one(&nodes.admin, &nodes.addresses, *it, terms[&it.group]).await;
        led.map(|_| *it).map_err(|why| naming(it.group, why))
    };
    let failed =
        Batch::new(output, "moving leaders", TRANSFERS_MAX).run(moves.iter(), work, show).await?;
    super::all_done(failed, || format!("{failed} of {} leaders have not moved", moves.len()))
}

/// Only a leader can transfer, and leaders also move by themselves, as to a node that has come back.
/// So if `from` fails and its `term` is over, the next leader is asked, which may be the same node.
pub(crate) async fn transfer_one(
    admin: &Admin,
    nodes: &BTreeMap<u32, HostPort>,
    Move { group, mut from, to }: Move,
    mut term: u64,
) -> Result<Led, Failure> {
    let (path, mut first_failure) = (format!("/v1/groups/{group}"), None);
    loop {
        let (_, address) = pick(nodes, &[from])?.remove(0);
        let error = match admin.post(&address, &format!("{path}/lead"), &NextLeader { to }).await {
            Err(error) if error.code().is_none_or(is_transient) => error,
            answer => return Ok(answer?),
        };
        let since = *first_failure.get_or_insert_with(Instant::now);
        match leader_and_term(admin, nodes, &path, since).await {
            Some(now) if now != (from, term) => (from, term) = now,
            _ => return Err(error.into()),
        }
    }
}

/// Waits for a node that leads the group at `path`.
async fn leader_and_term(
    admin: &Admin,
    nodes: &BTreeMap<u32, HostPort>,
    path: &str,
    since: Instant,
) -> Option<(u32, u64)> {
    while since.elapsed() < ELECTION_MAX {
        let copies = ask_each(admin, nodes, path).await.said;
        let copy = newest(copies.values())?;
        if copy.role == Role::Leader {
            return Some((copy.leader?, copy.epoch));
        }
        sleep((since.elapsed() / 4).clamp(LOOK_AGAIN, REPORT)).await;
    }
    None
}
