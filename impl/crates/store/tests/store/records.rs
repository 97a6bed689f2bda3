//! What a group stores beside its entries, and the counters and bounds of writing and reading.

use crate::{
    registry::{commit, pbft},
    support::{EXPECTED, Storage, append, create, entry, hard, submit, vote},
};
use roadstead_spec::{
    EntryId, Index, NodeId, Term,
    history::Opening,
    raft::{Config, Part},
};
use roadstead_store::{
    Backlog, Entry, EntryKind, GroupRecord, Protocol, Recovered, Store, Submission, Write,
    engine::{Batch, Durability, Space},
    open::Engines,
    prefix,
    thread::QUEUE_BYTES_MAX,
    witness::LAG_ROUNDS_MAX,
};
use std::sync::atomic::Ordering::Relaxed;

/// One round of the first group, and what a restart then finds of it.
fn written<const N: usize>(storage: &Storage, writes: [Write; N]) -> Recovered {
    let mut store = storage.open().unwrap();
    store
        .storage
        .turn(&mut writes.map(|it| submit(&store.groups[0].record, 1, it)).into())
        .unwrap();
    storage.open().unwrap().groups.remove(0).log.unwrap()
}

fn with_group(id: i32) -> (Storage, Store, GroupRecord) {
    let storage = Storage::memory();
    let mut store = storage.open().unwrap();
    let record = create(&mut store, id);
    (storage, store, record)
}

fn at(term: u64, index: u64) -> EntryId {
    EntryId { term: Term(term), index: Index(index) }
}

#[test]
fn configurations_and_openings_come_and_go_with_their_entries() {
    let (storage, store, record) = with_group(1);
    let config = |term| {
        let config = Config::try_from(vec![(NodeId(1), Part::Voter)]).unwrap();
        Entry { kind: EntryKind::Config, ..entry(term, config.to_payload()) }
    };
    let opening = |after, term| Entry {
        kind: EntryKind::Noop,
        ..entry(term, Opening { after, term: Term(term), nonce: [1; 8] }.to_payload())
    };
    let install = |at, keep_suffix, state_epoch| {
        let (configs, history) = Default::default();
        Write::Install { hard: hard(2, 1), at, keep_suffix, configs, history, state_epoch }
    };
    let counts = |it: Recovered| (it.configs.iter().count(), it.history.openings().len());
    assert_eq!(counts(written(&storage, [append(1, vec![opening(at(0, 0), 1)])])), (0, 1));
    assert_eq!(
        counts(written(&storage, [append(2, vec![config(1)]), append(3, vec![config(1)])])),
        (2, 1)
    );
    assert_eq!(counts(written(&storage, [append(4, vec![opening(at(1, 3), 2)])])), (2, 2));
    let truncate = Write::Persist { hard: None, truncate_from: Some(Index(3)), append: None };
    assert_eq!(counts(written(&storage, [truncate])), (1, 1));
    assert_eq!(counts(written(&storage, [install(at(1, 2), true, 2)])), (1, 1));
    assert_eq!(counts(written(&storage, [install(at(2, 9), false, 3)])), (0, 0));
    assert_eq!(store.reader.state_epoch(&record).unwrap(), 3);
    assert_eq!(written(&storage, [vote(3, 1), vote(4, 1)]).hard, hard(4, 1));
}

fn keep(record: &'static str) -> Write {
    Write::Keep { record: record.into(), since: Index(1) }
}

#[test]
fn pbft_gets_back_its_records_and_the_entries_after_them() {
    let storage = Storage::memory();
    commit(&mut storage.open().unwrap(), |it| it.plan_create(pbft(1)).unwrap().1);
    assert_eq!(written(&storage, []).kept, Default::default());
    let entries = append(1, vec![entry(1, "a"), entry(1, "b")]);
    let log = written(&storage, [entries, keep("lock"), Write::KeepMembers("four".into())]);
    assert!(!log.has_met_nuraft(Protocol::Pbft));
    assert_eq!([log.kept.record.unwrap(), log.kept.members.unwrap()], ["lock", "four"]);
    assert_eq!(log.kept.entries, [entry(1, "b")]);
}

