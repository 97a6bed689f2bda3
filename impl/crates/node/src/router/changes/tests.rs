use super::*;
use crate::{
    Handle,
    router::directory::{Host, Path},
    tests::{answered, detached, host_and_peer, id, led_by, member, responding, run},
};
use roadstead_kv::{PutRequest, Request};
use roadstead_shard::{Condition, Trouble};

type Page = Result<(u64, ChangesResponse), KvError>;

/// At revision 5 of a replica that leads.
fn cursor(node: &Handle) -> (Cursor, watch::Sender<Index>) {
    node.router.directory.lock().node = Some(NodeId(1));
    node.set_condition(1, Some(led_by(Some(1), None)));
    let ((sender, applied), group) = (watch::channel(Index(0)), id(1));
    (
        Cursor {
            group,
            lineage: 0,
            applied,
            from: 5,
            prev_kv: false,
            users: None,
            is_behind: true,
        },
        sender,
    )
}

#[test]
fn only_the_same_healthy_replica_feeds_a_stream() {
    let (node, healthy) = (detached(), led_by(Some(1), None));
    let (cursor, applied) = cursor(&node);
    for condition in [
        None,
        Some(Condition { lineage: 1, ..healthy }),
        Some(led_by(Some(1), Some(Trouble::Lag))),
        Some(Condition::default()),
        Some(led_by(Some(2), None)),
        Some(healthy),
    ] {
        node.set_condition(1, condition);
        assert_eq!(cursor.is_current(&node.router), condition == Some(healthy), "{condition:?}");
    }
    drop(applied);
    assert!(!cursor.is_current(&node.router));
}

#[test]
fn a_cursor_continues_after_each_page_unless_the_replica_is_behind_it() {
    run(async {
        for (revision, through, compact_revision, expected) in [
            (3, 3, 0, None),
            (4, 4, 0, Some((5, false))),
            (9, 8, 0, Some((9, true))),
            (9, 9, 0, Some((10, false))),
            (9, 4, 7, Some((10, false))),
        ] {
            let page = ChangesResponse { revision, through, compact_revision, changes: vec![] };
            let mut pages = vec![answered(&(1u8, Page::Ok((7, page))))];
            let node = responding(move |_, _| pages.pop().unwrap());
            let (mut cursor, _applied) = cursor(&node);
            assert_eq!(
                cursor.next(&node.router).await.map(|_| (cursor.from, cursor.is_behind)),
                expected
            );
        }
    });
}

#[test]
fn a_peer_gets_each_change_once_until_the_replica_is_removed() {
    run(async {
        let [host, peer] = host_and_peer("kv").await;
        assert!(peer.internal().router().stream_changes(id(1), 2, false).is_none());
        peer.router
            .directory
            .lock()
            .hosts
            .insert(id(1), Host { peer: NodeId(1), path: Path::Direct });
        let [other, mut stream] =
            [(); 2].map(|()| peer.internal().router().stream_changes(id(1), 2, false).unwrap());
        assert_ne!(other.id, stream.id);
        let put: Request = Request::Put(PutRequest { key: "k".into(), ..PutRequest::default() });
        for revision in (2..).take(2 * WINDOW) {
            member(&host, 1).write(put.encode()).await.answer().unwrap();
            let mut page = ChangesResponse::default();
            // Heartbeats are empty.
            while page.changes.is_empty() {
                let bytes = Response::from(stream.next().await.unwrap()).answer().unwrap();
                page = roadstead_kv::decode::<Page>(&bytes).unwrap().unwrap().1;
            }
            assert_eq!((page.through, page.changes.len()), (revision, 1));
        }
        host.remove_group(id(1)).await.unwrap();
        while stream.next().await.is_some() {}
    });
}
