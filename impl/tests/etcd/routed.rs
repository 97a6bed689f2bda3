//! Users and leases in several routed groups, some of them elsewhere, absent or sick.

use crate::{
    support::{Cluster, NODES, REQUEST_TIMEOUT, get, group, refusal, routes, until},
    users::{Client, INVALID, NOBODY, PASSWORD},
};
use roadstead::{
    NodeId,
    config::{EtcdConfig, Protocol},
    service::kv::{self, Asker, AuthRequest, AuthResponse, ImportRequest, ROOT},
};
use roadstead_proto::{
    etcdserverpb as pb,
    v3lockpb::{LockRequest, lock_client::LockClient},
};
use roadstead_shard::{Operation, Rejection, Response};
use roadstead_spec::{
    Index,
    raft::{Goal, NodeSet},
};
use std::time::Duration;
use tonic::Code;

const ONE: NodeId = NODES[0];
const PATIENT: Duration = Duration::from_secs(30);

/// Three nodes, with groups of the nodes of these numbers.
async fn start(timeout: Duration, groups: &[(i32, &[u32])], etcd: EtcdConfig) -> Cluster {
    let members = |ids: &[u32]| ids.iter().copied().map(NodeId).collect();
    let groups = groups.iter().map(|(id, ids)| (*id, members(ids))).collect();
    Cluster::laid_out(Protocol::Raft, timeout, groups, etcd).await
}

