//! What the event loop makes of the port's events.

use super::{groups::is_recovering, *};
use roadstead_base::{close::CloseReason, frame::ConnId, frame::Frame};
use roadstead_net::port::{PeerIdentity, PortEvent, Via};
use roadstead_shard::{Input, Millis};
use roadstead_spec::wire::{
    ExtendedHeader, Header, Lane, MessageType, Start, StoreId, Version, body::Address,
    negotiation::Loss,
};
use tokio::net::TcpSocket;

const PEER: NodeId = NodeId(2);
const CONN: ConnId = ConnId(7);

/// Without a store id the peer speaks the legacy header.
fn up(lane: Lane, via: Via, store: Option<u128>) -> PortEvent {
    let start = Start { boot: 1, number: 1 };
    let identity = store.map(|it| PeerIdentity {
        store: StoreId(it),
        store_is_new: false,
        start,
        features: 0,
    });
    let version = if store.is_some() { Version::Extended } else { Version::Legacy };
    PortEvent::PeerUp { peer: PEER, lane, via, conn: CONN, identity, version }
}

fn frames() -> PortEvent {
    let (lane, via, version) = (Lane::Control, Via::Dialled, Version::Extended);
    PortEvent::PeerFrames { peer: PEER, lane, via, conn: CONN, version, frames: Vec::new() }
}

fn inputs(node: &mut EventLoop, event: PortEvent) -> Vec<Input> {
    node.take_port(event);
    std::mem::take(&mut node.inbox)
}

#[test]
fn frames_count_only_while_the_peer_has_the_stored_directory() {
    run(async {
        let node = &mut stepped(&[]).await;
        let first = inputs(node, up(Lane::Control, Via::Dialled, Some(5)));
        assert!(matches!(&first[..], [Input::Linked(it)] if it.dialled));
        assert!(inputs(node, frames()).is_empty());
        node.turn();
        assert!(node.peers.introductions.is_up(PEER));
        assert!(matches!(inputs(node, frames())[..], [Input::PeerFrames { .. }]));
        assert_eq!(
            node.surveyed.events.rows(NodeId(1), Millis(0))[0].text,
            "node 1 connected to node 2"
        );

        assert_eq!(inputs(node, up(Lane::Control, Via::Dialled, Some(6))).len(), 1);
        assert!(inputs(node, frames()).is_empty());
        assert_eq!(inputs(node, up(Lane::Bulk, Via::Dialled, Some(5))).len(), 1);
        assert_eq!(inputs(node, up(Lane::Control, Via::Accepted(CONN), Some(5))).len(), 1);
        assert_eq!(inputs(node, frames()).len(), 1);
        assert!(matches!(
            inputs(node, up(Lane::Control, Via::Dialled, None))[..],
            [_, Input::LegacyUp { .. }]
        ));
        let (lane, via, version, reason) =
            (Lane::Control, Via::Dialled, Version::Extended, CloseReason::Ended);
        let down = PortEvent::PeerDown { peer: PEER, lane, via, conn: CONN, version, reason };
        assert!(matches!(inputs(node, down)[..], [Input::PeerDown(PEER)]));
    });
}

#[test]
fn one_peer_fences_raft_groups_and_two_members_fence_pbft_groups() {
    run(async {
        let mut node = stepped(&[raft(1, "text", &[1, 2]), pbft(2)]).await;
        for peer in [2, 5] {
            node.fence_handler().outdated(NodeId(peer), Loss::OlderCopy { met: 9 }, 1, true);
            node.turn();
            assert_eq!([1, 2].map(|it| is_recovering(&node, it)), [true, false]);
        }
        node.fence_handler().signers_changed(id(2), [1, 2, 3, 5].map(NodeId).into());
        node.turn();
        assert!(node.registry.boots().forgot && is_recovering(&node, 2));
    });
}

#[test]
fn only_a_founder_that_lost_data_accepts_an_invitation() {
    run(async {
        let mut node = stepped(&[]).await;
        let invitation = roadstead_spec::wire::body::Invitation {
            generation: 1,
            founders: vec![NodeId(1), PEER],
            service: "text".to_owned(),
            genesis: String::new(),
            floor: roadstead_spec::raft::HardState::UNKNOWN,
            stores: Vec::new(),
        };
        let incarnation = roadstead_spec::Incarnation(7);
        node.group_handler().invited(id(1), incarnation, invitation.clone());
        assert!(node.registry.group(id(1)).is_none());
        node.fence_handler().outdated(PEER, Loss::OlderCopy { met: 9 }, 1, true);
        node.group_handler().invited(id(1), incarnation, invitation);
        node.turn();
        assert!(is_recovering(&node, 1));
    });
}

#[test]
fn an_address_from_another_members_file_only_fills_a_gap() {
    run(async {
        let ((_own, own), (_theirs, theirs)) = (reserved(), reserved());
        let mut node = stepped(&[]).await;
        node.options.peers.insert(PEER, own.clone());
        let address = Address { version: 0, host_port: Some(theirs.clone()) };
        node.peer_handler().learn_addresses(vec![(PEER, address.clone()), (NodeId(9), address)]);
        let peers = &node.options.peers;
        assert_eq!((&peers[&PEER], &peers[&NodeId(9)]), (&own, &theirs));
    });
}

/// An address that refuses connections while the socket lives.
pub(crate) fn reserved() -> (TcpSocket, String) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(ANY_PORT.parse().unwrap()).unwrap();
    let address = socket.local_addr().unwrap().to_string();
    (socket, address)
}

