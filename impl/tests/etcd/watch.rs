//! Watches: the same session with a real etcd and with a node of ours, and what holds in a cluster.

use crate::{
    protocols::on_both_protocols,
    recorded,
    support::{Alone, Cluster, connect, put, refusal, with},
};
use roadstead::config::{EtcdConfig, Protocol};
use roadstead_proto::{
    etcdserverpb::{
        self as pb, kv_client::KvClient, watch_client::WatchClient,
        watch_create_request::FilterType, watch_request::RequestUnion,
    },
    mvccpb::Event,
};
use std::time::Duration;
use tokio::{sync::mpsc, time::timeout};
use tonic::{Streaming, codegen::tokio_stream::wrappers::ReceiverStream, transport::Channel};

const PATIENCE: Duration = Duration::from_secs(10);

/// A stream of watches, and a client that changes what they watch.
struct Session {
    kv: KvClient<Channel>,
    requests: mpsc::Sender<pb::WatchRequest>,
    responses: Streaming<pb::WatchResponse>,
    /// How far this server's revisions are ahead of the session's.
    shift: i64,
    /// What came, in which only what must be the same is left.
    lines: Vec<String>,
}

impl Session {
    async fn open(channel: Channel, first: pb::WatchCreateRequest) -> Self {
        let mut kv = KvClient::new(channel.clone());
        let (requests, outgoing) = mpsc::channel(64);
        let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
        let begin = kv.put(put("begin", "")).await.unwrap().into_inner();
        let shift = begin.header.unwrap().revision;
        // etcd answers a call with its first response, not before.
        let request_union = Some(RequestUnion::CreateRequest(first));
        requests.send(pb::WatchRequest { request_union }).await.unwrap();
        let responses = client.watch(ReceiverStream::new(outgoing)).await.unwrap().into_inner();
        let mut session = Self { kv, requests, responses, shift, lines: Vec::new() };
        session.note("the first").await;
        session
    }

    async fn send(&self, request: RequestUnion) {
        let request = pb::WatchRequest { request_union: Some(request) };
        self.requests.send(request).await.unwrap();
    }

    async fn next(&mut self) -> pb::WatchResponse {
        timeout(PATIENCE, self.responses.message())
            .await
            .unwrap_or_else(|_| panic!("no response behind {:#?}", self.lines))
            .unwrap()
            .expect("the stream goes on")
    }

    /// The next response as a line.
    async fn note(&mut self, what: &str) {
        let response = self.next().await;
        let events: Vec<String> = response.events.iter().map(|event| self.show(event)).collect();
        let revision = response.header.map(|header| header.revision).unwrap_or_default();
        self.lines.push(format!(
            "{what}: id {} created {} canceled {} compacted {} reason {:?} at {} {events:?}",
            response.watch_id,
            response.created,
            response.canceled,
            self.revision(response.compact_revision),
            response.cancel_reason,
            self.revision(revision),
        ));
    }

    /// So many events, however many responses they come in.
    async fn note_events(&mut self, what: &str, count: usize) {
        let mut events = Vec::new();
        while events.len() < count {
            events.extend(self.next().await.events);
        }
        for event in events {
            let line = format!("{what}: {}", self.show(&event));
            self.lines.push(line);
        }
    }

    async fn create(&mut self, what: &str, request: pb::WatchCreateRequest) {
        self.send(RequestUnion::CreateRequest(request)).await;
        self.note(what).await;
    }

    fn revision(&self, revision: i64) -> i64 {
        if revision > 0 { revision - self.shift } else { revision }
    }

    fn show(&self, event: &Event) -> String {
        let kv = |kv: &roadstead_proto::mvccpb::KeyValue| {
            format!(
                "{:?}={:?}({},{},{})",
                kv.key,
                kv.value,
                self.revision(kv.create_revision),
                self.revision(kv.mod_revision),
                kv.version
            )
        };
        let previous = event.prev_kv.as_ref().map(kv);
        format!("{:?} {:?} before {previous:?}", event.r#type(), event.kv.as_ref().map(kv))
    }
}

fn watch(key: &str, range_end: &str) -> pb::WatchCreateRequest {
    pb::WatchCreateRequest {
        key: key.to_owned().into(),
        range_end: range_end.to_owned().into(),
        ..Default::default()
    }
}

fn delete(key: &str, range_end: &str) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest {
        key: key.to_owned().into(),
        range_end: range_end.to_owned().into(),
        prev_kv: false,
    }
}

