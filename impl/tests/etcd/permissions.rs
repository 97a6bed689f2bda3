//! What etcd refuses since 3.5.16, or never did and should: no comparison with it can show these.

use crate::{
    support::{Alone, Cluster, NODES, group, refusal, until},
    users::{Client, DENIED, HASHED, INVALID, NOBODY, PASSWORD},
};
use roadstead::{
    client::{self, ClientOptions, Outcome},
    config::Protocol,
    service::kv::{self, Asker, AuthError, KvError},
};
use roadstead_proto::{
    authpb::Permission,
    etcdserverpb::{
        self as pb, AlarmType, alarm_request::AlarmAction, cluster_client::ClusterClient,
        maintenance_client::MaintenanceClient,
    },
    v3electionpb::{LeaderRequest, election_client::ElectionClient},
};
use std::time::Duration;
use tokio::time::timeout;
use tonic::{Status, Streaming};

async fn next<T>(stream: &mut Streaming<T>) -> Result<T, Status> {
    let next = timeout(Duration::from_secs(30), stream.message()).await;
    next.expect("the stream says something").map(Option::unwrap)
}

#[tokio::test]
async fn no_wrong_or_empty_password_logs_in() {
    const FAILED: &str =
        "InvalidArgument etcdserver: authentication failed, invalid user ID or password";
    let node = Alone::start(Protocol::Raft).await;
    let root = Client::of(node.address).await.turn_users_on().await;
    let set = async |password: &str, hashed: &str| {
        let (name, password, hashed_password) = ("ann".into(), password.into(), hashed.into());
        let change = pb::AuthUserChangePasswordRequest { name, password, hashed_password };
        root.auth().user_change_password(root.request(change)).await
    };
    let refuses = async |passwords: &[&str]| {
        for password in passwords {
            assert_eq!(
                refusal(root.login_with("ann", password).await.map(drop)),
                FAILED,
                "{password:?}"
            );
        }
    };
    set("", "").await.unwrap();
    refuses(&["", "\0", PASSWORD]).await;
    set("", HASHED).await.unwrap();
    refuses(&["", HASHED, "new\0new"]).await;
    root.login("ann").await;

    let (longest, longer) = ("p".repeat(72), "p".repeat(73));
    assert!(refusal(set(&longer, "").await).contains("exceeds 72 bytes"));
    assert!(refusal(set("a\0b", "").await).contains("NUL byte"));
    assert!(refusal(set("", "!").await).starts_with("Unknown auth: "));
    assert!(refusal(set("", "bm8gaGFzaA==").await).contains("base64-encoded bcrypt hash"));
    set(&longest, HASHED).await.unwrap();
    refuses(&[&longer]).await;
    root.login_with("ann", &longest).await.unwrap();

    let add = pb::AuthUserAddRequest { name: "bob".into(), ..Default::default() };
    root.auth().user_add(root.request(add)).await.unwrap();
    assert_eq!(refusal(root.login_with("bob", "").await.map(drop)), FAILED);
    node.shutdown().await;
}

