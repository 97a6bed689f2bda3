//! Nodes whose routes differ, and changes of routes over existing keys.

use crate::{
    protocols::{self, on_both_protocols},
    support::{Cluster, NODES, get, get_range, refusal, routes, until},
    users::Client,
};
use roadstead::{
    NodeId,
    config::{EtcdConfig, Protocol},
};
use roadstead_harness::{admin, embedded::DEADLINE};
use roadstead_proto::{
    etcdserverpb as pb,
    v3lockpb::{LockRequest, lock_client::LockClient},
};
use std::fs;

const ONE: NodeId = NODES[0];

fn routed() -> EtcdConfig {
    routes(1, &[("/a/", 2)])
}

/// Groups 1 and 2 on all nodes, each of which has served a key.
async fn start(protocol: Protocol, etcd: EtcdConfig, key: &str) -> Cluster {
    let groups = [1, 2].map(|id| (id, protocols::nodes(protocol))).into();
    let cluster = Cluster::laid_out(protocol, DEADLINE, groups, etcd).await;
    for node in cluster.ids() {
        write(&cluster, node, key).await;
    }
    cluster
}

async fn write(cluster: &Cluster, node: NodeId, key: &str) {
    let client = Client::at(cluster, node).await;
    until("a write", || async { client.put(key).await.ok() }).await;
}

async fn count(client: &Client, key: &str) -> i64 {
    let read = || async { client.kv().range(client.request(get(key))).await.ok() };
    until("a read", read).await.into_inner().count
}

/// The node never serves the key, and comes to give this reason in its response and its alarm.
async fn refuses(cluster: &Cluster, node: NodeId, key: &str, reason: &str) {
    let client = Client::at(cluster, node).await;
    until(reason, || async {
        let refused = refusal(client.kv().range(get(key)).await);
        let alarms = cluster.node(node).handle().alarms().await;
        let is_raised = alarms.iter().any(|it| it.kind == "routes" && it.reason.contains(reason));
        (is_raised && refused.starts_with("Unavailable") && refused.contains(reason)).then_some(())
    })
    .await;
}

async fn a_new_route_is_refused_until_all_nodes_have_it(protocol: Protocol) {
    let mut cluster = start(protocol, routes(1, &[]), "other").await;
    cluster.roll_out(&[ONE], routed()).await;
    refuses(&cluster, ONE, "/a/x", "routes them to group 1").await;
    let (client, address) = (Client::at(&cluster, ONE).await, cluster.address(ONE).to_string());
    let compare = vec![pb::Compare { key: "/a/x".into(), ..Default::default() }];
    let lock = LockRequest { name: "/a/lock".into(), lease: 0 };
    let stale = pb::RangeRequest { serializable: true, ..get_range("/a/", "/a0") };
    for refused in [
        refusal(client.put("/a/x").await),
        refusal(client.kv().range(stale).await),
        refusal(client.kv().txn(pb::TxnRequest { compare, ..Default::default() }).await),
        refusal(LockClient::new(client.channel.clone()).lock(lock).await),
        admin::text(&address, "/v1/route?range=2f612f78").unwrap_err().to_string(),
    ] {
        assert!(refused.contains("are refused"), "{refused}");
    }
    write(&cluster, ONE, "other").await;
    until("health", || async { admin::text(&address, "/health").ok() }).await;
    assert_eq!(count(&Client::at(&cluster, NODES[1]).await, "/a/x").await, 0);

    // A node that is down may come back with the old routes.
    cluster.stop_node(NODES[1]).await;
    let rest = cluster.ids().split_off(2);
    cluster.roll_out(&rest, routed()).await;
    refuses(&cluster, ONE, "/a/x", "node 2 has not confirmed").await;
    cluster.start_node(NODES[1]).await;
    for node in cluster.ids() {
        write(&cluster, node, "/a/x").await;
        cluster.settled(node).await;
    }
    assert_eq!(count(&Client { group: Some("2"), ..client }, "/a/x").await, 1);
    cluster.shutdown().await;
}

on_both_protocols! {
    a_new_route_is_refused_until_all_nodes_have_it,
}

