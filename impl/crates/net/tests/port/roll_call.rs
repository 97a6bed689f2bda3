//! A node uses no connection before it has tried all its peers, and has a watermark to report.

use crate::support::{Hand, Node, frame, local, options, peer, run};
use roadstead_base::watermarks::SharedWatermarks;
use roadstead_net::port::{PortEvent, PortTimers};
use roadstead_spec::{
    NodeId,
    watermark::{Pair, Watermark},
    wire::{Header, MessageType, negotiation::Greeting},
};
use std::time::Duration;
use tokio::net::TcpListener;

/// Longer than a test may take.
const NEVER: Duration = Duration::from_secs(1000);

/// Node 3 has accepted the node. Node 2 has the listener.
async fn accepted_by_one(silence: Duration) -> (Node, Hand, TcpListener) {
    let listen = async || TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (second, third, mut options) = (listen().await, listen().await, options(1));
    options.peers =
        vec![peer(2, second.local_addr().unwrap()), peer(3, third.local_addr().unwrap())];
    options.timers = PortTimers { silence, handshake: NEVER, ..options.timers };
    let node = Node::start(options);
    node.port.detect_rollbacks(Default::default()); // its tasks have not run yet
    (node, Hand::accept(&third, local(3)).await, second)
}

#[test]
fn a_slow_refusal_comes_before_the_first_connection() {
    run(async {
        let (mut node, _third, second) = accepted_by_one(NEVER).await;
        drop(second.accept().await);
        let knows = Pair { received: Watermark::start_of(7), ..Pair::default() };
        Hand::accept(&second, Greeting::new(local(2), Some(knows), None)).await;
        assert!(matches!(node.next().await, PortEvent::Outdated { peer: NodeId(2), .. }));
        drop(second);
        node.up().await;
    });
}

#[test]
fn a_roll_call_ends_without_dead_and_silent_peers() {
    run(async {
        for (silence, listens) in [(NEVER, false), (Duration::from_millis(10), true)] {
            let (mut node, _third, second) = accepted_by_one(silence).await;
            let _silent = listens.then_some(second);
            assert!(matches!(node.next().await, PortEvent::PeerUp { peer: NodeId(3), .. }));
        }
    });
}

#[test]
fn a_refusal_from_a_former_address_does_not_fence() {
    run(async {
        let (mut node, _third, former) = accepted_by_one(NEVER).await;
        let current = TcpListener::bind("127.0.0.1:0").await.unwrap();
        node.port.add_peer(peer(2, current.local_addr().unwrap()));
        let knows = Pair { received: Watermark::start_of(7), ..Pair::default() };
        Hand::accept(&former, Greeting::new(local(2), Some(knows), None)).await;
        while node.port.status().closed.is_empty() {
            tokio::task::yield_now().await;
        }
        let _second = Hand::accept(&current, local(2)).await;
        assert!(matches!(node.next().await, PortEvent::PeerUp { .. }));
    });
}

#[test]
fn frames_wait_until_the_watermark_covers_what_was_synced_before_the_connection() {
    run(async {
        let (listener, mut options) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), options(1));
        options.peers = vec![peer(2, listener.local_addr().unwrap())];
        let (mut node, watermarks) = (Node::start(options), SharedWatermarks::default());
        node.port.detect_rollbacks(watermarks.clone());
        watermarks.lock().advance(Watermark { boot: 7, batch: 5 });
        watermarks.lock().saved(None);
        let mut hand =
            Hand::accept(&listener, Greeting::new(local(2), Some(Pair::default()), None)).await;
        node.up().await;
        for index in [1, 2] {
            let frames = frame(MessageType::AppendEntries, 1, 2, index, b"");
            node.port.send_control(NodeId(2), frames).unwrap();
            node.port.send_held();
        }
        let record = watermarks.lock().unsaved().cloned();
        watermarks.lock().saved(record);
        node.port.send_held();
        let mut received = Vec::new();
        while received.len() < 3 {
            let Header::Extended(it) = hand.frame().await.header else { panic!("version 1") };
            received.extend((it.index != 0).then_some((it.message_type, it.index)));
        }
        let append = MessageType::AppendEntries;
        assert_eq!(received, [(MessageType::Alive, 5), (append, 1), (append, 2)]);
    });
}
