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
                node.known_users().send_if_modified(|it| it.advance(version(revision))),
                is_new
            );
            until(async || peer.exchange_users().await == [true]).await;
            assert!(
                nodes.iter().all(|it| it.known_users().borrow().version == Some(version(latest)))
            );
        }
        assert!(!peer.was_deleted(id(1)).await);
        host.remove_group(id(1)).await.unwrap();
        assert!(host.was_deleted(id(1)).await);
        until(async || peer.was_deleted(id(1)).await).await;
        peer.set_catalog(head(1, 1), [group_record(1, serde_json::json!({}))]);
        assert!(!peer.was_deleted(id(1)).await, "the catalog takes precedence");
    });
}
