//! An operator. While the faults last, it inspects the nodes and moves a group among them. Once the
//! cluster has recovered, it runs drills.
//!
//! Under random faults any request may fail and any alarm may be right. A drill has one known fault
//! or none, so it can require that requests succeed in time, and that status tells the truth.

pub(in crate::sim) mod controller;
mod keys;
mod outages;
mod repairs;
mod status;

use super::{
    any_node, awaits, check, draw, expect, group_id, handle, now, retry, think, with_cluster,
};
use crate::sim::{
    liveness::FOREVER,
    plan::{FaultKind, MILLI, Micros, Plan},
    tally::Check,
};
use futures_util::future::join3;
use roadstead::{NodeOptions, node::Handle};
use roadstead_env::rt::time::sleep;
use roadstead_spec::{GroupId, NodeId};
use std::{cell::RefCell, time::Duration};

pub(super) const NAME: &str = "the operator";

/// The group that moves. Drills that end a group add their own, with the following ids.
const MOVING: i32 = 50;
const DRILLS: i32 = 3;

struct Admin {
    plan: Plan,
    keys: RefCell<keys::Keys>,
}

pub(in crate::sim) fn configure(plan: &Plan, options: &mut NodeOptions) {
    options.groups.push(plan.workload_group(MOVING, "kv", 1..=3));
    options.timers.removed_keep = Duration::from_millis(300);
}

pub(super) async fn run(plan: Plan) {
    expect(&[Check::Status, Check::Inspection, Check::Service, Check::Repair]);
    let admin = Admin { plan, keys: RefCell::default() };
    let write = async {
        while think(100).await {
            let _ = admin.put(any_node(), group_id(MOVING)).await;
        }
    };
    join3(write, admin.move_at_random(), admin.inspect()).await;
    admin.move_to(group_id(MOVING), &admin.plan.members()).await;
    admin.await_health().await;
    for spare in (1..=DRILLS).map(|it| MOVING + it) {
        let group = admin.any_group();
        if draw(0..3) == 0 {
            // Groups go to sleep.
            sleep(Duration::from_secs(3)).await;
        }
        match draw(0..16) {
            0..5 => admin.fail_node(group).await,
            5 | 6 => admin.restart_gracefully(group).await,
            7 => admin.transfer_leadership(group).await,
            8 => admin.fill_all_disks(group).await,
            9 => admin.flood(group).await,
            10 => admin.cut_all_power().await,
            11 => admin.change_address().await,
            12 | 13 => admin.corrupt(spare).await,
            _ => admin.lose_quorum(spare).await,
        }
        admin.await_health().await;
        admin.serve(group, &admin.plan.members()).await;
    }
    for group in admin.groups() {
        admin.verify(group, &admin.plan.members()).await;
    }
}

impl Admin {
    fn groups(&self) -> Vec<GroupId> {
        [&self.plan.groups[..], &[group_id(MOVING)]].concat()
    }

    fn any_group(&self) -> GroupId {
        self.groups()[draw(0..self.groups().len())]
    }

    fn all_but(&self, node: NodeId) -> Vec<NodeId> {
        self.plan.members().into_iter().filter(|it| *it != node).collect()
    }
}

/// Waits for a node to start.
async fn started(node: NodeId) -> Handle {
    retry(async || handle(node)).await
}

async fn leader_of(group: GroupId) -> NodeId {
    NodeId(retry(async || handle(any_node())?.group(group).await?.leader).await)
}

/// Fails the run unless an attempt succeeds in time. The last error tells what was seen instead.
async fn within(
    kind: Check,
    time: Micros,
    what: &str,
    mut attempt: impl AsyncFnMut() -> Result<(), String>,
) {
    awaits(NAME, what);
    let (deadline, mut result) = (now() + time, attempt().await);
    while result.is_err() && now() < deadline {
        think(200).await;
        result = attempt().await;
    }
    check(kind, result.is_ok(), || {
        format!("expected {what} within {} ms: {}", time / MILLI, result.err().unwrap_or_default())
    });
}

/// The result of an attempt that has seen this.
fn ensure(holds: bool, seen: impl std::fmt::Debug) -> Result<(), String> {
    if holds { Ok(()) } else { Err(format!("{seen:?}")) }
}

/// Keeps a fault on these nodes for the duration of `work`.
async fn during(kind: FaultKind, nodes: &[NodeId], work: impl Future<Output = ()>) {
    let begin = |node: &NodeId| {
        with_cluster(|it| {
            it.inflict(0, FOREVER, *node, kind);
            it.plan.faults.len() - 1
        })
    };
    let faults = Vec::from_iter(nodes.iter().map(begin));
    think(1).await;
    work.await;
    with_cluster(|it| faults.into_iter().for_each(|number| it.heal(number)));
    think(1).await;
}

async fn cut_power(nodes: &[NodeId]) {
    during(FaultKind::PowerCut { after: 0 }, nodes, async {}).await;
}