/// Whether the node dials `peer` at this address afterwards.
fn learns(node: &mut EventLoop, peer: u32, at: &str, version: u64, is_proven: bool) -> bool {
    node.peer_handler().found(
        NodeId(peer),
        Address { version, host_port: Some(at.to_owned()) },
        is_proven,
    );
    node.options.peers.get(&NodeId(peer)).is_some_and(|it| it == at)
}

#[test]
fn only_a_node_that_lost_data_learns_addresses_from_callers() {
    run(async {
        let ((_first, first), (_second, second)) = (reserved(), reserved());
        let node = &mut stepped(&[raft(1, "text", &[1, 2])]).await;
        assert!(!learns(node, 3, &first, 0, true));
        node.fence_handler().lost(id(1), PEER);
        assert!(!learns(node, 3, "not an address", 0, true));
        assert!(learns(node, 3, &first, 0, false) && learns(node, 3, &second, 0, false));
        assert!(node.registry.addresses().is_empty());
        assert!(!learns(node, 2, &first, 0, true), "the configuration wins");
        assert!(learns(node, 2, &first, 1, true), "but not over an address set at run time");
        assert!(learns(node, 3, &first, 1, true) && !learns(node, 3, &second, 0, true));
        assert_eq!((10..300).filter(|peer| learns(node, *peer, &first, 0, true)).count(), 255);
    });
}

#[test]
fn a_caller_needs_a_certificate_beside_pbft_or_unreplicated_data() {
    run(async {
        let (_socket, address) = reserved();
        let alone = || raft(1, "text", &[1]);
        for (groups, is_believed) in [
            (vec![], true),
            (vec![alone()], false),
            (vec![alone(), raft(2, "text", &[1, 2])], true),
            (vec![pbft(2)], false),
        ] {
            let node = &mut stepped(&groups).await;
            until(async || {
                node.turn();
                node.shard.reports().status(id(1)).is_none_or(|it| it.last > 0)
            })
            .await;
            node.fence_handler().lost(id(1), PEER);
            assert_eq!(learns(node, 9, &address, 0, false), is_believed, "{groups:?}");
            assert!(learns(node, 9, &address, 0, true));
        }
    });
}

#[test]
fn callers_without_a_certificate_are_remembered_up_to_the_limit() {
    run(async {
        let (_socket, address) = reserved();
        let node = &mut stepped(&[pbft(1)]).await;
        node.fence_handler().lost(id(1), PEER);
        assert!((2..300).all(|peer| !learns(node, peer, &address, 0, false)));
        assert_eq!(
            [2, 261, 260].map(|peer| learns(node, peer, &address, 0, true)),
            [false, false, true]
        );
    });
}

#[test]
fn the_advice_to_replace_a_directory_is_logged_once() {
    run(async {
        let (mut node, loss) =
            (stepped(&[]).await, Loss::OtherFolder { remembered: Some(StoreId(5)) });
        assert_says(logged(|| node.fence_handler().outdated(PEER, loss, 1, false)), "--replaces");
        assert_eq!(logged(|| node.fence_handler().outdated(PEER, loss, 1, false)), "");
    });
}

#[test]
fn a_peer_connects_only_with_the_directory_that_a_leader_named() {
    run(async {
        for is_other in [false, true] {
            let (mut node, mut options) =
                (stepped(&[]).await, NodeOptions { node: PEER, ..options(&[]) });
            if is_other {
                node.peer_handler().learn_stores(&[(PEER, StoreId(5))]);
            }
            options.peers.insert(NodeId(1), node.local_addr().to_string());
            let (peer, _handle) = try_open(options, None).await.unwrap();
            let host_port = Some(peer.local_addr().to_string());
            node.peer_handler().learn_addresses(vec![(PEER, Address { version: 1, host_port })]);
            let is_refused = |node: &EventLoop| {
                [node, &peer].iter().any(|it| {
                    it.status_view()
                        .port_status()
                        .peers
                        .iter()
                        .any(|it| matches!(it.state, roadstead_net::port::LinkState::Refused))
                })
            };
            until(async || {
                node.group_handler().can_know_that_a_group_is_new()
                    || (is_other && is_refused(&node))
            })
            .await;
            assert_eq!(node.group_handler().can_know_that_a_group_is_new(), !is_other);
        }
    });
}

#[test]
fn a_request_waits_until_its_response_can_be_sent() {
    run(async {
        let node = &mut stepped(&[]).await;
        let (lane, via, version) = (Lane::Control, Via::Accepted(CONN), Version::Extended);
        let header = Header::Extended(ExtendedHeader {
            message_type: MessageType::Forward,
            src: Some(PEER),
            dst: Some(NodeId(1)),
            term: 0,
            index: 1,
            accepted: false,
            group: id(1),
        });
        let request = || {
            let frames = vec![Frame { header, body: Bytes::new() }];
            PortEvent::PeerFrames { peer: PEER, lane, via, conn: CONN, version, frames }
        };
        // Before and after the peer's identity is stored. The shard counts each empty body.
        node.take_port(up(lane, via, Some(5)));
        for _ in 0..2 {
            node.take_port(request());
            node.turn();
            assert_eq!(node.shard.reports().counters().malformed, 0);
        }
        node.take_port(up(lane, Via::Dialled, Some(5)));
        node.turn();
        assert_eq!(node.shard.reports().counters().malformed, 2);
    });
}