#[tokio::test]
async fn users_may_do_what_the_newest_etcd_lets_them() {
    let cluster = Cluster::start().await;
    let nobody = Client::at(&cluster, NODES[0]).await;
    let root = nobody.turn_users_on().await;
    root.add_user("guest").await.unwrap();
    let (ann, guest) = (nobody.login("ann").await, nobody.login("guest").await);
    ann.grant(7, 600).await.unwrap();
    guest.renew(7).await.expect("it has no keys yet");
    ann.put_with("/one", 7).await.unwrap();
    until("this member to have the key", || async { guest.renew(7).await.err() }).await;
    assert_eq!(refusal(guest.renew(7).await), DENIED);
    let list = |by: &Client| by.request(pb::LeaseLeasesRequest {});
    assert_eq!(refusal(guest.leases().lease_leases(list(&guest)).await), DENIED);
    assert_eq!(ann.renew(7).await.unwrap(), 600);
    ann.leases().lease_leases(list(&ann)).await.unwrap();

    let compact = pb::CompactionRequest { revision: 2, physical: false };
    assert_eq!(refusal(ann.kv().compact(ann.request(compact)).await), DENIED);
    // The state machine refuses it, too.
    let endpoints = vec![cluster.address(NODES[0]).to_string()];
    let native = client::Client::new(ClientOptions { endpoints, ..ClientOptions::default() });
    let command = kv::Request::Compact(kv::CompactRequest { revision: 2 });
    let command = command.encode_for(&Asker::Token(ann.token.clone().unwrap()));
    let outcome = native.group(group(1)).write(command).await;
    let Outcome::Committed { answer, .. } = outcome else { panic!("{outcome:?}") };
    assert_eq!(kv::decode::<kv::Answer>(&answer), Ok(Err(KvError::Auth(AuthError::Denied))));
    root.kv().compact(root.request(compact)).await.unwrap();

    let maintenance = || MaintenanceClient::new(nobody.channel.clone());
    for (by, is_served) in [(&nobody, false), (&guest, true)] {
        let mut members = ClusterClient::new(by.channel.clone());
        for answer in [
            members.member_list(by.request(pb::MemberListRequest::default())).await.map(drop),
            maintenance().status(by.request(pb::StatusRequest {})).await.map(drop),
            maintenance().alarm(by.request(pb::AlarmRequest::default())).await.map(drop),
        ] {
            if is_served { answer.unwrap() } else { assert_eq!(refusal(answer), NOBODY) }
        }
    }
    let (action, alarm) = (AlarmAction::Activate.into(), AlarmType::Nospace.into());
    let raise = guest.request(pb::AlarmRequest { action, member_id: 1, alarm });
    assert_eq!(refusal(maintenance().alarm(raise).await), DENIED);

    for (key, range_end) in [("", "\0"), ("b", "a"), ("a", "a")] {
        let perm = Some(Permission { perm_type: 0, key: key.into(), range_end: range_end.into() });
        let grant = root.request(pb::AuthRoleGrantPermissionRequest { name: "ann".into(), perm });
        let refused = refusal(root.auth().role_grant_permission(grant).await);
        assert_eq!(refused, "InvalidArgument etcdserver: invalid auth management");
    }
    let token = ann.token.as_ref().map(|token| format!("Bearer {token}"));
    Client { token, ..ann }.put("/one").await.unwrap();
    cluster.shutdown().await;
}

#[tokio::test]
async fn streams_end_with_their_permission_and_their_user() {
    let cluster = Cluster::start().await;
    let root = Client::at(&cluster, cluster.follower(1).await).await.turn_users_on().await;
    let ann = root.login("ann").await;
    let (mut watch, mut roots) = (ann.watch("/one").await, root.watch("/one").await);
    ann.put("/election/1").await.unwrap();
    let observe = ann.request(LeaderRequest { name: "/election".into() });
    let mut elections = ElectionClient::new(ann.channel.clone());
    let mut leaders = elections.observe(observe).await.unwrap().into_inner();
    next(&mut leaders).await.unwrap();

    root.add_user("bob").await.unwrap();
    root.put("/one").await.unwrap();
    assert_eq!(next(&mut watch).await.unwrap().events.len(), 1, "other changes leave it alone");
    let revoke = pb::AuthUserRevokeRoleRequest { name: "ann".into(), role: "ann".into() };
    root.auth().user_revoke_role(root.request(revoke)).await.unwrap();
    let last = next(&mut watch).await.unwrap();
    assert!(last.canceled && last.cancel_reason.contains("permission denied"), "{last:?}");
    assert_eq!(refusal(next(&mut leaders).await), DENIED);

    let grant = pb::AuthUserGrantRoleRequest { user: "ann".into(), role: "ann".into() };
    root.auth().user_grant_role(root.request(grant)).await.unwrap();
    let mut watch = ann.watch("/one").await;
    root.delete_user("ann").await.unwrap();
    root.put("/one").await.unwrap();
    assert_eq!(refusal(next(&mut watch).await), "Unavailable etcdserver: invalid auth token");
    assert_eq!(refusal(ann.renew(7).await), INVALID);
    let mut seen = 0;
    while seen < 2 {
        let events = next(&mut roots).await.unwrap().events;
        assert!(!events.is_empty(), "root's watch goes on");
        seen += events.len();
    }
    cluster.shutdown().await;
}

/// Method: the member starts alone, with a state in which users are off, and gets a watch.
#[tokio::test]
async fn a_member_that_missed_the_users_shows_nothing_written_after_them() {
    let mut cluster = Cluster::start().await;
    let late = cluster.follower(1).await;
    let others = Vec::from_iter(NODES.into_iter().filter(|node| *node != late));
    cluster.stop_node(late).await;
    let root = Client::at(&cluster, others[0]).await.turn_users_on().await;
    root.put("secret").await.unwrap();
    for node in &others {
        cluster.stop_node(*node).await;
    }
    cluster.start_node(late).await;
    let mut watch = Client::at(&cluster, late).await.watch("secret").await;
    cluster.start_node(others[0]).await;
    let last = next(&mut watch).await.unwrap();
    assert!(
        last.events.is_empty() && last.cancel_reason.contains("user name is empty"),
        "{last:?}"
    );
    cluster.shutdown().await;
}
