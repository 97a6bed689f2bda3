//! Each seed has a few habits: short faults that it repeats many times, and limits that it keeps
//! running into. A race needs many attempts of one kind, and drawing every kind in every run would
//! give each only one (Groce et al., "Swarm Testing", 2012).

use super::{
    aims::Thread,
    plan::{Fault, FaultKind, MILLI, Plan, SECOND},
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::NodeOptions;
use roadstead_spec::NodeId;
use std::time::Duration;

impl Plan {
    /// Up to two kinds of short fault, several times each.
    pub(super) fn add_habits(&mut self) {
        let mut rng = StdRng::seed_from_u64(self.seed ^ 0x6861_6269);
        let mut nodes = self.members();
        nodes.retain(|it| !self.is_twin(*it));
        for _ in 0..rng.random_range(0..=2) {
            let habit = rng.random_range(0..8);
            for _ in 0..rng.random_range(2..=if habit < 3 { 3 } else { 10 }) {
                let at = rng.random_range(SECOND..self.faults_until - SECOND);
                let node = nodes[rng.random_range(0..nodes.len())];
                let group = self.groups[rng.random_range(0..self.groups.len())];
                let lasts = rng.random_range(10 * MILLI..=600 * MILLI);
                let fault = |kind| Fault { at, lasts, node, kind };
                let power_cut = fault(FaultKind::PowerCut { after: rng.random_range(0..12) });
                let again =
                    |it| Fault { at: at + it * lasts, lasts: MILLI, ..fault(FaultKind::Kill) };
                self.faults.extend(match habit {
                    0 => nodes.iter().map(|&node: &NodeId| Fault { node, ..power_cut }).collect(),
                    1 => vec![fault(FaultKind::Compact(group)), power_cut],
                    2 => (0..2).map(again).collect(),
                    3 => vec![fault(FaultKind::SomeHeld)],
                    4 => vec![fault(FaultKind::SomeReset)],
                    5 => vec![fault(FaultKind::Lead)],
                    6 => vec![fault(FaultKind::Burst { group, writes: 12 })],
                    _ => vec![fault(FaultKind::Stalled(Thread::ALL[rng.random_range(0..4)]))],
                });
            }
        }
    }

    /// Lowers some limits, alike on all nodes. A count that leaks then soon stops its group.
    pub(super) fn tighten(&self, NodeOptions { limits, timers, .. }: &mut NodeOptions) {
        let mut rng = StdRng::seed_from_u64(self.seed ^ 0x7469_6768);
        let mut small =
            |least: usize| rng.random_ratio(1, 4).then(|| rng.random_range(least..4 * least));
        for (limit, least) in [
            (&mut limits.inflight_entries, 32),
            (&mut limits.max_frame_bytes, 4 << 10),
            (&mut limits.log_cache_bytes, 2 << 10),
            (&mut limits.apply_queue_bytes, 16 << 10),
            (&mut limits.snapshot_window_bytes, 4 << 10),
        ] {
            small(least).inspect(|it| *limit = *it);
        }
        small(100).inspect(|it| timers.state_sync = Duration::from_millis(*it as u64));
        // The clients of these workloads do not expect to be turned away.
        if !self.has_etcd_clients && !self.has_programs {
            small(8).inspect(|it| (limits.group_writes, limits.group_reads) = (*it, *it));
        }
    }
}
