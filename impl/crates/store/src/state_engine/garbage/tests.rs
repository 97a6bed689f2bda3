use super::{
    super::{
        StateEngine,
        tests::{batch, commit, open, override_tables, without_threads, write_table},
    },
    *,
};
use crate::test_env::{self, RANDOM, advance};
use roadstead_base::engine::{Engine, Read, Space, cursor};
use std::{path::Path, sync::Arc};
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
            flush(&engine);
        }
    }
    (dir, engine)
}

/// Also waits for the compactions, which hold on to files.
fn flush(engine: &StateEngine) {
    engine.shared.flush(u64::MAX).unwrap();
    drop(engine.shared.wait_while(|it| it.is_compaction_due).unwrap());
}

fn delete(engine: &StateEngine, keys: impl Iterator<Item = u32>) {
    commit(engine, keys.map(|key| (key.to_be_bytes(), None)));
}

fn tidy_quietly(engine: &StateEngine) -> Option<u64> {
    lock(&engine.shared.writer).written.bytes = 0;
    engine.tidy(u64::MAX).unwrap()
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
    // In the journal, in tables, and in blob files.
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
    flush(&engine);
    assert!(tidy_quietly(&engine).is_some_and(|bytes| bytes < MIB));
}

#[test]
fn data_that_is_written_and_deleted_between_two_checks_counts() {
    let (_dir, engine) = filled(24, 256 << 10, u32::MAX);
    delete(&engine, 0..23);
    flush(&engine);
    assert!(tidy_quietly(&engine).is_some_and(|bytes| bytes < MIB));
    assert_eq!(tidy_quietly(&engine), None, "it is reported once");
}

#[test]
fn a_cursor_reads_its_moment_and_keeps_no_later_version() {
    let (dir, engine) = filled(25, 64 << 10, 10);
    let cursor = cursor(engine.snapshot(), Space::State, &[]..&[1]);
    for key in 0..5 {
        delete(&engine, key * 5..key * 5 + 5);
        flush(&engine);
    }
    engine.reclaim(u64::MAX).unwrap();
    assert!(lock(&engine.shared.retired).len() <= 3);
    let expected =
        (0..25_u32).map(|it| (it.to_be_bytes().to_vec().into(), vec![7; 64 << 10].into()));
    assert!(cursor.map(Result::unwrap).eq(expected));
    assert!(used(dir.path()) > MIB, "a reader does not delete files");
    tidy_quietly(&engine);
    assert!(used(dir.path()) < MIB);
}

#[test]
fn a_busy_database_tolerates_some_garbage() {
    let (_dir, engine) = filled(20, 256 << 10, 10);
    delete(&engine, 0..20);
    lock(&engine.shared.writer).written.bytes = u64::MAX / 2;
    assert_eq!(engine.tidy(u64::MAX).unwrap(), None);
    assert!(engine.disk_bytes().unwrap() >= 5 * MIB);
}

#[test]
fn the_emptiest_blob_files_are_rewritten_as_far_as_there_is_room() {
    // Of ten values each, the files keep 6, 0, 4 and 2.
    let (_dir, engine) = filled(40, 10_000, 10);
    delete(&engine, (6..26).chain(30..38));
    let view = engine.shared.view();
    for (live_max, spare, expected) in [
        (LIVE_WHEN_BUSY, u64::MAX, &[1, 3][..]),
        (LIVE_WHEN_QUIET, u64::MAX, &[1, 3, 2]),
        (LIVE_ON_REQUEST, u64::MAX, &[1, 3, 2, 0]),
        (LIVE_ON_REQUEST, 50_000, &[1, 3]),
        (LIVE_ON_REQUEST, 0, &[1]),
    ] {
        let plan = Plan::new(view.items(ALL_KEYS, false), &view.layers.tables, live_max, spare);
        assert_eq!(Vec::from_iter(plan.unwrap().files.iter().map(|it| it.0)), expected);
    }
}

