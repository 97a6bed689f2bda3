//! What etcd accepts beside plain calls: compressed ones, the paths of its beta, and thousands that
//! wait on one connection.

use crate::support::{Alone, connect, get, get_range, pairs, put, until};
use axum::body::Body as Text;
use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use http_body_util::BodyExt;
use prost_reflect::prost::Message;
use roadstead::config::Protocol;
use roadstead_harness::{admin, embedded::DEADLINE};
use roadstead_proto::{
    etcdserverpb::{
        self as pb, kv_client::KvClient, lease_client::LeaseClient, watch_request::RequestUnion,
    },
    v3lockpb::{LockRequest, UnlockRequest, lock_client::LockClient},
};
use serde_json::json;
use std::{convert::Infallible, future::poll_fn, io::Write};
use tokio::{task::JoinSet, time::timeout};
use tonic::{
    Code, Status,
    body::Body,
    codegen::{Service, http, tokio_stream},
    transport::Channel,
};

const PUT: &str = "/etcdserverpb.KV/Put";
const WATCH: &str = "/etcdserverpb.Watch/Watch";

fn framed(flag: u8, message: &[u8]) -> Vec<u8> {
    [&[flag][..], &(message.len() as u32).to_be_bytes(), message].concat()
}

fn compressed(message: &impl Message) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(&message.encode_to_vec()).unwrap();
    framed(1, &encoder.finish().unwrap())
}

async fn send(channel: &Channel, head: http::request::Builder, body: Text) -> http::Response<Body> {
    let mut channel = channel.clone();
    poll_fn(|context| channel.poll_ready(context)).await.unwrap();
    channel.call(head.body(Body::new(body)).unwrap()).await.unwrap()
}

/// The body of the answer, unless the call is refused at once. The request comes in several pieces.
async fn call(channel: &Channel, path: &str, encoding: &str, body: &[u8]) -> Result<Body, Status> {
    let head = http::Request::post(path).header("content-type", "application/grpc");
    let (first, rest) = body.split_at(body.len().min(3));
    let pieces = [first, rest].map(|it| Ok::<_, Infallible>(Bytes::copy_from_slice(it)));
    let body = Text::from_stream(tokio_stream::iter(pieces));
    let answer = send(channel, head.header("grpc-encoding", encoding), body).await;
    Status::from_header_map(answer.headers()).map_or(Ok(answer.into_body()), Err)
}

/// The first messages of an answer.
async fn messages<T: Message + Default>(mut body: Body, count: usize) -> Vec<T> {
    let (mut bytes, mut messages) = (Vec::new(), Vec::new());
    while messages.len() < count {
        let length = bytes.get(1..5).map(|it: &[u8]| u32::from_be_bytes(it.try_into().unwrap()));
        match length.map(|it| 5 + it as usize).filter(|end| *end <= bytes.len()) {
            Some(end) => {
                messages.push(T::decode(&Vec::from_iter(bytes.drain(..end))[5..]).unwrap())
            }
            None => bytes.extend(body.frame().await.unwrap().unwrap().into_data().unwrap()),
        }
    }
    messages
}

fn watch(key: &str) -> pb::WatchRequest {
    let create = pb::WatchCreateRequest { key: key.to_owned().into(), ..Default::default() };
    pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
}

async fn grant(channel: &Channel, id: i64) {
    let request = pb::LeaseGrantRequest { id, ttl: 600 };
    LeaseClient::new(channel.clone()).lease_grant(request).await.unwrap();
}

/// Within a compressed call each message says itself whether it is compressed.
#[tokio::test]
async fn calls_and_streams_may_be_compressed() {
    let ours = Alone::start(Protocol::Raft).await;
    let channel = connect(ours.address).await;
    let mut kv = KvClient::new(channel.clone());
    for value in [String::new(), "v".repeat((64 << 10) - 7), "value".repeat(200_000)] {
        call(&channel, PUT, "gzip", &compressed(&put("k", &value))).await.unwrap();
        assert_eq!(pairs(kv.range(get("k")).await.unwrap().get_ref()), [("k".to_owned(), value)]);
    }

    let plain = framed(0, &watch("b").encode_to_vec());
    let watches = [compressed(&watch("a")), plain, compressed(&watch("c"))].concat();
    let answer = call(&channel, WATCH, "gzip", &watches).await.unwrap();
    let created = messages::<pb::WatchResponse>(answer, 3).await;
    assert!(created.iter().all(|it| it.created && !it.canceled), "{created:?}");

    grant(&channel, 7).await;
    let renewal = compressed(&pb::LeaseKeepAliveRequest { id: 7 });
    let answer = call(&channel, "/etcdserverpb.Lease/LeaseKeepAlive", "gzip", &renewal).await;
    assert_eq!(messages::<pb::LeaseKeepAliveResponse>(answer.unwrap(), 1).await[0].ttl, 600);
    ours.shutdown().await;
}

