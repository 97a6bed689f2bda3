//! The catalog's store, its copies, and restores of it.

use super::*;
use crate::{
    catalog::FIRST_ID,
    catalog_machine::Machine,
    cluster::{
        adopt, load,
        restored::{self, Placed},
    },
    tests::{Clock, catalog, group_record, head, node_record, pbft, policy, tenant_record},
};
use roadstead_spec::Incarnation;
use serde_json::json;

/// Group 9 stores a catalog. Its service has another name, so that no controller starts.
async fn store_node(max_entry_bytes: usize) -> Handle {
    let mut options = options(&[raft(9, "store", &[1])]);
    options.services = options.services.with("store", || Box::new(Machine));
    options.limits.max_entry_bytes = max_entry_bytes;
    start(options).await
}

async fn write(node: &Handle, after: Head, epoch: u64, records: &[Record]) -> Head {
    store::write(&node.cluster, after, head(epoch, 0).lineage, records).await.unwrap()
}

#[test]
fn records_are_split_into_entries_and_read_back_in_pages() {
    run(async {
        for (entry_bytes, record_bytes) in [(4_096, 1_300), (1 << 20, 90_000)] {
            let node = store_node(entry_bytes).await;
            let record = |group, bytes| group_record(group, json!({"genesis": "g".repeat(bytes)}));
            let records = [1, 2, 3, 4, 5].map(|it| record(it, record_bytes));
            let first = write(&node, Head::default(), 1, &[record(3, 0)]).await;
            let before = node.group(id(9)).await.unwrap().last;
            assert_eq!(write(&node, first, 1, &records).await, head(1, 6));
            assert_eq!(node.group(id(9)).await.unwrap().last - before, 3, "two fit into an entry");
            for (known, skipped) in
                [(Head::default(), 0), (head(1, 4), 3), (head(1, 6), 5), (head(2, 4), 0)]
            {
                let (now, read) = store::read(&node.cluster, id(9), known).await.unwrap();
                assert!(now == head(1, 6) && read == records[skipped..], "{known:?}");
            }
            let most = entry_bytes - 576 - serde_json::to_string(&record(1, 0)).unwrap().len();
            assert_eq!(
                [most, most + 1].map(|it| store::fits(&node.cluster, &record(1, it))),
                [true, false]
            );
        }
    });
}

#[test]
fn a_copy_appends_updates_and_starts_over_with_a_new_lineage() {
    run(async {
        let (mut node, dir) = (store_node(4_096).await, tempfile::tempdir().unwrap());
        node.configure_catalog(&on_disk(dir.path(), &[]));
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
                node.cluster.sync_copy(head).await.unwrap(),
                has_returned.then_some(NodeId(peer)).as_slice()
            );
            copy.save(dir.path()).unwrap();
            let saved = restored::read_copy(dir.path()).unwrap();
            assert_eq!((saved.head, saved.intent.nodes().len()), (head, peer as usize - 1));
            assert_eq!(std::fs::read_to_string(&file).unwrap().lines().count(), lines);
        }
        std::fs::write(&file, "damaged").unwrap();
        assert!(restored::read_copy(dir.path()).is_none());
        restored::write_copy(dir.path(), &catalog(head(5, 1), [])).unwrap();
        assert_eq!(restored::read_copy(dir.path()).unwrap().head, head(5, 1));
    });
}

#[test]
fn a_backup_has_the_current_catalog_only_if_that_continues_the_copy() {
    run(async {
        let node = store_node(4_096).await;
        assert!(
            node.internal().cluster().catalog_copy().await.is_none()
                && !node.internal().cluster().refresh_catalog().await
        );
        let now =
            write(&node, Head::default(), 2, &[2, 3].map(|it| node_record(it, "active"))).await;
        for (known, is_current) in
            [(head(2, 1), true), (now, true), (head(2, 3), false), (head(1, 1), false)]
        {
            node.set_catalog(known, []);
            let copy = node.internal().cluster().catalog_copy().await.unwrap();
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
        let node = store_node(4_096).await;
        assert_says(load::load(&node.cluster, id(9)).await.unwrap_err().error, "is empty");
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
        let (now, intent) = load::load(&node.cluster, id(9)).await.unwrap();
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
        assert_eq!(load::load(&node.cluster, id(9)).await.unwrap().0, now);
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
fn a_restored_catalog_keeps_the_configured_id_only_with_the_same_founders() {
    let (nodes, first) = ([1, 2, 3, 4].map(NodeId), FIRST_ID.get());
    let mut saved = catalog(head(1, 1), nodes.map(|it| node_record(it.0, "active")));
    saved.intent.extend([group_record(first - 1, json!({}))]);
    saved.head.lineage.incarnation = restored::configured(&nodes[..3]).incarnation(7);
    for (group, cluster, members, expected) in [
        (first, Some(7), None, first),
        (first, None, None, first - 2),
        (first, Some(7), Some(&nodes[1..]), first - 2),
        (9, None, None, 9),
    ] {
        saved.head.lineage.group = id(group);
        let options = restored::group(&saved, cluster, members);
        assert_eq!(
            (options.group, &options.members[..]),
            (id(expected), members.unwrap_or(&nodes[..3]))
        );
    }
}

#[test]
fn an_offline_restore_records_what_it_has_placed() {
    let nodes = [node_record(1, "active"), node_record(2, "draining"), node_record(3, "active")];
    let mut saved = catalog(head(4, 99), nodes);
    saved.intent.extend([
        tenant_record(1, &policy(1, 1)),
        group_record(2, json!({"state": "deleted"})),
        group_record(3, json!({})),
    ]);
    let members = [NodeId(1), NodeId(2)];
    let [own, placed] = [raft(9, "store", &[1]), pbft(1)]
        .map(|options| Placed { options, voters: members.to_vec() });
    for (kept, nodes) in [(None, &[1, 2, 3][..]), (Some(&members[..]), &[1])] {
        let new = restored::rewrite(&saved, 7, &own, [&placed].into_iter(), kept, false);
        assert_eq!(Vec::from_iter(new.intent.nodes().keys().map(|it| it.0)), nodes);
        assert!(new.intent.groups().keys().eq(&[id(1), id(2)]));
        let group = &new.intent.groups()[&id(1)];
        assert!(group.is_pbft && group.members.voters.iter().eq(members));
        assert_eq!(group.tenant.as_ref().map(|it| (it.effective, it.purge_at)), Some((0, None)));
        assert_eq!((group.incarnation, new.head.lineage.epoch), (pbft(1).incarnation(7), 5));
        run(async {
            let node = store_node(4_096).await;
            store::read(&node.cluster, id(9), Head::default()).await.unwrap();
            let write = roadstead_shard::Operation::Write(restored::command(&new));
            node.node().request_as_node(None, id(9), write, DEADLINE).await.answer().unwrap();
            assert_eq!(
                store::read(&node.cluster, id(9), Head::default()).await,
                Ok((new.head, new.intent.records().collect()))
            );
        });
    }
}