/// One session; what the server said.
pub(crate) async fn session(address: std::net::SocketAddr) -> Vec<String> {
    let channel = connect(address).await;
    let mut s = Session::open(channel, watch("a", "")).await;
    s.kv.put(put("a", "1")).await.unwrap();
    s.note("a put").await;
    s.kv.put(put("b", "1")).await.unwrap();
    s.kv.put(put("a", "2")).await.unwrap();
    s.note("another put").await;
    s.kv.delete_range(delete("a", "")).await.unwrap();
    s.note("a deletion").await;

    let past =
        pb::WatchCreateRequest { start_revision: s.shift + 1, prev_kv: true, ..watch("a", "c") };
    s.create("a range from the past on", past).await;
    s.note_events("the past", 4).await;
    let op = |key, value| pb::RequestOp {
        request: Some(pb::request_op::Request::RequestPut(put(key, value))),
    };
    let txn = pb::TxnRequest { success: vec![op("b", "2"), op("bb", "1")], ..Default::default() };
    s.kv.txn(txn).await.unwrap();
    s.note("a transaction").await;

    s.send(RequestUnion::CancelRequest(pb::WatchCancelRequest { watch_id: 1 })).await;
    s.note("canceled").await;
    let quiet = pb::WatchCreateRequest {
        filters: vec![FilterType::Noput as i32],
        watch_id: 7,
        ..watch("b", "\0")
    };
    s.create("deletions from a key on", quiet.clone()).await;
    s.create("an id that is taken", quiet).await;
    s.create("an empty range", watch("b", "a")).await;
    s.kv.put(put("c", "1")).await.unwrap();
    s.kv.delete_range(delete("b", "\0")).await.unwrap();
    s.note("deletions of one revision").await;

    let future = pb::WatchCreateRequest { start_revision: s.shift + 9, ..watch("d", "") };
    s.create("from the future on", future).await;
    s.kv.put(put("d", "too early")).await.unwrap();
    s.kv.put(put("d", "in time")).await.unwrap();
    s.note("the future").await;

    let compact = pb::CompactionRequest { revision: s.shift + 5, physical: false };
    s.kv.compact(compact).await.unwrap();
    let gone = pb::WatchCreateRequest { start_revision: s.shift + 2, ..watch("a", "") };
    s.create("from a compacted revision on", gone).await;
    s.note("it is compacted").await;
    let there =
        pb::WatchCreateRequest { start_revision: s.shift + 5, prev_kv: true, ..watch("b", "bc") };
    s.create("from the compact revision on", there).await;
    s.note_events("what is left", 4).await;
    s.lines
}

/// Goal: clients see what they would see with etcd.
async fn sessions_are_those_with_etcd(protocol: Protocol) {
    let ours = Alone::start(protocol).await;
    let found = session(ours.address).await;
    assert!(found.len() > 20, "{found:#?}");
    recorded::compare("watch", &found);
    ours.shutdown().await;
}

/// Goal: no gap, no repetition and no disorder, whoever leads and however slowly somebody reads.
/// Method: the leader is stopped twice under a writer; one watch begins in the middle and reads
/// only at the end.
async fn watches_see_each_change_once_and_in_order(protocol: Protocol) {
    const WRITES: usize = 600;
    let mut cluster = Cluster::of(protocol).await;
    let watcher = cluster.follower(1).await;
    let mut early = Session::open(cluster.channel(watcher).await, watch("k", "l")).await;
    let mut late = Session::open(cluster.channel(watcher).await, watch("k", "l")).await;
    let mut expected = Vec::new();
    for number in 0..WRITES {
        if number % 200 == 100 {
            let leader = cluster.leader(1).await;
            if leader != watcher {
                cluster.stop_node(leader).await;
                cluster.leader(1).await;
                cluster.start_node(leader).await;
            }
        }
        let key = format!("k{}", number % 7);
        let request = put(&key, &"x".repeat(number));
        let answer = cluster.kv(watcher).await.put(request).await.unwrap().into_inner();
        expected.push((key, answer.header.unwrap().revision));
    }
    for session in [&mut early, &mut late] {
        let mut seen = Vec::new();
        while seen.len() < expected.len() {
            for event in session.next().await.events {
                let kv = event.kv.unwrap();
                seen.push((String::from_utf8(kv.key.to_vec()).unwrap(), kv.mod_revision));
            }
        }
        assert_eq!(seen, expected);
    }
    cluster.shutdown().await;
}

