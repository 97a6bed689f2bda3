//! What a node tells a tenant's clients when its copies of the policy may be out of date.

use crate::support::{Client, Fixture, get, put, until};
use roadstead_harness::cluster::DEADLINE;
use roadstead_proto::etcdserverpb::{
    self as pb, watch_client::WatchClient, watch_request::RequestUnion,
};
use tokio::time::timeout;
use tonic::{Code, codegen::tokio_stream};

const STALE: &str = r#"{"key": "aw==", "serializable": true}"#;

fn read(client: &Client, node: u32) -> (u16, String) {
    client.http(node, "POST", "/v3/kv/range", STALE)
}

#[test]
fn a_cluster_that_may_wait_for_its_restore_denies_nobody() {
    let fixture = Fixture::start(1);
    let client = fixture.anonymous().named("acme");
    assert_eq!(read(&client, 1).0, 503);
    fixture.create("other", "");
    assert_eq!(read(&client, 1).0, 403);
    fixture.does("tenant delete other --purge --yes");
    assert_eq!(read(&client, 1).0, 403);
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn a_node_that_is_cut_off_serves_only_the_tenants_whose_quorum_it_is() {
    let mut f = Fixture::start(3);
    let (acme, local) = (f.create("acme", ""), f.create("local", "--members 3"));
    let (mut kv, stale) = (acme.kv(3), pb::RangeRequest { serializable: true, ..get("k") });
    kv.put(put("k", "v")).await.unwrap();
    kv.range(stale.clone()).await.unwrap();
    let create = pb::WatchCreateRequest { key: "k".into(), ..Default::default() };
    let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let events = WatchClient::new(acme.channel(3)).watch(tokio_stream::once(create)).await;
    let mut events = events.unwrap().into_inner();
    assert!(events.message().await.unwrap().unwrap().created);

    [1, 2].into_iter().for_each(|node| f.cluster.node(node).kill());
    let ended = timeout(DEADLINE, events.message()).await.unwrap().unwrap_err();
    assert_eq!(ended.code(), Code::Unavailable, "{ended}");
    assert_eq!(kv.range(stale).await.unwrap_err().code(), Code::Unavailable);
    for path in ["maintenance/status", "cluster/member/list"] {
        assert_eq!(acme.http(3, "POST", &format!("/v3/{path}"), "{}").0, 503, "{path}");
    }
    for stranger in ["typo", "acme", "local"] {
        assert_eq!(read(&f.anonymous().named(stranger), 3).0, 503, "{stranger}");
    }
    assert_eq!(read(&local, 3).0, 200);
}

#[test]
#[ignore = "step slow-tests"]
fn a_node_that_has_missed_a_change_decides_by_the_tenants_quorum() {
    let mut f = Fixture::start(3);
    let (acme, local) = (f.create("acme", ""), f.create("local", "--members 3"));
    until("node 3 serves", || (read(&acme, 3).0 == 200).then_some(()));
    f.does("tenant suspend local");
    let copy = f.cluster.node(3).data().join("catalog");
    let suspended = until("the saved copy", || {
        std::fs::read_to_string(&copy).ok().filter(|it| it.contains(r#""state":"suspended""#))
    });
    f.does("tenant resume local");
    f.cluster.node(3).kill();
    std::fs::write(&copy, suspended).unwrap();
    f.does("tenant cert revoke acme acme/client.pem");
    [1, 2].into_iter().for_each(|node| f.cluster.node(node).kill());

    f.cluster.node(3).start();
    until("node 3 runs", || f.operator().try_http(3, "GET", "/livez", "", "").ok());
    assert_eq!(read(&acme, 3).0, 503);
    assert_eq!(read(&local, 3).0, 200);
    f.cluster.node(1).start();
    until("the denial", || {
        let (status, text) = read(&acme, 3);
        assert_ne!(status, 200, "{text}");
        (status == 403).then_some(())
    });
}
