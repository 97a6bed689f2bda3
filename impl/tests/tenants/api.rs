//! A tenant is a whole etcd. `tests/etcd` compares its responses with those of a real one.

use crate::support::{Client, DOMAIN, Fixture, get, put};
use roadstead_harness::cluster::DEADLINE;
use roadstead_proto::etcdserverpb::{
    self as pb, lease_client::LeaseClient, maintenance_client::MaintenanceClient,
    watch_client::WatchClient, watch_request::RequestUnion,
};
use serde_json::{Value, json};
use tokio::time::timeout;
use tonic::{
    Code, Streaming,
    body::Body,
    codegen::{Body as _, Service, tokio_stream},
};

/// The node with the tenants' replicas, and one without.
const NEAR: u32 = 1;
const FAR: u32 = 2;

const OTHER_GROUP: &str = "[[group]]\nid = 3\nmembers = [1, 2]\nconsensus_protocol = \"raft\"";

/// Calls that show or change something, and need no arguments but these.
const ARGUMENTS: &str = r#"{"key": "YQ==", "name": "YQ==", "TTL": 60}"#;
const CALLS: [&str; 19] = [
    "kv/range",
    "kv/put",
    "kv/deleterange",
    "kv/compaction",
    "lease/grant",
    "lease/revoke",
    "lease/timetolive",
    "lease/leases",
    "lock/lock",
    "lock/unlock",
    "election/campaign",
    "election/leader",
    "cluster/member/list",
    "maintenance/status",
    "maintenance/alarm",
    "maintenance/hashkv",
    "maintenance/snapshot",
    "auth/user/list",
    "auth/disable",
];

#[tokio::test]
async fn a_tenant_is_a_whole_etcd_beside_other_groups() {
    let fixture = Fixture::with(2, OTHER_GROUP);
    let [a, b] = ["a", "b"].map(|name| fixture.create(name, "--members 1 --quota 1MiB"));
    an_error_has_no_body(&a).await;
    keys_and_sizes_are_its_own(&fixture, &a, &b).await;
    alarms_are_its_own(&fixture, &a, &b);
    members_lead_back_to_it(&fixture, &a);
    its_group_cannot_be_named(&fixture, &a);
    a_snapshot_restores_it_and_watches_list_again(&fixture, &a).await;
    streams_end_with_its_suspension(&fixture, &a).await;
    users_are_its_own(&fixture, &a, &b);
}

/// Unlike tonic, Go's client ignores a status in headers that do not end the stream.
async fn an_error_has_no_body(a: &Client) {
    let (mut channel, empty) = (a.channel(FAR), Body::new("\0".repeat(5)));
    let request = hyper::Request::post("/etcdserverpb.Lease/LeaseRevoke");
    let request = request.header("content-type", "application/grpc").body(empty).unwrap();
    std::future::poll_fn(|context| channel.poll_ready(context)).await.unwrap();
    let response = channel.call(request).await.unwrap();
    assert_eq!(response.headers()["grpc-status"], "5");
    assert!(response.body().is_end_stream());
}

async fn keys_and_sizes_are_its_own(fixture: &Fixture, a: &Client, b: &Client) {
    a.kv(FAR).put(put("/orders/1", &"a".repeat(50_000))).await.unwrap();
    let all = pb::RangeRequest { range_end: "\0".into(), ..get("\0") };
    assert_eq!(a.kv(NEAR).range(all.clone()).await.unwrap().get_ref().count, 1);
    assert_eq!(b.kv(FAR).range(all).await.unwrap().get_ref().count, 0);
    let operator = &fixture.operator();
    assert_eq!(operator.kv(FAR).range(get("/orders/1")).await.unwrap().get_ref().count, 0);

    let [near, far, other, default] = [(a, NEAR), (a, FAR), (b, FAR), (operator, FAR)]
        .map(|(client, node)| call(client, node, "maintenance/status", &json!({})));
    let id = |status: &Value| status["header"]["cluster_id"].clone();
    assert!(id(&near) == id(&far) && id(&far) != id(&other) && id(&far) != id(&default));
    let size = |status: &Value| status["dbSize"].as_str().unwrap().parse::<u64>().unwrap();
    assert!((50_000..55_000).contains(&size(&far)) && size(&other) < 5_000, "{far} {other}");
    assert_eq!(far["dbSizeQuota"], "1048576");
    let hash = |node| call(a, node, "maintenance/hashkv", &json!({}))["hash"].clone();
    assert_eq!(hash(NEAR), hash(FAR));

    a.kv(FAR).put(put("/orders/1", "small")).await.unwrap();
    call(a, FAR, "kv/compaction", &json!({"revision": 3}));
    call(a, FAR, "maintenance/defragment", &json!({}));
    assert!(size(&call(a, FAR, "maintenance/status", &json!({}))) < 5_000);
}

