//! One known fault in a cluster that has converged.

use super::{Operator, ask, insist, pause};
use crate::sim::{
    losses::Forgetting,
    plan::{FaultKind, MILLI, SECOND},
    tally::Check,
    workload::{
        admin::{NAME, during, ensure, started, within},
        any_node, check, draw, with_cluster,
    },
};
use roadstead_env::rt::time::sleep;
use roadstead_spec::{NodeId, cluster::Request};
use std::time::Duration;

impl Operator {
    pub(super) async fn drill(&self) {
        let (node, replace_after) = (any_node(), self.admin.plan.replace_after());
        let others = self.admin.all_but(node);
        let outage = async |nodes: &[NodeId]| {
            during(FaultKind::Kill, nodes, sleep(replace_after + Duration::from_secs(2))).await;
        };
        match draw(0..8) {
            0 | 1 => {
                let kind = [FaultKind::Kill, FaultKind::Isolated, FaultKind::Pause][draw(0..3)];
                during(kind, &[node], self.converge(&[])).await;
            }
            2 => {
                with_cluster(|it| {
                    it.inflict(0, MILLI, node, FaultKind::Loses(Forgetting::Replace))
                });
                sleep(Duration::from_millis(100)).await;
            }
            3 => self.remove(node).await,
            4 => self.lose_catalog(node).await,
            // An empty node that is down does not count.
            5 if self.replicas.borrow().len() > 1 => {
                self.moves_nothing("two nodes are down", outage(&others[..2])).await;
            }
            6 => {
                let flap = async {
                    for _ in 0..4 {
                        during(FaultKind::Kill, &[node], sleep(Duration::from_secs(1))).await;
                        sleep(Duration::from_secs(1)).await;
                    }
                };
                insist(Request::Set {
                    is_paused: None,
                    replace_after_ms: Some(3_000),
                    moves: None,
                })
                .await;
                self.moves_nothing("a node flaps", flap).await;
            }
            _ => {
                insist(pause(true)).await;
                self.moves_nothing("moves are paused", outage(&[node])).await;
                insist(pause(false)).await;
            }
        }
    }

    async fn moves_nothing(&self, case: &str, fault: impl Future<Output = ()>) {
        self.stay_still().await;
        let before = self.configurations();
        fault.await;
        let after = self.configurations();
        check(Check::Still, after.iter().all(|(id, index)| before.get(id) >= Some(index)), || {
            format!("members have changed while {case}: from {before:?} to {after:?}")
        });
    }

    async fn remove(&self, node: NodeId) {
        let others = self.admin.all_but(node);
        // It is on all nodes, and the catalog must follow a change that is made by hand.
        self.admin.move_to(self.admin.plan.groups[0], &others).await;
        insist(Request::RemoveNode { node, successor: None }).await;
        self.converge(&[node]).await;
        for other in others {
            within(Check::Converged, 20 * SECOND, "the node to be forgotten", async || {
                let peers = started(other).await.status().await.map(|it| it.peers);
                ensure(peers.iter().flatten().all(|it| it.id != node.0), (other, &peers))
            })
            .await;
        }
        with_cluster(|it| it.retire(node));
    }

    /// One node rebuilds the catalog. Then the others return with the old one, and its quorum.
    async fn lose_catalog(&self, node: NodeId) {
        self.stay_still().await;
        during(FaultKind::Kill, &self.admin.all_but(node), async {
            let refused = ask(pause(false)).await;
            check(Check::Service, refused.is_err(), || "one node changed the catalog".to_owned());
            let rebuilt = started(node).await.adopt_cluster(NAME, true).await;
            check(Check::Service, rebuilt.is_ok(), || {
                format!("no catalog was rebuilt: {rebuilt:?}")
            });
        })
        .await;
        self.stay_still().await;
        insist(pause(false)).await;
    }
}
