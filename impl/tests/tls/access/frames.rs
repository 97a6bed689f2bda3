//! Every type of frame, from somebody who is no peer.

use super::{Site, rows};
use crate::support::{CLUSTER, Hand, frame, legacy};
use roadstead::{
    GroupId, NodeId,
    tls::{Demands, Protection},
};
use roadstead_spec::wire::{
    ClusterId, Direction, Header, MessageType,
    body::{ClientRequest, ClientResponse, Consistency, Operation},
    negotiation::Caller,
};
use std::net::SocketAddr;
use tokio::io::AsyncWriteExt;

/// The answer to a login with this query.
pub(super) async fn log_in(address: SocketAddr, bytes: &[u8]) -> String {
    let mut hand = Hand::connect(address).await;
    let caller = Caller::Client { cluster: ClusterId::ANY, boot: 1, features: 0 };
    hand.negotiate(caller, None).await.unwrap();
    let (operation, mut out) =
        (Operation::Query { bytes, consistency: Consistency::Stale }, Vec::new());
    let request = ClientRequest { timeout_ms: 1000, operation };
    request.encode_login(None, GroupId::DEFAULT, 1, &mut out).unwrap();
    hand.send(&out).await;
    let answer = hand.frame().await;
    let Header::Extended(header) = answer.header else { panic!("{answer:?}") };
    format!("{:?}", ClientResponse::decode(&header, &answer.body).unwrap())
}

impl Site {
    /// Whether the port closes the connection for this reason, after it has read all of this.
    async fn closes(&self, mut hand: Hand, bytes: &[u8], reason: &str) -> bool {
        let closed = async || self.node.handle().observe().await.unwrap().port.closed;
        let before = closed().await;
        hand.send(bytes).await;
        hand.stream.shutdown().await.unwrap();
        hand.end().await;
        loop {
            let now = closed().await;
            if now != before {
                return now.get(reason) != before.get(reason);
            }
        }
    }
}

/// Goal: the rows of frames hold, and where peers need a certificate nobody passes for one by
/// speaking version 0. Method: each type on a connection of its own, from a native client, and in
/// version 0 from a client, a server that is no peer, and somebody who gives the number of a peer.
#[tokio::test]
async fn clients_send_only_what_their_rows_allow() {
    let demands = Demands { clients: Protection::Plain, ..Demands::STRICT };
    let site = Site::start(Some(demands), |it| it.cluster = CLUSTER.0).await;
    let rows = rows("Frames");
    let row_of = |it: MessageType| {
        &rows.iter().find(|row| row[0].split(", ").any(|name| name == it.name())).unwrap()[1]
    };
    let (mut of_clients, mut of_non_peers) = (Vec::new(), Vec::new());
    for it in MessageType::ALL.iter().copied().filter(|it| it.is_extended()) {
        let hand = Hand::client(site.address).await;
        if !site.closes(hand, &frame(it, 0, 1, 1, b"x"), "out_of_place").await {
            of_clients.push(it);
        }
    }
    assert_eq!(of_clients, [MessageType::ClientRequest, MessageType::Login, MessageType::Discover]);
    let requests = MessageType::ALL.iter().copied();
    let requests = requests.filter(|it| it.is_legacy() && it.direction() == Direction::Request);
    for it in requests.clone() {
        for (src, reason, taken) in
            [(0, "out_of_place", &mut of_clients), (7, "unknown_peer", &mut of_non_peers)]
        {
            if !site.closes(Hand::connect(site.address).await, &legacy(it, src, 1), reason).await {
                taken.push(it);
            }
        }
    }
    assert_eq!(of_non_peers, [MessageType::Ping, MessageType::PreVote]);
    for it in MessageType::ALL {
        let is_taken = of_clients.contains(it) || of_non_peers.contains(it);
        assert_eq!(is_taken, row_of(*it) != "nobody", "{it}");
    }

    let peer = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = peer.local_addr().unwrap().to_string();
    let site = Site::start(Some(demands), |it| it.peers = [(NodeId(2), address)].into()).await;
    for it in requests.filter(|it| *it != MessageType::Ping) {
        let mut hand = Hand::connect(site.address).await;
        hand.send(&legacy(it, 2, 1)).await;
        assert_eq!(hand.end().await, [0x15, 3, 3, 0, 2, 2, 40], "{it}: an alert, and no answer");
    }
}
