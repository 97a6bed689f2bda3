//! What nodes tell each other about users and deleted groups.

use super::*;
use roadstead_kv::UsersVersion;

#[test]
fn peers_agree_on_the_latest_users_and_on_deletions() {
    run(async {
        let nodes = host_and_peer("text").await;
        let [host, peer] = &nodes;
        let version = |revision| UsersVersion { revision, ..UsersVersion::default() };
        for (node, revision, is_new, latest) in
            [(host, 2, true, 2), (peer, 3, true, 3), (host, 3, false, 3), (peer, 1, false, 3)]
        {
            assert_eq!(
                node.internal().known_users().send_if_modified(|it| it.advance(version(revision))),
                is_new
            );
            until(async || peer.internal().exchange_users().await == [true]).await;
            assert!(
                nodes.iter().all(|it| it.internal().known_users().borrow().version == Some(version(latest)))
            );
        }
        assert!(!peer.internal().was_deleted(id(1)).await);
        host.remove_group(id(1)).await.unwrap();
        assert!(host.internal().was_deleted(id(1)).await);
        until(async || peer.internal().was_deleted(id(1)).await).await;
        peer.set_catalog(head(1, 1), [group_record(1, serde_json::json!({}))]);
        assert!(!peer.internal().was_deleted(id(1)).await, "the catalog takes precedence");
    });
}

#[test]
fn gates_close_when_the_users_or_the_public_groups_change() {
    run(async {
        let node = start(options(&[raft(1, "kv", &[1])])).await;
        let (mut tickets, group, users) =
            (node.internal().gate_tickets(), member(&node, 1), node.internal().known_users());
        let mut was_closed = async || {
            let (mut write, mut was_held) = (Box::pin(group.write("any")), false);
            loop {
                tokio::select! {
                    done = &mut write => return done.answer().map(|_| was_held).unwrap(),
                    Some(ticket) = tickets.recv() => node.internal().release_gate(ticket, true).await,
                }
                was_held = true;
            }
        };
        assert!(!was_closed().await, "without a catalog there is nothing to check");
        node.set_catalog(head(1, 1), []);
        assert!(was_closed().await && !was_closed().await);
        for (restores, revision, closes) in [
            (0, None, false),
            (1, None, true),
            (0, Some(1), true),
            (0, Some(1), false),
            (0, Some(2), true),
        ] {
            let version = revision.map(|revision| UsersVersion { revision, ..Default::default() });
            users.send_replace(crate::gates::KnownUsers { is_checked: true, version, restores });
            assert_eq!(was_closed().await, closes, "{restores} {revision:?}");
        }
        for (is_public, state, closes) in [
            (false, "serving", false),
            (true, "serving", true),
            (true, "serving", false),
            (true, "deleted", true),
        ] {
            let fields = serde_json::json!({"is_public": is_public, "state": state});
            node.set_catalog(head(1, 2), [group_record(2, fields)]);
            assert_eq!(was_closed().await, closes, "{is_public} {state}");
        }
    });
}
