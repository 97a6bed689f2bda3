//! The end of a run: the faults are over, and everything must become well within a bound.

use super::{
    cluster::Cluster,
    plan::{Micros, SECOND},
    survey::{hash_of, question},
};
use roadstead::api::types::{GroupState, GroupStatus, Role};
use roadstead_spec::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// All faults and what they delay is over so long after the last one has begun.
const QUIET: Micros = 3 * SECOND;

/// Within this everybody has caught up: some elections, and a snapshot where one is needed.
const CATCH_UP_MAX: Micros = 30 * SECOND;

/// A change of members that takes longer than this waits for something.
const STUCK: Micros = 8 * SECOND;

/// How often is looked.
const LOOK: Micros = SECOND / 4;

/// The whole run.
pub(super) fn run(cluster: &mut Cluster) {
    let until = cluster.plan.faults_until;
    cluster.run(until);
    cluster.run(until + QUIET);
    cluster.busy = false;
    let mut bound = cluster.now + CATCH_UP_MAX;
    let mut is_stuck_at = cluster.now + STUCK;
    while cluster.evidence.broken.is_none()
        && let Some(group) = cluster.restore_members().pop()
    {
        if cluster.now > is_stuck_at && !cluster.plan.pbft_groups.is_empty() {
            cluster.move_leader(group);
            is_stuck_at = cluster.now + STUCK;
        }
        if cluster.now > bound {
            late(cluster, group, "has not all nodes as voters, so I-V4 is violated", &mut bound);
        }
        cluster.run(cluster.now + LOOK);
    }
    catch_up(cluster, bound);
    if cluster.evidence.broken.is_none() {
        compare(cluster);
        last_reads(cluster);
        all_end(cluster);
    }
    if let Some(node) = accused(cluster).into_iter().find(|node| cluster.plan.is_witness(*node)) {
        cluster.violated(Some(node), format!("node {node} does not lie, and is accused of it"));
    }
    if cluster.evidence.broken.is_none()
        && !cluster.evidence.is_excused
        && let Err((seat, broken)) = cluster.evidence.checker.finish()
    {
        cluster.violated(Some(seat.0), format!("group {}: {}", seat.1, broken.why));
    }
    if cluster.evidence.broken.is_none()
        && !cluster.evidence.is_excused
        && let Err(why) = cluster.clients.check()
    {
        cluster.violated(None, why);
    }
    if cluster.evidence.broken.is_none() {
        cluster.evidence.broken = cluster.evidence.owed.take();
    }
}

/// Those against whom somebody has evidence.
pub(super) fn accused(cluster: &Cluster) -> BTreeSet<NodeId> {
    let lives = cluster.nodes.iter().filter_map(|node| node.life.as_ref());
    let all =
        lives.flat_map(|life| cluster.plan.groups.iter().filter_map(|it| life.shard.status(*it)));
    all.flat_map(|status| status.equivocations).map(|it| NodeId(it.member)).collect()
}

/// Writes to every group until one is acknowledged, then waits until all members that take part
/// hold the same.
fn catch_up(cluster: &mut Cluster, mut bound: Micros) {
    for (number, group) in cluster.plan.groups.clone().into_iter().enumerate() {
        let mut tries = 0;
        while goes_on(cluster, group) {
            let before = cluster.clients.answered;
            let nodes = taking_part(cluster);
            let Some(node) = nodes.get(tries % nodes.len().max(1)).copied() else {
                return cluster.violated(None, "no node takes part any more".into());
            };
            tries += 1;
            let sent = cluster.clients.write(cluster.plan.clients + number, node, (group, 0));
            cluster.ask(sent);
            cluster.run(cluster.now + LOOK);
            if cluster.clients.answered > before {
                break;
            }
            if cluster.now > bound {
                late(cluster, group, "accepted no write", &mut bound);
            }
        }
    }
    for group in cluster.plan.groups.clone() {
        while goes_on(cluster, group) && !is_even(cluster, group) {
            if cluster.now > bound {
                late(cluster, group, "did not become the same on all members", &mut bound);
            }
            cluster.run(cluster.now + LOOK);
        }
    }
}

fn goes_on(cluster: &Cluster, group: GroupId) -> bool {
    cluster.evidence.broken.is_none() && !cluster.waiting.contains(&group)
}

/// A group has not done in time what it should. If it may wait, the others get their time anew.
fn late(cluster: &mut Cluster, group: GroupId, what: &str, bound: &mut Micros) {
    if cluster.may_wait(group) || is_at_a_documented_limit(cluster, group) {
        cluster.waiting.insert(group);
        *bound = cluster.now + CATCH_UP_MAX / 3;
        return;
    }
    let why = format!(
        "{} s after the faults were over group {group} {what}: {}",
        CATCH_UP_MAX / SECOND,
        states(cluster, group)
    );
    cluster.violated(None, why);
}

/// The state in which the manual promises no progress beside a PBFT group.
fn is_at_a_documented_limit(cluster: &Cluster, group: GroupId) -> bool {
    let correct = cluster.plan.members().into_iter().filter(|id| Some(*id) != cluster.plan.liar);
    let all = correct.filter_map(|id| cluster.status(id, group));
    let running = Vec::from_iter(all.filter(|it| it.state == GroupState::Running));
    if cluster.plan.pbft_groups.contains(&group) {
        return false;
    }
    // A member was away while its leader was added, and so does not trust it.
    let Some(leader) = running.iter().find(|it| it.role == Role::Leader).and_then(|it| it.leader)
    else {
        return false;
    };
    let lacks_leader = |member: &GroupStatus| {
        let others =
            member.configuration.iter().flat_map(|it| it.voters.iter().chain(&it.learners));
        member.last > 0 && member.members.iter().chain(others).all(|id| *id != leader)
    };
    !cluster.plan.pbft_groups.is_empty() && running.iter().any(lacks_leader)
}

