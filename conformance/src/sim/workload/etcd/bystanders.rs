//! Routed groups that no request touches. Their work must not grow with the requests to other
//! groups, nor with a watch that waits for them on another node.

use super::{Etcd, Space, pause, requests::below, watch_stream::WatchStream, watches::watch};
use crate::sim::{
    cluster::Cluster,
    plan::SECOND,
    tally::Check,
    workload::{check, now, think, with_cluster},
};
use roadstead_applier::{Job, Work};
use roadstead_shard::Outputs;
use roadstead_spec::NodeId;
use std::{collections::BTreeMap, ops::Range};

/// All are on node 1. Were they fewer than its peers, a node would query them instead of the peers.
pub(super) const GROUPS: Range<i32> = 12..17;

/// Each second, a group compares its users once, and sends a heartbeat for a proxied watch.
const JOBS_PER_SECOND: u64 = 2;

/// How many queries and batches of commands each group has executed.
pub(in crate::sim) type Jobs = BTreeMap<i32, u64>;

pub(super) fn prefix(group: i32) -> String {
    format!("/t{group}/")
}

impl Cluster {
    pub(in crate::sim) fn count_bystander_jobs(&mut self, id: NodeId, outputs: &Outputs) {
        for job in &outputs.jobs {
            if let Job::Group(key, Work::Query { .. } | Work::Apply { .. }) = job
                && let Some(group) =
                    self.group_at(id, key.local).filter(|it| GROUPS.contains(&it.get()))
            {
                *self.workloads.bystander_jobs.entry(group.get()).or_default() += 1;
            }
        }
    }
}

impl Etcd {
    pub(super) async fn measure_bystanders(&self) {
        self.await_start().await;
        let space =
            Space { group: GROUPS.start, prefix: "", hosts: 1..=1, history: Default::default() };
        let Some(mut stream) = WatchStream::open(self.session_at(NodeId(2))).await else { return };
        stream.create(&space, watch(below(&prefix(space.group)), 0));
        pause(1_000).await;
        // The first login through each node looks at all copies of the users.
        let slack = 3 + with_cluster(|it| u64::from(it.plan.nodes));
        let begun = now();
        with_cluster(|it| it.workloads.bystander_jobs.clear());
        while think(500).await && self.is_calm(begun) {
            let most = slack + JOBS_PER_SECOND * (now() - begun) / SECOND;
            let jobs = with_cluster(|it| it.workloads.bystander_jobs.clone());
            check(Check::EtcdCost, jobs.values().all(|it| *it <= most), || {
                format!("groups that no request touches have had more than {most} jobs: {jobs:?}")
            });
        }
    }
}
