//! The alarms `corrupt` and `flush_stalled`: where they show, and that their advice works.

use crate::{
    admin, answer,
    support::{Cluster, Counter, until, until_group_failed},
    write_until_done,
};
use bytes::Bytes;
use roadstead::{
    Command, StateMachine, StateMachineError, StateRead, StateWrite, api::types::Alarm,
    config::HeaderPolicy, node::Services,
};
use roadstead_shard::{Rejection, Response};
use roadstead_spec::{GroupId, NodeId};
use roadstead_store::{
    engine::{Batch, Durability, Engine, EngineError, Read, Space, Visit},
    open::Engines,
    repair::reset_group,
};
use serde_json::json;
use std::{
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

const GROUP: GroupId = GroupId::new(1).unwrap();

/// A counter that stores this wrong sum after its first commands.
struct Faulty(Option<u32>);

impl StateMachine for Faulty {
    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        Counter.apply(commands, state, answers)?;
        self.0.take().inspect(|sum| state.put("sum".into(), sum.to_string().into()));
        Ok(())
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Counter.query(query, state)
    }
}

/// A cluster whose sum is 5, but for the `faulty` nodes: each has a hundred times its number. The
/// first of them has restarted since, so a comparison is under way.
async fn differing(nodes: u32, faulty: &'static [u32]) -> Cluster {
    let mut cluster = Cluster::prepare(nodes, &[1], HeaderPolicy::Auto);
    cluster.adjust(move |options| {
        let sum = faulty.contains(&options.node.0).then_some(100 * options.node.0);
        options.services = Services::default().with("counter", move || Box::new(Faulty(sum)));
    });
    cluster.start_all().await;
    cluster.adjust(|_| ());
    write_until_done(&cluster.group(NodeId(1), 1).await, "add 5").await;
    for &node in faulty {
        let group = cluster.group(NodeId(node), 1).await;
        let is_unwritten = || async {
            let read = group.query_stale("get").await;
            matches!(read, Response::Answered { answer, .. } if answer == "0")
        };
        until("the wrong sum", || async { (!is_unwritten().await).then_some(()) }).await;
    }
    cluster.stop_node(NodeId(faulty[0])).await;
    cluster.start_node(NodeId(faulty[0])).await;
    cluster
}

/// Waits until the alarms of a node name these nodes, as outvoted or not.
async fn until_alarms(cluster: &Cluster, node: u32, expected: &[(u32, bool)]) -> Vec<Alarm> {
    until(&format!("the alarms {expected:?} on node {node}"), || async {
        let alarms = cluster.node(NodeId(node)).handle().alarms().await;
        let named: Vec<_> = alarms.iter().map(|alarm| (alarm.node, alarm.outvoted)).collect();
        (named == expected).then_some(alarms)
    })
    .await
}

/// Follows the advice.
async fn repair(cluster: &mut Cluster, node: u32) {
    let node = NodeId(node);
    cluster.stop_node(node).await;
    reset_group(&cluster.data(node), GROUP, true).unwrap();
    cluster.start_node(node).await;
    let group = cluster.group(node, 1).await;
    until("the right sum", || async {
        matches!(group.query("get").await, Response::Answered { answer, .. } if answer == "5")
            .then_some(())
    })
    .await;
}

/// The body of a success, or all of a refusal.
fn page(cluster: &Cluster, node: u32, path: &str) -> String {
    let endpoint = cluster.address(NodeId(node)).to_string();
    admin::text(&endpoint, path).unwrap_or_else(|refusal| refusal.to_string())
}

