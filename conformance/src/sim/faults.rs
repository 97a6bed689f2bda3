//! What each fault does when it begins, and when it ends.

use super::{
    aims::Thread,
    cluster::{Cluster, Event},
    disk::Loss,
    plan::{Fault, FaultKind, MILLI, Micros},
    world::{self, FREE_BYTES, RESERVE_BYTES, machine, network},
};
use futures_util::future::join_all;
use rand::RngExt;
use roadstead::config::{HeaderPolicy, Timers};
use roadstead_spec::{GroupId, NodeId};
use std::time::Duration;

/// A node takes at least so long to start again.
const START_MIN: Micros = 5 * MILLI;

impl Cluster {
    pub(super) fn begin(&mut self, number: usize) {
        let Some(Fault { node, kind, lasts, .. }) = self.plan.faults.get(number).copied() else {
            return;
        };
        tracing::warn!(%node, ms = lasts / MILLI, "fault: {kind:?}");
        match kind {
            FaultKind::Kill => {
                self.node(node).kept_down += 1;
                self.crash(node, Loss::Process);
            }
            FaultKind::PowerCut { after } => {
                self.node(node).kept_down += 1;
                self.node(node).disk.power.fail_after(after);
            }
            FaultKind::Restart => {
                self.node(node).kept_down += 1;
                self.shut_down(node, Timers::fast().shutdown.min(Duration::from_micros(lasts / 2)));
            }
            FaultKind::Pause => {
                let until = self.now + lasts;
                machine(node, |it| it.paused_until = until.max(it.paused_until));
            }
            FaultKind::Partition { .. }
            | FaultKind::Isolated
            | FaultKind::Mute
            | FaultKind::Deaf => {
                for (from, to) in self.ways(node, kind) {
                    network(|it| it.block(from, to));
                }
            }
            FaultKind::HearsTwin => self.switch_twins(node),
            FaultKind::Members => self.shuffle(node),
            FaultKind::Approvals { goal } => self.want_members(goal),
            FaultKind::Grow => drop(self.grow(node)),
            FaultKind::Loses(way) => self.begin_loss(number, node, way),
            FaultKind::Aimed(moment) => self.aim(node, moment),
            FaultKind::Burst { group, writes } => self.burst(node, group, writes),
            FaultKind::Compact(group) => {
                self.call_library(node, async move |node| node.snapshot(group).await);
            }
            FaultKind::Reset | FaultKind::Forgotten => {
                self.reach.interrupt(node);
                network(|it| it.cut(kind == FaultKind::Reset, |one, _| one == node));
            }
            FaultKind::WrongDate { by_ms } => machine(node, |it| it.wall_offset_ms = by_ms),
            FaultKind::Throttled { bytes_per_second } => {
                network(|it| it.throttled.insert(node, (bytes_per_second, 0)));
            }
            FaultKind::Moved => {
                self.node(node).kept_down += 1;
                self.crash(node, Loss::Process);
                network(|it| it.change_address(node));
            }
            FaultKind::SlowNetwork { by_ms } => {
                network(|it| it.slow.insert(node, by_ms * MILLI));
            }
            FaultKind::SlowDisk { by_ms } => machine(node, |it| it.disk_slow = by_ms * MILLI),
            FaultKind::StalledDisk => self.stall(node, Thread::Storage, lasts),
            FaultKind::Stalled(thread) => self.stall(node, thread, lasts),
            FaultKind::SomeHeld => world::with(|it| it.hold_some(node, self.now + lasts)),
            FaultKind::SomeReset => {
                self.reach.interrupt(node);
                world::with(|it| it.reset_some(node));
            }
            FaultKind::Lead => self.transfer_all_to(node),
            FaultKind::DiskFull => {
                let left = self.rng.random_range(RESERVE_BYTES / 4..RESERVE_BYTES * 3 / 4);
                machine(node, |it| it.taken_bytes = FREE_BYTES - left);
            }
            FaultKind::ClockJump { by_ms } => {
                if let Some(life) = &self.peek(node).life {
                    world::with(|it| it.jump(life.number, by_ms * MILLI));
                }
            }
            FaultKind::BitFlip => {
                self.node(node).kept_down += 1;
                self.crash(node, Loss::Process);
                self.node(node).pending_flip = Some(self.rng.random());
                self.node(node).damaged = Some(String::new());
            }
            FaultKind::LegacyHeader => {
                self.node(node).policy = HeaderPolicy::Legacy;
                self.crash(node, Loss::Process);
                self.start_soon(node);
            }
        }
    }

