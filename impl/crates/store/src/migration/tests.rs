use super::*;
use crate::{
    Expected, NewGroup, Protocol, Store, Submission, Write, check::check, memory::MemoryEngine,
    record, witness::FILE_BYTES,
};
use roadstead_spec::{GroupId, Incarnation};
use std::ops::ControlFlow;

const EXPECTED: Expected = Expected { cluster: 1, node: NodeId(1) };

fn put(batch: &mut Batch, key: Bytes, value: impl serde::Serialize) {
    batch.put(Space::Meta, key.clone(), record::encode(&key, &value).unwrap());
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

    // As after a crash before the last step.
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
    drop(store);

    // The second round is as after a crash before the last step.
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
fn a_preview_replaces_only_records() {
    let (log, mut batch, mut seen) = (MemoryEngine::new(), Batch::default(), Vec::new());
    batch.put(Space::Meta, "a", "old");
    batch.put(Space::Log, "a", "old");
    log.commit(batch, Durability::Synced).unwrap();
    let preview = Preview { log: &log, records: [("a".into(), "new".into())].into() };
    for space in [Space::Meta, Space::Log] {
        let mut visit = |_: &[u8], value| {
            seen.push(value);
            ControlFlow::Continue(())
        };
        preview.scan_back(space, b"a"..b"b", &mut visit).unwrap();
    }
    assert_eq!(seen, ["new", "old"]);
}
