//! The course of a run, and the checks at its end.

use super::{
    clients::Clients,
    cluster::Cluster,
    liveness::Ending,
    plan::{MILLI, Micros, SECOND},
    progress::{BOUND, POLL},
    survey::{hash_of, question},
    tally::{Check, Excuse},
};
use roadstead_spec::{GroupId, NodeId};
use std::collections::{BTreeMap, BTreeSet};

/// All faults and what they delay is over so long after the last one has begun.
const QUIET: Micros = 3 * SECOND;

/// The whole run.
pub(super) fn run(cluster: &mut Cluster) {
    let (until, ending) = (cluster.plan.faults_until, cluster.plan.ending);
    cluster.run(until.saturating_sub(2 * SECOND));
    // The last faults then meet groups that are idle, or asleep.
    cluster.busy = ending != Ending::Permanent || cluster.plan.seed.is_multiple_of(2);
    cluster.run(until);
    if ending == Ending::Failover {
        cluster.tally.decide(Check::Failover, 0);
        while cluster.now < until + QUIET && !cluster.fail_over() {
            cluster.run(cluster.now + 10 * MILLI);
        }
    }
    cluster.run(until + QUIET);
    cluster.busy = false;
    cluster.finish_workloads();
    for node in cluster.losses.disputed.clone() {
        cluster.tally.excuse(Excuse::Disputed);
        cluster.retire(node);
    }
    cluster.deadline = cluster.now + BOUND;
    cluster.make_progress();
    if cluster.plan.has_bounds {
        cluster.run_outages();
    }
    for group in cluster.plan.groups.clone() {
        cluster.deadline = cluster.now + BOUND;
        compare(cluster, group);
        if cluster.waiting.contains(&group) {
            compare_waiting(cluster, group);
        }
        let read = |it: &mut Clients, node, key| it.read(usize::MAX, node, (group, key));
        cluster.serve(group, ("served no read", Check::LastRead), cluster.plan.keys, read);
        if ending != Ending::Heals {
            cluster.expire_lease(group);
        }
    }
    all_end(cluster);
    if cluster.evidence.broken.is_none() {
        judge(cluster);
    }
}

/// Checks what was recorded.
fn judge(cluster: &mut Cluster) {
    if let Some(node) = accused(cluster).into_iter().find(|node| cluster.plan.is_witness(*node)) {
        cluster
            .violated(Some(node), format!("node {node} is correct, but was reported as Byzantine"));
    }
    if let Err((seat, broken)) = cluster.evidence.checker.finish() {
        cluster.violated(Some(seat.0), format!("group {}: {}", seat.1, broken.why));
    }
    let Cluster { plan, oracle, clients, tally, evidence, waiting, .. } = cluster;
    tally.decide(Check::Replay, evidence.records);
    tally.decide(Check::Recovery, evidence.checker.recoveries);
    (0..evidence.checker.forks()).for_each(|_| tally.excuse(Excuse::Fork));
    for (id, group) in plan.groups.iter().filter_map(|id| Some((id, oracle.group(*id)?))) {
        for (served, excuse) in group.casualties(waiting.contains(id), tally) {
            if let Some(excuse) = excuse {
                tally.excuse(excuse);
                clients.retract(&served);
            } else {
                let why = format!("the final log of group {id} contradicts {:?}", served.placed);
                evidence.owes(served.node, &why);
            }
        }
    }
    match clients.check() {
        Ok(_) if plan.groups.is_empty() => {}
        Ok(operations) => tally.decide(Check::Linearizability, operations as u64),
        Err(why) => evidence.violated(None, why),
    }
    if evidence.broken.is_none() {
        evidence.broken = evidence.owed.take();
    }
}

/// Those against whom somebody has evidence.
pub(super) fn accused(cluster: &Cluster) -> BTreeSet<NodeId> {
    let statuses = |id| cluster.plan.groups.iter().filter_map(move |it| cluster.status(id, *it));
    let all = cluster.plan.machines().into_iter().flat_map(statuses);
    all.flat_map(|status| status.equivocations).map(|it| NodeId(it.member)).collect()
}

/// Every server must report the hash of its data, and all must be the same.
fn compare(cluster: &mut Cluster, group: GroupId) {
    let mut hashes = BTreeMap::new();
    cluster.probed.clear();
    let is_complete = cluster.require(group, "reported no hash on some member", |it| {
        hashes.extend(it.probed.drain(..).filter_map(|(id, it)| Some((id, hash_of(&it)?))));
        let newest = hashes.values().map(|(at, _)| at.index).max();
        hashes.retain(|_, (at, _)| Some(at.index) == newest);
        let mut silent = it.servers(group);
        silent.retain(|id| !hashes.contains_key(id));
        silent.iter().for_each(|id| it.probe(*id, group, question()));
        silent.is_empty()
    });
    cluster.tally.decide(Check::SameData, hashes.len().saturating_sub(1) as u64);
    if is_complete && hashes.values().min() != hashes.values().max() {
        let why = format!("the members of group {group} hold different data: {hashes:?}");
        cluster.violated(None, why);
    }
}

/// The members of a group that waits may be at different indices, or refuse. Those that respond must
/// serve prefixes of one log.
fn compare_waiting(cluster: &mut Cluster, group: GroupId) {
    let mut servers = cluster.servers(group);
    servers.retain(|id| !cluster.is_unaware_in(*id, group));
    cluster.probed.clear();
    servers.iter().for_each(|id| cluster.probe(*id, group, question()));
    cluster.run(cluster.now + SECOND);
    let hashes =
        Vec::from_iter(cluster.probed.drain(..).filter_map(|(id, it)| Some((id, hash_of(&it)?))));
    for (place, &(one, (at, hash))) in hashes.iter().enumerate() {
        for &(other, (other_at, other_hash)) in &hashes[..place] {
            cluster.tally.decide(Check::SameLog, 1);
            let named = [(one, at), (other, other_at)];
            let fits = cluster.oracle.group(group).is_some_and(|it| it.are_in_one_log(named))
                && (at != other_at || hash == other_hash);
            if !fits
                && !cluster.is_excused(group, |it| {
                    it.may_vanish(one, at).or(it.may_vanish(other, other_at))
                })
            {
                let why = format!("the members of group {group} serve two histories: {hashes:?}");
                cluster.violated(None, why);
            }
        }
    }
}

/// Every request ends, at its deadline if not before, and gives back its place in the queues.
fn all_end(cluster: &mut Cluster) {
    // Its questions would keep the queue filled on a member that holds stale reads back.
    cluster.survey.is_over = true;
    let (bound, mut nodes) = (cluster.now + BOUND, cluster.plan.members());
    nodes.retain(|id| !cluster.is_faulty(*id));
    while cluster.evidence.broken.is_none()
        && let Some(request) = nodes
            .iter()
            .find_map(|id| cluster.clients.waiting(*id).or_else(|| queued(cluster, *id)))
    {
        if cluster.now > bound {
            return cluster.violated(None, format!("{request} never completes"));
        }
        cluster.run(cluster.now + POLL);
    }
}

fn queued(cluster: &Cluster, id: NodeId) -> Option<String> {
    cluster.plan.groups.iter().find_map(|group| {
        let queues = cluster.status(id, *group)?.queues;
        let waits = queues.writes + queues.write_bytes + queues.reads > 0;
        waits.then(|| format!("the queued work of group {group} on node {id} ({queues:?})"))
    })
}