#[tokio::test]
async fn what_cannot_be_inflated_within_the_limit_is_refused_alone() {
    let ours = Alone::start(Protocol::Raft).await;
    let channel = connect(ours.address).await;
    let (good, large) = (compressed(&put("k", "v")), compressed(&put("k", &"v".repeat(3 << 20))));
    let mut damaged = good.clone();
    damaged[good.len() - 5] ^= 1; // in the checksum
    for (encoding, body, code, words) in [
        ("gzip", &large[..], Code::ResourceExhausted, "after decompression larger than max"),
        ("gzip", &[1, 0xff, 0, 0, 0], Code::ResourceExhausted, "message larger than max"),
        ("gzip", &damaged, Code::Internal, "failed to decompress"),
        ("gzip", &framed(1, b"no gzip"), Code::Internal, "failed to decompress"),
        ("gzip", &good[..good.len() - 1], Code::Internal, "middle of a gRPC message"),
        ("identity", &good, Code::Internal, "compressed-flag"),
        ("snappy", &good, Code::Unimplemented, "use gzip"),
    ] {
        let refused = call(&channel, PUT, encoding, body).await.unwrap_err();
        assert!(refused.code() == code && refused.message().contains(words), "{refused}");
    }
    assert_eq!(KvClient::new(channel).range(get("k")).await.unwrap().get_ref().count, 0);
    ours.shutdown().await;
}

/// `impl/tests/tls/access` checks who may use these paths.
#[tokio::test]
async fn the_gateway_answers_below_v3beta() {
    let ours = Alone::start(Protocol::Raft).await;
    let post = |path, body| admin::send(&ours.address.to_string(), "POST", path, &body);
    post("/v3beta/kv/put", json!({"key": "YQ==", "value": "Yg=="})).unwrap();
    for path in ["/v3/kv/range", "/v3beta/kv/range", "/v3beta/kv/range?a=b"] {
        assert_eq!(post(path, json!({"key": "YQ=="})).unwrap()["kvs"][0]["value"], "Yg==");
    }
    post("/v3beta/nothing", json!({})).unwrap_err();
    ours.shutdown().await;
}

/// Goal: calls that wait keep out no other call of their connection. Method: lease 1 holds many
/// locks, and lease 2 waits for each.
#[tokio::test]
#[ignore = "step slow-tests"]
async fn a_holder_unlocks_over_the_connection_of_its_waiters() {
    const LOCKS: i64 = 1100;
    let ours = Alone::start(Protocol::Raft).await;
    let channel = connect(ours.address).await;
    let lock_all = |lease| {
        JoinSet::from_iter((0..LOCKS).map(|name| {
            let mut locks = LockClient::new(channel.clone());
            let request = LockRequest { name: format!("l{name}").into(), lease };
            async move { locks.lock(request).await.unwrap().into_inner().key }
        }))
    };
    grant(&channel, 1).await;
    grant(&channel, 2).await;
    lock_all(1).join_all().await;
    let mut waiters = lock_all(2);
    let beside = KvClient::new(connect(ours.address).await);
    until("all to wait", || async {
        let keys = pb::RangeRequest { count_only: true, ..get_range("l", "m") };
        (beside.clone().range(keys).await.unwrap().get_ref().count == 2 * LOCKS).then_some(())
    })
    .await;

    LockClient::new(channel.clone()).unlock(UnlockRequest { key: "l7/1".into() }).await.unwrap();
    assert_eq!(waiters.join_next().await.unwrap().unwrap(), "l7/2");
    drop(waiters);
    ours.shutdown().await;
}

#[tokio::test]
#[ignore = "long tier"]
async fn calls_that_wait_are_bounded_by_memory_and_leave_room_for_others() {
    let ours = Alone::start(Protocol::Raft).await;
    let channel = connect(ours.address).await;
    let (request, mut open) = (framed(0, &watch("a").encode_to_vec()), Vec::new());
    let refused = loop {
        let opened = timeout(DEADLINE, call(&channel, WATCH, "identity", &request)).await;
        match opened.expect("memory runs out before streams do") {
            Ok(mut answer) => {
                // The client's h2 closes a connection with thousands of unread frames.
                answer.frame().await.unwrap().unwrap();
                open.push(answer);
            }
            Err(refused) => break refused,
        }
    };
    assert_eq!(refused.message(), "etcdserver: too many requests");
    assert!(open.len() > 17_000, "{}", open.len());
    KvClient::new(channel.clone()).put(put("b", "1")).await.unwrap();
    call(&connect(ours.address).await, WATCH, "identity", &request).await.unwrap();

    open.pop();
    until("room", || async { call(&channel, WATCH, "identity", &request).await.ok() }).await;
    drop(open);
    ours.shutdown().await;
}

#[tokio::test]
async fn requests_other_than_grpc_take_turns_on_their_connection() {
    let ours = Alone::start(Protocol::Raft).await;
    let channel = connect(ours.address).await;
    let watch = || {
        let channel = channel.clone();
        let body = Text::from(json!({"create_request": {"key": "YQ=="}}).to_string());
        async move { send(&channel, http::Request::post("/v3/watch"), body).await }
    };
    let mut open = JoinSet::from_iter((0..1024).map(|_| watch())).join_all().await;
    assert!(open.iter().all(|answer| answer.status() == 200));
    let one_more = tokio::spawn(watch());
    for _ in 0..10 {
        KvClient::new(channel.clone()).put(put("b", "1")).await.unwrap();
    }
    assert!(!one_more.is_finished());

    open.pop();
    assert_eq!(timeout(DEADLINE, one_more).await.unwrap().unwrap().status(), 200);
    drop(open);
    ours.shutdown().await;
}
