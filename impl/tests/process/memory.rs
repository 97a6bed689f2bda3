//! The memory figures of `docs/reference/limits.md`, on every interface. Each load asks for more
//! than its figure, and runs under a cap: a node whose resident memory grows beyond it is killed.

use crate::{
    admin,
    cluster::{Cluster, until},
    links::Proxy,
    meter::peak_mib,
    steps::edit,
    usage::Usage,
    writers::kv,
};
use axum::body::Body as Text;
use bytes::Bytes;
use http_body_util::BodyExt;
use prost_reflect::prost::Message;
use roadstead::{
    GroupId,
    client::{Client, ClientOptions, Consistency, KvClient, KvFailure, Rejected},
    service::kv::{self as service, DeleteRangeRequest, PutRequest, RangeRequest, SortOrder},
};
use roadstead_proto::{etcdserverpb as pb, v3electionpb::LeaderRequest};
use rustix::process::Signal;
use serde_json::json;
use sha2::{Digest, Sha256};
use std::{convert::Infallible, fs, future::poll_fn, time::Duration};
use tokio::task::JoinSet;
use tonic::{
    Status,
    body::Body,
    codegen::{
        Service, http,
        tokio_stream::{self, StreamExt},
    },
    transport::Channel,
};

const MIB: usize = 1 << 20;
/// What one connection gets of etcd's quota, in MiB.
const CONNECTION: u64 = 1_088 / 2;
const TIMEOUT: Duration = Duration::from_secs(300);
const RANGE: &str = "/etcdserverpb.KV/Range";
const TXN: &str = "/etcdserverpb.KV/Txn";
const WATCH: &str = "/etcdserverpb.Watch/Watch";
const BUSY: &str = "too many requests";

/// The resident MiB that a figure allows. The allocator rounds sizes up by a quarter at most, and the
/// block cache and compactions come on top.
const fn cap(mib: u64) -> u64 {
    mib + mib / 4 + 64
}

/// Node 1 has group 1 (kv) and group 2 (contract). Node 2 forwards.
struct Site(Cluster);

impl Site {
    /// With so many values of 1 MiB, from the key `k/000` on.
    async fn start(values: usize) -> Self {
        Self::within(None, values).await
    }

    /// The same, with `memory_bytes` in MiB.
    async fn within(budget: Option<usize>, values: usize) -> Self {
        let mut cluster = Cluster::new(&[], "[etcd]\ndefault_group = 1");
        let group =
            |id| format!("[[group]]\nid = {id}\nmembers = [1]\nconsensus_protocol = \"raft\"\n");
        let genesis = "chain_id = 1\nhard_fork = \"osaka\"\nbase_fee = 7\ntimestamp = 1000";
        let hash = hex::encode(Sha256::digest(genesis));
        let contract = "service = \"contract\"\ngenesis = \"genesis.toml\"";
        let groups = format!("{}{}{contract}\ngenesis_sha256 = \"{hash}\"\n", group(1), group(2));
        fs::write(cluster.node(1).folder.join("genesis.toml"), genesis).unwrap();
        for (node, groups) in cluster.nodes.iter_mut().zip([&*groups, "", ""]) {
            let timers = "request_timeout_ms = 300000\nread_timeout_ms = 300000\n\
                          keepalive_timeout_ms = 300000";
            edit(node, |text| text.replace("profile = \"fast\"", timers) + groups);
            // The figures count allocated bytes. How many freed pages are still resident depends on
            // the speed of the load.
            node.set("_RJEM_MALLOC_CONF", "dirty_decay_ms:0");
            if let Some(mib) = budget {
                node.set("ROADSTEAD_CONFIG_MEMORY_BYTES", (mib * MIB).to_string());
            }
            node.start();
        }
        // Otherwise the controller gives one of them to node 2.
        until("the pins", || cluster.command("group set 1..2 --pin").0.then_some(()));
        let site = Self(cluster);
        site.wait_until_serving();
        let kv = site.native();
        for n in 0..values {
            kv.put(PutRequest::new(key(n), vec![b'v'; MIB])).await.unwrap();
        }
        site
    }

    fn wait_until_serving(&self) {
        let read =
            || admin::send(self.0.endpoint(2), "POST", "/v3/kv/range", &json!({"key": "AA=="}));
        until("a forwarded read", || read().ok());
    }

