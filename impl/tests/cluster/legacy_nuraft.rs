//! Group 0 beside a NuRaft server: captured requests of its leaders, and an imitated follower.

use crate::{
    answer,
    legacy_wire::{Hand, alone},
    nuraft_frames::captured,
    support::{Cluster, SNAPSHOT_ENTRIES, until, until_group_failed},
    write_until_done,
};
use roadstead::{
    api::types::GroupState,
    config::HeaderPolicy::{Auto, Extended, Legacy},
};
use roadstead_harness::admin;
use roadstead_spec::{
    Index, NodeId, Term,
    raft::{Message, Round},
    wire::{
        Header, LegacyRequest, Limits, Version,
        body::SnapshotResult,
        legacy::{
            LegacyError,
            translate::{Answer, Question, Standing},
        },
        next_frame,
    },
};
use std::sync::{Arc, Mutex};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};

/// Sends a captured request in the name of `src`; the node closes the connection.
async fn send_refused(cluster: &Cluster, number: u32, src: i32, to: u32) {
    let (captured, mut frame) = (captured(number), Vec::new());
    let (header, body) = LegacyRequest::decode(&captured).unwrap();
    let copy = |out: &mut Vec<u8>| {
        out.extend_from_slice(body);
        Ok(())
    };
    let header = LegacyRequest { src, dst: to as i32, ..header };
    header.encode::<LegacyError>(&mut frame, copy).unwrap();
    let mut hand = Hand::to(cluster.address(NodeId(to))).await;
    hand.send(&frame).await;
    assert_eq!(hand.answer().await, None, "frame {number} of {src}");
}

async fn assert_stopped(cluster: &Cluster, node: u32) {
    let group = cluster.group(NodeId(node), 0).await;
    until_group_failed(&group).await;
    let status = group.status().await.unwrap().unavailable.unwrap();
    let address = cluster.address(NodeId(node)).to_string();
    let ready = admin::text(&address, "/readyz").unwrap_err().to_string();
    for why in [status, ready] {
        assert!(why.contains("NuRaft") && why.contains("`header = \"extended\"`"), "{why}");
    }
}

#[tokio::test]
async fn a_nuraft_leader_stops_group_0_durably() {
    // An invitation, a configuration, a snapshot, a removal, a log pack, "out of log range".
    for number in [1, 3, 29, 35, 42, 60] {
        let (mut cluster, _) = alone(2).await;
        send_refused(&cluster, number, 1, 2).await;
        assert_stopped(&cluster, 2).await;
        cluster.stop_node(NodeId(2)).await;
        cluster.start_node(NodeId(2)).await;
        assert_stopped(&cluster, 2).await;
        for vote in [25, 27] {
            send_refused(&cluster, vote, 3, 2).await;
        }
        cluster.shutdown().await;
    }
}

/// Neither a client, nor an unknown node, nor somebody in the name of a connected Roadstead node.
#[tokio::test]
async fn only_a_peer_that_may_be_nuraft_stops_group_0() {
    let cluster = Cluster::start_with(2, &[0], Auto).await;
    cluster.leader(0).await;
    let group = cluster.group(NodeId(2), 0).await;
    write_until_done(&group, "add 1").await;
    for src in [0, 9, 1] {
        for number in [1, 3, 29] {
            send_refused(&cluster, number, src, 2).await;
        }
    }
    assert_eq!(group.status().await.unwrap().state, GroupState::Running);
    cluster.shutdown().await;
}

/// The advice works even if all Roadstead members have stopped, and the stop does not come back.
#[tokio::test]
async fn the_extended_header_ends_the_stop_and_keeps_the_data() {
    let mut cluster = Cluster::start_with(3, &[0], Legacy).await;
    let leader = cluster.leader(0).await;
    write_until_done(&cluster.group(leader, 0).await, "add 5").await;
    cluster.stop_node(NodeId(3)).await;
    for node in [1, 2] {
        send_refused(&cluster, 3, 3, node).await;
        assert_stopped(&cluster, node).await;
    }
    for header in [Extended, Auto] {
        for node in [1, 2].map(NodeId) {
            cluster.stop_node(node).await;
            cluster.set_header(node, header);
            cluster.start_node(node).await;
        }
        let leader = cluster.leader(0).await;
        assert_eq!(answer(cluster.group(leader, 0).await.query("get").await), "5");
    }
    cluster.shutdown().await;
}