#[test]
fn only_raft_group_0_remembers_nuraft() {
    for (group, record, has_met) in [(0, "met", true), (0, "", false), (1, "met", false)] {
        assert_eq!(
            written(&with_group(group).0, [keep(record)]).has_met_nuraft(Protocol::Raft),
            has_met
        );
    }
}

#[test]
fn counters_add_up_and_the_witness_is_written_at_its_bound() {
    let (storage, mut store, record) = with_group(1);
    let stats = store.storage.stats();
    // The group's creation was the first round.
    for round in 2..=LAG_ROUNDS_MAX + 1 {
        store
            .storage
            .turn(&mut vec![submit(&record, 1, append(2 * round - 3, vec![entry(1, "ab"); 2]))])
            .unwrap();
        assert_eq!(stats.witness_syncs.load(Relaxed), round / LAG_ROUNDS_MAX);
    }
    let counters = [&stats.rounds, &stats.submissions, &stats.items, &stats.entries, &stats.bytes];
    assert_eq!(counters.map(|it| it.load(Relaxed)), [65, 65, 64, 128, 64 * 37]);
    assert_eq!(storage.open().unwrap().groups[0].size.bytes(), 64 * 37);

    let read = |entries, bytes| {
        store.reader.read(record.local, Index(2), entries, bytes).map(|it| it.len()).ok()
    };
    assert_eq!([read(3, 99), read(9, 0), read(9, 5), read(9, 6)], [3, 1, 2, 3].map(Some));
    delete(&store, Space::Log, prefix::log(record.local).key(&3_u64.to_be_bytes()));
    assert_eq!(read(3, 99), None, "a gap is an error");
}

fn delete(store: &Store, space: Space, key: bytes::Bytes) {
    let mut batch = Batch::default();
    batch.delete(space, key);
    store.databases()[0].commit(batch, Durability::Synced).unwrap();
}

#[test]
fn a_group_without_its_vote_fails_alone_and_its_items_go_with_it() {
    let (storage, mut store, record) = with_group(1);
    create(&mut store, 2);
    store.storage.turn(&mut vec![submit(&record, 1, append(1, vec![entry(1, "a")]))]).unwrap();
    delete(&store, Space::Meta, prefix::hard_state(record.local).key(&[]));
    let mut store = storage.open().unwrap();
    assert!(store.groups[0].log.is_err() && store.groups[1].log.is_ok());
    commit(&mut store, |it| it.plan_remove(record.group).unwrap().1);
    assert_eq!(written(&storage, [vote(1, 1)]).last, Index(0));
    assert_eq!(store.reader.read(record.local, Index(1), 1, 1).unwrap(), []);
}

#[test]
fn a_heavy_backlog_takes_only_small_writes_of_modest_groups() {
    let submission = submit(&with_group(1).2, 1, append(1, vec![entry(1, "abc"); 2]));
    assert_eq!(submission.weight(), size_of::<Submission>() + 2 * size_of::<Entry>() + 6);
    for (queued, expected) in [
        (QUEUE_BYTES_MAX / 2 - 1, [true; 3]),
        (QUEUE_BYTES_MAX / 2, [true, false, false]),
        (QUEUE_BYTES_MAX, [false; 3]),
    ] {
        let writes = [(1, (1 << 20) - 1), (1, 1 << 20), (1 << 20, 0)];
        assert_eq!(
            writes.map(|(bytes, waiting)| Backlog::of(queued).takes_write(bytes, waiting)),
            expected
        );
    }
}

#[test]
fn a_store_in_memory_has_its_own_id() {
    let [first, second] = [(); 2].map(|()| Store::in_memory(EXPECTED).unwrap().identity.store);
    assert_ne!(first, second);
}

#[test]
fn a_wrapper_gets_both_databases() {
    let (dir, (sender, wrapped)) = (tempfile::tempdir().unwrap(), std::sync::mpsc::channel());
    let engines = Engines::wrapped(move |_, engine| {
        sender.send(format!("{engine:?}")).unwrap();
        engine
    });
    assert_eq!(format!("{engines:?}"), "wrapped");
    Store::open_through(dir.path(), EXPECTED, &engines).unwrap();
    assert!(["/log", "/state"].iter().all(|path| wrapped.try_recv().unwrap().contains(path)));
}
