//! Handshakes that never end, and certificates that change meanwhile.

use crate::{
    Certificates,
    http::config,
    identity::pair,
    secured,
    support::{CLUSTER, Hand, Node, frame, run},
};
use roadstead::{
    client::{Client, ClientOptions, GroupClient},
    tls::{ClientTls, Demands, TlsOptions},
};
use roadstead_net::{
    port::{Port, PortTimers},
    tls::NodeTls,
};
use roadstead_spec::{
    GroupId, NodeId,
    wire::{Lane, MessageType},
};
use rustls::{ClientConnection, pki_types::ServerName};
use std::{
    fs,
    io::Write,
    net::{SocketAddr, TcpStream},
    sync::Arc,
    time::Duration,
};

/// A client's requests arrive as frames: that is all that these tests ask for.
fn client(port: &Port, tls: ClientTls) -> GroupClient {
    let options = ClientOptions {
        cluster: CLUSTER,
        tls: Some(tls),
        ..ClientOptions::of([port.local_addr().to_string()])
    };
    Client::new(options).group(GroupId::DEFAULT)
}

/// Goal: clients that begin a handshake and never finish it hold up nobody, and lose their places.
/// Method: they take all slots for unidentified connections but one; a real client gets in at once.
#[test]
fn handshakes_that_never_end_hold_nobody_up() {
    run(async {
        let certificates = Certificates::new();
        let mut options = secured(1, certificates.node(1, Demands::STRICT));
        options.limits.connections_max = 80;
        options.timers = PortTimers { handshake: Duration::from_secs(2), ..options.timers };
        let mut node = Node::start(options);
        let mut stuck = Vec::new();
        for _ in 0..20 {
            let mut hand = Hand::connect(node.address()).await;
            hand.send(&[0x16, 3, 1, 2, 0, 1]).await;
            stuck.push(hand);
        }
        while node.port.status().connections.strangers < stuck.len() {
            tokio::task::yield_now().await;
        }
        let group = client(&node.port, certificates.nobody());
        let asking = tokio::task::spawn_local(async move { group.write("hello").await });
        node.client_frames().await;
        assert!(!node.port.status().closed.contains_key("handshake_timeout"), "nobody had to wait");
        node.closed("handshake_timeout", 20).await;
        assert_eq!(node.port.status().connections.strangers, 0);
        asking.abort();
    });
}

/// Whoever comes while as many handshakes as may be are under way is closed by name.
#[test]
fn handshakes_are_bounded_in_number() {
    run(async {
        let certificates = Certificates::new();
        let options = TlsOptions { handshakes_max: 3, ..certificates.options(1) };
        let node = Node::start(secured(1, NodeTls::open(&options, NodeId(1)).unwrap()));
        let mut stuck = Vec::new();
        for _ in 0..5 {
            let mut hand = Hand::connect(node.address()).await;
            hand.send(&[0x16, 3, 1, 2, 0, 1]).await;
            stuck.push(hand);
        }
        node.closed("too_many_handshakes", 2).await;
        assert_eq!(node.port.status().connections.strangers, 3);
    });
}

/// Goal: new certificates are used without a restart, and open connections go on. Method: the
/// authority itself is exchanged; a client that trusts only the new one gets in when it is used.
#[test]
fn certificates_change_without_a_restart() {
    run(async {
        let (old, new) = (Certificates::new(), Certificates::new());
        let options = old.options(1);
        let tls = NodeTls::open(&options, NodeId(1)).unwrap();
        let mut node = Node::start(secured(1, tls));
        let before = client(&node.port, old.nobody());
        let asking = tokio::task::spawn_local({
            let before = before.clone();
            async move { before.write("before").await }
        });
        let (conn, _) = node.client_frames().await;

        let exchanged = new.options(1);
        for (from, to) in [
            (&exchanged.cert, &options.cert),
            (&exchanged.key, &options.key),
            (&exchanged.ca, &options.ca),
        ] {
            fs::copy(from, to).unwrap();
        }
        let after = client(&node.port, new.nobody()).with_timeout(Duration::from_secs(50));
        let asking_after = tokio::task::spawn_local(async move { after.write("after").await });
        let (other, _) = node.client_frames().await;
        assert_ne!(conn, other);
        assert_eq!(node.port.status().connections.clients, 2, "the old connection goes on");
        asking.abort();
        asking_after.abort();
    });
}

/// Clients that begin a handshake at once.
const CROWD: usize = 400;

/// The first message of a handshake. Sent again and again it costs a client nothing, and the node a
/// signature each time.
pub(crate) fn hello(certificates: &Certificates) -> Vec<u8> {
    let name = ServerName::try_from("127.0.0.1").unwrap();
    let config = Arc::new(config(certificates, None, &[]));
    let mut hello = Vec::new();
    ClientConnection::new(config, name).unwrap().write_tls(&mut hello).unwrap();
    hello
}

/// A connection that waits for nothing, outside of the runtime on which the node lives.
fn unidentified(address: SocketAddr) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_nonblocking(true).unwrap();
    stream
}

/// Goal: a crowd of new clients does not hold up heartbeats. Method: all of them begin a handshake
/// at once; frames go to and fro between two nodes, turn after turn, before half of the crowd has
/// an answer. A node that computes handshakes between two frames answers all of it within a few
/// turns.
#[test]
#[ignore = "step slow-tests"]
fn a_flood_of_handshakes_does_not_hold_up_peers() {
    run(async {
        let certificates = Certificates::new();
        let tls = |node| Some(certificates.node(node, Demands::STRICT));
        let (mut one, mut two) = pair(tls(1), tls(2));
        let never = Duration::from_secs(60); // turns are counted, however busy the machine is
        (one.timers.handshake, one.timers.silence, two.timers.silence) = (never, never, never);
        let (mut one, mut two) = (Node::start(one), Node::start(two));
        one.up().await;
        two.up().await;
        let hello = hello(&certificates);
        let mut crowd = Vec::new();
        while crowd.len() < CROWD {
            crowd.push(unidentified(one.address()));
            tokio::task::yield_now().await;
        }
        while one.port.status().connections.strangers < CROWD {
            tokio::task::yield_now().await;
        }
        for stream in &mut crowd {
            stream.write_all(&hello).unwrap();
        }
        let answered = |crowd: &[TcpStream]| {
            crowd.iter().filter(|stream| stream.peek(&mut [0]).is_ok_and(|count| count > 0)).count()
        };
        let beat = |from, to| frame(MessageType::AppendEntries, from, to, 1, b"");
        for turn in 0..20 {
            one.port.send_peer(NodeId(2), Lane::Control, beat(1, 2).into()).unwrap();
            two.peer_frames().await;
            two.port.send_peer(NodeId(1), Lane::Control, beat(2, 1).into()).unwrap();
            one.peer_frames().await;
            let answered = answered(&crowd);
            assert!(answered < CROWD / 2, "{answered} of {CROWD} went before turn {turn}");
        }
        while answered(&crowd) < CROWD {
            tokio::task::yield_now().await;
        }
    });
}
