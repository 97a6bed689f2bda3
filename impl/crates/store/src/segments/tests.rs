//! Power cuts are tested on the simulation's disk, in `conformance`.

use super::{index::Key, layout::*, *};
use crate::test_env::{self, LOCK_ERROR, SPACE};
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

pub(super) fn create_in_test_env(segment_bytes: u32) -> (TempDir, SegmentEngine) {
    test_env::install();
    let (dir, engine) = create();
    (dir, engine.with_segment_bytes(segment_bytes))
}

/// Appends one put that takes `bytes` besides its frame. The cleaner's thread is not started.
pub(super) fn append(engine: &SegmentEngine, key: u8, bytes: u64) {
    let value = vec![7; bytes as usize - PUT_BYTES - 1];
    let put = Operation { space: Space::Meta, key: &[key], value: Some(&value) };
    engine.shared.writer.lock().append(&engine.shared, [put]).unwrap();
}

pub(super) fn numbers(dir: &TempDir) -> Vec<u32> {
    directory::numbers(dir.path()).unwrap()
}

pub(super) fn reopen(dir: &TempDir, engine: SegmentEngine) -> SegmentEngine {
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

pub(super) fn rotate(engine: &SegmentEngine) {
    engine.shared.writer.lock().rotate(&engine.shared).unwrap();
}

pub(super) fn keep_up(engine: &SegmentEngine) {
    engine.shared.cleaner.lock().clean(&engine.shared, Goal::KeepUp, u64::MAX).unwrap();
}

pub(super) fn flaw(dir: &TempDir) -> Option<Flaw> {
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
    drop(engine.worker.lock().take());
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

#[test]
fn segments_are_smaller_on_a_disk_below_2_gib() {
    let (dir, _) = create_in_test_env(SEGMENT);
    for (total, bytes) in [(0, 16 << 20), (4 << 30, 16 << 20), (1 << 30, 8 << 20), (1, 64 << 10)] {
        SPACE.set((0, total));
        assert_eq!(SegmentEngine::open(dir.path()).unwrap().shared.segment_bytes(), bytes);
    }
}

#[test]
fn a_full_segment_starts_the_cleaner() {
    let (_dir, engine) = create();
    set(&engine, 1, Some(b"idle"));
    set(&engine, 2, Some(&[1; SEGMENT as usize]));
    assert!(engine.worker.lock().is_none());
    set(&engine, 2, None);
    drop(engine.worker.lock().take());
    assert_eq!(engine.shared.index().oldest(), 2);
}

#[test]
fn recovery_counts_the_records_and_locates_damage() {
    let (dir, engine) = create_in_test_env(SEGMENT);
    (0..2).for_each(|key| append(&engine, key, 68));
    rotate(&engine);
    append(&engine, 2, 168);
    let engine = reopen(&dir, engine);
    let [first, file] = [1, 2].map(|it| directory::segment(dir.path(), it));
    assert_eq!(*engine.loaded(), Loaded { records: 3, file, end: 244, is_torn: false });
    assert_eq!(engine.record_bytes(), 2 * 244);
    drop(engine);
    fs::open(&first, fs::Mode::Update).unwrap().set_len(243).unwrap();
    let error = SegmentEngine::open(dir.path()).unwrap_err();
    assert!(matches!(error, LoadError::Damaged { file, offset: 144, .. } if file == first));
}

#[test]
fn only_a_held_lock_is_retried() {
    let (dir, _) = create_in_test_env(SEGMENT);
    for (kind, waits) in [(io::ErrorKind::WouldBlock, true), (io::ErrorKind::Unsupported, false)] {
        LOCK_ERROR.set(Some(kind));
        let start = env::Instant::now();
        assert_eq!(Directory::lock(dir.path()).err().unwrap().kind(), kind);
        assert_eq!(!start.elapsed().is_zero(), waits);
    }
}

#[test]
fn the_oldest_segments_and_the_last_one_read_stay_open() {
    let dir = tempfile::tempdir().unwrap();
    let directory = Directory::lock(dir.path()).unwrap();
    let reads =
        |&segment: &u32| directory.read(index::Location { segment, offset: 0, length: 1 }).is_ok();
    for number in 1..=60 {
        std::fs::write(directory.segment(number), [7]).unwrap();
        assert!(reads(&number));
        (0..2).for_each(|_| directory.remove(number).unwrap());
    }
    directory.close(1);
    assert_eq!(Vec::from_iter((1..=60).filter(reads)), Vec::from_iter((2..48).chain([60])));
    std::fs::create_dir(directory.segment(1)).unwrap();
    assert!(directory.remove(1).is_err());
}

#[test]
fn a_frame_is_valid_only_at_its_own_offset() {
    for salt in [0, u64::MAX] {
        let bytes = Frame::SEAL.encode(Position { salt, offset: 32 }).repeat(3);
        let is_valid = |offset| Frame::decode(&bytes, Position { salt, offset }).is_some();
        assert_eq!([0, 32, 64].map(is_valid), [false, true, false]);
    }
}

#[test]
fn log_keys_of_another_length_and_unknown_tags_are_malformed() {
    for (tag, length, is_valid) in [(0, 12, true), (1, 13, true), (1, 12, false), (4, 13, false)] {
        let bytes = [&[tag, length, 0][..], &[7; 13]].concat();
        assert_eq!(Operation::decode(&mut &bytes[..]).is_some(), is_valid);
    }
}

#[test]
fn a_record_holds_several_large_values() {
    let (space, key) = (Space::Meta, &b"key"[..]);
    let large = Operation { space, key, value: Some(&vec![0; 1 << 16]) };
    large.encode(&mut vec![0; 1 << 16]).unwrap();
}
