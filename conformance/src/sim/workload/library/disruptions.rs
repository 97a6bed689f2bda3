//! Faults and operations that are aimed at the tables. Random faults seldom bring these situations
//! about.

use super::{CONFIGURED, OWN, PARTIAL, PATIENCE, caller::Caller, has_time_for, table::TableId};
use crate::sim::{
    aims::Thread,
    plan::{FaultKind, MILLI, Micros, Plan, SECOND},
    tally::Check,
    workload::{any_node, check, draw, group_id, think, with_cluster},
};
use futures_util::future::{join, join_all};
use roadstead::{api::types::Role, node::Members};
use roadstead_env::rt::{
    spawn_local,
    time::{sleep, timeout},
};
use roadstead_spec::{NodeId, wire::body::Consistency};
use std::{collections::BTreeSet, time::Duration};

pub(in crate::sim) fn inflict(after: Micros, lasts: Micros, node: NodeId, kind: FaultKind) {
    if has_time_for(after + lasts) {
        with_cluster(|it| it.inflict(after, lasts, node, kind));
    }
}

fn leader(table: TableId) -> Option<NodeId> {
    with_cluster(|it| {
        let role = |node| Some(it.status(node, group_id(table.group))?.role);
        it.plan.members().into_iter().find(|node| role(*node) == Some(Role::Leader))
    })
}

fn draw_crash() -> FaultKind {
    [FaultKind::Kill, FaultKind::PowerCut { after: draw(0..12) }][draw(0..2_usize)]
}

/// Crashes a node within the next moments, if the time of the faults is not over.
pub(in crate::sim) fn crash_soon(node: NodeId) {
    inflict(draw(0..100 * MILLI), 100 * MILLI, node, draw_crash());
}

/// The others compact their logs while a node is away. Its snapshot is then often interrupted.
pub(super) async fn force_snapshots(plan: &Plan) {
    while think(2000).await && has_time_for(2 * SECOND) {
        let (table, node) = ([OWN, CONFIGURED][draw(0..2_usize)], any_node());
        let away = draw(SECOND..3 * SECOND / 2);
        inflict(0, away, node, [FaultKind::Isolated, draw_crash()][draw(0..2_usize)]);
        // A leader retains its log for a follower that is still connected.
        for after in [0, away - MILLI] {
            inflict(after, 0, node, FaultKind::Reset);
        }
        let back = sleep(Duration::from_micros(away));
        let others = plan.members().into_iter().filter(|it| *it != node);
        let others = Vec::from_iter(others.filter_map(|it| Caller::on(it, table)));
        let writers = others.iter().cycle().take(plan.tuning.keep_entries as usize + 2);
        sleep(Duration::from_micros(away / 3)).await;
        join_all(writers.map(Caller::write)).await;
        join_all(others.iter().map(|it| it.group.snapshot())).await;
        back.await;
        for _ in 0..draw(0..3) {
            interrupt_snapshot(node, table).await;
        }
    }
}

/// Waits for a snapshot to reach the node's applier, and then hits the node or its leader.
async fn interrupt_snapshot(node: NodeId, table: TableId) {
    let chunks = || with_cluster(|it| it.workloads.library.chunks.get(&node).copied());
    let before = chunks();
    let arrival = async {
        while chunks() == before {
            think(10).await;
        }
    };
    if timeout(PATIENCE / 2, arrival).await.is_ok() {
        let kind = [FaultKind::Reset, FaultKind::Isolated, draw_crash(), draw_crash()];
        let target = leader(table).filter(|_| draw(0..3) == 0).unwrap_or(node);
        let (after, lasts) = (draw(0..60 * MILLI) >> draw(0..4_u32), draw(0..700 * MILLI));
        inflict(after, lasts, target, kind[draw(0..kind.len())]);
        sleep(Duration::from_micros(lasts)).await;
    }
}

/// A node without a replica restarts repeatedly while its requests wait at the leader.
pub(super) async fn restart_proxies(plan: &Plan) {
    while think(4000).await && has_time_for(2 * SECOND) {
        let Some(leader) = leader(PARTIAL) else { continue };
        let (node, life) = (NodeId(draw(4..=plan.nodes)), draw(300 * MILLI..700 * MILLI));
        with_cluster(|it| it.stall(leader, Thread::Applier, 2 * life));
        for after in [0, life] {
            inflict(after, MILLI, node, FaultKind::Kill);
        }
        sleep(PATIENCE).await;
    }
}

/// A member is cut off from its leader, relays some writes, and is read at each step of its catch-up.
pub(super) async fn take_detours(plan: &Plan) {
    while think(500).await {
        let node = NodeId(draw(1..=3));
        let Some(other) = leader(PARTIAL).filter(|it| *it != node) else { continue };
        let Some(member) = Caller::on(node, PARTIAL) else { continue };
        let Ok(mut watch) = member.group.watch().await else { continue };
        let lasts = draw(SECOND / 2..3 * SECOND / 2);
        inflict(0, lasts, node, FaultKind::Partition { other });
        inflict(0, 0, node, FaultKind::Reset);
        let write = async {
            think(200).await;
            for _ in 0..3 {
                if member.write().await.is_some() {
                    break;
                }
            }
            // The last write is often alone in its message.
            let more = [plan.tuning.entries_per_message, draw(0..4)][usize::from(draw(0..4) == 0)];
            join_all((0..more).map(|_| member.write_and_read())).await;
        };
        let read = async {
            while watch.changed().await.is_some()
                && let Some(it) = Caller::on(node, PARTIAL)
            {
                spawn_local(async move { it.read_all(Consistency::Stale).await });
            }
        };
        let _ = join(write, timeout(Duration::from_micros(lasts + SECOND), read)).await;
    }
}

/// Nodes join the group through which they have just written, and leave it again.
pub(super) async fn change_members(plan: &Plan) {
    while think(1500).await {
        let node = NodeId(draw(4..=plan.nodes));
        let callers = [node, NodeId(draw(1..=3))].map(|it| Caller::on(it, PARTIAL));
        let [Some(joining), Some(Caller { group, .. })] = callers else { continue };
        let Ok(old) = group.members().await else { continue };
        let role = draw(0..3);
        let new = match role {
            0 => old.clone().with_voter(node),
            1 => old.clone().with_learner(node),
            _ => old.clone().without(node),
        };
        let roles = [new.voters().contains(&node), new.learners().contains(&node)];
        check(Check::Lifecycle, roles == [role == 0, role == 1], || format!("{role}: {new:?}"));
        let write = async {
            for _ in 0..4 {
                joining.write_and_read().await;
            }
        };
        let (changed, ()) = join(timeout(PATIENCE, group.change_members(new.clone())), write).await;
        if matches!(changed, Ok(Ok(())))
            && let Ok(now) = group.members().await
        {
            // An earlier change with an unknown outcome can still follow one that changes nothing.
            let sets = |it: &Members| [it.voters(), it.learners()].map(BTreeSet::from_iter);
            check(Check::Lifecycle, sets(&now) == sets(&new) || sets(&new) == sets(&old), || {
                format!("{now:?} after a change to {new:?}")
            });
        }
    }
}