fn alarms_are_its_own(fixture: &Fixture, a: &Client, b: &Client) {
    let clients = [a, b, &fixture.operator()];
    let alarm = |action| json!({"action": action, "alarm": "NOSPACE", "memberID": 1});
    for raiser in [0, 2] {
        call(clients[raiser], FAR, "maintenance/alarm", &alarm("ACTIVATE"));
        for (index, client) in clients.iter().enumerate() {
            let is_listed = call(client, FAR, "maintenance/alarm", &json!({}))["alarms"].is_array();
            let is_unhealthy = client.http(FAR, "GET", "/health", "").0 != 200;
            assert_eq!([is_listed, is_unhealthy], [index == raiser; 2], "{raiser}, {index}");
        }
        call(clients[raiser], FAR, "maintenance/alarm", &alarm("DEACTIVATE"));
    }
}

fn members_lead_back_to_it(fixture: &Fixture, a: &Client) {
    let urls = |client: &Client| {
        call(client, FAR, "cluster/member/list", &json!({}))["members"][0]["clientURLs"].clone()
    };
    let endpoints = fixture.cluster.endpoints();
    assert_eq!(urls(a), json!([format!("https://{}", endpoints[0])]));
    let [near, far] = [0, 1].map(|node| endpoints[node].rsplit_once(':').unwrap().1);
    for (dialled, listed) in [(far, near), ("443", "443")] {
        let mut named = a.named("a");
        named.authority = Some(format!("a.{DOMAIN}:{dialled}"));
        assert_eq!(urls(&named), json!([format!("https://a.{DOMAIN}:{listed}")]));
    }
}

fn its_group_cannot_be_named(fixture: &Fixture, a: &Client) {
    let group =
        fixture.operator().json(NEAR, "/v1/tenants/a?usage=false")["tenant"]["group"].take();
    let (header, operator) =
        (format!("grpc-metadata-roadstead-group: {group}\r\n"), fixture.operator());
    for path in CALLS {
        for client in [a, &operator] {
            let error = refused(client, path, &header);
            assert!(error.contains("roadstead-group"), "{path}: {error}");
        }
    }
}

async fn a_snapshot_restores_it_and_watches_list_again(fixture: &Fixture, a: &Client) {
    let chunks = MaintenanceClient::new(a.channel(FAR)).snapshot(pb::SnapshotRequest {}).await;
    let (mut chunks, mut file) = (chunks.unwrap().into_inner(), Vec::new());
    while let Some(chunk) = chunks.message().await.unwrap() {
        file.extend_from_slice(&chunk.blob);
    }
    assert_eq!(file[16..20], 0xED0C_DAED_u32.to_le_bytes(), "not a bbolt file");
    std::fs::write(fixture.path("a.db"), file).unwrap();
    a.kv(FAR).put(put("/orders/1", "later")).await.unwrap();
    let watches = [watch(a, NEAR).await, watch(a, FAR).await];
    fixture.does("tenant restore a a.db --yes");
    for mut events in watches {
        let response = timeout(DEADLINE, events.message()).await.unwrap().unwrap().unwrap();
        assert!(response.canceled && response.compact_revision > 4, "{response:?}");
    }
    assert_eq!(a.kv(FAR).range(get("/orders/1")).await.unwrap().get_ref().kvs[0].value, "small");
}

