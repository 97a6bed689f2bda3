//! Whatever is too large costs its request, and never a connection or a member; whatever one node
//! accepts, the others take.

use super::{answer, support, until_it_holds, write_until_done};
use crate::protocols::on_both_protocols;
use bytes::Bytes;
use roadstead::{
    client::{Client, ClientOptions, Consistency, Outcome, Rejected, Unknown},
    config::{Limits, Protocol},
};
use roadstead_shard::Response;
use roadstead_spec::{GroupId, NodeId, wire::ENTRY_BYTES_MAX};
use roadstead_tools::timing_target;
use support::{Cluster, until};

/// Bytes of one entry, or one answer, that every node takes from the others.
const MOST: usize = ENTRY_BYTES_MAX as usize;

/// A change of `max_entry_bytes` has reached one node, and its leader accepts an entry that this
/// node would refuse from a client.
async fn a_member_takes_what_its_leader_has_accepted(protocol: Protocol) {
    let mut cluster = Cluster::of(protocol, &[1]).await;
    let leader = cluster.leader(1).await;
    let small = cluster.running().into_iter().find(|node| *node != leader).unwrap();
    cluster.stop_node(small).await;
    cluster.set_limits(small, Limits { max_entry_bytes: 1 << 10, ..Limits::default() });
    cluster.start_node(small).await;
    let group = cluster.group(cluster.leader(1).await, 1).await;
    assert_eq!(answer(group.write(vec![b'x'; 1 << 20]).await), "add NUMBER");
    assert_eq!(write_until_done(&group, "add 7").await, "7");
    let behind = cluster.group(small, 1).await;
    until_it_holds("the member to have both entries", &behind, "7").await;
    let refused = behind.write(vec![b'x'; 1 << 20]).await;
    assert!(
        matches!(refused, Response::Rejected(_)),
        "of its own clients it takes less: {refused:?}"
    );
    cluster.shutdown().await;
}

/// The leader's answer to a forwarded write is large, then larger than any frame. Other writes on
/// the same link go on, and nobody waits for a deadline.
/// Raft only: a PBFT member answers its own clients, so no answer travels between nodes.
#[tokio::test]
async fn large_answers_to_forwarded_writes_cost_no_link() {
    let mut cluster = Cluster::prepare_of(Protocol::Raft, &[1]);
    // With fast timers, the follower may become the leader under load, and then forwards nothing.
    cluster.adjust(|options| options.timers = roadstead::config::Timers::default());
    cluster.start_all().await;
    let group = cluster.group(cluster.follower(1).await, 1).await;
    write_until_done(&group, "add 1").await;
    let large = group.write(format!("say {}", 20 << 20));
    let (said, sum) = tokio::join!(large, group.write("add 1"));
    assert_eq!((answer(said).len(), answer(sum).as_str()), (20 << 20, "2"));
    let begun = std::time::Instant::now();
    let (said, sum) = tokio::join!(group.write(format!("say {}", MOST + 1)), group.write("add 1"));
    assert_eq!(answer(sum), "3");
    let Response::Unknown { why } = said else { panic!("{said:?}") };
    assert!(why.contains("the write is committed"), "{why}");
    timing_target!(
        begun.elapsed() < roadstead::config::Timers::fast().request_timeout,
        "nobody waited for a deadline"
    );
    cluster.shutdown().await;
}

/// One native connection, shared by all: a request and answers beyond their bounds end alone.
async fn what_is_too_large_costs_a_client_its_request_only(protocol: Protocol) {
    let mut cluster = Cluster::prepare_of(protocol, &[1]);
    cluster.set_limits(NodeId(1), Limits { max_entry_bytes: 1 << 20, ..Limits::default() });
    cluster.start_all().await;
    cluster.leader(1).await;
    let id = GroupId::new(1).unwrap();
    let group = Client::new(ClientOptions::of([cluster.address(NodeId(1)).to_string()]))
        .group(id)
        .with_timeout(support::DEADLINE);
    let sum = |outcome| match outcome {
        Outcome::Committed { answer, .. } => answer,
        other => panic!("{other:?}"),
    };
    assert_eq!(sum(group.write("add 1").await), "1");
    let huge = Bytes::from(vec![b'x'; 30 << 20]);
    let (refused, added) = tokio::join!(group.write(huge), group.write("add 1"));
    assert_eq!(
        refused,
        Outcome::Rejected { reason: Rejected::TooLarge { group: id, limit: 1 << 20 } }
    );
    assert_eq!(sum(added), "2");

    let ask = |bytes: usize| group.query(format!("say {bytes}"), Consistency::Linearizable);
    assert_eq!(ask(20 << 20).await.map(|answer| answer.bytes.len()), Ok(20 << 20));
    let (refused, added) = tokio::join!(ask(MOST + 1), group.write("add 1"));
    assert_eq!(refused.err(), Some(Rejected::AnswerTooLarge { group: id, size: MOST as u64 + 1 }));
    assert_eq!(sum(added), "3");
    let unknown = group.write(format!("say {}", MOST + 1)).await;
    assert!(matches!(&unknown, Outcome::Unknown { why: Unknown::AnswerLost(_) }), "{unknown:?}");
    cluster.shutdown().await;
}

/// Every limit as small as the configuration allows, and a value that is far larger than any of
/// them.
async fn a_snapshot_passes_the_smallest_limits(protocol: Protocol) {
    let smallest = Limits {
        max_entry_bytes: 1 << 10,
        max_frame_bytes: 4 << 10,
        peer_queue_bytes: 128 << 10,
        snapshot_chunk_bytes: 4 << 10,
        snapshot_window_bytes: 16 << 10,
        group_write_bytes: 64 << 10,
        apply_queue_bytes: 1 << 20,
        ..Limits::default()
    };
    smallest.check().unwrap();
    let mut cluster = Cluster::prepare_of(protocol, &[1]);
    for node in crate::protocols::nodes(protocol) {
        cluster.set_limits(node, smallest);
        cluster.start_node(node).await;
    }
    let leader = cluster.leader(1).await;
    let away = cluster.running().into_iter().find(|node| *node != leader).unwrap();
    cluster.stop_node(away).await;
    let group = cluster.group(cluster.leader(1).await, 1).await;
    for number in [5000, 300_000, 7 << 20] {
        assert!(matches!(group.write(format!("keep {number}")).await, Response::Committed { .. }));
    }
    for _ in 0..support::SNAPSHOT_ENTRIES {
        write_until_done(&group, "add 1").await;
    }
    let sum = answer(group.query("get").await);
    group.snapshot().await.unwrap();
    until("the leader to compact its log", || async {
        group.status().await.filter(|status| status.first > 5)
    })
    .await;
    cluster.start_node(away).await;
    let returned = cluster.group(away, 1).await;
    until_it_holds("the snapshot to be installed", &returned, &sum).await;
    cluster.shutdown().await;
}

on_both_protocols! {
    a_member_takes_what_its_leader_has_accepted,
    what_is_too_large_costs_a_client_its_request_only,
    a_snapshot_passes_the_smallest_limits,
}
