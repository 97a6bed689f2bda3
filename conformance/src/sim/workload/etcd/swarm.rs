//! What a seed draws for this workload. Each run has only some activities, so that these are intense
//! (Groce et al., "Swarm Testing", 2012).

use super::{GROUPS, alarms, compaction, members, watches};
use crate::sim::{
    plan::{Fault, FaultKind, MILLI, Micros, Plan, SECOND},
    workload::group_id,
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::{
    NodeOptions,
    config::{Limits, Token},
};
use roadstead_kv::Published;
use roadstead_spec::NodeId;
use std::ops::RangeInclusive;

/// When the faults of a calm run begin.
const CALM_UNTIL: Micros = 8 * SECOND;

#[derive(Debug)]
pub(super) struct Swarm {
    /// The run begins without faults, and nothing may fail meanwhile.
    pub(super) calm: bool,
    /// The founders of each of [`GROUPS`].
    pub(super) hosts: [RangeInclusive<u32>; 2],
    pub(super) think_ms: u64,
    pub(super) large_values: bool,
    pub(super) watches: bool,
    pub(super) leases: bool,
    pub(super) locks: bool,
    pub(super) compaction: bool,
    pub(super) auto_compaction: bool,
    pub(super) authentication: bool,
    pub(super) guests: bool,
    pub(super) alarms: bool,
    pub(super) quota: bool,
    pub(super) maintenance: bool,
    pub(super) members: bool,
    /// The cluster has a catalog, so the default group's users make the other groups private.
    pub(super) private_groups: bool,
}

impl Swarm {
    pub(super) fn of(plan: &Plan) -> Self {
        let mut rng = StdRng::seed_from_u64(plan.seed ^ 0x6574_6364);
        let (last, think_ms) = (plan.nodes, [60, 200, 500][rng.random_range(0..3)]);
        let first = [1, 1, 2, 2, last][rng.random_range(0..5)];
        let has_own_clients = plan.has_restores || !plan.has_etcd_clients;
        // The tenants' operator injects faults of its own, and the controller moves leaders.
        let calm = rng.random_ratio(35, 100) && !has_own_clients && !plan.has_tenants;
        let authentication = rng.random_ratio(45, 100);
        let mut on = |percent| rng.random_ratio(percent, 100) && !has_own_clients;
        let large_values = !calm && on(20);
        let mut swarm = Self {
            calm,
            hosts: [first..=last, 1..=last - 1],
            think_ms,
            large_values,
            watches: on(50),
            leases: on(55),
            locks: on(35),
            compaction: on(60),
            authentication,
            quota: !large_values && on(15),
            members: !calm && authentication && on(40),
            private_groups: authentication && plan.has_tenants,
            auto_compaction: on(15),
            guests: authentication && on(80),
            alarms: on(15),
            maintenance: on(35),
        };
        // Only a group without the last node can gain it as a member.
        if swarm.members || on(25) {
            swarm.hosts[0] = 1..=last - 1;
        }
        swarm
    }
}

impl Plan {
    /// Delays the faults of a calm run. Other runs get a series of one fault that matters to the
    /// router or to leases.
    pub(in crate::sim) fn adapt_to_etcd(&mut self) {
        if Swarm::of(self).calm {
            return self.faults.retain(|it| it.at >= CALM_UNTIL);
        }
        let mut rng = StdRng::seed_from_u64(self.seed ^ 0x7365_7269);
        let series = rng.random_range(0..6);
        if series < 4 {
            self.faults
                .retain(|it| matches!(it.kind, FaultKind::Aimed(_)) || rng.random_ratio(1, 3));
        }
        let mut at = 2 * SECOND;
        while at < self.faults_until - 2 * SECOND {
            let node = NodeId(rng.random_range(1..=self.nodes));
            let other = NodeId(node.0 % (self.nodes - 1) + 1);
            let (nodes, kind, lasts, pause) = match series {
                0 | 1 => (vec![node], FaultKind::Partition { other }, 2 * SECOND, 100 * MILLI),
                2 => (vec![node], FaultKind::Reset, 0, 300 * MILLI),
                3 => (self.members(), FaultKind::Pause, SECOND, 2 * SECOND),
                _ => return,
            };
            self.faults.extend(nodes.into_iter().map(|node| Fault { at, lasts, node, kind }));
            at += lasts + rng.random_range(pause..2 * pause);
        }
    }
}

pub(in crate::sim) fn configure(plan: &Plan, options: &mut NodeOptions) {
    let (swarm, count) = (Swarm::of(plan), if plan.has_restores { GROUPS.len() } else { 1 });
    for ((group, _), hosts) in GROUPS.into_iter().zip(swarm.hosts).take(count) {
        options.groups.push(plan.workload_group(group, "kv", hosts));
    }
    if swarm.calm {
        // A few large values fill a lowered queue, and the node then rightly rejects writes.
        options.limits.apply_queue_bytes = Limits::default().apply_queue_bytes;
    }
    if swarm.private_groups {
        options.admin_token = Token::parse(members::ADMIN_TOKEN);
    }
    options.etcd.default_group = Some(group_id(GROUPS[0].0));
    options.etcd.progress = Some(watches::PROGRESS);
    options.etcd.history = swarm.auto_compaction.then_some(compaction::RETENTION);
}

/// The settings that only etcd's flags have.
pub(in crate::sim) fn configure_flags(plan: &Plan, options: &mut NodeOptions) {
    let node = options.node;
    if plan.has_etcd_clients && Swarm::of(plan).quota {
        let client_urls = vec![members::url(node.0.into())];
        options.etcd.member = Some(Published { name: format!("node-{node}"), client_urls });
        options.etcd.quota_bytes = Some(alarms::QUOTA_BYTES as u64);
    }
}
