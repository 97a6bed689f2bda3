//! Two nodes: which header they settle on, and what becomes of their links when one of them is not
//! there, comes back, or does not read.

use roadstead_tools::free_address;

use crate::support::{
    Hand, Node, frame, knowing_node_2, local, options, pair, peer, run, store_of,
};
use bytes::Bytes;
use roadstead_net::port::{
    CloseReason, LinkState, NotSent, Outlets, Port, PortEvent, PortOptions, Via,
};
use roadstead_spec::NodeId;
use roadstead_spec::wire::negotiation::Policy;
use roadstead_spec::wire::{
    ExtendedHeader, Frames, Header, Lane, LegacyRequest, MessageType, Start, StoreId, Version,
    WireError,
};
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
use tokio::sync::mpsc;

fn append(from: u32, to: u32, index: u64, body: &[u8]) -> Bytes {
    frame(MessageType::AppendEntries, from, to, index, body).into()
}

fn legacy_append(from: i32, to: i32) -> Bytes {
    let message_type = MessageType::AppendEntries;
    let header = LegacyRequest {
        message_type,
        src: from,
        dst: to,
        term: 3,
        last_log_term: 0,
        last_log_index: 9,
        commit_index: 0,
        flags: 0,
    };
    let mut out = Vec::new();
    header.encode(&mut out, |_| Ok::<_, WireError>(())).expect("a frame");
    out.into()
}

/// Every pair of policies: the version that both settle on and frames that arrive, or a refusal on
/// both sides.
#[test]
fn all_pairs_of_header_policies() {
    use Policy::{Auto, Extended, Legacy};
    for (first, second, settled) in [
        (Auto, Auto, Some(Version::Extended)),
        (Auto, Legacy, Some(Version::Legacy)),
        (Auto, Extended, Some(Version::Extended)),
        (Legacy, Legacy, Some(Version::Legacy)),
        (Legacy, Extended, None),
        (Extended, Extended, Some(Version::Extended)),
    ] {
        run(async {
            let (mut one, mut two) = pair();
            one.local.policy = first;
            two.local.policy = second;
            let (mut one, mut two) = (Node::start(one), Node::start(two));
            let Some(version) = settled else { return expect_refusals(&mut one, &mut two).await };
            let (agreed, conn) = one.up_on().await;
            assert_eq!(agreed, version, "{first:?} with {second:?}");
            assert_eq!(two.up().await, version, "{first:?} with {second:?}");
            assert_eq!(one.port.peer_version(NodeId(2)), Some(version));
            let sent = match version {
                Version::Legacy => one.port.ask_legacy(NodeId(2), conn, legacy_append(1, 2)),
                Version::Extended => {
                    one.port.send_peer(NodeId(2), Lane::Control, append(1, 2, 9, b"entries"))
                }
            };
            sent.expect("the link is up");
            let (from, via, frames) = two.peer_frames().await;
            assert_eq!((from, frames.len()), (NodeId(1), 1));
            assert!(matches!(via, Via::Accepted(_)));
            match frames[0].header {
                Header::LegacyRequest(header) => {
                    assert_eq!((version, header.last_log_index), (Version::Legacy, 9))
                }
                Header::Extended(header) => {
                    assert_eq!((version, header.index), (Version::Extended, 9))
                }
                other => panic!("{other:?}"),
            }
        });
    }
}

/// A legacy node and one that insists on the extended header never exchange a frame. The legacy one
/// believes that its link is up until it sends: version 0 has no greeting.
async fn expect_refusals(legacy: &mut Node, extended: &mut Node) {
    let (version, conn) = legacy.up_on().await;
    assert_eq!(version, Version::Legacy);
    let _ = legacy.port.ask_legacy(NodeId(2), conn, legacy_append(1, 2));
    extended.closed("refused", 2).await;
    let state = extended.port.status().peers[0].clone();
    assert_eq!(state.links, 0);
    assert!(
        state.last_error.is_some_and(|error| error.contains("legacy header")),
        "the reason is there to read"
    );
    assert_eq!(
        extended.port.send_peer(NodeId(1), Lane::Control, append(2, 1, 1, b"")),
        Err(NotSent::Down)
    );
    assert!(extended.events.try_recv().is_err(), "nothing was delivered");
}

