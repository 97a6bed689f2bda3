use super::{
    super::{
        StateEngine,
        tests::{commit, open, settle},
    },
    *,
};
use crate::test_env::{self, SPACE, advance};
use bytes::Bytes;
use roadstead_env::engine::{Engine, Read, Space, cursor};
use std::path::Path;
use tempfile::TempDir;

const MIB: u64 = 1 << 20;

fn used(path: &Path) -> u64 {
    match std::fs::read_dir(path) {
        Ok(dir) => dir.flatten().map(|entry| used(&entry.path())).sum(),
        Err(_) => path.metadata().map_or(0, |file| file.len()),
    }
}

/// A database with values under the keys from 0 on, flushed after every `per_flush`.
fn filled(values: u32, value_bytes: usize, per_flush: u32) -> (TempDir, StateEngine) {
    let dir = tempfile::tempdir().unwrap();
    let (engine, value) = (open(dir.path()), Bytes::from(vec![7; value_bytes]));
    for key in 0..values {
        commit(&engine, [(key.to_be_bytes(), Some(value.clone()))]);
        if (key + 1).is_multiple_of(per_flush) {
            settle(&engine);
        }
    }
    (dir, engine)
}

fn delete(engine: &StateEngine, keys: impl Iterator<Item = u32>) {
    commit(engine, keys.map(|key| (key.to_be_bytes(), None)));
}

fn tidy_quietly(engine: &StateEngine) -> Option<u64> {
    let mut upkeep = engine.upkeep.lock();
    upkeep.count(&engine.writer);
    upkeep.tidy(&engine.writer, u64::MAX).unwrap()
}

#[test]
fn large_values_are_reclaimed_at_once() {
    let cases: [fn(u32) -> bool; 3] = [|_| false, |key| key == 59, |key| key.is_multiple_of(10)];
    for lives in cases {
        let (dir, engine) = filled(60, 64 << 10, 10);
        delete(&engine, (0..60).filter(|key| !lives(*key)));
        engine.reclaim(u64::MAX).unwrap();
        drop(engine);
        assert!(used(dir.path()) < MIB / 2, "{} bytes", used(dir.path()));
        let engine = open(dir.path());
        for key in 0..60_u32 {
            let value = engine.get(Space::State, &key.to_be_bytes()).unwrap();
            assert_eq!(value.is_some_and(|it| it == vec![7; 64 << 10]), lives(key));
        }
    }
}

#[test]
fn a_database_that_was_emptied_shrinks_by_itself() {
    // In the memtable, in tables, and in blob files.
    for (values, value_bytes, per_flush) in
        [(24, 256 << 10, u32::MAX), (6_000, 1_000, 3_000), (24, 256 << 10, 12)]
    {
        let (dir, engine) = filled(values, value_bytes, per_flush);
        delete(&engine, 0..1);
        assert_eq!(tidy_quietly(&engine), None, "little is dead");
        assert!(used(dir.path()) > 5 * MIB);
        delete(&engine, 0..values - 1);
        assert!(tidy_quietly(&engine).is_some_and(|bytes| bytes < MIB));
        assert_eq!(tidy_quietly(&engine), None, "it is reported once");
        drop(engine);
        assert!(used(dir.path()) < MIB, "{} bytes", used(dir.path()));
        let engine = open(dir.path());
        let has = |key: u32| engine.get(Space::State, &key.to_be_bytes()).unwrap().is_some();
        assert_eq!(Vec::from_iter((0..values).filter(|key| has(*key))), [values - 1]);
    }
}

#[test]
fn a_database_that_fjall_has_compacted_counts_as_shrunk() {
    let (_dir, engine) = filled(24, 256 << 10, u32::MAX);
    assert_eq!(tidy_quietly(&engine), None);
    delete(&engine, 0..23);
    settle(&engine);
    assert!(tidy_quietly(&engine).is_some_and(|bytes| bytes < MIB));
}

#[test]
fn data_that_is_written_and_deleted_between_two_checks_counts() {
    let (_dir, engine) = filled(24, 256 << 10, u32::MAX);
    delete(&engine, 0..23);
    settle(&engine);
    assert!(tidy_quietly(&engine).is_some_and(|bytes| bytes < MIB));
    assert_eq!(tidy_quietly(&engine), None, "it is reported once");
}

#[test]
fn a_cursor_reads_its_moment_and_keeps_no_later_version() {
    let (dir, engine) = filled(25, 64 << 10, 10);
    let cursor = cursor(engine.snapshot(), Space::State, &[]..&[1]);
    for round in 0..10 {
        commit(&engine, [("later", Some(vec![round; 1 << 20].into()))]);
        settle(&engine);
    }
    delete(&engine, 0..25);
    commit(&engine, [("later", None)]);
    engine.reclaim(u64::MAX).unwrap();
    assert!((MIB..2 * MIB).contains(&used(dir.path())), "{} bytes", used(dir.path()));
    let expected =
        (0..25_u32).map(|it| (it.to_be_bytes().to_vec().into(), vec![7; 64 << 10].into()));
    assert!(cursor.map(Result::unwrap).eq(expected));
    assert!(used(dir.path()) < MIB);
}

