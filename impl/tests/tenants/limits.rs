//! Limits on rates, connections, watches and memory.

use crate::support::{Fixture, get, put};
use roadstead_harness::cluster::DEADLINE;
use roadstead_proto::etcdserverpb::{
    self as pb, kv_client::KvClient, lease_client::LeaseClient, watch_client::WatchClient,
    watch_request::RequestUnion,
};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tonic::{
    Code, Request, Status, Streaming,
    codegen::tokio_stream::{self, StreamExt},
    transport::Channel,
};

const TOO_MANY: &str = "etcdserver: too many requests";

/// A series of node 1 by its name and one more label; 0 if it is absent.
fn metric(fixture: &Fixture, tenant: &str, name: &str, label: &str) -> f64 {
    let (status, text) = fixture.operator().http(1, "GET", "/metrics", "");
    assert_eq!(status, 200);
    let parts = [&format!("roadstead_tenant_{name}{{"), &format!("tenant=\"{tenant}\""), label];
    let line = text.lines().find(|line| parts.iter().all(|it| line.contains(it)));
    line.map_or(0.0, |it| it.rsplit_once(' ').unwrap().1.parse().unwrap())
}

/// Unlike `until`, it lets the test's connections run.
async fn eventually(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + DEADLINE;
    while !holds().await {
        assert!(Instant::now() < deadline, "timed out: {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

async fn read(channel: &Channel) -> Result<pb::RangeResponse, Status> {
    Ok(KvClient::new(channel.clone()).range(get("k")).await?.into_inner())
}

async fn grant(channel: &Channel) {
    let grant = pb::LeaseGrantRequest { id: 7, ttl: 600 };
    LeaseClient::new(channel.clone()).lease_grant(grant).await.unwrap();
}

async fn renew(channel: &Channel) {
    let renewal = tokio_stream::once(pb::LeaseKeepAliveRequest { id: 7 });
    let responses = LeaseClient::new(channel.clone()).lease_keep_alive(renewal).await.unwrap();
    assert_eq!(responses.into_inner().message().await.unwrap().unwrap().ttl, 600);
}

/// A stream with one watch from the first revision on, or why that was canceled.
async fn watch(channel: &Channel) -> Result<Streaming<pb::WatchResponse>, String> {
    let create =
        pb::WatchCreateRequest { key: "k".into(), start_revision: 1, ..Default::default() };
    let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let stream = WatchClient::new(channel.clone()).watch(tokio_stream::once(request)).await;
    let mut stream = stream.unwrap().into_inner();
    let created = stream.message().await.unwrap().unwrap();
    if created.canceled { Err(created.cancel_reason) } else { Ok(stream) }
}

#[tokio::test]
async fn the_rate_rejects_requests_but_no_renewal_watch_or_neighbour() {
    let fixture = Fixture::start(1);
    let (acme, other) = (fixture.create("acme", ""), fixture.create("other", "--rate 1"));
    let (channel, large) = (acme.channel(1), "v".repeat(1 << 20));
    grant(&channel).await;

    // One large request uses up ten seconds, on all connections.
    fixture.does("tenant set acme --rate 1");
    KvClient::new(channel.clone()).put(put("k", &large)).await.unwrap();
    let rejected = acme.kv(1).put(put("k", "lost")).await.unwrap_err();
    assert_eq!((rejected.code(), rejected.message()), (Code::ResourceExhausted, TOO_MANY));
    renew(&channel).await;
    assert!(acme.http(1, "POST", "/v3/lease/keepalive", r#"{"ID":7}"#).1.contains("600"));
    read(&other.channel(1)).await.unwrap();

    // A new rate forgives the debt. A large response causes the next.
    fixture.does("tenant set acme --rate 2");
    assert!(read(&channel).await.unwrap().kvs[0].value == large);
    let waiting = tokio::spawn(async move { watch(&channel).await });
    eventually("the watch waits", async || metric(&fixture, "acme", "delayed_total", "") > 1.0)
        .await;
    assert_eq!(acme.http(1, "POST", "/v3/kv/range", r#"{"key":"aw=="}"#).0, 429);
    fixture.does("tenant set acme --rate unlimited");
    let mut stream = waiting.await.unwrap().unwrap();
    assert_eq!(stream.message().await.unwrap().unwrap().events.len(), 1);

    assert_eq!(metric(&fixture, "acme", "rejected_total", "rate"), 2.0);
    let log = fixture.cluster.nodes[0].log();
    assert_eq!(log.matches("tenant set acme --rate N").count(), 1, "{log}");
}

#[tokio::test]
async fn a_transaction_that_costs_more_than_the_rate_allows_changes_nothing() {
    let fixture = Fixture::start(1);
    let mut kv = fixture.create("acme", "").kv(1);
    kv.put(put("large", &"v".repeat(1 << 20))).await.unwrap();
    let txn = |compares| {
        let compare = pb::Compare {
            key: "large".into(),
            result: pb::compare::CompareResult::NotEqual as i32,
            target: pb::compare::CompareTarget::Value as i32,
            target_union: Some(pb::compare::TargetUnion::Value("other".into())),
            ..Default::default()
        };
        let request = Some(pb::request_op::Request::RequestPut(put("k", "v")));
        let success = vec![pb::RequestOp { request }];
        pb::TxnRequest { compare: vec![compare; compares], success, failure: Vec::new() }
    };
    fixture.does("tenant set acme --rate 100");
    eventually("it is rejected in advance", async || {
        kv.txn(txn(128)).await.unwrap_err().message() == "etcdserver: request is too large"
    })
    .await;
    assert_eq!(kv.range(get("k")).await.unwrap().into_inner().count, 0);

    // Each comparison reads 1 MiB, so together they use up ten seconds.
    assert!(kv.txn(txn(90)).await.unwrap().into_inner().succeeded);
    assert_eq!(kv.range(get("k")).await.unwrap_err().message(), TOO_MANY);
}

#[tokio::test]
async fn connections_and_watches_count_until_they_close() {
    let fixture = Fixture::start(1);
    let acme = fixture.create("acme", "--connections 2 --watches 1");
    let [first, second, third] = [(); 3].map(|()| acme.channel(1));
    grant(&first).await;
    let stream = watch(&first).await.unwrap();
    assert!(watch(&second).await.unwrap_err().contains("too many watches"));
    drop(stream);
    eventually("a watch fits", async || watch(&second).await.is_ok()).await;

    renew(&third).await;
    assert!(read(&third).await.unwrap_err().message().contains("too many connections"));
    drop(second);
    eventually("a connection fits", async || read(&third).await.is_ok()).await;

    fixture.does("tenant set acme --connections 1");
    assert_eq!(read(&third).await.unwrap_err().code(), Code::ResourceExhausted);
    read(&first).await.unwrap();

    // The connection with the revoked certificate stays open.
    fixture.does("tenant cert issue acme --out next");
    fixture.does("tenant cert revoke acme acme/client.pem");
    read(&fixture.client("next").channel(1)).await.unwrap();
}

#[tokio::test]
async fn tenants_within_their_limits_leave_connections_for_another() {
    let fixture = Fixture::with(1, "[limits]\nmax_connections = 128");
    let tenants = ["one", "two", "three", "four", "five"].map(|name| fixture.create(name, ""));
    let mut held = Vec::new();
    for tenant in &tenants {
        let before = held.len();
        let rejection = loop {
            let channel = tenant.channel(1);
            match read(&channel).await {
                Ok(_) => held.push(channel),
                Err(why) => break why,
            }
        };
        assert!(rejection.message().contains("the tenant has too many connections"), "{rejection}");
        assert!((4..=48).contains(&(held.len() - before)), "{before} of {}", held.len());
    }
}

#[tokio::test]
async fn a_server_name_uses_the_allowance_only_with_a_valid_token() {
    let fixture = Fixture::start(1);
    let (root, guest) = (fixture.create("acme", "--public"), fixture.anonymous().named("acme"));
    let login = r#"{"name":"ann","password":"secret"}"#;
    for (path, body) in [
        ("user/add", r#"{"name":"root","options":{"no_password":true}}"#),
        ("user/add", login),
        ("user/grant", r#"{"user":"root","role":"root"}"#),
        ("enable", "{}"),
    ] {
        assert_eq!(root.http(1, "POST", &format!("/v3/auth/{path}"), body).0, 200, "{path}");
    }
    let before_login = metric(&fixture, "acme", "requests_total", "");
    let (_, response) = guest.http(1, "POST", "/v3/auth/authenticate", login);
    let response: serde_json::Value = serde_json::from_str(&response).unwrap();
    let token = response["token"].as_str().unwrap();

    let before = metric(&fixture, "acme", "requests_total", "");
    assert!(before > before_login, "a successful login counts, even on a new connection");
    for (token, charged) in [("", 0.0), (&token[..token.len() - 2], 0.0), (token, 1.0)] {
        let (mut kv, mut request) = (guest.kv(1), Request::new(get("k")));
        request.metadata_mut().insert("token", token.parse().unwrap());
        kv.range(request).await.unwrap_err(); // she has no role
        assert_eq!(metric(&fixture, "acme", "requests_total", "") - before, charged);
        let connections = || metric(&fixture, "acme", "usage", "connections");
        eventually("only hers counts", async || connections() == charged).await;
    }
}

/// Sends a transaction whose request never ends. It is charged for the size that it would have when
/// decoded, so the test needs little real memory.
async fn stall(channel: Channel, compares: usize) {
    let txn = pb::TxnRequest { compare: vec![Default::default(); compares], ..Default::default() };
    let request = Request::new(tokio_stream::once(txn).chain(tokio_stream::pending()));
    let mut grpc = tonic::client::Grpc::new(channel);
    let codec = tonic_prost::ProstCodec::<_, pb::TxnResponse>::default();
    grpc.ready().await.unwrap();
    let _ = grpc.client_streaming(request, "/etcdserverpb.KV/Txn".parse().unwrap(), codec).await;
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn all_connections_of_a_tenant_share_its_memory() {
    let fixture = Fixture::start(1);
    let [acme, other] = ["acme", "other"].map(|name| fixture.create(name, ""));
    grant(&acme.channel(1)).await;
    let (mut stalled, mut large) = (JoinSet::new(), 128);
    eventually("the share is full", async || {
        let channel = acme.channel(1);
        let is_full = read(&channel).await.is_err_and(|it| it.message() == TOO_MANY);
        for compares in std::iter::repeat_n(8_000, large).chain([0; 64]) {
            stalled.spawn(stall(channel.clone(), compares));
        }
        large = large * 2 / 3;
        is_full
    })
    .await;
    let held = || metric(&fixture, "acme", "memory_bytes", "") / f64::from(1 << 20);
    assert!((500.0..=544.0).contains(&held()), "{} MiB", held());
    assert!(metric(&fixture, "acme", "rejected_total", "memory") > 0.0);
    renew(&acme.channel(1)).await;
    assert!(acme.http(1, "POST", "/v3/lease/keepalive", r#"{"ID":7}"#).1.contains("600"));
    other.kv(1).put(put("k", &"v".repeat(1 << 20))).await.unwrap();
    drop(stalled);
    eventually("the memory is released", async || held() == 0.0).await;
}