#[test]
fn deleted_data_is_reclaimed_as_far_as_there_is_room() {
    let living = 100 * (4 + 64 + ITEM_OVERHEAD as u64);
    for (spare, shrinks) in [(living, true), (living - 1, false)] {
        let (_dir, engine) = filled(1_000, 64, 1_000);
        let full = engine.disk_bytes().unwrap();
        delete(&engine, 100..1_000);
        assert!(!engine.shared.flush(spare).unwrap(), "the deletions do not fit");
        flush(&engine);
        engine.reclaim(spare).unwrap();
        engine.reclaim(living).unwrap(); // not measured again so soon
        assert_eq!(engine.disk_bytes().unwrap() < full / 2, shrinks);
    }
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
        let unmeasured = Written { bytes, deletions, puts: 0 };
        let upkeep = Upkeep { unmeasured, pause_until, ..Upkeep::default() };
        assert_eq!(upkeep.is_measure_due(80, 400), is_due, "{upkeep:?}");
    }
}

#[test]
fn a_large_database_has_shrunk_at_half_its_size() {
    let mut upkeep = Upkeep { largest: 4 * MIB, ..Upkeep::default() };
    assert_eq!([2 * MIB + 1, 2 * MIB, 0].map(|it| upkeep.has_shrunk(it)), [false, true, false]);
}

/// Whether `work` rewrites tables that report these table and blob bytes.
fn rewrites(shared: &Shared, sizes: (u64, u64), work: impl FnOnce() -> io::Result<()>) -> bool {
    override_tables(shared, |it| (it.table_bytes, it.blob_bytes) = sizes);
    let before = Arc::clone(&shared.layers().tables);
    work().unwrap();
    !Arc::ptr_eq(&before, &shared.layers().tables)
}

/// Whether the live data is measured after a second with these writes.
fn measures(upkeep: &mut Upkeep, shared: &Shared, written: Written, spare: u64) -> bool {
    advance(Duration::from_secs(1));
    lock(&shared.writer).written = written;
    upkeep.tidy(shared, spare).unwrap();
    upkeep.unmeasured.bytes == 0
}

#[test]
fn writes_are_counted_per_batch_and_per_second() {
    test_env::install();
    let (mut written, mut upkeep) = (Written::default(), Upkeep::default());
    let batch = batch([("one", Some("value".into())), ("two", None), ("six", None)]);
    assert_eq!([(); 2].map(|()| written.add(&batch)), [14 + 3 * 16; 2]);
    assert_eq!((written.bytes, written.puts, written.deletions), (124, 2, 4));
    for (seconds, rate) in [(2, 62.0), (4, 31.0)] {
        advance(Duration::from_secs(seconds));
        assert_eq!(upkeep.count(written), rate);
    }
    assert_eq!((upkeep.unmeasured.bytes, upkeep.unmeasured.deletions), (248, 1 + 8));
}

#[test]
fn a_busy_database_is_measured_only_if_it_is_mostly_blobs() {
    let (_dir, shared) = without_threads();
    write_table(&shared, &[("a", Some(1))]);
    for (bytes, sizes, expected) in [
        (MIB, (4 * MIB, 0), true),
        (MIB, (4 * MIB - 1, 0), false),
        (MIB + 1, (4 * MIB, 0), false),
        (MIB + 1, (0, 128 * MIB), false),
        (MIB + 1, (0, 128 * MIB + 1), true),
        (MIB + 1, (200 * MIB, 200 * MIB), false),
        (MIB + 1, (200 * MIB, 200 * MIB + 1), true),
    ] {
        override_tables(&shared, |it| (it.table_bytes, it.blob_bytes) = sizes);
        let written = Written { bytes, ..Written::default() };
        assert_eq!(measures(&mut Upkeep::default(), &shared, written, 0), expected, "{sizes:?}");
    }
}