#[tokio::test]
async fn a_route_hides_keys_only_with_consent() {
    let mut cluster = start(Protocol::Raft, routes(1, &[]), "/a/x").await;
    cluster.abandoned = Some((1, "/a/other"));
    cluster.roll_out(&NODES, routed()).await;
    refuses(&cluster, ONE, "/a/x", r#"abandon_keys = ["1:/a/"]"#).await;
    cluster.abandoned = Some((1, "/a/"));
    cluster.roll_out(&[NODES[2]], routed()).await;
    assert_eq!(count(&Client::at(&cluster, ONE).await, "/a/x").await, 0);
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_removed_route_takes_effect_when_its_keys_have_moved() {
    let mut cluster = start(Protocol::Raft, routed(), "/a/x").await;
    cluster.roll_out(&NODES, routes(1, &[])).await;
    refuses(&cluster, ONE, "/a/x", "keys that group 2 holds").await;
    let client = Client::at(&cluster, ONE).await;
    let [new, old] = ["1", "2"].map(|id| Client { group: Some(id), ..client.clone() });
    until("the copy", || async { new.put("/a/x").await.ok() }).await;
    let delete =
        || old.request(pb::DeleteRangeRequest { key: "/a/x".into(), ..Default::default() });
    until("the deletion", || async { old.kv().delete_range(delete()).await.ok() }).await;
    assert_eq!(count(&client, "/a/x").await, 1);
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_new_node_with_another_default_group_refuses_keys_leases_and_compaction() {
    let mut cluster = start(Protocol::Raft, routes(1, &[]), "x").await;
    fs::remove_file(cluster.data(ONE).join("routes.json")).unwrap();
    cluster.roll_out(&[ONE], routes(2, &[])).await;
    refuses(&cluster, ONE, "x", "routes them to group 1").await;
    let client = Client::at(&cluster, ONE).await;
    for refused in [
        refusal(client.grant(7, 60).await),
        refusal(client.add_user("ann").await),
        refusal(client.kv().compact(pb::CompactionRequest { revision: 1, physical: false }).await),
    ] {
        assert!(refused.contains("are refused"), "{refused}");
    }
    // Undoing it needs neither consent nor all nodes.
    cluster.stop_node(NODES[2]).await;
    cluster.roll_out(&[ONE], routes(1, &[])).await;
    assert_eq!(count(&Client::at(&cluster, ONE).await, "x").await, 1);
    cluster.shutdown().await;
}

/// Data directories of release 0.3 have no record of routes.
#[tokio::test]
async fn without_a_record_a_route_in_use_is_kept_and_an_unused_one_hides_nothing() {
    for is_used in [true, false] {
        let mut cluster = start(Protocol::Raft, routes(1, &[]), "/a/old").await;
        for node in NODES.into_iter().filter(|_| is_used) {
            let named = Client { group: Some("2"), ..Client::at(&cluster, node).await };
            until("a write", || async { named.put("/a/new").await.ok() }).await;
        }
        for node in NODES {
            cluster.stop_node(node).await;
            fs::remove_file(cluster.data(node).join("routes.json")).unwrap();
        }
        cluster.etcd = routed();
        cluster.start_node(ONE).await;
        cluster.start_node(NODES[1]).await;
        if is_used {
            assert_eq!(count(&Client::at(&cluster, ONE).await, "/a/new").await, 1);
        } else {
            cluster.start_node(NODES[2]).await;
            refuses(&cluster, ONE, "/a/old", "keys that group 1 holds").await;
        }
        cluster.shutdown().await;
    }
}

#[tokio::test]
async fn a_node_that_has_not_confirmed_its_routes_accepts_a_watch() {
    let mut cluster = start(Protocol::Raft, routes(1, &[]), "x").await;
    for node in NODES {
        cluster.stop_node(node).await;
    }
    fs::remove_file(cluster.data(ONE).join("routes.json")).unwrap();
    cluster.start_node(ONE).await;
    let mut watch = Client::at(&cluster, ONE).await.watch("y").await;
    cluster.start_node(NODES[1]).await;
    write(&cluster, ONE, "y").await;
    let response = tokio::time::timeout(DEADLINE, watch.message()).await.unwrap();
    assert!(!response.unwrap().unwrap().events.is_empty());
    cluster.shutdown().await;
}

/// Node 3 has served its own default group while the others were down.
#[tokio::test]
async fn split_keys_are_refused_on_both_sides_and_their_watches_end() {
    let [_, two, three] = NODES;
    let groups = vec![(1, vec![ONE]), (2, vec![three])];
    let mut cluster = Cluster::laid_out(Protocol::Raft, DEADLINE, groups, routes(1, &[])).await;
    for node in [two, three, ONE] {
        write(&cluster, node, "x").await;
        cluster.stop_node(node).await;
    }
    fs::remove_file(cluster.data(three).join("routes.json")).unwrap();
    cluster.etcd = routes(2, &[]);
    cluster.start_node(three).await;
    write(&cluster, three, "y").await;
    let mut watch = Client::at(&cluster, three).await.watch("x").await;
    cluster.etcd = routes(1, &[]);
    cluster.start_node(ONE).await;
    let ended = tokio::time::timeout(DEADLINE, watch.message()).await.unwrap();
    assert!(refusal(ended).contains("node 1 routes them to group 1"));
    let client = Client::at(&cluster, ONE).await;
    until("a refusal", || async { client.put("x").await.err() }).await;
    refuses(&cluster, ONE, "x", "node 3 routes them to group 2").await;
    cluster.shutdown().await;
}
