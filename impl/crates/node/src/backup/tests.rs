use super::{Chunks, census, read_reserved, reserve_group, reserved::Reserved};
use crate::{
    command::{Command, RelayCommand},
    restoring::Restoring,
    tests::{
        Clock, answered_with, assert_says, committed, group_record, head, host_and_peer, id,
        member, on_disk, raft, run, scripted, start, until,
    },
};
use roadstead_backup::Export;
use roadstead_base::restore::{Order, Origin, Progress, Status};
use roadstead_env::Instant;
use roadstead_spec::wire::body::Consistency;
use serde_json::json;
use std::{cell::Cell, io::Write, rc::Rc, time::Duration};

#[test]
fn a_writer_waits_a_minute_for_a_stalled_receiver_and_not_for_a_closed_one() {
    let (_clock, begun, (mut writer, mut chunks)) =
        (Clock::stop(), Instant::now(), Chunks::channel());
    assert_eq!(writer.write(&vec![7; 200_000]).unwrap(), 128 << 10);
    assert!(chunks.try_recv().unwrap() == vec![7; 128 << 10]);
    assert_eq!((0..9).map_while(|_| writer.write(b"a").ok()).count(), 8);
    assert_eq!(begun.elapsed(), Duration::from_secs(60));
    drop(chunks);
    assert!(writer.write(b"a").is_err() && begun.elapsed() == Duration::from_secs(60));
}

/// On another thread, since the scan waits for the nodes on this one.
async fn items(export: Export) -> Vec<Vec<u8>> {
    let scan = || {
        let mut items = Vec::new();
        let scanned = export.scan(&mut |key, value| {
            items.push([key, value].concat());
            Ok(())
        });
        scanned.unwrap().unwrap();
        items
    };
    tokio::task::spawn_blocking(scan).await.unwrap()
}

#[test]
fn a_peer_exports_the_same_data_as_the_host() {
    run(async {
        let [host, peer] = host_and_peer("text").await;
        member(&host, 1).barrier().await.unwrap();
        assert!(!host.internal().backups().save(id(1), Consistency::Stale).await.unwrap().is_used);
        member(&host, 1).write("a".repeat(150_000)).await.answer().unwrap();
        for (consistency, is_stale) in
            [(Consistency::Linearizable, false), (Consistency::Stale, true)]
        {
            let remote = peer.internal().backups().save_anywhere(id(1), consistency).await.unwrap();
            assert_eq!(
                (remote.is_used, remote.export.provenance.as_ref().unwrap().is_stale),
                (true, is_stale)
            );
            let local = items(
                host.internal().backups().save_twice(id(1), consistency).await.unwrap().1.unwrap(),
            )
            .await;
            assert!(local.concat().len() >= 150_000 && items(remote.export).await == local);
        }
        assert_says(
            peer.internal().backups().save_anywhere(id(2), Consistency::Stale).await.unwrap_err(),
            "no connected node",
        );
    });
}

#[test]
fn a_backup_covers_the_newest_generations_on_peers_only_with_a_catalog() {
    run(async {
        let [_host, peer] = host_and_peer("text").await;
        peer.add_group(raft(2, "text", &[2]), None).await.unwrap();
        let (own, remote) = ((2, vec![2]), (1, vec![1]));
        let take = async || {
            let census = census::take(peer.node()).await.unwrap();
            let hosts =
                census.groups.into_iter().map(|it| (it.subject.group().unwrap().0, it.hosts));
            (Vec::from_iter(hosts), Vec::from_iter(census.manifest.elsewhere))
        };
        assert_eq!(take().await, (vec![own.clone()], vec![1]));
        let tombstones = [raft(1, "text", &[1]).incarnation(0)];
        for (fields, expected) in [
            (json!({"generation": 1}), vec![remote, own.clone()]),
            (json!({"generation": 2}), vec![(1, vec![]), own.clone()]),
            (json!({"state": "deleted", "tombstones": tombstones}), vec![own]),
        ] {
            peer.set_catalog(head(1, 1), [group_record(1, fields)]);
            assert_eq!(take().await.0, expected);
        }
    });
}

#[test]
fn an_order_that_begins_a_restore_waits_for_the_local_replica() {
    use Progress::{Clearing, InUse, NotBegun};
    run(async {
        for (ordered, local, stays_reserved) in [
            (NotBegun, &[][..], true),
            (Clearing, &[InUse], false),
            (Clearing, &[NotBegun, Clearing], false),
        ] {
            let (_clock, reads) = (Clock::stop(), Rc::new(Cell::new(0)));
            let count = reads.clone();
            let handle = scripted(move |command| match command {
                Command::Fits { reply, .. } => {
                    _ = reply.send(Ok(Origin { incarnation: 1, genesis: String::new() }))
                }
                Command::Request { reply, .. } => {
                    _ = reply.send(committed(Status::from(ordered).encode()).into())
                }
                Command::Relay(RelayCommand::Request { reply, .. }) => {
                    let progress = *local.get(count.replace(count.get() + 1)).unwrap_or(&InUse);
                    reply.send(answered_with(Status::from(progress).encode()));
                }
                _ => {}
            });
            let reserved = &handle.backups.reservations.current;
            reserved.send_replace([(id(1), 1)].into());
            let restoring =
                Restoring { handle: handle.clone(), group: id(1), service: "kv".into() };
            let proposed = tokio::time::timeout(
                Duration::from_secs(10),
                restoring.propose(&Order::Undo { run: 1 }),
            );
            assert_eq!(proposed.await.unwrap(), Ok(ordered.into()));
            assert_eq!(
                (reads.get(), reserved.borrow().contains_key(&id(1))),
                (local.len(), stays_reserved)
            );
        }
    });
}

#[test]
fn a_reservation_is_durable_and_ends_without_its_generation() {
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let saved = || read_reserved(dir.path()).unwrap();
        assert!(saved().is_empty());
        reserve_group(dir.path(), id(1), 2).unwrap();
        assert_eq!(saved(), Reserved::from([(id(1), 2)]));
        let node = start(on_disk(dir.path(), &[raft(1, "text", &[1])])).await;
        until(async || saved().is_empty()).await;
        node.internal().backups().add_closed_group(raft(2, "text", &[1])).await.unwrap();
        assert_says(
            node.internal().backups().save(id(2), Consistency::Stale).await.unwrap_err(),
            "being restored",
        );
        assert_says(member(&node, 2).write("a").await.answer().unwrap_err(), "restore");
        assert_eq!(saved(), Reserved::from([(id(2), 1)]));
        node.shutdown(Duration::ZERO).await;
    });
}