#[tokio::test]
async fn an_outvoted_member_stays_stopped_until_it_is_repaired() {
    let mut cluster = differing(3, &[3]).await;
    until_alarms(&cluster, 3, &[(3, true)]).await;
    until_alarms(&cluster, 1, &[(3, true)]).await;
    cluster.stop_node(NodeId(3)).await;
    cluster.start_node(NodeId(3)).await;
    let refused = cluster.group(NodeId(3), 1).await.query_stale("get").await;
    let Response::Rejected(Rejection::GroupFailed(reason)) = refused else { panic!("{refused:?}") };
    assert!(reason.contains("`roadstead repair DATA --group 1 --yes`"), "{reason}");

    for node in [1, 3] {
        let endpoint = cluster.address(NodeId(node)).to_string();
        let status = admin::get(&endpoint, "/v1/status").unwrap();
        assert_eq!(status["named_alarms"][0]["kind"], "corrupt");
        assert_eq!(status["alarms"], json!([]), "released commands refuse another kind here");
        let metrics = page(&cluster, node, "/metrics");
        assert!(metrics.contains(r#"roadstead_alarm{alarm="corrupt"} 1"#), "{metrics}");
        assert!(metrics.contains(r#"roadstead_group_corrupt{group="1",member="3"} 1"#));
        let health = page(&cluster, node, "/health");
        assert_eq!(health.contains("ALARM CORRUPT"), node == 3, "{health}");
    }
    let endpoint = cluster.address(NodeId(3)).to_string();
    let (path, group) = ("/v3/maintenance/alarm", "roadstead-group: 1\r\n");
    let listed = admin::send_with(&endpoint, "POST", path, group, &json!({})).unwrap();
    assert_eq!(listed["alarms"], json!([{ "memberID": "3", "alarm": "CORRUPT" }]));

    repair(&mut cluster, 3).await;
    for node in 1..=3 {
        until_alarms(&cluster, node, &[]).await;
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn of_two_members_that_differ_the_operator_chooses() {
    let mut cluster = differing(2, &[2]).await;
    for (node, sum) in [(1, "5"), (2, "200")] {
        let alarms = until_alarms(&cluster, node, &[(node, false)]).await;
        assert!(alarms[0].reason.contains("no quorum agrees"), "{alarms:?}");
        assert!(page(&cluster, node, "/health").contains("ALARM CORRUPT"));
        assert_eq!(answer(cluster.group(NodeId(node), 1).await.query_stale("get").await), sum);
    }
    repair(&mut cluster, 2).await;
    for node in 1..=2 {
        until_alarms(&cluster, node, &[]).await;
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn of_three_members_that_differ_the_operator_chooses() {
    let mut cluster = differing(3, &[2, 3]).await;
    until_alarms(&cluster, 1, &[(1, false)]).await;
    until("node 1 to lead", || async {
        let leader = cluster.leader(1).await;
        let _ = cluster.node(leader).handle().lead(GROUP, NodeId(1)).await;
        (leader == NodeId(1)).then_some(())
    })
    .await;
    repair(&mut cluster, 2).await;
    until_group_failed(&cluster.group(NodeId(3), 1).await).await;
    repair(&mut cluster, 3).await;
    for node in 1..=3 {
        until_alarms(&cluster, node, &[]).await;
    }
    cluster.shutdown().await;
}

/// A database that says that its flush is late while the flag is set.
#[derive(Debug)]
struct Stalled(Arc<dyn Engine>, Arc<AtomicBool>);

impl Read for Stalled {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.0.get(space, key)
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        self.0.scan(space, range, visit)
    }

    fn scan_back(&self, of: Space, keys: Range<&[u8]>, to: Visit<'_>) -> Result<(), EngineError> {
        self.0.scan_back(of, keys, to)
    }
}

impl Engine for Stalled {
    fn commit(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        self.0.commit(batch, durability)
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.0.sync()
    }

    fn flush_wait(&self) -> Duration {
        Duration::from_secs(if self.1.load(Relaxed) { 45 } else { 5 })
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        self.0.snapshot()
    }
}

#[tokio::test]
async fn an_alarm_lasts_while_a_database_does_not_flush() {
    let (mut cluster, stalls) =
        (Cluster::prepare(1, &[1], HeaderPolicy::Auto), Arc::new(AtomicBool::new(true)));
    let flag = Arc::clone(&stalls);
    cluster.adjust(move |options| {
        let flag = Arc::clone(&flag);
        options.engines = Engines::wrapped(move |_, it| Arc::new(Stalled(it, Arc::clone(&flag))));
    });
    cluster.start_all().await;
    for (expected, gauge) in [(&[(1, false)][..], 1), (&[], 0)] {
        until_alarms(&cluster, 1, expected).await;
        let line = format!(r#"roadstead_alarm{{alarm="flush_stalled"}} {gauge}"#);
        assert!(page(&cluster, 1, "/metrics").contains(&line));
        assert_eq!(page(&cluster, 1, "/health").contains("ALARM FLUSH_STALLED"), gauge == 1);
        assert_eq!(page(&cluster, 1, "/v1/status").contains("not flushed for 45 s"), gauge == 1);
        stalls.store(false, Relaxed);
    }
    cluster.shutdown().await;
}