async fn restart(cluster: &mut Cluster, etcd: EtcdConfig) -> Client {
    cluster.roll_out(&NODES, etcd).await;
    cluster.settled(ONE).await;
    Client::at(cluster, ONE).await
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
async fn a_group_on_other_nodes_has_the_users_and_the_leases() {
    let cluster = start(PATIENT, &[(1, &[1]), (2, &[2, 3])], routes(1, &[("/b/", 2)])).await;
    let there = Client::at(&cluster, NODES[1]).await;
    there.put("/b/x").await.unwrap();
    Client::at(&cluster, ONE).await.turn_users_on().await;
    assert_eq!(refusal(there.put("/b/x").await), NOBODY);

    let ann = there.login("ann").await;
    for (id, ttl) in [(7, 2), (8, 600)] {
        ann.grant(id, ttl).await.unwrap();
    }
    ann.put_with("/b/7", 7).await.unwrap();
    ann.put_with("/b/8", 8).await.unwrap();
    assert_eq!(ann.renew(8).await.unwrap(), 600);
    until("the lease to end", || async { (count(&ann, "/b/7").await == 0).then_some(()) }).await;
    assert_eq!(count(&ann, "/b/8").await, 1);
    let far = ann.moved(&cluster, ONE).await;
    far.leases().lease_revoke(far.request(pb::LeaseRevokeRequest { id: 8 })).await.unwrap();
    assert_eq!(count(&ann, "/b/8").await, 0);
    cluster.shutdown().await;
}

/// Method: the default group stops at once, so group 2 has only what node 1 has handed over.
#[tokio::test]
async fn a_copy_of_the_users_serves_after_a_restart_without_the_default_group() {
    let mut cluster = start(PATIENT, &[(1, &[1]), (2, &[2, 3])], routes(1, &[("/b/", 2)])).await;
    let ann = Client::at(&cluster, ONE).await.turn_users_on().await.login("ann").await;
    cluster.stop_node(ONE).await;
    cluster.stop_node(NODES[1]).await;
    cluster.start_node(NODES[1]).await;
    let ann = ann.moved(&cluster, NODES[1]).await;
    until("a write", || async { ann.put("/b/x").await.ok() }).await;
    assert_eq!(refusal(Client { token: None, ..ann }.put("/b/x").await), NOBODY);
    cluster.shutdown().await;
}

#[tokio::test]
async fn a_group_without_a_quorum_keeps_nothing_from_the_others() {
    let groups: [(i32, &[u32]); 3] = [(1, &[1]), (2, &[1, 2]), (3, &[1])];
    let timeout = 2 * REQUEST_TIMEOUT;
    let mut cluster = start(timeout, &groups, routes(1, &[("/b/", 2), ("/c/", 3)])).await;
    let nobody = Client::at(&cluster, ONE).await;
    until("a write", || async { nobody.put("/b/x").await.ok() }).await;
    let root = nobody.turn_users_on().await;
    let ann = root.login("ann").await;
    root.grant(7, 600).await.unwrap();
    root.put_with("/b/x", 7).await.unwrap();
    cluster.stop_node(NODES[1]).await;

    let refused = refusal(root.delete_user("ann").await);
    assert!(refused.contains("not yet in group 2 (") && !refused.contains("group 3"), "{refused}");
    assert_eq!(refusal(ann.put("/c/x").await), INVALID);
    assert_eq!(root.renew(7).await.unwrap(), 600);
    root.put_with("/c/x", 7).await.unwrap();

    cluster.start_node(NODES[1]).await;
    let is_refused =
        || async { ann.put("/b/x").await.err().filter(|it| it.message().contains("token")) };
    until("group 2 to fetch the change", is_refused).await;
    cluster.shutdown().await;
}

#[tokio::test]
async fn nobody_adds_a_key_to_a_lease_whose_keys_elsewhere_are_not_his() {
    let cluster = start(PATIENT, &[(1, &[1]), (2, &[1])], routes(1, &[("/b/", 2)])).await;
    let root = Client::at(&cluster, ONE).await.turn_users_on().await;
    root.add_user("carl").await.unwrap();
    let name = "carl".to_owned();
    let permission = kv::Permission {
        access: kv::Access::ReadWrite,
        key: "carl".into(),
        range_end: Default::default(),
    };
    auth(&cluster, 1, AuthRequest::AddRole(name.clone())).await;
    auth(&cluster, 1, AuthRequest::GrantPermission { role: name.clone(), permission }).await;
    auth(&cluster, 1, AuthRequest::GrantRole { user: name.clone(), role: name }).await;
    let carl = root.login("carl").await;
    root.grant(7, 600).await.unwrap();
    root.grant(8, 600).await.unwrap();
    root.put_with("/b/lock", 7).await.unwrap();
    assert_eq!(carl.put_with("carl", 7).await.unwrap_err().code(), Code::PermissionDenied);
    carl.put_with("carl", 8).await.unwrap();
    cluster.shutdown().await;
}

/// Method: node 2 is down while users are turned on, and is then the only survivor.
#[tokio::test]
async fn a_default_group_that_has_lost_its_users_opens_no_other() {
    let groups: [(i32, &[u32]); 2] = [(1, &[1, 2]), (2, &[3])];
    let mut cluster = start(PATIENT, &groups, routes(1, &[("/b/", 2)])).await;
    let [_, two, three] = NODES;
    let nobody = Client::at(&cluster, three).await;
    until("a write", || async { nobody.put("/b/x").await.ok() }).await;
    // A default group that never had users would take over those of group 2.
    nobody.add_user("carl").await.unwrap();
    let learner = Goal { voters: NodeSet::of(ONE), learners: NodeSet::of(two) };
    cluster.node(ONE).handle().change_members(group(1), Index(0), &learner).await.unwrap();
    until("one voter", || async {
        (cluster.node(two).handle().group(group(1)).await?.is_settled()).then_some(())
    })
    .await;
    cluster.stop_node(two).await;
    Client::at(&cluster, ONE).await.turn_users_on().await;
    cluster.stop_node(ONE).await;
    cluster.start_node(two).await;
    let survivor = Client::at(&cluster, two).await;
    let mut watch = survivor.watch("a").await;
    until("the recovery", || async { cluster.node(two).handle().recover(group(1)).await.ok() })
        .await;
    // Its revisions are used again.
    assert!(watch.message().await.unwrap().unwrap().canceled);

    until("a write", || async { survivor.put("a").await.ok() }).await;
    assert!(refusal(survivor.add_user("bob").await).contains("with its own users"));
    assert_eq!(refusal(nobody.put("/b/x").await), NOBODY);
    cluster.shutdown().await;
}

#[tokio::test]
async fn calls_for_all_routed_groups_skip_one_that_was_deleted() {
    let cluster = start(PATIENT, &[(1, &[1]), (2, &[2])], routes(1, &[("/b/", 2)])).await;
    let root = Client::at(&cluster, ONE).await.turn_users_on().await;
    cluster.node(NODES[1]).handle().remove_group(group(2)).await.unwrap();
    root.add_user("bob").await.unwrap();

    let mut maintenance = pb::maintenance_client::MaintenanceClient::new(root.channel.clone());
    let action = pb::alarm_request::AlarmAction::Deactivate.into();
    let disarm = pb::AlarmRequest { action, member_id: 1, alarm: pb::AlarmType::Nospace.into() };
    maintenance.alarm(root.request(disarm)).await.unwrap();
    let mut snapshot = maintenance.snapshot(root.request(pb::SnapshotRequest {})).await.unwrap();
    while snapshot.get_mut().message().await.unwrap().is_some() {}
    cluster.shutdown().await;
}

#[tokio::test]
async fn an_absent_group_stops_no_lock_and_begins_closed() {
    let mut cluster = start(2 * REQUEST_TIMEOUT, &[(1, &[1])], routes(1, &[("/later/", 7)])).await;
    let client = Client::at(&cluster, ONE).await;
    until("a write", || async { client.put("a").await.ok() }).await;
    let lock = LockRequest { name: "job".into(), lease: 0 };
    LockClient::new(client.channel.clone()).lock(lock).await.unwrap();
    assert!(refusal(client.add_user("ann").await).contains("not yet in group 7 ("));

    cluster.stop_node(ONE).await;
    cluster.stop_node(NODES[1]).await;
    cluster.groups.push((7, vec![NODES[1]]));
    cluster.start_node(NODES[1]).await;
    let there = Client::at(&cluster, NODES[1]).await;
    let refused = refusal(there.put("/later/x").await);
    assert!(
        refused.contains("group 7 cannot serve requests until it has copied the users"),
        "{refused}"
    );
    let write = Operation::Write(kv::Request::Put(kv::PutRequest::new("/later/x", "")).encode());
    let refused = cluster.node(NODES[1]).handle().request(group(7), write, PATIENT).await;
    assert_eq!(refused, Response::Rejected(Rejection::NotLeader { leader: None }));
    cluster.start_node(ONE).await;
    until("a write", || async { there.put("/later/x").await.ok() }).await;
    cluster.shutdown().await;
}

/// Method: group 9 has the users of a backup, which are off and have the higher revision.
#[tokio::test]
async fn users_come_from_the_default_group_alone() {
    let mut cluster = start(PATIENT, &[(1, &[1]), (9, &[1])], routes(1, &[])).await;
    for number in 0..20 {
        auth(&cluster, 9, AuthRequest::AddRole(number.to_string())).await;
    }
    let foreign = auth(&cluster, 9, AuthRequest::Read { newer_than: 0 }).await.users;
    let root = Client::at(&cluster, ONE).await.turn_users_on().await;
    let nobody = restart(&mut cluster, routes(1, &[("/orders/", 9)])).await;
    let root = root.moved(&cluster, ONE).await;
    let both_are_guarded = async || {
        for key in ["/orders/1", "secret"] {
            assert_eq!(refusal(nobody.put(key).await), NOBODY, "{key}");
            root.put(key).await.unwrap();
        }
    };
    both_are_guarded().await;
    let import = ImportRequest { users: foreign, ..ImportRequest::default() };
    let newest = kv::Request::Export(kv::ExportRequest::default());
    let kv::Response::Export(page) = command(&cluster, 9, newest).await else { panic!() };
    let after = page.items.last().unwrap().0.clone();
    command(&cluster, 9, kv::Request::Import(ImportRequest { after, ..import })).await;
    both_are_guarded().await;

    // A new default group takes the users over, and does not turn them off.
    cluster.groups.push((5, vec![ONE]));
    cluster.abandoned = Some((1, ""));
    let nobody = restart(&mut cluster, routes(5, &[("/orders/", 9), ("/old/", 1)])).await;
    let root = root.moved(&cluster, ONE).await;
    for key in ["secret", "/orders/1", "/old/1"] {
        assert_eq!(refusal(nobody.put(key).await), NOBODY, "{key}");
    }
    root.auth().auth_disable(root.request(pb::AuthDisableRequest {})).await.unwrap();
    nobody.put("/old/1").await.unwrap();
    cluster.shutdown().await;
}

#[tokio::test]
async fn users_that_are_on_give_way_to_none_only_when_their_root_says_so() {
    let mut cluster = start(PATIENT, &[(1, &[1]), (9, &[1])], routes(1, &[])).await;
    old_users(&cluster, 9).await;
    let nobody = restart(&mut cluster, routes(1, &[("/orders/", 9)])).await;
    assert!(refusal(nobody.add_user("ann").await).contains("with its own users"));
    assert_eq!(refusal(nobody.put("/orders/1").await), NOBODY);

    let named = Client { group: Some("9"), ..nobody.clone() };
    let give_up =
        async |by: &Client| by.auth().auth_disable(by.request(pb::AuthDisableRequest {})).await;
    assert_eq!(refusal(give_up(&named).await), NOBODY);
    give_up(&named.login(ROOT).await).await.unwrap();
    nobody.put("/orders/1").await.unwrap();
    cluster.shutdown().await;
}

/// Method: a login at the member replaces a key that is due, which would end earlier tokens.
#[tokio::test]
async fn a_token_from_a_node_without_a_member_lasts() {
    for has_old_key in [false, true] {
        let cluster = start(PATIENT, &[(1, &[1])], routes(1, &[])).await;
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

/// Method: the default group and an unrouted one have users as a restore leaves them.
#[tokio::test]
#[ignore = "step slow-tests"]
async fn a_key_that_others_may_know_is_replaced_while_a_member_is_down() {
    let mut cluster = start(PATIENT, &[(1, &[1, 2, 3]), (9, &[1])], routes(1, &[])).await;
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
    let mut cluster = start(PATIENT, &[(1, &[1])], routes(1, &[])).await;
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
    let cluster = start(PATIENT, &[(1, &[1]), (9, &[1])], routes(1, &[])).await;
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
