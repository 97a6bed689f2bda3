//! Two nodes: a link carries what it carries without TLS, and only between those whom their
//! certificates name.

use crate::{
    Certificates, secured,
    support::{Node, frame, options, peer, run},
};
use roadstead::{
    NodeId,
    tls::{Demands, Protection, TlsOptions},
};
use roadstead_net::{
    port::{LinkState, PortOptions},
    tls::NodeTls,
};
use roadstead_spec::wire::{Lane, MessageType, Version};
use std::net::SocketAddr;

/// Options of nodes 1 and 2 that know each other's address, with or without TLS.
pub(crate) fn pair(first: Option<NodeTls>, second: Option<NodeTls>) -> (PortOptions, PortOptions) {
    let (one, two) = crate::support::pair();
    (PortOptions { tls: first, ..one }, PortOptions { tls: second, ..two })
}

/// Sends frames of all sizes one way; they arrive whole and in order.
async fn exchange(one: &Node, two: &mut Node) {
    let sizes = [0, 1, 100, 16 << 10, 1 << 20, 3, 5 << 20, 17];
    for (index, size) in sizes.into_iter().enumerate() {
        let body = vec![index as u8; size];
        let sent = frame(MessageType::AppendEntries, 1, 2, index as u64, &body);
        one.port.send_peer(NodeId(2), Lane::Control, sent.into()).unwrap();
    }
    let mut seen = 0;
    while seen < sizes.len() {
        let (from, _, frames) = two.peer_frames().await;
        assert_eq!(from, NodeId(1));
        for frame in frames {
            assert_eq!(frame.body, vec![seen as u8; sizes[seen]], "frame {seen}");
            seen += 1;
        }
    }
}

/// Goal: whoever has node 3's certificate is not node 2. Method: a port that says it is node 2
/// shows that of node 3; node 1 refuses it by name, both when it is dialled and when it dials.
#[test]
fn a_certificate_of_another_node_is_refused_by_name() {
    run(async {
        let certificates = Certificates::new();
        let tls = |node| Some(certificates.node(node, Demands::STRICT));
        let (one, two) = pair(tls(1), tls(3));
        let (mut one, mut two) = (Node::start(one), Node::start(two));
        one.closed("other_certificate", 4).await;
        // Between two attempts; during one it is connecting.
        while one.port.status().peers[0].state != LinkState::Refused {
            tokio::task::yield_now().await;
        }
        let peer = one.port.status().peers[0].clone();
        assert_eq!(peer.links, 0);
        let error = peer.last_error.unwrap();
        assert!(
            error.contains("node-3.roadstead.internal") && error.contains("node-2.roadstead"),
            "{error}"
        );
        assert!(one.events.try_recv().is_err(), "no link came up");
        // The other one is refused wherever it comes, too.
        if let Ok(event) = two.events.try_recv() {
            panic!("{event:?}");
        }
    });
}

/// Goal: a certificate that fits every name is no node's. Method: a node that is dialled shows one
/// with a wildcard; it dials nobody, so that only the end that dials can refuse it.
#[test]
fn a_wildcard_names_no_node() {
    run(async {
        let certificates = Certificates::new();
        let hosts = ["*.roadstead.internal".to_owned()];
        let signed = certificates.authority.node(NodeId(3), &hosts, 1).unwrap();
        let (cert, key) = certificates.write("wildcard", &signed);
        let wildcard = TlsOptions::new(cert, key, certificates.ca());
        let two = Node::start(PortOptions {
            tls: Some(NodeTls::open(&wildcard, NodeId(3)).unwrap()),
            peers: vec![peer(1, SocketAddr::from(([127, 0, 0, 1], 9)))],
            ..options(2)
        });
        let one = Node::start(PortOptions {
            peers: vec![peer(2, two.address())],
            ..secured(1, certificates.node(1, Demands::STRICT))
        });
        one.closed("other_certificate", 2).await;
        assert_eq!(one.port.status().peers[0].links, 0);
    });
}

/// Goal: a cluster turns TLS on node by node, without a moment in which two nodes cannot speak.
/// Method: each pair that meets on the way.
#[test]
fn a_cluster_turns_tls_on_node_by_node() {
    let lenient = Demands { peers: Protection::Plain, ..Demands::STRICT };
    let certificates = Certificates::new();
    let tls = |node, demands| Some(certificates.node(node, demands));
    for (step, first, second) in [
        ("one has it", tls(1, lenient), None),
        ("both have it", tls(1, lenient), tls(2, lenient)),
        ("one insists", tls(1, Demands::STRICT), tls(2, lenient)),
        ("both insist", tls(1, Demands::STRICT), tls(2, Demands::STRICT)),
    ] {
        let (one, two) = pair(first, second);
        run(async {
            let (mut one, mut two) = (Node::start(one), Node::start(two));
            assert_eq!((one.up().await, two.up().await), (Version::Extended, Version::Extended));
            exchange(&one, &mut two).await;
            println!("{step}: fine");
        });
    }
}

/// Goal: nobody gets a node that insists on TLS to speak plain text, by saying that there is none.
/// Method: a middleman refuses each handshake, as a node without TLS does; look how the next
/// connection begins.
#[test]
fn a_node_that_insists_is_not_talked_out_of_tls() {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    run(async {
        let certificates = Certificates::new();
        for (peers, expected) in
            [(Protection::Certificate, [0x16, 0x16, 0x16]), (Protection::Plain, [0x16, 0x00, 0x16])]
        {
            let middleman = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let demands = Demands { peers, ..Demands::STRICT };
            let node = Node::start(PortOptions {
                peers: vec![peer(2, middleman.local_addr().unwrap())],
                ..secured(1, certificates.node(1, demands))
            });
            let mut first_bytes = [0; 3];
            for first in &mut first_bytes {
                let (mut stream, _) = middleman.accept().await.unwrap();
                let mut hello = vec![0; 4096];
                assert!(stream.read(&mut hello).await.unwrap() > 0);
                *first = hello[0];
                stream.write_all(&[0x15, 3, 3, 0, 2, 2, 40]).await.unwrap();
            }
            assert_eq!(first_bytes, expected, "where peers = {:?}", peers.name());
            drop(node);
        }
    });
}
