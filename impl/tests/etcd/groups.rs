//! The users, token keys and leases of each group, also on other nodes and after a recovery.

use crate::{
    support::{Cluster, NODES, default_group, get, group, refusal, until},
    users::{Client, INVALID, NOBODY, PASSWORD},
};
use roadstead::{
    NodeId,
    config::Protocol,
    service::kv::{self, Asker, AuthRequest, AuthResponse, ROOT},
};
use roadstead_proto::etcdserverpb as pb;
use roadstead_shard::Operation;
use roadstead_spec::{
    Index,
    raft::{Goal, NodeSet},
};
use std::time::Duration;

const ONE: NodeId = NODES[0];
const PATIENT: Duration = Duration::from_secs(30);

/// Three nodes, with groups of the nodes of these numbers. Group 1 is the default group.
async fn start(groups: &[(i32, &[u32])]) -> Cluster {
    let members = |ids: &[u32]| ids.iter().copied().map(NodeId).collect();
    let groups = groups.iter().map(|(id, ids)| (*id, members(ids))).collect();
    Cluster::laid_out(Protocol::Raft, PATIENT, groups, default_group(1)).await
}

/// Gives a command to a group of node 1 as a program does that embeds it.
async fn command(cluster: &Cluster, id: i32, request: kv::Request) -> kv::Response {
    let write = Operation::Write(request.encode_for(&Asker::Node));
    let send = || async {
        cluster.node(ONE).handle().request(group(id), write.clone(), PATIENT).await.answer().ok()
    };
    kv::decode::<kv::Answer>(&until("a leader", send).await).unwrap().unwrap()
}

async fn auth(cluster: &Cluster, id: i32, request: AuthRequest) -> AuthResponse {
    match command(cluster, id, kv::Request::Auth(request)).await {
        kv::Response::Auth(answer) => answer,
        other => panic!("{other:?}"),
    }
}

/// Turns users on in one group with a key that others may know, as from a backup; root's token.
async fn old_users(cluster: &Cluster, id: i32) -> Option<String> {
    let root = (ROOT.into(), Some(bcrypt::hash(PASSWORD, 4).unwrap()), vec![ROOT.into()]);
    let users = roadstead_kv::restore::users(vec![root], vec![], 3, Some([id as u8; 32]));
    auth(cluster, id, AuthRequest::Install(users.unwrap())).await;
    Some(auth(cluster, id, AuthRequest::Login(ROOT.into())).await.login.unwrap().token)
}

async fn count(client: &Client, key: &str) -> i64 {
    client.kv().range(client.request(get(key))).await.unwrap().into_inner().count
}

#[tokio::test]
async fn each_group_has_its_own_users_and_leases() {
    let cluster = start(&[(1, &[1]), (2, &[1])]).await;
    let default = Client::at(&cluster, ONE).await;
    let named = Client { group: Some("2"), ..default.clone() };
    default.grant(7, 600).await.unwrap();
    let refused = refusal(named.put_with("a", 7).await);
    assert_eq!(refused, "NotFound etcdserver: requested lease not found");
    named.grant(7, 60).await.unwrap();
    assert_eq!((default.renew(7).await.unwrap(), named.renew(7).await.unwrap()), (600, 60));

    let root = default.turn_users_on().await;
    assert_eq!(refusal(default.put("a").await), NOBODY);
    named.put("a").await.unwrap();
    named.turn_users_on().await.put("a").await.unwrap();
    assert_eq!(refusal(Client { group: named.group, ..root }.put("a").await), INVALID);
    cluster.shutdown().await;
}

#[tokio::test]
async fn leases_of_a_group_on_other_nodes_expire_and_are_revoked() {
    let cluster = start(&[(1, &[1]), (2, &[2, 3])]).await;
    let far = Client { group: Some("2"), ..Client::at(&cluster, ONE).await };
    until("a write", || async { far.put("a").await.ok() }).await;
    for (key, id, ttl) in [("long", 8, 600), ("short", 7, 2)] {
        far.grant(id, ttl).await.unwrap();
        far.put_with(key, id).await.unwrap();
    }
    assert_eq!(far.renew(8).await.unwrap(), 600);
    let near = far.moved(&cluster, NODES[1]).await;
    until("the expiry", || async { (count(&near, "short").await == 0).then_some(()) }).await;
    assert_eq!(count(&near, "long").await, 1);
    far.leases().lease_revoke(far.request(pb::LeaseRevokeRequest { id: 8 })).await.unwrap();
    assert_eq!(count(&near, "long").await, 0);
    cluster.shutdown().await;
}

