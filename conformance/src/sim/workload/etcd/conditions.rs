//! What the faults of a run permit. It is derived from the plan, never from the product.

use super::Etcd;
use crate::sim::{
    liveness::FOREVER,
    plan::{Fault, FaultKind, MILLI, Micros},
    workload::with_cluster,
};
use roadstead_spec::NodeId;
use std::{ops::RangeInclusive, time::Duration};

/// By then, a new cluster without faults has its leaders and users.
pub(super) const STARTED: Micros = 2_500 * MILLI;

/// The faults that have begun, except those that concern only other groups.
pub(super) fn faults() -> Vec<Fault> {
    with_cluster(|cluster| {
        let begun = cluster.plan.faults.iter().filter(|it| it.at <= cluster.now).copied();
        begun.filter(|it| !matches!(it.kind, FaultKind::Members | FaultKind::Grow)).collect()
    })
}

/// How far monotonic clocks jump in this period. Timers assume that they do not.
pub(super) fn jumps(period: RangeInclusive<Micros>) -> Micros {
    let jump = |fault: &Fault| match fault.kind {
        FaultKind::ClockJump { by_ms } if period.contains(&fault.at) => by_ms * MILLI,
        _ => 0,
    };
    with_cluster(|it| it.plan.faults.iter().map(jump).sum())
}

pub(super) fn disk_was_full() -> bool {
    faults().iter().any(|it| it.kind == FaultKind::DiskFull)
}

pub(super) fn disk_stays_full(node: NodeId) -> bool {
    faults().iter().any(|it| (it.node, it.kind, it.lasts) == (node, FaultKind::DiskFull, FOREVER))
}

/// The most that a permanently slow link adds to a write or a linearizable read. The node behind it
/// may keep leading, which costs one round trip to reach it and one to its quorum.
pub(super) fn added_latency() -> Duration {
    let one_way = faults().into_iter().filter_map(|it| match it.kind {
        FaultKind::SlowNetwork { by_ms } if it.lasts == FOREVER => Some(by_ms),
        _ => None,
    });
    Duration::from_millis(4 * one_way.max().unwrap_or(0))
}

/// Whether a connection to a node that was opened then may have died silently.
pub(super) fn may_be_dead(node: NodeId, opened: Micros) -> bool {
    let has_restarted =
        with_cluster(|it| it.peek(node).life.as_ref().and_then(|it| it.listens_since))
            .is_none_or(|since| since >= opened);
    has_restarted
        || faults()
            .iter()
            .any(|it| it.node == node && it.kind == FaultKind::Forgotten && it.at >= opened)
}

impl Etcd {
    /// Whether everything since then must have succeeded promptly.
    pub(super) fn is_calm(&self, since: Micros) -> bool {
        self.swarm.calm && since >= STARTED && faults().is_empty()
    }
}
