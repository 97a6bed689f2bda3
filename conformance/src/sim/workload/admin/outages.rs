//! Drills from which a cluster recovers by itself.

use super::{
    Admin, cut_power, during, ensure, handle,
    keys::committed,
    leader_of, started,
    status::{get, has_alarm, overview},
    within,
};
use crate::sim::{
    aims::Thread,
    plan::{FaultKind, SECOND},
    tally::Check,
    workload::{any_node, check, draw, think},
};
use futures_util::future::{join, join_all};
use roadstead::api::types::{Alarm, Role};
use roadstead_api::overview::Health;
use roadstead_base::settings::Timers;
use roadstead_env::rt::time::sleep;
use roadstead_shard::Response;
use roadstead_spec::{GroupId, NodeId, pbft::transfer::INTERVAL_TIMEOUTS, wire::body::Consistency};

impl Admin {
    /// Mostly the leader. The others must go on, and the fault must be reported.
    pub(super) async fn fail_node(&self, group: GroupId) {
        use FaultKind::{Deaf, DiskFull, Isolated, Kill, Mute, Pause, Stalled, StalledDisk};
        let leader = leader_of(group).await;
        let node = if draw(0..3) == 0 { any_node() } else { leader };
        let mut kinds = vec![Kill, Pause, Isolated, Mute, Deaf, StalledDisk, DiskFull];
        // A slow state machine is no reason to replace a leader, since all members may have one.
        kinds.extend((node != leader).then_some(Stalled(Thread::Applier)));
        let (kind, others) = (kinds[draw(0..kinds.len())], self.all_but(node));
        during(kind, &[node], async {
            self.verify(group, &others).await;
            let what = format!("a report of {kind:?} on node {node}");
            within(Check::Status, 10 * SECOND, &what, async || {
                let _ = self.put(others[0], group).await;
                self.is_noticed(kind, node, group).await?;
                let seen = overview(others[0]).await?;
                let is_reported = seen.problems.iter().any(|it| it.cause != "open");
                ensure(is_reported && seen.health != Health::Ok, seen)
            })
            .await;
        })
        .await;
    }

    /// Whether the faulty node itself has noticed.
    async fn is_noticed(
        &self,
        kind: FaultKind,
        node: NodeId,
        group: GroupId,
    ) -> Result<(), String> {
        match kind {
            FaultKind::DiskFull => has_alarm(node, Alarm::NO_SPACE).await,
            FaultKind::Stalled(_) => has_alarm(node, Alarm::NOT_APPLYING).await,
            FaultKind::StalledDisk => {
                let probe = get(node, "/readyz").await;
                ensure(matches!(probe, Some((503, _))), probe)
            }
            FaultKind::Isolated | FaultKind::Deaf if !self.plan.pbft_groups.contains(&group) => {
                let role = started(node).await.group(group).await.map(|it| it.role);
                ensure(role != Some(Role::Leader), role)
            }
            _ => Ok(()),
        }
    }

    /// No request through another node may fail.
    pub(super) async fn restart_gracefully(&self, group: GroupId) {
        let node = leader_of(group).await;
        let others = self.all_but(node);
        let restart = async {
            think(30).await;
            let is_down = async || ensure(handle(node).is_none(), "it is running");
            let stop = within(Check::Service, 6 * SECOND, "a shutdown", is_down);
            during(FaultKind::Restart, &[node], stop).await;
        };
        join(self.serve(group, &others), restart).await;
    }

    /// No request may fail.
    pub(super) async fn transfer_leadership(&self, group: GroupId) {
        let to = any_node();
        if self.plan.pbft_groups.contains(&group) {
            // The faults may have used up the rate limit.
            sleep(Timers::fast().election_timeout * INTERVAL_TIMEOUTS as u32).await;
        }
        let transfer = within(Check::Service, 6 * SECOND, "a transfer", async || {
            let leader = started(leader_of(group).await).await;
            leader.lead(group, to).await.map_err(|it| it.to_string())
        });
        join(self.serve(group, &self.plan.members()), transfer).await;
    }

    /// Writes must be rejected, and reads served.
    pub(super) async fn fill_all_disks(&self, group: GroupId) {
        let is_read_only = async || {
            // A PBFT member trusts no other to read for it, so it must not miss a write.
            if self.plan.pbft_groups.contains(&group) {
                for node in self.plan.members() {
                    has_alarm(node, Alarm::NO_SPACE).await?;
                }
            }
            for node in self.plan.members() {
                let response = self.put(node, group).await;
                ensure(matches!(response, Response::Rejected(_)), response)?;
                self.read(node, group, Consistency::Linearizable).await?;
            }
            Ok(())
        };
        let wait = within(Check::Service, 6 * SECOND, "reads, but no writes", is_read_only);
        during(FaultKind::DiskFull, &self.plan.members(), wait).await;
    }

    /// More requests at once than a group's queues may take. Some must succeed.
    pub(super) async fn flood(&self, group: GroupId) {
        let writes = join_all((0..60).map(|_| self.put(any_node(), group)));
        let reads =
            join_all((0..30).map(|_| self.read(any_node(), group, Consistency::Linearizable)));
        let (writes, reads) = join(writes, reads).await;
        let holds = writes.iter().any(|it| committed(it).is_ok()) && reads.contains(&Ok(()));
        check(Check::Service, holds, || format!("a flood gets {:?} and {:?}", writes[0], reads[0]));
    }

    /// Right after a snapshot, when the log no longer has what the state might lack.
    pub(super) async fn cut_all_power(&self) {
        let (nodes, group) = (self.plan.members(), self.any_group());
        self.serve(group, &nodes).await;
        join_all(nodes.iter().map(async |it| started(*it).await.snapshot(group).await)).await;
        think(50).await;
        cut_power(&nodes).await;
    }
}