    fn native(&self) -> KvClient {
        kv(&client(self.0.endpoint(1)), 1)
    }

    async fn connect(&self, node: u32) -> Channel {
        let endpoint = Channel::from_shared(format!("http://{}", self.0.endpoint(node))).unwrap();
        // Unread responses stay on the node, and hold up no other stream.
        let endpoint =
            endpoint.initial_stream_window_size(64 << 10).initial_connection_window_size(1 << 30);
        endpoint.connect().await.unwrap()
    }

    /// Runs a load during which each node may grow by `mib`.
    async fn capped<T>(&mut self, what: &str, mib: u64, load: impl AsyncFnOnce(&Self) -> T) -> T {
        let pids = [1, 2].map(|id| self.0.node(id).process().pid());
        let before = pids.map(|pid| {
            // Resets the peak. Source: proc_pid_clear_refs(5).
            fs::write(format!("/proc/{pid}/clear_refs"), "5").unwrap();
            Usage::of(pid).resident_bytes >> 20
        });
        let mut load = std::pin::pin!(load(self));
        loop {
            let done = tokio::time::timeout(Duration::from_millis(50), &mut load).await;
            let grown = [0, 1].map(|it| peak_mib(pids[it]).saturating_sub(before[it]));
            assert!(grown.iter().all(|it| *it <= cap(mib)), "{what}: {grown:?} MiB, not {mib}");
            if let Ok(done) = done {
                return done;
            }
        }
    }