/// Nodes that run; those that refused their disk never will again.
fn taking_part(cluster: &Cluster) -> Vec<NodeId> {
    let members = cluster.plan.members();
    members
        .into_iter()
        .zip(&cluster.nodes)
        .filter(|(id, node)| node.life.is_some() && Some(*id) != cluster.plan.liar)
        .map(|(id, _)| id)
        .collect()
}

/// Whether all members have applied as much, with nothing under way.
fn is_even(cluster: &Cluster, group: GroupId) -> bool {
    let mut applied = BTreeSet::new();
    for (id, node) in cluster.plan.members().into_iter().zip(&cluster.nodes) {
        if Some(id) == cluster.plan.liar {
            continue;
        }
        let status = node.life.as_ref().and_then(|life| life.shard.status(group));
        match status {
            Some(status) if status.state == GroupState::Running => {
                // One that lies can talk one member out of a view that goes on without it. That one
                // learns what is committed, and keeps its own end of the log until the next view.
                let is_out = cluster.plan.liar.is_some() && status.role == Role::Candidate;
                let last = if is_out { status.commit } else { status.last };
                applied.insert((last, status.commit, status.applied));
            }
            _ if node.refused.is_some() || node.damaged.is_some() => {}
            Some(_) if cluster.plan.pbft_groups.contains(&group) && cluster.plan.forgets(id) => {}
            _ => return false,
        }
    }
    applied.iter().all(|(last, commit, applied)| last == commit && commit == applied)
        && applied.len() == 1
}

/// Asks every member alone for a hash of its data: all must be the same.
fn compare(cluster: &mut Cluster) {
    for group in cluster.plan.groups.clone() {
        for node in taking_part(cluster) {
            cluster.probe(node, group, question());
        }
        cluster.run(cluster.now + LOOK);
        let answers = std::mem::take(&mut cluster.probed);
        // The members of a group that waits may be at different places.
        let waits = cluster.waiting.contains(&group);
        let mut places = BTreeMap::<_, BTreeMap<_, Vec<_>>>::new();
        for (node, response) in &answers {
            if let Some((at, hash)) = hash_of(response) {
                let hashes = places.entry(waits.then_some(at)).or_default();
                hashes.entry(hash).or_default().push(*node);
            }
        }
        if let Some(hashes) = places.values().find(|hashes| hashes.len() > 1) {
            return cluster.violated(
                None,
                format!(
                    "the members of group {group} hold different data: hash and revision by nodes \
                     {hashes:?}"
                ),
            );
        }
        if places.is_empty() && !waits {
            return cluster.violated(
                None,
                format!("no member of group {group} reports a hash of its data: {answers:?}"),
            );
        }
    }
}

/// Every key, read once more through every member.
fn last_reads(cluster: &mut Cluster) {
    for group in cluster.plan.groups.clone() {
        for key in 0..cluster.plan.keys {
            for node in taking_part(cluster) {
                let sent = cluster.clients.read(usize::MAX, node, (group, key));
                cluster.ask(sent);
            }
        }
    }
    cluster.run(cluster.now + SECOND);
}

/// Every request ends, at its deadline if not before, and gives back its place in the queues.
fn all_end(cluster: &mut Cluster) {
    // Its questions would keep the queue filled on a member that holds stale reads back.
    cluster.survey.is_over = true;
    let bound = cluster.now + CATCH_UP_MAX;
    while cluster.evidence.broken.is_none()
        && let Some(request) = cluster.clients.waiting().or_else(|| queued(cluster))
    {
        if cluster.now > bound {
            return cluster.violated(None, format!("{request} never ends"));
        }
        cluster.run(cluster.now + LOOK);
    }
}

fn queued(cluster: &Cluster) -> Option<String> {
    let nodes = cluster.plan.members().into_iter().zip(&cluster.nodes);
    nodes.filter(|(id, _)| Some(*id) != cluster.plan.liar).find_map(|(id, node)| {
        // A PBFT bundle waits until it is ordered, which a group that waits does not do.
        let is_stuck =
            |group| cluster.waiting.contains(group) && cluster.plan.pbft_groups.contains(group);
        cluster.plan.groups.iter().filter(|group| !is_stuck(*group)).find_map(|group| {
            let queues = node.life.as_ref()?.shard.status(*group)?.queues;
            let waits = queues.writes + queues.write_bytes + queues.reads > 0;
            waits.then(|| format!("what waits in group {group} on node {id} ({queues:?})"))
        })
    })
}

fn states(cluster: &Cluster, group: GroupId) -> String {
    let state = |(id, node): (NodeId, &super::cluster::Node)| match &node.life {
        None => format!("node {id} is down ({:?})", node.refused),
        Some(life) => format!("node {id}: {:?}", life.shard.status(group)),
    };
    cluster
        .plan
        .members()
        .into_iter()
        .zip(&cluster.nodes)
        .map(state)
        .collect::<Vec<_>>()
        .join("\n  ")
}