    pub(super) fn end(&mut self, number: usize) {
        let Some(Fault { node, kind, .. }) = self.plan.faults.get(number).copied() else { return };
        match kind {
            FaultKind::PowerCut { .. } => {
                // It had too little to do for its power to fail before.
                if self.node(node).disk.power.is_limited() {
                    self.crash(node, Loss::Power);
                }
                self.back(node);
            }
            FaultKind::Kill | FaultKind::Moved | FaultKind::Restart | FaultKind::BitFlip => {
                self.back(node)
            }
            FaultKind::Partition { .. }
            | FaultKind::Isolated
            | FaultKind::Mute
            | FaultKind::Deaf => {
                for (from, to) in self.ways(node, kind) {
                    network(|it| it.unblock(from, to));
                }
            }
            FaultKind::SlowNetwork { .. } => drop(network(|it| it.slow.remove(&node))),
            FaultKind::Throttled { .. } => world::with(|it| it.unthrottle(node)),
            FaultKind::WrongDate { .. } => machine(node, |it| it.wall_offset_ms = 0),
            FaultKind::SlowDisk { .. } => machine(node, |it| it.disk_slow = 0),
            FaultKind::DiskFull => machine(node, |it| it.taken_bytes = 0),
            FaultKind::LegacyHeader => {
                self.node(node).policy = HeaderPolicy::Auto;
                self.crash(node, Loss::Process);
                self.start_soon(node);
            }
            FaultKind::HearsTwin => self.switch_twins(node),
            FaultKind::Loses(_) => self.end_loss(number, node),
            FaultKind::Aimed(_) => self.aim = None,
            FaultKind::Pause
            | FaultKind::StalledDisk
            | FaultKind::Stalled(_)
            | FaultKind::SomeHeld
            | FaultKind::SomeReset
            | FaultKind::Lead
            | FaultKind::Members
            | FaultKind::Approvals { .. }
            | FaultKind::Grow
            | FaultKind::Burst { .. }
            | FaultKind::Compact(_)
            | FaultKind::Reset
            | FaultKind::Forgotten
            | FaultKind::ClockJump { .. } => {}
        }
    }

    /// Ends a node's only fault now.
    pub(super) fn heal(&mut self, number: usize) {
        let fault = &mut self.plan.faults[number];
        fault.lasts = self.now - fault.at;
        machine(fault.node, |it| (it.paused_until, it.stalled) = Default::default());
        self.at(self.now, Event::End(number));
    }

    fn transfer_all_to(&self, to: NodeId) {
        for id in self.plan.members() {
            self.call_library(id, async move |node| {
                let led = node.groups().await.into_iter().filter(|it| it.leader == Some(id.0));
                join_all(led.filter_map(|it| Some(node.lead(GroupId::new(it.id)?, to)))).await
            });
        }
    }

    /// One fault less keeps a node down.
    pub(super) fn back(&mut self, node: NodeId) {
        let kept = &mut self.node(node).kept_down;
        *kept = kept.saturating_sub(1);
        self.start_soon(node);
    }

    /// Starts a node again, unless something keeps it down then.
    pub(super) fn start_soon(&mut self, node: NodeId) {
        let moment = self.now + self.rng.random_range(START_MIN..=20 * START_MIN);
        self.at(moment, Event::Start(node));
    }

    /// The ways that a fault closes.
    fn ways(&self, node: NodeId, kind: FaultKind) -> Vec<(NodeId, NodeId)> {
        let others = self.plan.members().into_iter().filter(|other| *other != node);
        let cut_off = |other: NodeId| match kind {
            FaultKind::Partition { other: only } => only == other,
            _ => true,
        };
        let (out, back) = (kind != FaultKind::Deaf, kind != FaultKind::Mute);
        others
            .filter(|other| cut_off(*other))
            .flat_map(|other| [out.then_some((node, other)), back.then_some((other, node))])
            .flatten()
            .collect()
    }
}