/// Goal: a client that watches more than the node has memory for is refused, and others are served.
async fn a_greedy_watcher_leaves_room_for_others(protocol: Protocol) {
    let ours = Alone::start(protocol).await;
    let large = "k".repeat(60 << 10);
    let mut greedy = Session::open(connect(ours.address).await, watch(&large, "")).await;
    let mut served = 0;
    let refused = loop {
        greedy.send(RequestUnion::CreateRequest(watch(&large, ""))).await;
        let response = greedy.next().await;
        if response.canceled {
            break response.cancel_reason;
        }
        served += 1;
        assert!(served < 10_000, "nothing bounds the watches of one stream");
    };
    assert_eq!(refused, "etcdserver: too many requests");
    let mut modest = Session::open(connect(ours.address).await, watch("a", "")).await;
    modest.kv.put(put("a", "1")).await.unwrap();
    modest.note("served").await;
    let far = pb::WatchCreateRequest { start_revision: i64::MAX, ..watch("a", "") };
    modest.create("from the end of time", far).await;
    modest.kv.put(put("a", "2")).await.unwrap();
    modest.note("still served").await;
    // 2^63 on the wire.
    let wrapped = pb::WatchCreateRequest { start_revision: i64::MIN, ..watch("a", "") };
    modest.send(RequestUnion::CreateRequest(wrapped)).await;
    let refused = modest.next().await;
    assert!(refused.canceled && refused.cancel_reason.ends_with("compacted"), "{refused:?}");
    ours.shutdown().await;
}

/// Goal: a watcher that has not read for longer than memory reaches gets everything, in responses
/// that a client with gRPC's default limit takes.
async fn a_watcher_that_does_not_read_catches_up_in_small_responses(protocol: Protocol) {
    const WRITES: i64 = 200;
    let ours = Alone::start(protocol).await;
    let mut slow = Session::open(connect(ours.address).await, watch("k", "")).await;
    let (mut kv, value) = (KvClient::new(connect(ours.address).await), "x".repeat(100 << 10));
    for _ in 0..WRITES {
        kv.put(put("k", &value)).await.unwrap();
    }
    slow.send(RequestUnion::ProgressRequest(pb::WatchProgressRequest {})).await;
    let mut seen = slow.shift;
    while seen < slow.shift + WRITES {
        let events = slow.next().await.events;
        assert!(!events.is_empty(), "a progress notification has overtaken events");
        assert!(events.len() * value.len() < 4 << 20, "{} events at once", events.len());
        for event in events {
            seen += 1;
            assert_eq!(event.kv.unwrap().mod_revision, seen);
        }
    }
    let progress = slow.next().await;
    assert_eq!((progress.watch_id, progress.header.unwrap().revision), (-1, seen));
    ours.shutdown().await;
}

/// Goal: watches that resume together get each change once and in order, although they share what
/// is read; and one that comes after a compaction gets nothing of what the others have left.
async fn watches_that_resume_together_see_each_change_once(protocol: Protocol) {
    const WRITES: i64 = 40;
    let ours = Alone::start(protocol).await;
    let mut streams = Vec::new();
    let (mut kv, value) = (KvClient::new(connect(ours.address).await), "x".repeat(100 << 10));
    for _ in 0..WRITES {
        kv.put(put("k", &value)).await.unwrap();
    }
    let from = |start_revision, watch_id| pb::WatchCreateRequest {
        start_revision,
        watch_id,
        ..watch("k", "l")
    };
    // It does not read, and so keeps the scan alive.
    let _stuck = Session::open(connect(ours.address).await, from(2, 1)).await;
    for _ in 0..2 {
        streams.push(Session::open(connect(ours.address).await, watch("a", "")).await);
    }
    let starts = [2, 3, 9, 2, 30];
    for stream in &streams {
        for (start, id) in starts.into_iter().zip(1..) {
            stream.send(RequestUnion::CreateRequest(from(start, id))).await;
        }
    }
    for stream in &mut streams {
        let mut next = starts;
        while next != [WRITES + 2; 5] {
            let response = stream.next().await;
            for event in response.events {
                let next = &mut next[response.watch_id as usize - 1];
                assert_eq!(event.kv.unwrap().mod_revision, *next);
                *next += 1;
            }
        }
    }
    kv.compact(pb::CompactionRequest { revision: WRITES, physical: false }).await.unwrap();
    let mut late = Session::open(connect(ours.address).await, from(WRITES - 1, 1)).await;
    let refused = late.next().await;
    assert_eq!((refused.compact_revision, refused.events.len()), (WRITES, 0));
    ours.shutdown().await;
}