/// Answers of version 0 come back on the connection of the request, in its order.
#[test]
fn legacy_answers_come_back_on_the_same_connection() {
    run(async {
        let (mut one, mut two) = pair();
        one.local.policy = Policy::Legacy;
        two.local.policy = Policy::Legacy;
        let (mut one, mut two) = (Node::start(one), Node::start(two));
        let (_, dialled) = one.up_on().await;
        assert_eq!(
            one.port.send_peer(NodeId(2), Lane::Control, legacy_append(1, 2)),
            Err(NotSent::Down),
            "it takes no version 1"
        );
        let earlier = roadstead_net::port::ConnId(dialled.0 + 1);
        assert_eq!(
            one.port.ask_legacy(NodeId(2), earlier, legacy_append(1, 2)),
            Err(NotSent::Down),
            "meant for another connection"
        );
        one.port.ask_legacy(NodeId(2), dialled, legacy_append(1, 2)).expect("the link is up");
        let (peer, via, _) = two.peer_frames().await;
        let Via::Accepted(conn) = via else { panic!("{via:?}") };
        let answer = roadstead_spec::wire::LegacyResponse {
            message_type: MessageType::AppendEntriesResponse,
            src: 2,
            dst: 1,
            term: 3,
            next_index: 10,
            accepted: true,
            flags: 0,
        };
        let mut out = Vec::new();
        answer.encode(&mut out, |_| Ok::<_, WireError>(())).expect("a frame");
        two.port.answer_legacy(peer, conn, out.into()).expect("the link is up");
        let (peer, via, frames) = one.peer_frames().await;
        assert_eq!(
            (peer, via, frames[0].header),
            (NodeId(2), Via::Dialled, Header::LegacyResponse(answer))
        );
    });
}

/// A peer that is down for the whole test costs nothing but attempts; the other peers do not
/// notice.
#[test]
fn a_peer_that_is_never_there() {
    run(async {
        let (mut one, two) = pair();
        one.peers.push(peer(3, free_address()));
        let (mut one, mut two) = (Node::start(one), Node::start(two));
        one.up().await;
        one.closed("connect", 3).await;
        assert_eq!(
            one.port.send_peer(NodeId(3), Lane::Control, append(1, 3, 1, b"")),
            Err(NotSent::Down)
        );
        assert_eq!(
            one.port.send_peer(NodeId(4), Lane::Control, append(1, 4, 1, b"")),
            Err(NotSent::Unknown)
        );
        let status = one.port.status();
        let third =
            status.peers.iter().find(|peer| peer.node == NodeId(3)).expect("it is configured");
        assert!(
            matches!(third.state, LinkState::Waiting | LinkState::Connecting),
            "{:?}",
            third.state
        );
        assert!(
            third.last_error.as_deref().is_some_and(|error| error.contains("start the peer there")),
            "{:?}",
            third.last_error
        );
        one.port
            .send_peer(NodeId(2), Lane::Control, append(1, 2, 7, b""))
            .expect("that link is up");
        assert_eq!(two.peer_frames().await.2.len(), 1);
    });
}

/// A peer ends and comes back on the same address: the link is lost, said so, and made anew, with
/// the new boot.
#[test]
fn a_restarted_peer_is_dialled_again() {
    run(async {
        let (one, two) = pair();
        let mut one = Node::start(one);
        let mut again = two.clone();
        let mut second = Node::start(two);
        one.up().await;
        second.up().await;
        second.port.shutdown(Duration::from_secs(10)).await;
        drop(second);
        loop {
            match one.next().await {
                PortEvent::PeerDown { via: Via::Dialled, peer: NodeId(2), reason, .. } => {
                    break assert_eq!(reason, CloseReason::Ended);
                }
                PortEvent::PeerDown { .. } | PortEvent::PeerUp { .. } => {}
                other => panic!("{other:?}"),
            }
        }
        assert_eq!(
            one.port.send_peer(NodeId(2), Lane::Control, append(1, 2, 1, b"")),
            Err(NotSent::Down)
        );
        again.local.boot = 8;
        let mut second = Node::start(again);
        one.up().await;
        assert_eq!(
            one.port.status().peers[0].identity.map(|identity| identity.start.boot),
            Some(8)
        );
        one.port
            .send_peer(NodeId(2), Lane::Control, append(1, 2, 5, b"after"))
            .expect("the link is up");
        assert_eq!(second.peer_frames().await.2[0].body.as_ref(), b"after");
    });
}

