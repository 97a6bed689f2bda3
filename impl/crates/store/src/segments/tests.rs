//! Power cuts are tested on the simulation's disk, in `conformance`.

use super::{index::Key, layout::*, *};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{collections::BTreeMap, ops::ControlFlow};
use tempfile::TempDir;

const SEGMENT: u32 = 4096;

type Model = BTreeMap<(Space, Vec<u8>), Bytes>;

fn create() -> (TempDir, SegmentEngine) {
    let dir = tempfile::tempdir().unwrap();
    let engine = SegmentEngine::create(dir.path()).unwrap().with_segment_bytes(SEGMENT);
    (dir, engine)
}

fn reopen(dir: &TempDir, engine: SegmentEngine) -> SegmentEngine {
    drop(engine);
    SegmentEngine::open(dir.path()).unwrap().with_segment_bytes(SEGMENT)
}

fn key(group: u8, index: u64) -> Vec<u8> {
    [&[16, 0, 0, 0, group][..], &index.to_be_bytes()].concat()
}

fn set(engine: &SegmentEngine, index: u64, value: Option<&[u8]>) {
    let mut batch = Batch::default();
    match value {
        Some(value) => batch.put(Space::Log, key(1, index), value.to_vec()),
        None => batch.delete(Space::Log, key(1, index)),
    }
    engine.commit(batch, Durability::Synced).unwrap();
}

fn get(read: &dyn Read, index: u64) -> Option<Bytes> {
    read.get(Space::Log, &key(1, index)).unwrap()
}

fn rotate(engine: &SegmentEngine) {
    engine.shared.writer.lock().rotate(&engine.shared).unwrap();
}

fn keep_up(engine: &SegmentEngine) {
    engine.shared.cleaner.lock().clean(&engine.shared, Goal::KeepUp, u64::MAX).unwrap();
}

fn flaw(dir: &TempDir) -> Option<Flaw> {
    match SegmentEngine::open(dir.path()).err()? {
        LoadError::Damaged { why, .. } => Some(why),
        other => panic!("{other}"),
    }
}

fn compare(read: &dyn Read, model: &Model, range: Range<&[u8]>) {
    for space in [Space::Meta, Space::Log] {
        let inside =
            model.iter().filter(|((it, key), _)| *it == space && range.contains(&&key[..]));
        let forward = inside.map(|((_, key), value)| (key.clone(), value.clone()));
        let mut seen = Vec::new();
        let mut visit = |key: &[u8], value| {
            seen.push((key.to_vec(), value));
            ControlFlow::Continue(())
        };
        read.scan(space, range.clone(), &mut visit).unwrap();
        read.scan_back(space, range.clone(), &mut visit).unwrap();
        assert_eq!(seen, Vec::from_iter(forward.clone().chain(forward.rev())));
        let expected = model.get(&(space, range.start.to_vec()));
        assert_eq!(read.get(space, range.start).unwrap().as_ref(), expected);
    }
}

#[test]
fn the_engine_and_its_views_match_a_map_across_cleaning_and_restarts() {
    let ((dir, mut engine), mut model) = (create(), Model::new());
    let rng = &mut StdRng::seed_from_u64(1);
    let any_key = |rng: &mut StdRng| key(rng.random_range(0..3), rng.random_range(0..24));
    for pass in 0..30 {
        let (view, before) = (engine.snapshot(), model.clone());
        for _ in 0..12 {
            let mut batch = Batch::default();
            for _ in 0..rng.random_range(0..24) {
                let space = if rng.random_bool(0.2) { Space::Meta } else { Space::Log };
                let key = any_key(rng);
                if rng.random_bool(0.4) {
                    model.remove(&(space, key.clone()));
                    batch.delete(space, key);
                } else {
                    let value = Bytes::from(vec![rng.random(); rng.random_range(0..200)]);
                    model.insert((space, key.clone()), value.clone());
                    batch.put(space, key, value);
                }
            }
            engine.commit(batch, Durability::Synced).unwrap();
            let [start, end] = [(); 2].map(|()| {
                let mut bound = any_key(rng);
                bound.resize(rng.random_range(12..=14), 0);
                bound
            });
            compare(&engine, &model, &start..&end);
        }
        if pass % 7 == 0 {
            engine.reclaim(u64::MAX).unwrap();
        }
        compare(&*view, &before, &[]..&[0xff; 14]);
        drop(view);
        if pass % 5 == 4 {
            engine = reopen(&dir, engine);
            assert!(!engine.loaded().is_torn);
        }
    }
    compare(&engine, &model, &[]..&[0xff]);
}

#[test]
fn a_copy_does_not_undo_a_commit_that_overtook_it() {
    let (dir, engine) = create();
    let live = [1, 2, 3].map(|index| {
        set(&engine, index, Some(b"old"));
        let key = Key::at_or_after(Space::Log, &key(1, index)).unwrap();
        (key.clone(), engine.shared.index().get(&key).unwrap())
    });
    set(&engine, 1, None);
    set(&engine, 2, Some(b"new"));
    cleaner::copy(&engine.shared, &live).unwrap();
    let engine = reopen(&dir, engine);
    let values = [1, 2, 3].map(|index| get(&engine, index));
    assert_eq!(values, [None, Some("new".into()), Some("old".into())]);
}

