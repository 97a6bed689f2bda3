//! What closes an HTTP/2 connection and what does not, tested frame by frame.

use crate::support::{connect, get_range, put, until};
use prost_reflect::prost::Message;
use roadstead::{
    NodeId, NodeOptions,
    config::{Protocol, Timers},
};
use roadstead_harness::{
    embedded::{DEADLINE, Nodes},
    protocols,
};
use roadstead_proto::etcdserverpb::kv_client::KvClient;
use std::time::Duration;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWriteExt},
    net::{TcpSocket, TcpStream},
    time::{sleep, timeout},
};

const NODE: NodeId = NodeId(1);
const RANGE: &str = "/etcdserverpb.KV/Range";

// Source: RFC 9113 §6.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// Pings soon, and leaves a busy machine time to respond.
fn impatient() -> Timers {
    let (keepalive_interval, keepalive_timeout) =
        (Duration::from_millis(100), Duration::from_secs(2));
    Timers { keepalive_interval, keepalive_timeout, ..Timers::fast() }
}

/// The clients here never acknowledge a ping.
fn patient() -> Timers {
    Timers { keepalive_timeout: DEADLINE, ..Timers::fast() }
}

/// A node that stores this many values of 1 MiB.
async fn start(timers: Timers, values: usize) -> Nodes {
    let mut nodes = Nodes::new(1);
    let groups = vec![protocols::group(Protocol::Raft, 1, "kv", &[NODE])];
    nodes.launch(NodeOptions { timers, groups, ..nodes.options(NODE) }).await;
    let kv = KvClient::new(connect(nodes.address(NODE)).await);
    let small = [put("ready", "")];
    let large = (0..values).map(|it| put(&format!("k{it}"), &"v".repeat(1 << 20)));
    for request in large.chain(small) {
        until("a write", || async { kv.clone().put(request.clone()).await.ok() }).await;
    }
    nodes
}

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), payload].concat()
}

/// Source: RFC 7541, whose static table has the method, the scheme and the other fields' names.
fn open_call(stream: u32, path: &str) -> Vec<u8> {
    let length = u8::try_from(path.len()).unwrap();
    let fields = [&[0x83, 0x86, 4, length][..], path.as_bytes(), b"\x0f\x10\x10application/grpc"];
    frame(HEADERS, END_HEADERS, stream, &fields.concat())
}

/// The message of a call that reads all large values.
fn request(stream: u32, flags: u8) -> Vec<u8> {
    let message = get_range("k", "l").encode_to_vec();
    let length = u32::try_from(message.len()).unwrap().to_be_bytes();
    frame(DATA, flags, stream, &[&[0][..], &length, &message].concat())
}

/// With the largest windows, so that the client need not send anything while it reads.
async fn dial(nodes: &Nodes) -> TcpStream {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(64 << 10).unwrap();
    let mut stream = socket.connect(nodes.address(NODE)).await.unwrap();
    let opening = [
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
        frame(SETTINGS, 0, 0, &[0, 4, 0x7f, 0, 0, 0]),
        frame(WINDOW_UPDATE, 0, 0, &[0x7f, 0, 0, 0]),
    ];
    stream.write_all(&opening.concat()).await.unwrap();
    stream
}

/// The type, flags, stream and length of the next frame. The connection must stay open.
async fn next(from: &mut (impl AsyncRead + Unpin)) -> (u8, u8, u32, usize) {
    let mut head = [0; 9];
    timeout(DEADLINE, from.read_exact(&mut head)).await.unwrap().unwrap();
    let [high, middle, low, kind, flags, stream @ ..] = head;
    let mut payload = vec![0; u32::from_be_bytes([0, high, middle, low]) as usize];
    from.read_exact(&mut payload).await.unwrap();
    assert_ne!(kind, GOAWAY, "{}", String::from_utf8_lossy(&payload));
    (kind, flags, u32::from_be_bytes(stream), payload.len())
}

/// Sends `frames` and then a call, waits `pause` after each frame of its response, and returns the
/// response's size.
async fn call_after(client: &mut TcpStream, frames: Vec<u8>, pause: Duration) -> usize {
    const LAST: u32 = 1_000_001;
    let (mut from, mut to) = client.split();
    let input = [frames, open_call(LAST, RANGE), request(LAST, END_STREAM)].concat();
    let response = async {
        let mut bytes = 0;
        loop {
            match next(&mut from).await {
                (HEADERS, flags, LAST, _) if flags & END_STREAM != 0 => return bytes,
                (DATA, _, LAST, length) => bytes += length,
                _ => continue,
            }
            sleep(pause).await;
        }
    };
    let (sent, bytes) = tokio::join!(to.write_all(&input), response);
    sent.unwrap();
    bytes
}

fn streams(count: usize) -> impl Iterator<Item = u32> {
    (1..).step_by(2).take(count)
}

/// They arrive together, as after a pause of the node, and outnumber each of its limits on streams.
#[tokio::test]
#[ignore = "step slow-tests"]
async fn cancelled_calls_leave_the_connection_open() {
    let nodes = start(patient(), 0).await;
    let cancel = |it| frame(RST_STREAM, 0, it, &[0, 0, 0, 8]);
    let calls = streams(25_000).flat_map(|it| [open_call(it, RANGE), request(it, 0), cancel(it)]);
    let calls = calls.flatten().collect();
    assert!(call_after(&mut dial(&nodes).await, calls, Duration::ZERO).await > 0);
    nodes.shutdown().await;
}

#[tokio::test]
async fn messages_that_arrive_after_their_calls_were_refused_leave_the_connection_open() {
    const CALLS: usize = 2_000;
    let nodes = start(patient(), 0).await;
    let mut client = dial(&nodes).await;
    let calls = streams(CALLS).flat_map(|it| open_call(it, "/etcdserverpb.KV/Unknown"));
    let calls = Vec::from_iter(calls);
    let (mut from, mut to) = client.split();
    let refusals = async {
        for _ in 0..CALLS {
            while next(&mut from).await.0 != RST_STREAM {}
        }
    };
    tokio::join!(to.write_all(&calls), refusals).0.unwrap();
    let late = streams(CALLS).flat_map(|it| request(it, END_STREAM)).collect();
    assert!(call_after(&mut client, late, Duration::ZERO).await > 0);
    nodes.shutdown().await;
}

/// 256 frames, 15 ms apart, take nearly twice as long as the timers allow a silent client.
#[tokio::test]
async fn a_download_outlasts_the_keepalive_timers() {
    let nodes = start(impatient(), 4).await;
    let bytes = call_after(&mut dial(&nodes).await, Vec::new(), Duration::from_millis(15)).await;
    assert!(bytes > 4 << 20, "{bytes}");
    nodes.shutdown().await;
}

/// Each frame makes the node queue a reset. It must stop reading, and then close the connection
/// although it cannot send GOAWAY.
#[tokio::test]
async fn a_client_that_sends_and_never_reads_is_dropped() {
    const FRAMES: usize = 2_000_000; // more than the sockets hold
    let nodes = start(impatient(), 0).await;
    let mut client = dial(&nodes).await;
    client.write_all(&open_call(100_000_001, RANGE)).await.unwrap();
    let mut late = streams(FRAMES).map(|it| frame(DATA, END_STREAM, it, &[]));
    let flood = async {
        for _ in 0..FRAMES / 1000 {
            client.write_all(&Vec::from_iter(late.by_ref().take(1000).flatten())).await?;
        }
        std::io::Result::Ok(())
    };
    timeout(DEADLINE, flood)
        .await
        .expect("the node closes it")
        .expect_err("the node stops reading");
    nodes.shutdown().await;
}