/// A follower that, like NuRaft, refuses an append behind an entry that its snapshot covers.
#[derive(Default)]
struct Follower {
    snapshot: Index,
    last: Index,
    /// The end of the last append that it has accepted.
    accepted: Option<Index>,
}

impl Follower {
    fn answer(&mut self, header: &LegacyRequest, body: &[u8]) -> Answer {
        let (asker, term) = (header.src, Term(header.term));
        let standing = Standing { last: self.last, receives_snapshot: false };
        let response = match Question::read(header, body, Round(0), &Limits::default()).unwrap() {
            Question::Chunk { chunk, .. } => {
                let mut result = SnapshotResult::Continue;
                if chunk.done {
                    (self.snapshot, self.last) = (chunk.at.index, chunk.at.index);
                    result = SnapshotResult::Complete;
                }
                return Answer::chunk(asker, chunk.sequence, chunk.sequence + 1, result, standing);
            }
            Question::Message { message: Message::AppendEntries { slice, round, .. }, .. } => {
                let mut result = Err(Box::default());
                if (self.snapshot..=self.last).contains(&slice.prev.index) {
                    (self.last, self.accepted) = (self.last.max(slice.last), Some(slice.last));
                    result = Ok(slice.last);
                }
                Message::AppendEntriesResponse { term, result, round }
            }
            Question::Message { message: Message::PreVote { .. }, .. } => {
                Message::PreVoteResponse { term, granted: false }
            }
            Question::Message { .. } => Message::RequestVoteResponse { term, granted: false },
            _ => return Answer::ping(asker),
        };
        Answer::of(&response, asker, term, standing).unwrap()
    }
}

async fn follow(mut stream: TcpStream, id: NodeId, follower: Arc<Mutex<Follower>>) {
    let mut buffer = Vec::new();
    while stream.read_buf(&mut buffer).await.unwrap_or(0) > 0 {
        let mut out = Vec::new();
        while let Some(span) = next_frame(Version::Legacy, &buffer, &Limits::default()).unwrap() {
            let Header::LegacyRequest(header) = span.header else { panic!("a peer asks") };
            let answer = follower.lock().unwrap().answer(&header, &buffer[span.body.clone()]);
            answer.encode(id, Term(header.term), &mut out).unwrap();
            buffer.drain(..span.len());
        }
        if stream.write_all(&out).await.is_err() {
            return;
        }
    }
}

#[tokio::test]
async fn a_nuraft_follower_gets_entries_after_a_snapshot() {
    let mut cluster = Cluster::start_with(3, &[0], Legacy).await;
    let leader = cluster.leader(0).await;
    let away = cluster.running().into_iter().find(|node| *node != leader).unwrap();
    cluster.stop_node(away).await;
    let group = cluster.group(leader, 0).await;
    let last = Index(group.status().await.unwrap().last);
    for _ in 0..SNAPSHOT_ENTRIES * 2 {
        write_until_done(&group, "add 1").await;
    }
    group.snapshot().await.unwrap();
    until("the leader to compact its log", || async {
        group.status().await.filter(|status| status.first > last.0 + 1)
    })
    .await;
    // The snapshot that is sent now ends behind the base of the leader's log.
    write_until_done(&group, "add 1").await;

    let follower = Arc::new(Mutex::new(Follower { last, ..Follower::default() }));
    let listener = TcpListener::bind(cluster.address(away)).await.unwrap();
    let shared = Arc::clone(&follower);
    let server = tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(follow(stream, away, Arc::clone(&shared)));
        }
    });
    let accepted = || follower.lock().unwrap().accepted;
    let at = until("an append behind the snapshot", || async { accepted() }).await;
    write_until_done(&group, "add 1").await;
    until("the next entry", || async { accepted().filter(|last| *last > at) }).await;
    server.abort();
    cluster.shutdown().await;
}