#[test]
fn idle_entries_pin_no_garbage_and_an_idle_database_shrinks_once() {
    let (dir, engine) = create();
    (1..=20).for_each(|index| set(&engine, index, Some(&[1; 1000])));
    for _ in 0..120 {
        set(&engine, 0, Some(&[2; 2000]));
        keep_up(&engine);
        let total = engine.shared.index().total();
        assert!(total.written <= 2 * total.live + 4 * u64::from(SEGMENT), "{total:?}");
    }
    assert!(engine.shared.index().newest() < 2 * 65, "copies exceed the commits");
    (0..20).for_each(|index| set(&engine, index, None));
    drop(lock(&engine.worker).take());
    let tidy = |()| engine.tidy(u64::MAX).map(|_| directory::numbers(dir.path()).unwrap()).unwrap();
    let [_, idle, later] = [(); 3].map(tidy);
    assert!(idle.len() <= 2 && idle == later, "{idle:?}, then {later:?}");
    assert_eq!(get(&reopen(&dir, engine), 20).unwrap(), [1; 1000][..]);
}

#[test]
fn a_file_is_recycled_after_its_last_view_and_its_old_records_are_ignored() {
    let (dir, engine) = create();
    let engine = engine.with_segment_bytes(8 * SEGMENT);
    (0..9).for_each(|_| set(&engine, 1, Some(&[1; 1000])));
    let view = engine.snapshot();
    set(&engine, 1, None);
    rotate(&engine);
    keep_up(&engine);
    assert!(engine.shared.writer.lock().spares.is_empty() && get(&*view, 1).is_some());
    drop(view);
    keep_up(&engine);
    rotate(&engine);
    let engine = reopen(&dir, engine);
    assert!(std::fs::metadata(&engine.loaded().file).unwrap().len() > 9000);
    assert_eq!((get(&engine, 1), engine.loaded().is_torn), (None, false));
}

#[test]
fn only_damage_to_the_last_record_is_a_torn_write() {
    let (dir, engine) = create();
    set(&engine, 1, Some(b"a"));
    rotate(&engine);
    set(&engine, 2, Some(b"b"));
    // Even with the salt, a frame is valid only at its own offset.
    let newest = std::fs::read(directory::segment(dir.path(), 2)).unwrap();
    set(&engine, 3, Some(&newest[HEADER_BYTES..][..FRAME_BYTES]));
    drop(engine);
    for number in [1, 2] {
        let path = directory::segment(dir.path(), number);
        let (good, last) = (std::fs::read(&path).unwrap(), records(&path).unwrap().pop().unwrap());
        let file = fs::open(&path, fs::Mode::Update).unwrap();
        for (offset, byte) in (0..last.end).zip(good) {
            file.write_all_at(&[byte ^ (1 << (offset % 8))], offset).unwrap();
            if number == 2 && offset >= last.start {
                let torn = SegmentEngine::open(dir.path()).unwrap();
                assert!(
                    torn.loaded().is_torn && get(&torn, 2).is_some() && get(&torn, 3).is_none()
                );
            } else {
                let expected =
                    if offset < HEADER_BYTES as u64 { Flaw::Header } else { Flaw::Record };
                assert_eq!(flaw(&dir), Some(expected), "segment {number}, byte {offset}");
            }
            file.write_all_at(&[byte], offset).unwrap();
        }
    }
}

#[test]
fn missing_and_foreign_segments_are_refused() {
    let [dir, other] = [(); 2].map(|()| {
        let (dir, engine) = create();
        for index in 1..=2 {
            set(&engine, index, Some(b"a"));
            rotate(&engine);
        }
        dir
    });
    for number in 1..=3 {
        let path = directory::segment(dir.path(), number);
        let good = std::fs::read(&path).unwrap();
        std::fs::remove_file(&path).unwrap();
        assert_eq!(flaw(&dir), Some(Flaw::Missing));
        for (from, number) in [(&other, number), (&dir, number % 3 + 1)] {
            std::fs::copy(directory::segment(from.path(), number), &path).unwrap();
            assert_eq!(flaw(&dir), Some(Flaw::Foreign));
        }
        std::fs::write(&path, good).unwrap();
    }
    assert!(SegmentEngine::create(dir.path()).is_err());
    let _open = SegmentEngine::open(dir.path()).unwrap();
    assert!(matches!(SegmentEngine::open(dir.path()), Err(LoadError::Io { .. })));
}

#[test]
fn a_failed_write_is_final_but_a_refused_batch_is_not() {
    let (dir, engine) = create();
    for space in [Space::Log, Space::State] {
        let changes = vec![Change::Delete(space, "short".into())];
        assert!(engine.commit(Batch { changes }, Durability::Synced).is_err());
    }
    set(&engine, 1, Some(&[1; SEGMENT as usize]));
    let obstacle = dir.path().join(directory::TEMPORARY);
    std::fs::create_dir(&obstacle).unwrap();
    assert!(engine.commit(Batch::default(), Durability::Synced).is_err());
    std::fs::remove_dir(&obstacle).unwrap();
    assert!(engine.commit(Batch::default(), Durability::Synced).is_err() && engine.sync().is_err());
    assert!(get(&reopen(&dir, engine), 1).is_some());
}
