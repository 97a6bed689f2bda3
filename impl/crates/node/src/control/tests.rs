use super::*;
use crate::tests::{assert_says, id, on_disk, raft, run, stepped, try_open};

#[test]
fn the_space_alarm_lasts_while_the_disk_is_short() {
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let (mut node, _) = try_open(on_disk(dir.path(), &[]), None).await.unwrap();
        node.room_changed(Room::Tight);
        assert_says(&node.status().alarms[0].reason, "less than the reserve of 4 KiB");
        node.room_changed(Room::Enough);
        assert!(node.status().alarms.is_empty());
    });
}

#[test]
fn a_peer_is_connected_once_its_start_is_stored() {
    run(async {
        let mut peer = stepped(&[raft(1, "text", &[1, 2])]).await.port_status().peers.remove(0);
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

#[test]
fn groups_that_nobody_follows_are_forgotten() {
    run(async {
        let mut node = stepped(&[]).await;
        (1..9).for_each(|group| node.follow(id(group), oneshot::channel().0));
        assert_eq!(node.followed.len(), 1);
        assert_eq!(node.lead(id(1), NodeId(2)), Err(GroupError::NoSuchGroup(id(1))));
    });
}
