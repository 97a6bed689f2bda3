use super::{fjall_log::FjallLog, *};
use crate::{
    Expected, GroupRecord, NewGroup, Protocol, Store, Submission, Write, check::check, prefix,
    record, witness::FILE_BYTES,
};
use roadstead_spec::{GroupId, Incarnation, NodeId, Term, raft::HardState, wire::Start};
use std::sync::Arc;

const EXPECTED: Expected = Expected { cluster: 1, node: NodeId(1) };

fn put(batch: &mut Batch, key: Bytes, value: impl serde::Serialize) {
    batch.put(Space::Meta, key.clone(), record::encode(&key, &value).unwrap());
}

/// Closes the store, and moves its log database to fjall.
fn move_to_fjall(store: Store, dir: &Path) {
    let log = Folder(dir).log();
    let database = fjall::Database::builder(&log).open().unwrap();
    let [meta, items] = ["meta", "log"].map(|it| database.keyspace(it, Default::default).unwrap());
    for_each_item(&*store.databases()[0], |space, key, value| {
        let keyspace = if space == Space::Meta { &meta } else { &items };
        keyspace.insert(key, value).unwrap();
        Ok(())
    })
    .unwrap();
    drop(store);
    discard_copy(&log).unwrap();
}

/// A directory of format 1 at batch 7, with a group in `term`. Its digest is that of term 3.
fn format_1(term: u64) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Store::open(dir.path(), EXPECTED).unwrap();
    let (incarnation, (service, members, genesis)) = (Incarnation(9), Default::default());
    let new = NewGroup {
        group: GroupId::DEFAULT,
        generation: 1,
        incarnation,
        service,
        protocol: Protocol::Raft,
        members,
        genesis,
    };
    let (GroupRecord { local, .. }, change) = store.registry.plan_create(new).unwrap();
    store
        .storage
        .turn(&mut vec![Submission {
            local,
            incarnation,
            ticket: 0,
            write: Write::Registry(change),
        }])
        .unwrap();

    let (identity, digest) = (Identity { format: 1, ..store.identity }, meta::hash(&[1, 9, 3, 3]));
    let mut batch = Batch::default();
    meta::put_identity(&mut batch, &identity).unwrap();
    put(&mut batch, meta::mark_key(), (4_u64, 7_u64, digest));
    put(&mut batch, prefix::hard_state(local).key(&[]), (Term(term), Some(NodeId(2))));
    put(&mut batch, prefix::PEERS.key(&2_u32.to_be_bytes()), 22_u128);
    batch.delete(Space::Meta, prefix::NODE.key(b"lives"));
    store.databases()[0].commit(batch, Durability::Synced).unwrap();
    move_to_fjall(store, dir.path());
    format::write_identity(dir.path(), &identity).unwrap();
    let mut slot = [
        &b"RSWITN01"[..],
        &identity.store.to_le_bytes(),
        &[4, 7, digest].map(u64::to_le_bytes).concat(),
    ]
    .concat();
    slot.extend(record::checksum(&[], &slot).to_le_bytes());
    slot.resize(FILE_BYTES, 0);
    std::fs::write(dir.path().join("witness"), slot).unwrap();
    dir
}

#[test]
fn format_1_is_checked_in_place_and_migrated_at_the_start() {
    let (dir, hard) = (format_1(3), HardState::new(Term(3), Some(NodeId(2))));
    let checked = || {
        let report = check(dir.path()).unwrap();
        assert_eq!((report.problems, report.groups[0].log.unwrap().hard), (vec![], hard));
        (report.identity.format, report.witness.boot, report.witness.batch)
    };
    assert_eq!(checked(), (1, 4, 7));
    let store = Store::open(dir.path(), EXPECTED).unwrap();
    assert_eq!(Vec::from_iter(store.registry.met_as_0_1()), [NodeId(2)]);
    assert_eq!(store.registry.peer(NodeId(2)).unwrap().store, 22);
    let old = Identity { format: 1, ..store.identity };
    drop(store);
    assert_eq!(checked(), (FORMAT, 5, 9));

    // An operator puts the old identity file back.
    format::write_identity(dir.path(), &old).unwrap();
    assert_eq!(Store::open(dir.path(), EXPECTED).unwrap().identity.format, FORMAT);
}