#[test]
fn a_batch_travels_as_one_frame_and_arrives_as_its_messages() {
    run(async {
        let (one, two) = pair();
        let mut one = Node::start(one);
        let (separate, mut batch) =
            ([1, 2, 3].map(|it| append(1, 2, it, b"abc")), Frames::batching());
        for (header, body) in separate.iter().map(|it| ExtendedHeader::decode(it).unwrap()) {
            let body = |out: &mut Vec<u8>| {
                out.extend_from_slice(body);
                Ok::<_, WireError>(())
            };
            header.encode(&mut batch, body).unwrap();
        }
        let batch = Bytes::from(batch.finish());
        let mut second = Node::start(two);
        one.up().await;
        let sent = || one.port.status().peers[0].traffic.bytes_out;
        let before = sent();
        one.port.send_peer(NodeId(2), Lane::Control, batch.clone()).unwrap();
        assert_eq!(sent() - before, batch.len() as u64);
        let mut frames = Vec::new();
        while frames.len() < separate.len() {
            frames.extend(second.peer_frames().await.2);
        }
        for (frame, sent) in frames.iter().zip(&separate) {
            let (header, body) = ExtendedHeader::decode(sent).unwrap();
            assert_eq!((frame.header, &frame.body[..]), (Header::Extended(header), body));
        }
    });
}

/// These ports have no watermarks, so only the remembered start reveals the copy.
#[test]
fn a_peer_that_has_forgotten_a_start_stays_out() {
    run(async {
        let (mut one, two) = pair();
        one.peers[0].store = Some(store_of(2));
        one.peers[0].start = Some(Start { boot: two.local.boot + 1, number: 9 });
        let (one, _two) = (Node::start(one), Node::start(two));
        one.closed("refused", 2).await;
        let status = one.port.status().peers[0].clone();
        assert_eq!((status.links, status.traffic.frames_in), (0, 0));
        assert!(status.last_error.is_some_and(|error| error.contains("older copy")));
    });
}

/// A wiped disk under an old id: refused, and both ends say why.
#[test]
fn a_peer_with_another_data_folder_stays_out() {
    run(async {
        let (mut one, mut two) = pair();
        one.peers[0].store = Some(store_of(2));
        two.local.store = StoreId(0xBAD);
        let (one, two) = (Node::start(one), Node::start(two));
        one.closed("refused", 2).await;
        two.closed("refused", 2).await;
        let (ours, theirs) =
            (one.port.status().peers[0].clone(), two.port.status().peers[0].clone());
        assert_eq!(ours.links, 0, "no link of the wiped node is ever up");
        // It accepts our dials, since it knows no better, and is told why by the answer to its own.
        assert_eq!((ours.traffic.frames_in, theirs.traffic.frames_in), (0, 0));
        for status in [ours, theirs] {
            assert!(status.last_error.is_some_and(|error| error.contains("data directory")));
        }
    });
}

/// A peer that takes the connection and reads nothing: a bounded queue, whole buffers dropped
/// beyond it, and no frame torn.
#[test]
fn a_peer_that_does_not_read_costs_bounded_memory() {
    const QUEUE: usize = 1 << 20;
    const BUFFERS: u64 = 2000;
    run(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let mut options = options(1);
        options.peers.push(peer(2, listener.local_addr().expect("its address")));
        options.limits.peer_queue_bytes = QUEUE;
        let mut node = Node::start(options);
        let mut hand = Hand::accept(&listener, local(2)).await;
        assert_eq!(node.up().await, Version::Extended);
        let mut taken = Vec::new();
        for number in 0..BUFFERS {
            // Two frames to a buffer: they leave together or not at all.
            let body = vec![number as u8; 10 << 10];
            let buffer = [append(1, 2, number, &body), append(1, 2, number, &body)].concat();
            let size = buffer.len();
            if node.port.send_peer(NodeId(2), Lane::Control, buffer.into()).is_ok() {
                taken.push(number);
            }
            assert!(node.port.peer_queued_bytes(NodeId(2)) <= QUEUE + size);
        }
        assert!(
            taken.len() < BUFFERS as usize,
            "all {BUFFERS} buffers were taken: the queue has no bound"
        );
        let traffic = node.port.status().peers[0].traffic;
        assert_eq!(traffic.buffers_dropped, BUFFERS - taken.len() as u64);
        for number in taken {
            for _ in 0..2 {
                let frame = hand.frame().await;
                assert_eq!(crate::support::index_of(&frame), number);
                assert_eq!(frame.body, vec![number as u8; 10 << 10]);
            }
        }
        assert_eq!(node.port.peer_queued_bytes(NodeId(2)), 0);
    });
}

