//! The catalog's store, its copies, and restores of it.

use super::*;
use crate::{
    catalog::{LocalCopy, read_copy, write_copy},
    control::{adopt, load},
};
use roadstead_spec::Incarnation;
use serde_json::json;

async fn write(node: &ClusterHandle, after: Head, epoch: u64, records: &[Record]) -> Head {
    store::write(node, after, head(epoch, 0).lineage, records).await.unwrap()
}

#[test]
fn records_are_split_into_entries_and_read_back_in_pages() {
    run(async {
        for (entry_bytes, record_bytes) in [(4_096, 1_300), (1 << 20, 90_000)] {
            let stub = Stub::store(entry_bytes);
            let (writes, node) = (stub.writes.clone(), stub.handle());
            let record = |group, bytes| group_record(group, json!({"genesis": "g".repeat(bytes)}));
            let records = [1, 2, 3, 4, 5].map(|it| record(it, record_bytes));
            let first = write(&node, Head::default(), 1, &[record(3, 0)]).await;
            let before = *writes.lock();
            assert_eq!(write(&node, first, 1, &records).await, head(1, 6));
            assert_eq!(*writes.lock() - before, 3, "two fit into an entry");
            for (known, skipped) in
                [(Head::default(), 0), (head(1, 4), 3), (head(1, 6), 5), (head(2, 4), 0)]
            {
                let (now, read) = store::read(&node, id(9), known).await.unwrap();
                assert!(now == head(1, 6) && read == records[skipped..], "{known:?}");
            }
            let most = entry_bytes - 576 - serde_json::to_string(&record(1, 0)).unwrap().len();
            assert_eq!(
                [most, most + 1].map(|it| store::fits(&node, &record(1, it))),
                [true, false]
            );
        }
    });
}

#[test]
fn a_copy_appends_updates_and_starts_over_with_a_new_lineage() {
    run(async {
        let (mut stub, dir) = (Stub::store(4_096), tempfile::tempdir().unwrap());
        stub.catalog.copy = LocalCopy::open(dir.path());
        let node = stub.handle();
        let (copy, file) = (&node.catalog().copy, dir.path().join("catalog"));
        assert!(copy.current.borrow().is_none());
        for (epoch, peer, state, has_returned, lines) in [
            (1, 2, "active", false, 1),
            (1, 3, "draining", false, 2),
            (1, 3, "removed", false, 3),
            (1, 3, "active", true, 4),
            (2, 4, "active", false, 1),
        ] {
            let head = write(&node, copy.head(), epoch, &[node_record(peer, state)]).await;
            assert_eq!(
                node.sync_copy(head).await.unwrap(),
                has_returned.then_some(NodeId(peer)).as_slice()
            );
            copy.save(dir.path()).unwrap();
            let saved = read_copy(dir.path()).unwrap();
            assert_eq!((saved.head, saved.intent.nodes().len()), (head, peer as usize - 1));
            assert_eq!(std::fs::read_to_string(&file).unwrap().lines().count(), lines);
        }
        std::fs::write(&file, "damaged").unwrap();
        assert!(read_copy(dir.path()).is_none());
        write_copy(dir.path(), &catalog(head(5, 1), [])).unwrap();
        assert_eq!(read_copy(dir.path()).unwrap().head, head(5, 1));
    });
}

#[test]
fn a_backup_has_the_current_catalog_only_if_that_continues_the_copy() {
    run(async {
        let node = Stub::store(4_096).handle();
        assert!(node.catalog_copy().await.is_none() && !node.refresh_catalog().await);
        let now =
            write(&node, Head::default(), 2, &[2, 3].map(|it| node_record(it, "active"))).await;
        for (known, is_current) in
            [(head(2, 1), true), (now, true), (head(2, 3), false), (head(1, 1), false)]
        {
            node.set_catalog(known, []);
            let copy = node.catalog_copy().await.unwrap();
            assert_eq!(
                (copy.is_current, copy.head),
                (is_current, if is_current { now } else { known })
            );
        }
    });
}

#[test]
fn a_restored_catalog_is_paused_and_keeps_later_deletions_and_policies() {
    run(async {
        let node = Stub::store(4_096).handle();
        assert_says(load::load(&node, id(9)).await.unwrap_err().error, "is empty");
        let group = |id, state, generation| {
            group_record(id, json!({"state": state, "generation": generation}))
        };
        let tenant = |id, version| tenant_record(id, &policy(id, version));
        let cases = [
            (group(1, "serving", 1), group(1, "deleted", 1), true),
            (group(2, "serving", 2), group(2, "deleted", 1), false),
            (group(3, "serving", 1), group(3, "serving", 2), false),
            (tenant(4, 1), tenant(4, 2), true),
            (tenant(5, 3), tenant(5, 2), false),
            (group(6, "deleted", 0), tenant(6, 2), false),
        ];
        // An epoch ahead of the wall clock.
        write(&node, Head::default(), 1 << 40, &cases.clone().map(|it| it.0)).await;
        node.set_catalog(head(1, 1), cases.clone().map(|it| it.1));
        let (now, intent) = load::load(&node, id(9)).await.unwrap();
        assert_eq!((now.lineage.epoch, intent.settings().is_paused), ((1 << 40) + 1, true));
        let expected = Intent::from_iter(
            cases.map(|(saved, copied, is_later)| if is_later { copied } else { saved }),
        );
        for (id, expected) in expected.groups() {
            let [found, expected] = [&intent.groups()[id], expected].map(|it| {
                (it.state, it.generation, it.tenant.as_ref().map(|it| it.policy.version))
            });
            assert_eq!(found, expected, "group {id}");
        }
        assert_eq!(load::load(&node, id(9)).await.unwrap().0, now);
    });
}

#[test]
fn later_versions_supersede_a_catalog() {
    let (_clock, check) = (Clock::stop(), |copy| load::check_current(head(2, 5), copy));
    assert_eq!([head(1, 9), head(2, 5)].map(check), [Ok(()), Ok(())]);
    assert_says(check(head(2, 6)).unwrap_err().error, "cached copy");
    assert_says(check(head(3, 1)).unwrap_err().error, "has replaced");
    let next = |epoch| adopt::next_lineage(head(epoch, 1), id(1), Incarnation(1)).epoch;
    assert_eq!([1, 5_000].map(next), [Clock::UNIX_SECONDS, 5_001]);
}

#[test]
fn one_write_restores_a_catalog_and_deposes_its_former_controller() {
    run(async {
        let node = Stub::store(4_096).handle();
        // The settings are the third record.
        let saved =
            catalog(head(5, 3), [node_record(1, "active"), tenant_record(1, &policy(1, 1))]);
        node.node
            .write(id(9), store::first_write(&saved), Default::default())
            .await
            .answer()
            .unwrap();
        let records = Vec::from_iter(saved.intent.records());
        let refusal = store::write(&node, head(5, 1), saved.head.lineage, &records).await;
        assert_says(refusal.unwrap_err().error, "another controller");
        assert_eq!(store::read(&node, id(9), Head::default()).await, Ok((saved.head, records)));
    });
}