/// Method: node 2 misses a write, and is then the only survivor.
#[tokio::test]
async fn a_recovered_group_cancels_its_watches() {
    let (mut cluster, two) = (start(&[(1, &[1, 2])]).await, NODES[1]);
    let client = Client::at(&cluster, ONE).await;
    until("a write", || async { client.put("a").await.ok() }).await;
    let learner = Goal { voters: NodeSet::of(ONE), learners: NodeSet::of(two) };
    cluster.node(ONE).handle().change_members(group(1), Index(0), &learner).await.unwrap();
    until("one voter", || async {
        (cluster.node(two).handle().group(group(1)).await?.is_settled()).then_some(())
    })
    .await;
    cluster.stop_node(two).await;
    until("a write", || async { client.put("lost").await.ok() }).await;
    cluster.stop_node(ONE).await;
    cluster.start_node(two).await;
    let survivor = Client::at(&cluster, two).await;
    let mut watch = survivor.watch("b").await;
    until("the recovery", || async { cluster.node(two).handle().recover(group(1)).await.ok() })
        .await;
    assert!(watch.message().await.unwrap().unwrap().canceled);
    until("a write", || async { survivor.put("a").await.ok() }).await;
    cluster.shutdown().await;
}

/// Method: a login at the member replaces a key that is due, which would end earlier tokens.
#[tokio::test]
async fn a_token_from_a_node_without_a_member_lasts() {
    for has_old_key in [false, true] {
        let cluster = start(&[(1, &[1])]).await;
        let far = Client::at(&cluster, NODES[1]).await;
        let root = if has_old_key {
            old_users(&cluster, 1).await;
            far.login(ROOT).await
        } else {
            far.turn_users_on().await
        };
        Client::at(&cluster, ONE).await.login(ROOT).await;
        root.put("a").await.unwrap();
        cluster.shutdown().await;
    }
}

/// Method: the default group and another one have users as a restore leaves them.
#[tokio::test]
#[ignore = "step slow-tests"]
async fn a_key_that_others_may_know_is_replaced_while_a_member_is_down() {
    let mut cluster = start(&[(1, &[1, 2, 3]), (9, &[1])]).await;
    cluster.leader(1).await;
    command(&cluster, 9, kv::Request::Sweep).await;
    for node in NODES {
        cluster.stop_node(node).await;
    }
    for node in [ONE, NODES[1]] {
        cluster.start_node(node).await;
    }
    let nobody = Client::at(&cluster, ONE).await;
    let root = Client { token: old_users(&cluster, 1).await, ..nobody.clone() };
    let restored = Client { token: old_users(&cluster, 9).await, group: Some("9"), ..nobody };
    until("a new key", || async { restored.put("a").await.err() }).await;
    assert_eq!(refusal(restored.put("a").await), INVALID);
    restored.login(ROOT).await.put("a").await.unwrap();
    until("a new key", || async { root.put("a").await.err() }).await;
    assert_eq!(refusal(root.put("a").await), INVALID);
    let root = root.login(ROOT).await;
    root.add_user("bob").await.unwrap();
    root.put("a").await.expect("it is replaced once");
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_node_without_a_member_replaces_the_key_while_a_member_is_down() {
    let mut cluster = start(&[(1, &[1])]).await;
    let learner = Goal { voters: NodeSet::of(ONE), learners: NodeSet::of(NODES[2]) };
    Client::at(&cluster, ONE).await.put("a").await.unwrap();
    cluster.node(ONE).handle().change_members(group(1), Index(0), &learner).await.unwrap();
    for node in NODES {
        cluster.stop_node(node).await;
    }
    for node in [ONE, NODES[1]] {
        cluster.start_node(node).await;
    }
    let far = Client::at(&cluster, NODES[1]).await;
    let root = Client { token: old_users(&cluster, 1).await, ..far };
    root.login(ROOT).await;
    assert_eq!(refusal(root.put("a").await), INVALID);
    cluster.shutdown().await;
}

/// Method: no node's etcd API has a part in turning the users on.
#[tokio::test]
async fn a_new_group_is_strict_from_its_first_user_on() {
    let cluster = start(&[(1, &[1]), (9, &[1])]).await;
    command(&cluster, 9, kv::Request::Put(kv::PutRequest::new("a", ""))).await;
    let ann = ("ann".into(), None, vec![]);
    let users = roadstead_kv::restore::users(vec![ann], vec![], 1, Some([9; 32])).unwrap();
    let node = cluster.node(ONE).handle();
    let write = |request: kv::Request, asker| {
        node.request(group(9), Operation::Write(request.encode_for(&asker)), PATIENT)
    };
    let (_, sweep) = tokio::join!(
        biased;
        write(kv::Request::Auth(AuthRequest::Install(users)), Asker::Node),
        write(kv::Request::Sweep, Asker::Certificate("ann".into())),
    );
    let sweep: kv::Answer = kv::decode(&sweep.answer().unwrap()).unwrap();
    assert_eq!(sweep, Err(kv::KvError::Auth(kv::AuthError::Denied)));
    cluster.shutdown().await;
}