#[test]
fn a_busy_database_with_free_space_postpones_a_limited_number_of_times() {
    const SIZE: u64 = 200 * MIB;
    let (_dir, shared) = without_threads();
    override_tables(&shared, |it| it.blob_bytes = SIZE);
    for (bytes, deletions, random, spare, calls) in [
        (2 * MIB, 5, 1, SIZE + 1, 1),
        (2 * MIB, 6, 1, SIZE + 1, POSTPONED_MAX),
        (2 * MIB, 5, 2, SIZE + 1, POSTPONED_MAX),
        (2 * MIB, 6, 2, SIZE, 1),
        (MIB, 6, 2, SIZE + 1, 1),
    ] {
        RANDOM.set(random);
        let (mut upkeep, written) = (Upkeep::default(), Written { bytes, deletions, puts: 5 });
        let first = (1..100).find(|_| measures(&mut upkeep, &shared, written, spare));
        assert_eq!(first, Some(calls), "{written:?}, {random}, {spare}");
        // Without further deletions, only what a busy database has tolerated is measured again.
        let quiet = Written { bytes: 1, ..Written::default() };
        assert_eq!(measures(&mut upkeep, &shared, quiet, spare), bytes > MIB);
    }
}

#[test]
fn a_rewrite_must_fit_and_free_enough() {
    let (_dir, shared) = without_threads();
    write_table(&shared, &[("key", Some(100 - 3 - ITEM_OVERHEAD))]);
    for (sizes, spare, is_busy, expected) in [
        // It frees as much as it writes.
        ((200, 0), 100, false, true),
        ((199, 0), 100, false, false),
        ((200, 0), 99, false, false),
        // It frees a fifth of the database.
        ((1100, 3900), 100, false, true),
        ((1099, 3901), 100, false, false),
        ((128 * MIB + 100, 0), 100, true, true),
        ((128 * MIB + 99, 0), 100, true, false),
    ] {
        let collect = || Upkeep::default().collect(&shared, spare, is_busy);
        assert_eq!(rewrites(&shared, sizes, collect), expected, "{sizes:?}, {spare}");
    }
}

#[test]
fn a_request_that_did_not_fit_waits_for_time_or_free_space() {
    let (_dir, shared) = without_threads();
    for (seconds, spare, expected) in [(299, 999, false), (300, 100, true), (0, 1000, true)] {
        write_table(&shared, &[("key", Some(100 - 3 - ITEM_OVERHEAD)), ("old", None)]);
        let mut upkeep = Upkeep::default();
        assert!(!rewrites(&shared, (1000, 0), || upkeep.reclaim(&shared, 99)));
        advance(Duration::from_secs(seconds));
        assert_eq!(rewrites(&shared, (1000, 0), || upkeep.reclaim(&shared, spare)), expected);
    }
}

#[test]
fn a_request_without_deletions_needs_more_than_a_tenth_of_stale_blobs() {
    let (_dir, shared) = without_threads();
    write_table(&shared, &[("a", Some(2000)), ("b", Some(2000))]);
    write_table(&shared, &[("a", Some(1))]);
    shared.compact_all(VecDeque::new()).unwrap();
    let stale = shared.tree.stale_blob_bytes();
    for (bytes, expected) in [(10 * stale, false), (10 * stale - 1, true)] {
        let reclaim = || Upkeep::default().reclaim(&shared, u64::MAX);
        assert_eq!(rewrites(&shared, (0, bytes), reclaim), expected);
    }
    assert_eq!(shared.tree.stale_blob_bytes(), 0);
}

#[test]
fn a_plan_accounts_for_its_files_and_moves_only_their_values() {
    // A header, a key and a value.
    const BLOB: u64 = 38 + 1 + 2000;
    let (_dir, shared) = without_threads();
    for keys in [["a", "b"], ["c", "d"], ["e", "f"]] {
        write_table(&shared, &keys.map(|key| (key, Some(2000))));
    }
    write_table(&shared, &[("a", None), ("e", None)]);
    let tables = &shared.layers().tables;
    let plan = |spare| Plan::new(tables.range(ALL_KEYS, false), tables, 50, spare).unwrap();
    let needed = plan(0).inline + 2 * BLOB;
    assert_eq!(plan(needed - 1).written(), needed - BLOB);
    let plan = plan(needed);
    let size = |id| tables.blobs[&id].path().metadata().unwrap().len();
    assert_eq!((plan.written(), plan.dead_blobs), (needed, size(0) + size(2) - 2 * BLOB));
    plan.run(&shared).unwrap();
    let tables = &shared.layers().tables;
    let keys = tables.blobs.keys().map(|id| keys_in(tables, &[*id].into()).unwrap());
    assert_eq!(Vec::from_iter(keys), [["c", "d"], ["b", "f"]]);
}