/// A node that takes no bulk data still hears what keeps the cluster alive, and its peers do not
/// take it for dead.
#[test]
fn bulk_data_that_nobody_takes_holds_up_nothing_else() {
    run(async {
        let (mut one, mut two) = pair();
        for options in [&mut one, &mut two] {
            options.timers.silence = Duration::from_secs(2);
        }
        let mut one = Node::start(one);
        let (control, mut heard) = mpsc::channel(64);
        let (bulk, mut untouched) = mpsc::channel(1);
        let port =
            Port::bind(two, Outlets { control: control.clone(), clients: control, bulk }, None)
                .expect("the port opens");
        port.start();
        one.up().await;
        let large = vec![7; 1 << 20];
        // The receiver's inbox and all buffers between the nodes fill up.
        let mut sent = 0;
        while one.port.peer_queued_bytes(NodeId(2)) < 4 << 20 {
            sent += u64::from(
                one.port.send_peer(NodeId(2), Lane::Bulk, append(1, 2, sent, &large)).is_ok(),
            );
            tokio::task::yield_now().await;
        }
        let begun = Instant::now();
        let mut number = 0;
        while begun.elapsed() < Duration::from_secs(5) {
            one.port
                .send_peer(NodeId(2), Lane::Control, append(1, 2, number, b"alive"))
                .expect("the control lane takes it");
            loop {
                if let Some(PortEvent::PeerFrames { lane, frames, .. }) = heard.recv().await {
                    assert_eq!(
                        (lane, crate::support::index_of(&frames[0])),
                        (Lane::Control, number)
                    );
                    break;
                }
            }
            number += 1;
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        let status = one.port.status();
        assert_eq!(status.closed.get("silent"), None, "the bulk lane waits, it is not dead");
        let mut next = 0;
        while next < sent {
            let Some(PortEvent::PeerFrames { lane: Lane::Bulk, frames, .. }) =
                untouched.recv().await
            else {
                panic!("something else came")
            };
            for frame in frames {
                assert_eq!(crate::support::index_of(&frame), next, "all of it is there, in order");
                next += 1;
            }
        }
    });
}

/// The peer dials a second time (its first connection broke without a word): the newer one counts,
/// the older is closed.
#[test]
fn a_newer_connection_replaces_the_older() {
    run(async {
        let mut node = Node::start(knowing_node_2());
        let (older, _) = Hand::node(node.address(), local(2), 1).await;
        let (mut newer, _) = Hand::node(node.address(), local(2), 1).await;
        assert_eq!(older.end().await, b"");
        newer.send(&append(2, 1, 3, b"new")).await;
        assert_eq!(node.peer_frames().await.2[0].body.as_ref(), b"new");
        assert!(node.port.status().peers[0].accepted);
    });
}

/// Nothing else shows that the old process is gone, where a firewall has forgotten the connection.
#[test]
fn a_legacy_link_ends_when_its_peer_comes_upgraded() {
    run(async {
        let (one, mut before) = pair();
        before.local.policy = Policy::Legacy;
        before.peers[0] = peer(1, free_address());
        let (mut node, _before) = (Node::start(one), Node::start(before));
        assert_eq!(node.up().await, Version::Legacy);
        let _upgraded = Hand::node(node.address(), local(2), 1).await;
        node.closed("replaced", 1).await;
    });
}

/// Peers come and go at run time.
#[test]
fn peers_are_added_and_removed_at_run_time() {
    run(async {
        let (mut one, two) = pair();
        let entry = one.peers.remove(0);
        let (mut one, mut two) = (Node::start(one), Node::start(two));
        // Until it is added it is an unknown peer.
        one.closed("refused", 1).await;
        one.port.add_peer(entry);
        assert_eq!(one.up().await, Version::Extended);
        two.up().await;
        one.port.remove_peer(NodeId(2));
        loop {
            if let PortEvent::PeerDown { via: Via::Dialled, reason, .. } = one.next().await {
                break assert_eq!(reason, CloseReason::Removed);
            }
        }
        assert_eq!(
            one.port.send_peer(NodeId(2), Lane::Control, append(1, 2, 1, b"")),
            Err(NotSent::Unknown)
        );
        assert!(one.port.status().peers.is_empty());
    });
}

#[test]
fn a_refusal_stays_in_the_status_during_the_next_attempt() {
    run(async {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut known = peer(2, listener.local_addr().unwrap());
        known.store = Some(store_of(9));
        let node = Node::start(PortOptions { peers: vec![known], ..options(1) });
        drop(Hand::accept(&listener, local(2)).await);
        let _unanswered = listener.accept().await.unwrap();
        assert_eq!(node.port.status().peers[0].state, LinkState::Refused);
    });
}