    /// One request, whose response must contain `expected`.
    async fn expect(
        &mut self,
        node: u32,
        (path, body): (&'static str, Bytes),
        mib: u64,
        expected: &str,
    ) -> usize {
        let what = format!("{path} on node {node}");
        let load =
            async |site: &Self| read(post(site.connect(node).await, path, body.into()).await).await;
        let text = self.capped(&what, mib, load).await;
        assert!(text.contains(expected), "{what}: {text:.300}");
        text.len()
    }

    /// Sends requests at once over one connection, and reads only the heads of the responses.
    async fn flood(
        &self,
        node: u32,
        count: usize,
        (path, body): (&'static str, Bytes),
    ) -> Vec<http::Response<Body>> {
        let channel = self.connect(node).await;
        let calls = (0..count).map(|_| post(channel.clone(), path, body.clone().into()));
        JoinSet::from_iter(calls).join_all().await
    }
}

fn client(endpoint: &str) -> Client {
    Client::new(ClientOptions { timeout: TIMEOUT, ..ClientOptions::of([endpoint.to_owned()]) })
}

fn key(n: usize) -> Bytes {
    format!("k/{n:03}").into()
}

fn first(values: usize) -> pb::RangeRequest {
    pb::RangeRequest { key: key(0), range_end: key(values), ..Default::default() }
}

fn grpc(path: &'static str, message: &impl Message) -> (&'static str, Bytes) {
    let length = (message.encoded_len() as u32).to_be_bytes();
    (path, [&[0], &length[..], &message.encode_to_vec()].concat().into())
}

fn json_range(values: usize) -> (&'static str, Bytes) {
    use base64::prelude::{BASE64_STANDARD, Engine};
    let [key, end] = [0, values].map(|n| BASE64_STANDARD.encode(key(n)));
    ("/v3/kv/range", json!({"key": key, "range_end": end}).to_string().into())
}

fn graphql_range(values: usize) -> (&'static str, Bytes) {
    let query = format!("{{ range(limit: {values}) {{ value }} }}");
    ("/v1/groups/1/graphql", json!({ "query": query }).to_string().into())
}

fn rpc(method: &str, params: &serde_json::Value, calls: usize) -> (&'static str, Bytes) {
    let call = json!({"jsonrpc": "2.0", "id": 1, "method": method, "params": [params]});
    ("/v1/groups/2/eth", json!(vec![call; calls]).to_string().into())
}

fn txn(operations: impl IntoIterator<Item = pb::request_op::Request>) -> (&'static str, Bytes) {
    let success = operations.into_iter().map(|it| pb::RequestOp { request: Some(it) }).collect();
    grpc(TXN, &pb::TxnRequest { success, ..Default::default() })
}

fn watch(create: pb::WatchCreateRequest) -> (&'static str, Bytes) {
    let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
    grpc(WATCH, &pb::WatchRequest { request_union })
}

async fn post(channel: Channel, path: &'static str, body: Text) -> http::Response<Body> {
    try_post(channel, path, body).await.expect("the connection stays open")
}

async fn try_post(
    mut channel: Channel,
    path: &'static str,
    body: Text,
) -> Option<http::Response<Body>> {
    let kind = if path.contains("pb.") { "application/grpc" } else { "application/json" };
    let request = http::Request::post(path).header("content-type", kind).body(Body::new(body));
    poll_fn(|context| channel.poll_ready(context)).await.ok()?;
    channel.call(request.unwrap()).await.ok()
}

/// gRPC's error, or else the body.
async fn read(response: http::Response<Body>) -> String {
    match Status::from_header_map(response.headers()) {
        Some(status) => status.message().to_owned(),
        None => String::from_utf8_lossy(&response.collect().await.unwrap().to_bytes()).into_owned(),
    }
}

fn is_refused(response: &http::Response<Body>) -> bool {
    !response.status().is_success() || response.headers().contains_key("grpc-status")
}

#[tokio::test]
#[ignore = "long tier"]
async fn an_oversized_read_is_refused_without_being_built() {
    let mut site = Site::start(160).await;
    for node in [1, 2] {
        site.expect(node, json_range(160), 0, "too large").await;
    }
    site.expect(2, grpc(RANGE, &first(160)), 0, "narrow the range").await;
    let ranges = vec![pb::request_op::Request::RequestRange(first(160)); 4];
    site.expect(1, txn(ranges), 0, "too large").await;
    site.expect(1, graphql_range(100), 0, "too large").await;
    site.capped("native reads", 0, async |site| {
        let (kv, all) = (site.native(), RangeRequest::prefix("k"));
        let last = |limit| RangeRequest { limit, sort_order: SortOrder::Descend, ..all.clone() };
        for range in [all.clone(), last(150)] {
            let refused = kv.range(range, Consistency::Stale).await.map(drop).unwrap_err();
            assert!(
                matches!(
                    refused,
                    KvFailure::Refused(service::KvError::AnswerTooLarge)
                        | KvFailure::Rejected(Rejected::AnswerTooLarge { .. })
                ),
                "{refused}"
            );
        }
        assert_eq!(kv.range(last(1), Consistency::Stale).await.unwrap().kvs[0].key, key(159));
    })
    .await;
}

#[tokio::test]
#[ignore = "long tier"]
async fn an_answer_takes_at_most_three_times_its_size() {
    let mut site = Site::start(160).await;
    let stream = grpc("/etcdserverpb.KV/RangeStream", &first(160));
    assert!(site.expect(1, stream, 3 * 16, "k/159").await > 160 * MIB);
    site.expect(1, graphql_range(3), 64, "vvv").await;
    for node in [1, 2] {
        assert!(site.expect(node, json_range(45), 3 * 60, "kvs").await > 60 * MIB);
        site.expect(node, grpc(RANGE, &first(60)), 3 * 60, "k/059").await;
    }
    site.capped("a native read", 3 * 60, async |site| {
        let range = RangeRequest { limit: 60, ..RangeRequest::prefix("k") };
        assert_eq!(site.native().range(range, Consistency::Stale).await.unwrap().kvs.len(), 60);
    })
    .await;
    site.expect(1, grpc(RANGE, &first(160)), 3 * 160, "k/159").await;
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn a_request_of_tiny_items_is_refused_without_being_decoded() {
    let mut site = Site::start(0).await;
    let success = vec![pb::RequestOp::default(); 1_000_000];
    let request = grpc(TXN, &pb::TxnRequest { success, ..Default::default() });
    site.expect(1, request, 0, "too many operations").await;
    let objects = |count| format!(r#"{{"success":[{}0]}}"#, r#"{"":0},"#.repeat(count)).into();
    site.expect(1, ("/v3/kv/txn", objects(500_000)), 0, "too large").await;
    site.expect(1, ("/v1/groups/2/eth", objects(140_000)), 0, "too large").await;
    site.capped("a native transaction", 0, async |site| {
        let delete = service::RequestOp::DeleteRange(DeleteRangeRequest::key(""));
        let txn = service::TxnRequest { success: vec![delete; 1_000_000], ..Default::default() };
        let group = client(site.0.endpoint(1)).group(GroupId::new(1).unwrap());
        group.query(service::Request::Txn(txn).encode(), Consistency::Stale).await.unwrap();
    })
    .await;
}

#[tokio::test]
#[ignore = "long tier"]
async fn unread_answers_stay_within_their_quotas() {
    let leader = grpc("/v3electionpb.Election/Leader", &LeaderRequest { name: "k".into() });
    for (node, values, count, request) in [
        (1, 16, 64, grpc(RANGE, &first(16))),
        (2, 16, 64, grpc(RANGE, &first(16))),
        (1, 16, 64, json_range(16)),
        (1, 1, 1_000, leader),
    ] {
        let (mut site, what) = (Site::start(values).await, request.0);
        let load = async |site: &Site| site.flood(node, count, request).await;
        let unread = site.capped(what, CONNECTION + 3 * 16, load).await;
        assert!(unread.iter().any(is_refused) && !unread.iter().all(is_refused), "{what}");
    }
    let mut site = Site::start(3).await;
    site.capped("GraphQL", 256 / 2, async |site| site.flood(1, 200, graphql_range(3)).await).await;
}

#[tokio::test]
#[ignore = "long tier"]
async fn native_clients_that_do_not_read_stay_within_their_quota() {
    let mut site = Site::start(32).await;
    site.capped("native answers", 512 + 3 * 32, async |site| {
        let (proxy, mut clients) = (Proxy::before(site.0.endpoint(1)), Vec::new());
        for _ in 0..32 {
            let kv = kv(&client(&proxy.address), 1);
            kv.get("absent").await.unwrap();
            clients.push(kv);
        }
        proxy.answers.cut(true);
        let (mut unread, reader, all) =
            (JoinSet::new(), site.native(), || RangeRequest::prefix("k"));
        for kv in clients {
            unread.spawn(async move { kv.range(all(), Consistency::Stale).await });
            // Long reads run in order, so this paces them: none expires in the queue.
            let last = RangeRequest { limit: 1, sort_order: SortOrder::Descend, ..all() };
            reader.range(last, Consistency::Stale).await.unwrap();
        }
        let closed = "roadstead_connections_closed_total{reason=\"slow_reader\"}";
        assert!(admin::metric(site.0.endpoint(1), closed).unwrap() > 0.0);
    })
    .await;
}

#[tokio::test]
#[ignore = "long tier"]
async fn requests_that_never_end_stay_within_their_quotas() {
    let put = pb::PutRequest { value: vec![b' '; MIB].into(), ..Default::default() };
    let (path, bytes) = grpc("/etcdserverpb.KV/Put", &put);
    for (path, mib, expected) in [
        (path, CONNECTION, BUSY),
        ("/v3/kv/put", CONNECTION, BUSY),
        ("/v1/priority", 256, "try again"),
        ("/v1/groups/1/graphql", 256 / 2, "try again"),
        ("/v1/groups/2/eth", 256 / 2, "try again"),
    ] {
        let load = async |site: &Site| {
            let channel = site.connect(1).await;
            let mut calls = JoinSet::from_iter((0..1_000).map(|_| {
                let part = tokio_stream::once(Ok::<_, Infallible>(bytes.slice(..MIB - 1)));
                let body = Text::from_stream(part.chain(tokio_stream::pending()));
                try_post(channel.clone(), path, body)
            }));
            let refused = read(calls.join_next().await.unwrap().unwrap().unwrap()).await;
            assert!(refused.contains(expected), "{path}: {refused}");
            // After many refusals HTTP/2 closes the connection.
            for _ in mib + 1..1_000 {
                assert!(calls.join_next().await.unwrap().unwrap().as_ref().is_none_or(is_refused));
            }
        };
        Site::start(0).await.capped(path, mib, load).await;
    }
}

#[tokio::test]
#[ignore = "long tier"]
async fn answers_to_a_batch_of_writes_are_bounded() {
    use pb::request_op::Request::{RequestPut, RequestRange};
    let put = pb::PutRequest { key: "a".into(), ..Default::default() };
    let request = txn([RequestPut(put), RequestRange(first(16))]);
    let load = async |site: &Site| site.flood(1, 128, request).await;
    let unread = Site::start(16).await.capped("writes", CONNECTION + 256 + 3 * 16, load).await;
    assert!(!unread.iter().all(is_refused));
}

#[tokio::test]
#[ignore = "long tier"]
async fn watches_stay_within_their_quotas() {
    let mut site = Site::start(16).await;
    site.capped("many watches", 256 / 2, async |site| {
        let (_, create) = watch(pb::WatchCreateRequest {
            key: vec![b'w'; 16 << 10].into(),
            ..Default::default()
        });
        let creates = tokio_stream::iter(std::iter::repeat(Ok::<_, Infallible>(create)));
        let mut responses = post(site.connect(1).await, WATCH, Text::from_stream(creates)).await;
        let mut text = String::new();
        while !text.contains(BUSY) {
            let data = responses.frame().await.unwrap().unwrap().into_data().unwrap();
            text = String::from_utf8_lossy(&data).into_owned();
        }
    })
    .await;

    let all = DeleteRangeRequest { range_end: key(16), ..DeleteRangeRequest::key(key(0)) };
    let start_revision = site.native().delete(all).await.unwrap().revision;
    let request = watch(pb::WatchCreateRequest {
        key: key(0),
        range_end: key(16),
        start_revision,
        prev_kv: true,
        ..Default::default()
    });
    // Two caches, and one revision being read.
    site.capped("a large revision", CONNECTION + 2 * 16 + 3 * 16, async |site| {
        let unread = site.flood(1, 80, request.clone()).await;
        // This one reads the store after all of those. Then each of them gets its events, too.
        for streams in [site.flood(1, 1, request).await, unread] {
            let reads = streams.into_iter().map(|mut stream| async move {
                let mut bytes = 0;
                while bytes < 16 * MIB {
                    bytes += stream.frame().await.unwrap().unwrap().into_data().unwrap().len();
                }
            });
            JoinSet::from_iter(reads).join_all().await;
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "long tier"]
async fn json_rpc_answers_and_filters_stay_within_their_quotas() {
    let mut site = Site::start(0).await;
    // This code returns 24 KiB.
    let call = rpc("eth_call", &json!({"data": "0x6160005ff3"}), 1_000);
    site.expect(1, call, 64, "too large").await;
    site.capped("filters", 64 / 2, async |site| {
        let addresses = Vec::from_iter((0..1_000).map(|n| format!("{n:#042x}")));
        let (path, body) = rpc("eth_newFilter", &json!({ "address": addresses }), 10);
        let channel = site.connect(1).await;
        loop {
            let text = read(post(channel.clone(), path, body.clone().into()).await).await;
            if text.contains("error") {
                break assert!(text.contains("too many filters"), "{text}");
            }
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "long tier"]
async fn replication_and_storage_stay_within_memory_bytes() {
    let mut cluster = Cluster::new(&[1], "");
    for node in &mut cluster.nodes {
        node.set("ROADSTEAD_CONFIG_MEMORY_BYTES", (256 * MIB).to_string());
    }
    let mut site = Site(cluster.start_steady());
    site.0.node(3).process().signal(Signal::STOP);
    // Each writer's request comes on top.
    site.capped("writes beside a stalled member", 256 + 32, async |site| {
        let writers = (0..32).map(|n| {
            let kv = kv(&Client::new(ClientOptions::of(site.0.endpoints().drain(..2))), 1);
            async move {
                for _ in 0..20 {
                    let put =
                        || async { kv.put(PutRequest::new(key(n), vec![b'v'; MIB])).await.ok() };
                    roadstead_harness::embedded::until("a write", put).await;
                }
            }
        });
        JoinSet::from_iter(writers).join_all().await;
    })
    .await;
}

#[tokio::test]
#[ignore = "long tier"]
async fn all_clients_together_stay_within_half_of_memory_bytes() {
    use pb::request_op::Request::{RequestPut, RequestRange};
    let put = pb::PutRequest { key: "a".into(), ..Default::default() };
    let mut site = Site::within(Some(256), 64).await;
    // It can never fit, so the client must not be told to retry.
    site.expect(1, grpc(RANGE, &first(64)), 0, "too large").await;
    let requests = [grpc(RANGE, &first(8)), txn([RequestPut(put), RequestRange(first(8))])];
    site.capped("unread responses", 256 / 2 + 3 * 8, async |site| {
        let mut unread = Vec::new();
        for request in requests.iter().cycle().take(8) {
            unread.extend(site.flood(1, 32, request.clone()).await);
        }
        assert!(unread.iter().any(is_refused) && !unread.iter().all(is_refused));
        site.native().put(PutRequest::new("small", "write")).await.unwrap();
    })
    .await;
}
