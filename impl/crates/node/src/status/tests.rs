use super::*;
use crate::tests::{assert_says, on_disk, raft, run, stepped, try_open};
use roadstead_store::space::Room;

#[test]
fn the_space_alarm_lasts_while_the_disk_is_short() {
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let (mut node, _) = try_open(on_disk(dir.path(), &[]), None).await.unwrap();
        node.room_changed(Room::Tight);
        assert_says(
            &node.status_view().status().alarms[0].reason,
            "less than the reserve of 4 KiB",
        );
        node.room_changed(Room::Enough);
        assert!(node.status_view().status().alarms.is_empty());
    });
}

#[test]
fn a_peer_is_connected_once_its_start_is_stored() {
    run(async {
        let mut peer =
            stepped(&[raft(1, "text", &[1, 2])]).await.status_view().port_status().peers.remove(0);
        let mut introductions = Introductions::default();
        peer.last_error = Some("refused".to_owned());
        assert_eq!(peer_status(&peer, &introductions).reason, peer.last_error);
        peer.state = LinkState::Connected { version: Version::Extended };
        assert_eq!(peer_status(&peer, &introductions).state, PeerState::Connecting);
        introductions.linked(peer.node);
        let status = peer_status(&peer, &introductions);
        assert_eq!((status.state, status.reason), (PeerState::Connected, None));
    });
}
