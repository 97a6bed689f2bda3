//! What nodes do by themselves: compact history, and give back what it took. And the limit on a
//! deletion, with which a clean-up begins.

use crate::{
    protocols::{self, on_both_protocols},
    support::{Cluster, default_group, get, put, until},
};
use roadstead::{
    NodeId,
    config::{EtcdConfig, Protocol},
};
use roadstead_harness::{embedded::DEADLINE, usage::disk_usage};
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient, request_op::Request};
use std::time::{Duration, Instant};
use tonic::transport::Channel;

const MIB: u64 = 1 << 20;

/// Group 1 on all nodes.
async fn cluster(protocol: Protocol, history: Option<Duration>) -> Cluster {
    let (groups, etcd) =
        (vec![(1, protocols::nodes(protocol))], EtcdConfig { history, ..default_group(1) });
    let cluster = Cluster::laid_out(protocol, DEADLINE, groups, etcd).await;
    cluster.leader(1).await;
    cluster
}

/// Whether the member refuses to read revision 2.
async fn is_compacted(kv: &KvClient<Channel>) -> bool {
    let first = pb::RangeRequest { revision: 2, serializable: true, ..get("a") };
    kv.clone().range(first).await.is_err_and(|why| why.message().ends_with("has been compacted"))
}

fn delete_all() -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false }
}

/// Goal: no member leads for as long as history is kept, and it is compacted all the same.
#[tokio::test]
async fn history_is_compacted_while_leaders_change() {
    let cluster = cluster(Protocol::Raft, Some(Duration::from_secs(3))).await;
    let mut kv = cluster.kv(NodeId(1)).await;
    for value in ["1", "2"] {
        kv.put(put("a", value)).await.unwrap();
    }
    let (begun, mut turns) = (Instant::now(), tokio::time::interval(Duration::from_millis(500)));
    while !is_compacted(&kv).await {
        assert!(begun.elapsed() < DEADLINE, "nothing is compacted");
        turns.tick().await;
        let leader = cluster.leader(1).await;
        let next = NodeId(leader.0 % 3 + 1);
        // One that fails is followed by another.
        let _ = cluster.node(leader).handle().lead(crate::support::group(1), next).await;
    }
    cluster.shutdown().await;
}

/// Goal: the same for a node that never runs for that long.
#[tokio::test]
async fn history_is_compacted_while_the_node_restarts() {
    let (node, kept) = (NodeId(1), Duration::from_secs(2));
    let etcd = EtcdConfig { history: Some(kept), ..default_group(1) };
    let mut cluster =
        Cluster::laid_out(Protocol::Raft, DEADLINE, vec![(1, vec![node])], etcd).await;
    let begun = Instant::now();
    for value in ["1", "2"] {
        cluster.kv(node).await.put(put("a", value)).await.unwrap();
    }
    while !is_compacted(&cluster.kv(node).await).await {
        assert!(begun.elapsed() < DEADLINE, "nothing is compacted");
        cluster.stop_node(node).await;
        cluster.start_node(node).await;
        tokio::time::sleep(kept / 2).await; // the length of its life
    }
    assert!(begun.elapsed() >= kept);
    cluster.shutdown().await;
}

/// Goal: after a compaction that is not physical, and without a further request, the values leave
/// the state, the log and the journals of every member.
async fn folders_shrink_after_a_compaction(protocol: Protocol) {
    let cluster = cluster(protocol, None).await;
    let (mut kv, value) = (cluster.kv(NodeId(1)).await, "v".repeat(500 << 10));
    for key in 0..24 {
        kv.put(put(&format!("k{key}"), &value)).await.unwrap();
    }
    // A burst of writes bypasses the state database's journal, and reaches its files only with the
    // next flush.
    for node in cluster.ids() {
        for database in ["log", "state"] {
            let directory = cluster.data(node).join(database);
            let has_values = || async { (disk_usage(&directory) > 11 * MIB).then_some(()) };
            until(&format!("the values in {}", directory.display()), has_values).await;
        }
    }
    let revision =
        kv.delete_range(delete_all()).await.unwrap().into_inner().header.unwrap().revision;
    kv.compact(pb::CompactionRequest { revision, physical: false }).await.unwrap();
    for node in cluster.ids() {
        let folder = cluster.data(node);
        until("a small folder", || async { (disk_usage(&folder) < 5 * MIB).then_some(()) }).await;
    }
    kv.put(put("k", "again")).await.unwrap();
    cluster.shutdown().await;
}

/// Goal: the limit is that of the documents, also while a member has not connected.
async fn a_deletion_takes_as_many_keys_as_the_limit_says(protocol: Protocol) {
    let mut cluster = cluster(protocol, None).await;
    let (asked, away) = (NodeId(1), NodeId(2));
    let mut kv = cluster.kv(asked).await;
    for first in (0..100_000).step_by(125) {
        let op =
            |key| pb::RequestOp { request: Some(Request::RequestPut(put(&format!("k{key}"), ""))) };
        let success = (first..first + 125).map(op).collect();
        kv.txn(pb::TxnRequest { success, ..Default::default() }).await.unwrap();
    }
    for node in [away, asked] {
        cluster.stop_node(node).await;
    }
    cluster.start_node(asked).await;
    let kv = cluster.kv(asked).await;
    until("a read", || async { kv.clone().range(get("k0")).await.ok() }).await;
    let deleted = kv.clone().delete_range(delete_all()).await.unwrap();
    assert_eq!(deleted.into_inner().deleted, 100_000);
    cluster.shutdown().await;
}

on_both_protocols! {
    #[ignore = "long tier"]
    folders_shrink_after_a_compaction,
    #[ignore = "long tier"]
    a_deletion_takes_as_many_keys_as_the_limit_says,
}