/// Goal: a quiet watch learns how far the store is, and one that starts later is not taken back.
async fn progress_is_notified_to_synced_watches_only(protocol: Protocol) {
    let progress = Some(Duration::from_millis(20));
    let ours = Alone::with(protocol, EtcdConfig { progress, ..EtcdConfig::default() }).await;
    let from = |start_revision| pb::WatchCreateRequest {
        start_revision,
        progress_notify: true,
        ..watch("a", "")
    };
    let mut session = Session::open(connect(ours.address).await, from(1_000)).await;
    session.create("from now on", from(0)).await;
    session.kv.put(put("b", "1")).await.unwrap();
    let mut notified = 0;
    while notified < 3 {
        let response = session.next().await;
        assert_eq!((response.watch_id, response.events.len()), (1, 0));
        notified += usize::from(response.header.unwrap().revision == session.shift + 1);
    }
    ours.shutdown().await;
}

/// Goal: a revision that is larger than a message comes in fragments, if the client takes them.
async fn a_large_revision_comes_in_fragments(protocol: Protocol) {
    let ours = Alone::start(protocol).await;
    let filters = vec![FilterType::Noput as i32];
    let request =
        pb::WatchCreateRequest { fragment: true, prev_kv: true, filters, ..watch("k", "l") };
    let mut session = Session::open(connect(ours.address).await, request).await;
    for key in ["k1", "k2", "k3"] {
        session.kv.put(put(key, &"x".repeat(1 << 20))).await.unwrap();
    }
    session.kv.delete_range(delete("k", "l")).await.unwrap();
    for goes_on in [true, true, false] {
        let response = session.next().await;
        assert_eq!((response.fragment, response.events.len()), (goes_on, 1));
    }
    ours.shutdown().await;
}

/// Goal: a client that requires a leader does not stay with a member that is cut off.
async fn a_stream_that_requires_a_leader_ends_without_one(protocol: Protocol) {
    let mut cluster = Cluster::of(protocol).await;
    let nodes = cluster.ids();
    let request_union = Some(RequestUnion::CreateRequest(watch("a", "")));
    let requests = tonic::codegen::tokio_stream::once(pb::WatchRequest { request_union });
    let mut client = WatchClient::new(cluster.channel(nodes[0]).await);
    let mut responses =
        client.watch(with("hasleader", "true", requests)).await.unwrap().into_inner();
    assert!(responses.message().await.unwrap().unwrap().created);
    for node in &nodes[1..] {
        cluster.stop_node(*node).await;
    }
    let ended = timeout(3 * PATIENCE, responses.message()).await.unwrap();
    assert_eq!(refusal(ended), "Unavailable etcdserver: no leader");
    cluster.shutdown().await;
}

/// Goal: a client that sends many small messages without waiting is slowed down, and not taken for
/// an attack. Method: each message is a frame of its own, as with gRPC for Go and C.
async fn thousands_of_watches_are_created_at_once(protocol: Protocol) {
    use tonic::codegen::tokio_stream::{StreamExt, iter};
    const WATCHES: i64 = 8_000;
    let ours = Alone::start(protocol).await;
    let requests = iter(0..WATCHES).then(|_| async {
        tokio::task::yield_now().await;
        pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(watch("a", ""))) }
    });
    let mut client = WatchClient::new(connect(ours.address).await);
    let mut responses = client.watch(requests).await.unwrap().into_inner();
    for id in 0..WATCHES {
        assert_eq!(responses.message().await.unwrap().unwrap().watch_id, id);
    }
    ours.shutdown().await;
}

on_both_protocols! {
    #[ignore = "step slow-tests"]
    watches_see_each_change_once_and_in_order,
    sessions_are_those_with_etcd,
    #[ignore = "step slow-tests"]
    a_greedy_watcher_leaves_room_for_others,
    a_watcher_that_does_not_read_catches_up_in_small_responses,
    watches_that_resume_together_see_each_change_once,
    progress_is_notified_to_synced_watches_only,
    a_large_revision_comes_in_fragments,
    a_stream_that_requires_a_leader_ends_without_one,
    #[ignore = "step slow-tests"]
    thousands_of_watches_are_created_at_once,
}