#[test]
fn each_merge_moves_one_slice_of_the_blobs_and_each_blob_moves_once() {
    let (_dir, engine) = filled(20, 64 << 10, 20);
    let (state, mut dead) = (&engine.writer.files.state, Vec::new());
    let merge = || {
        state.major_compact()?;
        dead.push(state.fragmented_blob_bytes() >> 16);
        Ok(())
    };
    move_blobs(20 << 16, 6 << 16, merge).unwrap();
    assert_eq!(dead, [6, 12, 18, 20]);
}

#[test]
fn a_busy_database_tolerates_some_garbage() {
    test_env::install();
    let (_dir, engine) = filled(20, 256 << 10, 10);
    engine.upkeep.lock().looked = Instant::now();
    delete(&engine, 0..10);
    assert_eq!(engine.tidy(u64::MAX).unwrap(), None);
    assert!(engine.writer.bytes() >= 5 * MIB);
    advance(Duration::from_secs(2));
    delete(&engine, 10..20);
    assert!(engine.tidy(u64::MAX).unwrap().is_some_and(|bytes| bytes < MIB));
}

#[test]
fn deleted_data_is_reclaimed_as_far_as_there_is_room() {
    let living = 100 * (4 + 64 + ITEM_OVERHEAD as u64);
    for (spare, fits) in [(living, true), (living - 1, false)] {
        let (_dir, engine) = filled(1_000, 64, 1_000);
        let full = engine.writer.bytes();
        delete(&engine, 100..1_000);
        engine.reclaim(spare).unwrap();
        assert_eq!(engine.upkeep.lock().did_not_fit.is_none(), fits);
        assert_eq!(engine.writer.bytes() < full / 2, fits);
    }
}

#[test]
fn blobs_that_do_not_fit_at_once_are_moved_a_few_files_at_a_time() {
    test_env::install();
    // An eighth of the files at a time.
    SPACE.set((64 * MIB, 64 * MIB));
    let (dir, engine) = filled(32 * 8, 16 << 10, 8);
    delete(&engine, (0..32 * 8).filter(|key| key % 8 != 0));
    let before = used(dir.path());
    engine.reclaim(MIB / 4).unwrap();
    assert!(used(dir.path()) < before / 2, "{} of {before} bytes", used(dir.path()));
    for key in (0..32 * 8_u32).step_by(8) {
        assert_eq!(engine.get(Space::State, &key.to_be_bytes()).unwrap().unwrap().len(), 16 << 10);
    }
}

fn holds(path: &Path, text: &[u8]) -> bool {
    match std::fs::read_dir(path) {
        Ok(dir) => dir.flatten().any(|entry| holds(&entry.path(), text)),
        Err(_) => std::fs::read(path).is_ok_and(|it| it.windows(text.len()).any(|it| it == text)),
    }
}

#[test]
fn no_file_holds_deleted_data_once_it_is_reported_as_erased() {
    test_env::install();
    let (dir, engine) = filled(40, 2 << 10, 10);
    let secrets = [("secret 1", 1), ("secret 2", 200), ("secret 3", 200)];
    for (neighbour, (key, times)) in (198_u8..).zip(secrets) {
        settle(&engine);
        commit(&engine, [(key, Some("secret".repeat(times).into()))]);
        commit(&engine, [([neighbour], Some(vec![7; 64 << 10].into()))]);
    }
    let download = cursor(engine.snapshot(), Space::State, &[]..&[1]);
    commit(&engine, secrets.map(|(key, _)| (key, None)));
    assert!(!engine.erase(u64::MAX).unwrap(), "a reader keeps the files");
    drop(download);
    assert!(!engine.erase(16 << 10).unwrap(), "the blobs do not fit");
    assert!(holds(dir.path(), b"secret"));
    assert!(engine.erase(u64::MAX).unwrap());
    assert!(!holds(dir.path(), b"secret"));
    assert_eq!(engine.get(Space::State, &[200]).unwrap().unwrap().len(), 64 << 10);
}

#[test]
#[ignore = "step slow-tests"]
fn the_small_blob_files_of_many_syncs_are_merged() {
    let (_dir, engine) = filled(SMALL_FILES_MAX as u32 + 10, 5 << 10, 1);
    tidy_quietly(&engine);
    // Each slice begins a file.
    let slices = (SMALL_FILES_MAX + 10) * (5 << 10) / MOVED_BYTES;
    assert!((engine.writer.files.state.blob_file_count() as u64) < slices + 10);
}

#[test]
fn only_many_deletions_cut_the_pause_short() {
    for (bytes, deletions, pause, is_due) in [
        (100, 0, 0, false),
        (101, 0, 0, true),
        (0, 1, 0, true),
        (101, 10, 3600, false),
        (0, 11, 3600, true),
    ] {
        let pause_until = Instant::now() + Duration::from_secs(pause);
        let unmeasured = Written { bytes, deletions, ..Written::default() };
        let upkeep = Upkeep { unmeasured, pause_until, ..Upkeep::default() };
        assert_eq!(upkeep.is_measure_due(80, 400), is_due, "{upkeep:?}");
    }
}

#[test]
fn a_large_database_has_shrunk_at_half_its_size() {
    let mut upkeep = Upkeep { largest: 4 * MIB, ..Upkeep::default() };
    assert_eq!([2 * MIB + 1, 2 * MIB, 0].map(|it| upkeep.has_shrunk(it)), [false, true, false]);
}