#[test]
fn format_2_keeps_its_records_and_gets_the_new_number() {
    let dir = format_1(3);
    let store = Store::open(dir.path(), EXPECTED).unwrap();
    let (old, boots) = (Identity { format: 2, ..store.identity }, *store.registry.boots());
    let (start, mut batch) = (Start { boot: 6, number: 7 }, Batch::default());
    meta::put_identity(&mut batch, &old).unwrap();
    put(&mut batch, prefix::PEERS.key(&2_u32.to_be_bytes()), (22_u128, start));
    store.databases()[0].commit(batch, Durability::Synced).unwrap();
    move_to_fjall(store, dir.path());

    // In the second round, an operator has put the old identity file back.
    for starts in 1..=2 {
        format::write_identity(dir.path(), &old).unwrap();
        let report = check(dir.path()).unwrap();
        assert_eq!((report.identity, report.problems), (old, vec![]));
        assert_eq!(report.groups[0].log.unwrap().hard, HardState::new(Term(3), Some(NodeId(2))));
        let store = Store::open(dir.path(), EXPECTED).unwrap();
        assert_eq!(format::read_identity(dir.path()).unwrap().unwrap().format, FORMAT);
        assert_eq!(store.registry.boots().starts.back(starts), boots.starts.back(0));
        assert_eq!(store.registry.peer(NodeId(2)).unwrap().start, start);
        assert_eq!(Vec::from_iter(store.registry.met_without(1)), [NodeId(2)]);
    }
}

#[test]
fn an_altered_vote_is_not_migrated() {
    assert!(matches!(Store::open(format_1(2).path(), EXPECTED), Err(OpenError::OtherVotes { .. })));
}

#[test]
fn a_copy_that_differs_from_its_original_is_refused() {
    let (dir, log) = (format_1(3), tempfile::tempdir().unwrap());
    let source = preview(Arc::new(FjallLog::open(&Folder(dir.path()).log()).unwrap())).unwrap();
    let contents_with = |value: &'static str| {
        let mut batch = Batch::default();
        batch.put(Space::Meta, "key", value);
        source.commit(batch, Durability::Buffered).unwrap();
        Contents::of(&*source).unwrap()
    };
    let original = contents_with("one");
    copy(&*source, log.path()).unwrap();
    verify_copy(log.path(), original).unwrap();
    assert!(verify_copy(log.path(), contents_with("two")).is_err());
}

#[test]
fn a_copy_needs_free_space_with_headroom_unless_the_disk_reports_no_size() {
    const MIB: u64 = 1 << 20;
    crate::test_env::install();
    let dir = tempfile::tempdir().unwrap();
    for (space, fits) in
        [((19 * MIB, 20 * MIB), true), ((19 * MIB - 1, 20 * MIB), false), ((0, 0), true)]
    {
        crate::test_env::SPACE.set(space);
        assert_eq!(check_free_space(dir.path(), 2 * MIB + 1).is_ok(), fits, "{space:?}");
    }
}

#[test]
fn a_copy_is_written_in_bounded_batches() {
    let (dir, log) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    crate::test_env::install();
    let (source, mut batch) = (SegmentEngine::create(dir.path()).unwrap(), Batch::default());
    let value = Bytes::from(vec![0; BATCH_BYTES / 2 - 3 - ITEM_OVERHEAD_BYTES]);
    ["one", "two", "six"].into_iter().for_each(|key| batch.put(Space::Meta, key, value.clone()));
    source.commit(mem::take(&mut batch), Durability::Synced).unwrap();
    assert_eq!(Contents::of(&source).unwrap().bytes, 3 << 20);
    put(&mut batch, meta::mark_key(), (4_u64, 7_u64, 0_u64));
    source.commit(batch, Durability::Synced).unwrap();
    copy(&source, log.path()).unwrap();
    assert_eq!(SegmentEngine::open(log.path()).unwrap().loaded().records, 2);
}
