//! What every engine promises, checked on each of them: the same data cases in memory and on disk.

use bytes::Bytes;
use proptest::prelude::*;
use roadstead_store::{
    engine::{Batch, Durability, Engine, Read, Space},
    memory::{MemoryEngine, Survivors},
    segments::SegmentEngine,
    state_engine::StateEngine,
};
use std::{collections::BTreeMap, ops::ControlFlow};

fn everything(read: &dyn Read, space: Space) -> Vec<(Vec<u8>, Bytes)> {
    let mut items = Vec::new();
    let mut visit = |key: &[u8], value: Bytes| {
        items.push((key.to_vec(), value));
        ControlFlow::Continue(())
    };
    read.scan(space, &[]..&[0xff], &mut visit).unwrap();
    items
}

/// Lies outside [`everything`].
const LAST: &[u8] = &[0xff];

/// Has the length of a log item's key.
fn key(name: &str) -> Vec<u8> {
    format!("{name:13}").into()
}

fn check_engine(engine: &dyn Engine, space: Space, other: Space) {
    let mut batch = Batch::default();
    for name in ["a", "b", "c", "d"] {
        batch.put(space, key(name), name);
    }
    batch.put(other, LAST, &b"1"[..]);
    engine.commit(batch, Durability::Synced).unwrap();
    let before = engine.snapshot();

    // Later changes of a key win, in both orders; both keyspaces move together.
    let mut batch = Batch::default();
    batch.delete(space, key("a"));
    batch.put(space, key("a"), &b"A"[..]);
    batch.put(space, key("b"), &b"B"[..]);
    batch.delete(space, key("b"));
    batch.delete(space, key("never there"));
    batch.put(other, LAST, &b"2"[..]);
    batch.put(other, LAST, &b"3"[..]);
    engine.commit(batch, Durability::Buffered).unwrap();

    assert_eq!(engine.get(space, &key("a")).unwrap().unwrap(), "A");
    assert_eq!(engine.get(space, &key("b")).unwrap(), None);
    assert_eq!(engine.get(other, LAST).unwrap().unwrap(), "3");
    assert_eq!(before.get(space, &key("a")).unwrap().unwrap(), "a");
    assert_eq!(before.get(other, LAST).unwrap().unwrap(), "1");
    assert_eq!(everything(&*before, space).len(), 4);

    // Half-open ranges, both directions, ended by the visitor; an inverted range is empty.
    let mut seen = Vec::new();
    let mut two = |key: &[u8], _: Bytes| {
        seen.push(key.to_vec());
        if seen.len() == 2 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    before.scan(space, &key("b")..&key("z"), &mut two).unwrap();
    assert_eq!(seen, ["b", "c"].map(key));
    seen.clear();
    let mut all = |key: &[u8], _: Bytes| {
        seen.push(key.to_vec());
        ControlFlow::Continue(())
    };
    before.scan_back(space, &key("a")..&key("d"), &mut all).unwrap();
    before.scan_back(space, &key("d")..&key("a"), &mut all).unwrap();
    before.scan(space, &key("d")..&key("a"), &mut all).unwrap();
    assert_eq!(seen, ["c", "b", "a"].map(key));
    engine.sync().unwrap();
}

/// After a restart, the changes of `check_engine` have been replayed in their order.
fn check_reopened(engine: &dyn Engine, space: Space, foreign: Space) {
    let expected = [("a", "A"), ("c", "c"), ("d", "d")];
    assert_eq!(everything(engine, space), expected.map(|(name, it)| (key(name), Bytes::from(it))));
    assert!(engine.get(foreign, b"x").is_err(), "it belongs to the other database");
}

#[test]
fn memory_keeps_the_promises() {
    check_engine(&MemoryEngine::new(), Space::Log, Space::Meta);
}

#[test]
fn the_state_engine_keeps_the_promises_and_its_data() {
    let dir = tempfile::tempdir().unwrap();
    let open = || StateEngine::open(dir.path(), Default::default());
    check_engine(&open().unwrap(), Space::State, Space::State);
    let engine = open().unwrap();
    check_reopened(&engine, Space::State, Space::Log);
    assert!(open().is_err(), "it is locked");
}

#[test]
fn segments_keep_the_promises_and_their_data() {
    let dir = tempfile::tempdir().unwrap();
    check_engine(&SegmentEngine::create(dir.path()).unwrap(), Space::Log, Space::Meta);
    let engine = SegmentEngine::open(dir.path()).unwrap();
    check_reopened(&engine, Space::Log, Space::State);
    assert!(SegmentEngine::open(dir.path()).is_err(), "it is locked");
}

#[test]
fn a_crash_in_memory_keeps_a_prefix_of_what_was_not_synced() {
    let engine = MemoryEngine::new();
    for (number, durability) in [
        (0, Durability::Synced),
        (1, Durability::Buffered),
        (2, Durability::Buffered),
        (3, Durability::Buffered),
    ] {
        let mut batch = Batch::default();
        batch.put(Space::Meta, &b"last"[..], vec![number]);
        batch.put(Space::Log, vec![number], &b""[..]);
        batch.delete(Space::Log, vec![number.wrapping_sub(1)]);
        engine.commit(batch, durability).unwrap();
    }
    assert_eq!(engine.unsynced(), 3);
    for (survivors, last) in [
        (Survivors::First(0), 0),
        (Survivors::First(1), 1),
        (Survivors::First(9), 3),
        (Survivors::All, 3),
    ] {
        let next = engine.crash(survivors);
        assert_eq!(next.get(Space::Meta, b"last").unwrap().unwrap(), vec![last]);
        assert_eq!(everything(&next, Space::Log), [(vec![last], Bytes::new())]);
    }
    engine.fail();
    assert!(engine.commit(Batch::default(), Durability::Synced).is_err());
    assert!(engine.sync().is_err());
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]
    /// Random batches: memory, state and a plain map agree.
    #[test]
    fn engines_agree(
        batches in proptest::collection::vec(
            proptest::collection::vec((0u8..20, proptest::option::of(any::<u8>())), 0..12),
            0..12,
        ),
    ) {
        let dir = tempfile::tempdir().unwrap();
        let state = StateEngine::open(dir.path(), Default::default()).unwrap();
        let memory = MemoryEngine::new();
        let mut map = BTreeMap::new();
        for changes in batches {
            let mut batch = Batch::default();
            for (key, value) in changes {
                match value {
                    Some(value) => batch.put(Space::State, vec![key], vec![value]),
                    None => batch.delete(Space::State, vec![key]),
                }
                map.insert(vec![key], value);
            }
            state.commit(batch.clone(), Durability::Buffered).unwrap();
            memory.commit(batch, Durability::Buffered).unwrap();
        }
        let expected: Vec<_> = map
            .into_iter()
            .filter_map(|(key, value)| Some((key, Bytes::from(vec![value?]))))
            .collect();
        prop_assert_eq!(&everything(&state, Space::State), &expected);
        prop_assert_eq!(&everything(&memory, Space::State), &expected);
    }
}
