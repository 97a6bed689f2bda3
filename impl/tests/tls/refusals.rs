//! Who is not let in hears why, and is counted by name.

use crate::{
    Certificates, handshakes, secured,
    support::{CLUSTER, Hand, Node, local, options, peer, run},
};
use roadstead::{
    client::{Client, ClientOptions, Outcome},
    tls::{ClientTls, Demands, Protection},
};
use roadstead_net::{port::PortOptions, tls::NodeTls};
use roadstead_spec::{GroupId, NodeId};
use std::{net::SocketAddr, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// What a native client is told that tries to write, at the end of its patience.
async fn told(address: SocketAddr, tls: Option<ClientTls>) -> String {
    let options = ClientOptions {
        cluster: CLUSTER,
        timeout: Duration::from_millis(500),
        tls,
        ..ClientOptions::of([address.to_string()])
    };
    match Client::new(options).group(GroupId::DEFAULT).write("a command").await {
        Outcome::Rejected { reason } => reason.to_string(),
        other => panic!("{other:?}"),
    }
}

/// Tries until it is told this: on a busy machine the first answer may come too late.
async fn refused(address: SocketAddr, tls: Option<ClientTls>, expected: &str) {
    loop {
        let told = told(address, tls.clone()).await;
        if told.contains(expected) {
            return;
        }
        println!("expected: {expected}; told: {told}");
    }
}

/// HTTP/1 in plain text gets an answer that a person can read.
#[test]
fn plain_http_is_answered_400() {
    run(async {
        let certificates = Certificates::new();
        let node = Node::start(secured(1, certificates.node(1, Demands::STRICT)));
        let mut hand = Hand::connect(node.address()).await;
        hand.send(b"GET /v1/status HTTP/1.1\r\nHost: x\r\n\r\n").await;
        let answer = String::from_utf8(hand.end().await).unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        assert!(head.starts_with("HTTP/1.1 400 "), "{head}");
        assert!(head.contains(&format!("content-length: {}", body.len())), "{head}");
        assert!(head.contains("roadstead-tls-required: true"), "{head}");
        let body: serde_json::Value = serde_json::from_str(body).unwrap();
        assert_eq!(body["error"], "this port accepts TLS connections only");
        node.closed("plain_text", 1).await;
    });
}

/// Native clients and peers in plain text hear an alert, which both take for what it means.
#[test]
fn plain_frames_are_refused_in_tls() {
    run(async {
        let certificates = Certificates::new();
        let mut options_of_one = secured(1, certificates.node(1, Demands::STRICT));
        options_of_one.peers.push(peer(2, SocketAddr::from(([127, 0, 0, 1], 9))));
        let node = Node::start(options_of_one);
        refused(node.address(), None, "accepts TLS only").await;

        let before = node.port.status().closed["plain_text"];
        let plain = Node::start(PortOptions { peers: vec![peer(1, node.address())], ..options(2) });
        plain.closed("tls_only", 2).await;
        node.closed("plain_text", before + 2).await;
        let error = plain.port.status().peers[0].last_error.clone().unwrap();
        assert!(error.contains("accepts TLS only"), "{error}");
        assert_eq!(node.port.status().peers[0].links, 0);
    });
}

/// Each kind of connection has its own rule: where clients may speak plain text, peers may not.
#[test]
fn what_clients_may_peers_may_not() {
    run(async {
        let certificates = Certificates::new();
        let demands = Demands { clients: Protection::Plain, ..Demands::STRICT };
        let mut options = secured(1, certificates.node(1, demands));
        options.peers.push(peer(2, SocketAddr::from(([127, 0, 0, 1], 9))));
        let node = Node::start(options);
        let _client = Hand::client(node.address()).await;
        let mut hand = Hand::connect(node.address()).await;
        let mut offer = Vec::new();
        let target = roadstead_spec::wire::negotiation::Target {
            node: Some(NodeId(1)),
            store: None,
            start: None,
        };
        roadstead_spec::wire::negotiation::Dialer::start(local(2), target, 1, &mut offer);
        hand.send(&offer).await;
        assert_eq!(hand.end().await, [0x15, 3, 3, 0, 2, 2, 40], "an alert, and no welcome");
        node.closed("plain_text", 1).await;
    });
}

#[test]
fn an_expired_client_certificate_is_refused() {
    run(async {
        let certificates = Certificates::new();
        let node = Node::start(secured(1, certificates.node(1, Demands::STRICT)));
        let expired = certificates.client("ada", -1);
        let expected = "refuses our certificate (CertificateExpired)";
        refused(node.address(), Some(expired), expected).await;
        assert!(node.port.status().closed["expired_certificate"] > 0);
    });
}

/// Goal: both ends of an expired node's links say what is wrong. Method: node 2's certificate ended
/// yesterday.
#[test]
fn an_expired_node_is_refused_with_the_reason() {
    run(async {
        let certificates = Certificates::new();
        let expired = NodeTls::open(&certificates.options_until(2, -1), NodeId(2)).unwrap();
        let mut one = secured(1, certificates.node(1, Demands::STRICT));
        one.peers.push(peer(2, SocketAddr::from(([127, 0, 0, 1], 9))));
        let one = Node::start(one);
        let two =
            Node::start(PortOptions { peers: vec![peer(1, one.address())], ..secured(2, expired) });
        one.closed("expired_certificate", 1).await;
        two.closed("own_certificate", 1).await;
        assert_eq!(one.port.status().peers[0].links, 0);
    });
}

#[test]
fn certificates_of_another_authority_are_refused_on_both_sides() {
    run(async {
        let (certificates, others) = (Certificates::new(), Certificates::new());
        let node = Node::start(secured(1, certificates.node(1, Demands::STRICT)));
        refused(node.address(), Some(others.nobody()), "certificate was rejected").await;
        node.closed("own_certificate", 1).await;
        let (cert, key) = others.write("ada", &others.authority.client("ada", 1).unwrap());
        let intruder = ClientTls::load(&certificates.ca(), Some((&cert, &key))).unwrap();
        refused(node.address(), Some(intruder), "refuses our certificate").await;
        node.closed("invalid_certificate", 1).await;
    });
}

#[test]
fn where_clients_must_show_a_certificate_others_are_refused() {
    run(async {
        let certificates = Certificates::new();
        let demands = Demands { clients: Protection::Certificate, ..Demands::STRICT };
        let node = Node::start(secured(1, certificates.node(1, demands)));
        while !node.port.status().closed.contains_key("no_certificate") {
            println!("{}", told(node.address(), Some(certificates.nobody())).await);
        }
    });
}

/// Goal: nobody gets a session of TLS 1.1, or one of TLS 1.2 with an old cipher. Method: a
/// ClientHello written by hand, which names no newer version.
#[test]
fn older_versions_and_ciphers_are_refused() {
    const PROTOCOL_VERSION: u8 = 70;
    const HANDSHAKE_FAILURE: u8 = 40;
    run(async {
        let certificates = Certificates::new();
        let node = Node::start(secured(1, certificates.node(1, Demands::STRICT)));
        for (minor, cipher, alert) in [
            (2, [0xc0, 0x2b], PROTOCOL_VERSION), // ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
            (3, [0xc0, 0x09], HANDSHAKE_FAILURE), // ECDHE_ECDSA_WITH_AES_128_CBC_SHA
            (3, [0x00, 0x9c], HANDSHAKE_FAILURE), // RSA_WITH_AES_128_GCM_SHA256
        ] {
            let mut hello = vec![3, minor];
            hello.extend([7; 32]); // random
            hello.extend([0, 0, 2]); // no session, one cipher
            hello.extend(cipher);
            hello.extend([1, 0]); // no compression
            let extensions = [
                &[0, 10, 0, 4, 0, 2, 0, 29][..], // groups: x25519
                &[0, 13, 0, 4, 0, 2, 4, 3],      // signatures: ecdsa_secp256r1_sha256
            ]
            .concat();
            hello.extend((extensions.len() as u16).to_be_bytes());
            hello.extend(extensions);
            let mut message = vec![1, 0];
            message.extend((hello.len() as u16).to_be_bytes());
            message.extend(hello);
            let mut record = vec![0x16, 3, 1];
            record.extend((message.len() as u16).to_be_bytes());
            record.extend(message);
            let mut hand = Hand::connect(node.address()).await;
            hand.send(&record).await;
            assert_eq!(hand.end().await, [0x15, 3, 3, 0, 2, 2, alert], "{minor} {cipher:?}");
        }
        node.closed("tls_failed", 3).await;
    });
}

/// Bytes that begin like TLS and go on otherwise cost their connection alone.
#[test]
fn noise_behind_the_first_byte_is_refused() {
    run(async {
        let certificates = Certificates::new();
        let mut node = Node::start(secured(1, certificates.node(1, Demands::STRICT)));
        let mut hand = Hand::connect(node.address()).await;
        hand.send(&[&handshakes::hello(&certificates)[..], b"noise"].concat()).await;
        node.closed("tls_failed", 1).await;
        for noise in [&[0x16; 5000][..], &[0x16, 3, 1, 0xff, 0xff], b"\x16GET / HTTP/1.1\r\n\r\n"] {
            let mut hand = Hand::connect(node.address()).await;
            let _ = hand.stream.write_all(noise).await;
            let _ = hand.stream.shutdown().await;
            let _ = hand.stream.read_to_end(&mut Vec::new()).await;
        }
        assert!(node.events.try_recv().is_err());
        let _welcome = Client::new(ClientOptions::of([node.address().to_string()]));
        assert_eq!(node.port.status().connections.strangers, 0);
    });
}
