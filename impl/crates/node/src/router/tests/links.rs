//! What the router concludes from connections and conditions.

use super::*;
use crate::{
    router::early::EarlyRequests,
    tests::{Clock, detached, host_and_peer, led_by},
};
use roadstead_base::frame::{ConnId, Frame};
use roadstead_net::port::{LinkState, PeerIdentity, PeerStatus};
use roadstead_shard::{Condition, Input, Trouble};
use roadstead_spec::wire::{ExtendedHeader, Header, MessageType, Version};

/// Makes it node 1, with links to the nodes from 2 on.
pub(super) fn linked(node: Handle, links: &[Link]) -> Handle {
    node.router.directory.lock().node = Some(NodeId(1));
    node.router.directory.lock().links =
        Arc::new((2..).map(NodeId).zip(links.iter().copied()).collect());
    node
}

#[test]
fn links_follow_the_connections_and_a_change_ends_indirect_paths() {
    let node = detached();
    let mut server = Server::new(node.router.clone());
    for (version, is_up, accepted, link) in [
        (Version::Extended, true, true, Link::Up),
        (Version::Extended, true, false, Link::OnlyOutgoing),
        (Version::Extended, false, true, Link::OnlyIncoming),
        (Version::Extended, false, false, Link::Down),
        (Version::Legacy, true, true, Link::Legacy),
    ] {
        let (store, store_is_new, start, features, address, last_error, traffic) =
            Default::default();
        let identity = Some(PeerIdentity { store, store_is_new, start, features });
        let peers = [PeerStatus {
            node: NodeId(2),
            address,
            state: LinkState::Connected { version },
            accepted,
            identity,
            last_error,
            links: 1,
            traffic,
            queued_bytes: 0,
        }];
        for is_repeated in [false, true] {
            let host = |path| Host { peer: NodeId(2), path };
            node.router.directory.lock().hosts =
                [(id(1), host(Path::Direct)), (id(2), host(Path::Detour))].into();
            server.links_changed();
            assert!(server.has_stale_links());
            server.set_links(NodeId(1), &peers, |_| is_up, &mut Vec::new());
            assert!(!server.has_stale_links());
            assert_eq!(node.router.directory.lock().link(NodeId(2)), link);
            assert_eq!(
                [1, 2].map(|it| node.internal().router().has_detour(id(it))),
                [false, is_repeated]
            );
            assert!(node.router.directory.lock().hosts.contains_key(&id(1)));
        }
    }
}

#[test]
fn each_kind_of_link_decides_how_a_peer_is_reached() {
    let clock = Clock::stop();
    for (link, is_connected, is_unreachable, is_half_open) in [
        (Link::Up, true, false, false),
        (Link::Legacy, false, false, false),
        (Link::Down, false, true, false),
        (Link::OnlyIncoming, false, true, true),
        (Link::OnlyOutgoing, false, true, true),
    ] {
        let node = linked(detached(), &[link, Link::Up]);
        assert_eq!(node.router.is_connected_to(NodeId(2)), is_connected);
        assert_eq!(
            node.router.relays_to(NodeId(2)),
            is_unreachable.then_some(NodeId(3)).as_slice()
        );
        node.set_condition(1, Some(led_by(Some(2), None)));
        assert_eq!(node.internal().router().is_cut_off(id(1)), is_unreachable);
        node.router.directory.lock().started = Some(roadstead_env::rt::time::Instant::now());
        for (millis, is_connecting) in [(1_999, is_unreachable), (1, is_half_open)] {
            clock.advance_ms(millis);
            assert_eq!(node.router.directory.lock().is_connecting(), is_connecting, "{link:?}");
        }
    }
}

#[test]
fn a_replica_is_cut_off_if_it_lacks_only_a_leader() {
    let node = linked(detached(), &[]);
    for (condition, is_cut_off) in [
        (None, false),
        (Some(led_by(Some(1), None)), false),
        (Some(led_by(None, None)), true),
        (Some(led_by(None, Some(Trouble::Lag))), true),
        (Some(led_by(None, Some(Trouble::Failed))), false),
        (Some(Condition { forwards: false, ..led_by(None, None) }), false),
    ] {
        node.set_condition(1, condition);
        assert_eq!(node.internal().router().is_cut_off(id(1)), is_cut_off, "{condition:?}");
    }
}

#[test]
fn early_requests_are_held_within_limits_until_their_peer_is_up() {
    let frame = |message_type, bytes: usize| {
        let (src, dst, term, index, accepted, group) = Default::default();
        let header = ExtendedHeader { message_type, src, dst, term, index, accepted, group };
        Frame { header: Header::Extended(header), body: vec![0; bytes - size_of::<Frame>()].into() }
    };
    let (clock, mut early) = (Clock::stop(), EarlyRequests::default());
    for (bytes, age_ms, closed, expected) in [
        (999, 4_999, 2, 4),
        (999, 5_000, 2, 0),
        (999, 0, 1, 0),
        (2 << 20, 0, 2, 2),
        ((2 << 20) - 1, 0, 2, 3),
    ] {
        let (mut frames, mut inbox) = (vec![frame(MessageType::Forward, bytes); 4], Vec::new());
        frames.push(frame(MessageType::AppendEntries, 999));
        early.hold(NodeId(2), ConnId(1), &mut frames);
        assert!(frames == [frame(MessageType::AppendEntries, 999)]);
        clock.advance_ms(age_ms);
        early.discard(NodeId(2), ConnId(closed));
        early.release(|_| false, &mut inbox);
        assert!(inbox.is_empty());
        early.release(|_| true, &mut inbox);
        let released =
            if let [Input::PeerFrames { frames, .. }] = &inbox[..] { frames.len() } else { 0 };
        assert_eq!(released, expected, "{bytes} bytes, {age_ms} ms");
    }
}

#[test]
fn a_peer_reports_its_replicas() {
    run(async {
        let [_host, peer] = host_and_peer("kv").await;
        assert_eq!(peer.internal().router().remote_member(id(1)).await.unwrap().service, "kv");
        assert!(peer.internal().router().remote_member(id(2)).await.is_none());
    });
}
