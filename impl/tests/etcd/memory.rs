//! What the calls of one client leave to those of others.

use crate::protocols::on_both_protocols;
use crate::support::{Alone, connect, get_range};
use axum::body::Body as Text;
use roadstead::config::Protocol;
use roadstead_proto::etcdserverpb::{self as pb, kv_client::KvClient};
use std::future::poll_fn;
use tonic::{
    Status,
    body::Body,
    codegen::{Service, http},
    transport::Channel,
};

/// Bytes of a value, and how many there are: an answer with all of them has 32 MiB.
const VALUE: usize = 1 << 20;
const VALUES: usize = 32;
/// Answers of this size that the node has memory for.
const ANSWERS: usize = (1 << 30) / (VALUE * VALUES);

/// A `RangeRequest` from `k` to `l` as gRPC frames it.
const EVERYTHING: &[u8] = b"\0\0\0\0\x06\x0a\x01k\x12\x01l";

/// Asks for everything and reads nothing of the answer but its head.
async fn ask(channel: &mut Channel) -> Result<http::Response<Body>, Status> {
    let request = http::Request::post("/etcdserverpb.KV/Range")
        .header("content-type", "application/grpc")
        .body(Body::new(Text::from(EVERYTHING)))
        .unwrap();
    poll_fn(|context| channel.poll_ready(context)).await.unwrap();
    let answer = channel.call(request).await.unwrap();
    Status::from_header_map(answer.headers()).map_or(Ok(answer), Err)
}

/// Goal: a client with many answers that it does not read is refused further ones, and others get
/// theirs. Method: one connection asks until it is refused; another one then asks for as much.
async fn a_greedy_reader_leaves_room_for_others(protocol: Protocol) {
    let ours = Alone::start(protocol).await;
    let mut greedy = connect(ours.address).await;
    let mut kv = KvClient::new(connect(ours.address).await).max_decoding_message_size(usize::MAX);
    for n in 0..VALUES {
        let (key, value) = (format!("k{n}").into(), vec![b'v'; VALUE].into());
        kv.put(pb::PutRequest { key, value, ..Default::default() }).await.unwrap();
    }
    let mut unread = Vec::new();
    let refused = loop {
        match ask(&mut greedy).await {
            Ok(answer) => unread.push(answer),
            Err(refused) => break refused,
        }
        assert!(unread.len() <= ANSWERS, "nothing bounds the answers of one client");
    };
    assert_eq!(refused.message(), "etcdserver: too many requests");
    assert!(unread.len() >= ANSWERS / 4, "only {} answers", unread.len());
    let answer = kv.range(get_range("k", "l")).await.expect("others are served");
    assert_eq!(answer.get_ref().kvs.len(), VALUES);
    drop(unread);
    ours.shutdown().await;
}

on_both_protocols! {
    #[ignore = "long tier"]
    a_greedy_reader_leaves_room_for_others,
}
