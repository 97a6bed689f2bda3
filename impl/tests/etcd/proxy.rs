//! A node serves groups that it has no member of, through its peers.

use crate::{
    support::{Cluster, NODES, default_group, get, group, refusal, until},
    users::{Client, DENIED, NOBODY},
};
use roadstead::{NodeId, config::Protocol};
use roadstead_harness::embedded::DEADLINE;
use roadstead_proto::{
    etcdserverpb::{
        self as pb, cluster_client::ClusterClient, maintenance_client::MaintenanceClient,
    },
    v3lockpb::{LockRequest, UnlockRequest, lock_client::LockClient},
};
use roadstead_spec::{
    Index,
    raft::{Goal, NodeSet},
};
use tokio::time::timeout;
use tonic::{Code, Streaming};

const ONE: NodeId = NODES[0];
const TWO: NodeId = NODES[1];
const THREE: NodeId = NODES[2];

/// Group 1 is the default group.
async fn start(groups: &[(i32, &[NodeId])]) -> Cluster {
    let groups = groups.iter().map(|(id, members)| (*id, members.to_vec())).collect();
    Cluster::laid_out(Protocol::Raft, DEADLINE, groups, default_group(1)).await
}

pub(crate) async fn next_key(watch: &mut Streaming<pb::WatchResponse>) -> bytes::Bytes {
    let mut response = timeout(DEADLINE, watch.message()).await.unwrap().unwrap().unwrap();
    response.events.remove(0).kv.unwrap().key
}

#[tokio::test]
async fn a_node_without_members_serves_keys_watches_leases_and_locks() {
    let cluster = start(&[(1, &[TWO, THREE]), (9, &[TWO, THREE])]).await;
    let client = Client::at(&cluster, ONE).await;
    let named = Client { group: Some("9"), ..client.clone() };
    for (client, key) in [(&client, "a"), (&named, "c")] {
        until("a write", || async { client.put("first").await.ok() }).await;
        let mut watch = client.watch(key).await;
        client.grant(0, 600).await.unwrap();
        for version in 1..=20 {
            client.put(key).await.unwrap();
            let stale = pb::RangeRequest { serializable: true, ..get(key) };
            let read = client.kv().range(client.request(stale)).await.unwrap().into_inner();
            assert_eq!(read.kvs[0].version, version, "a client sees its own writes");
        }
        assert_eq!(next_key(&mut watch).await, key);
    }

    let mut locks = LockClient::new(client.channel.clone());
    let job = || LockRequest { name: "job".into(), lease: 0 };
    let key = locks.lock(job()).await.unwrap().into_inner().key;
    let mut waiter = locks.clone();
    let waiting = tokio::spawn(async move { waiter.lock(job()).await });
    let queue = pb::RangeRequest { range_end: "job0".into(), ..get("job/") };
    until("the second one to wait", || async {
        (client.kv().range(queue.clone()).await.ok()?.into_inner().count == 2).then_some(())
    })
    .await;
    assert!(!waiting.is_finished());
    locks.unlock(UnlockRequest { key }).await.unwrap();
    timeout(DEADLINE, waiting).await.unwrap().unwrap().unwrap();

    let status = MaintenanceClient::new(client.channel.clone()).status(pb::StatusRequest {}).await;
    assert!([2, 3].contains(&status.unwrap().into_inner().leader));
    let mut members = ClusterClient::new(client.channel.clone());
    let members = members.member_list(pb::MemberListRequest::default()).await.unwrap().into_inner();
    assert_eq!(Vec::from_iter(members.members.iter().map(|it| it.id)), [2, 3]);
    let absent = refusal(Client { group: Some("8"), ..client.clone() }.put("a").await);
    assert!(absent.starts_with("Unavailable") && absent.contains("group 8 is neither"), "{absent}");
    cluster.shutdown().await;
}

#[tokio::test]
async fn the_member_checks_the_client_and_not_the_node_that_passes_it_on() {
    let cluster = start(&[(1, &[TWO]), (2, &[THREE])]).await;
    for group in [None, Some("2")] {
        let nobody = Client { group, ..Client::at(&cluster, ONE).await };
        until("a write", || async { nobody.put("/a").await.ok() }).await;
        let mut unchecked = nobody.watch("/a").await;
        let root = nobody.turn_users_on().await;
        let ann = nobody.login("ann").await;
        assert_eq!(refusal(nobody.put("/a").await), NOBODY);
        assert_eq!(refusal(nobody.kv().range(nobody.request(get("/a"))).await), NOBODY);
        ann.put("/a").await.unwrap();
        assert_eq!(refusal(ann.put("secret").await), DENIED);
        root.put("secret").await.unwrap();
        assert_eq!(refusal(ann.kv().range(ann.request(get("secret"))).await), DENIED);
        let ended = timeout(DEADLINE, unchecked.message()).await.unwrap().unwrap().unwrap();
        assert!(ended.canceled && ended.events.is_empty(), "{ended:?}");
    }
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_client_goes_on_at_its_node_while_the_group_moves_away_and_back() {
    // A node that has left all its groups would turn clients away.
    let cluster = start(&[(1, &[ONE]), (2, &[ONE])]).await;
    let client = Client::at(&cluster, ONE).await;
    until("a write", || async { client.put("a").await.ok() }).await;
    for (from, to) in [(ONE, TWO), (TWO, ONE)] {
        let mut watch = client.watch("a").await;
        let handle = cluster.node(from).handle();
        let on = Index(handle.group(group(1)).await.unwrap().configuration.unwrap().index);
        let goal = Goal { voters: NodeSet::of(to), learners: NodeSet::new() };
        handle.change_members(group(1), on, &goal).await.unwrap();
        // On this code clients resume their watches.
        let ended = timeout(DEADLINE, watch.message()).await.unwrap().unwrap_err();
        assert_eq!(ended.code(), Code::Unavailable, "{ended:?}");
        until("the move", || async {
            let there = cluster.node(to).handle().group(group(1)).await?;
            (there.is_settled() && there.leader == Some(to.0)).then_some(())
        })
        .await;
        let mut watch = client.watch("a").await;
        client.put("a").await.unwrap();
        assert_eq!(next_key(&mut watch).await, "a");
        assert!(cluster.node(ONE).handle().internal().is_ready());
    }
    cluster.shutdown().await;
}