async fn streams_end_with_its_suspension(fixture: &Fixture, a: &Client) {
    let (mut near, mut far, mut kv) = (watch(a, NEAR).await, watch(a, FAR).await, a.kv(FAR));
    let renewals = LeaseClient::new(a.channel(FAR)).lease_keep_alive(tokio_stream::pending()).await;
    let mut renewals = renewals.unwrap().into_inner();
    kv.range(get("a")).await.unwrap();
    fixture.does("tenant suspend a");
    let ends = async {
        [near.message().await.err(), far.message().await.err(), renewals.message().await.err()]
    };
    let read = kv.range(get("a")).await.err();
    for status in timeout(DEADLINE, ends).await.unwrap().into_iter().chain([read]) {
        let status = status.unwrap();
        assert_eq!(status.code(), Code::FailedPrecondition, "{status}");
        assert!(status.message().contains("suspended"), "{status}");
    }
    fixture.does("tenant resume a");
    kv.range(get("a")).await.unwrap();
}

/// All three stores get a root with the same password, in the same steps.
fn users_are_its_own(fixture: &Fixture, a: &Client, b: &Client) {
    let enable = |client| {
        let root = json!({"name": "root", "password": "secret", "user": "root", "role": "root"});
        assert!(call(client, FAR, "auth/user/list", &json!({}))["users"].is_null());
        for path in ["auth/user/add", "auth/role/add", "auth/user/grant", "auth/enable"] {
            call(client, FAR, path, &root);
        }
        let login = call(client, FAR, "auth/authenticate", &root);
        format!("authorization: {}\r\n", login["token"].as_str().unwrap())
    };
    let (guest, operator) = (&fixture.anonymous().named("a"), &fixture.operator());
    let unknown = refused(&guest.named("nobody"), "kv/range", "");
    assert_eq!(refused(guest, "kv/range", ""), unknown);
    let own = enable(a);
    for path in CALLS.into_iter().chain(["auth/authenticate"]) {
        assert_eq!(refused(guest, path, &own), unknown, "{path} without the certificate");
    }
    fixture.does("tenant set a --public");
    let [default, other] = [operator, b].map(enable);
    assert_eq!(guest.try_http(FAR, "POST", "/v3/kv/range", &own, ARGUMENTS).unwrap().0, 200);
    for (client, token) in [(guest, &default), (guest, &other), (operator, &own)] {
        assert_eq!(refused(client, "kv/range", token), "etcdserver: invalid auth token");
    }
    for path in CALLS.into_iter().chain(["maintenance/defragment", "kv/txn"]) {
        assert_eq!(refused(guest, path, ""), "etcdserver: user name is empty", "{path}");
    }
}

#[track_caller]
fn call(client: &Client, node: u32, path: &str, request: &Value) -> Value {
    let (status, body) = client.http(node, "POST", &format!("/v3/{path}"), &request.to_string());
    assert_eq!(status, 200, "{path}: {body}");
    serde_json::from_str(&body).unwrap()
}

/// The message of a call that must fail.
#[track_caller]
fn refused(client: &Client, path: &str, headers: &str) -> String {
    let response = client.try_http(FAR, "POST", &format!("/v3/{path}"), headers, ARGUMENTS);
    let (status, body) = response.unwrap();
    assert_ne!(status, 200, "{path}: {body}");
    serde_json::from_str::<Value>(&body).unwrap()["error"].as_str().unwrap().to_owned()
}

async fn watch(client: &Client, node: u32) -> Streaming<pb::WatchResponse> {
    let create = pb::WatchCreateRequest { key: "idle".into(), ..Default::default() };
    let create = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let events = WatchClient::new(client.channel(node)).watch(tokio_stream::once(create)).await;
    let mut events = events.unwrap().into_inner();
    assert!(events.message().await.unwrap().is_some_and(|it| it.created && !it.canceled));
    events
}
