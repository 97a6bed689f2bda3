use super::{open::TREE, wal::numbered_files, writer::JOURNAL_BURST, *};
use lsm_tree::AbstractTree;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_base::memory::SEALED_MEMTABLES_MAX;
use std::{collections::BTreeMap, fs, ops::ControlFlow, time::Instant};
use tempfile::{TempDir, tempdir};

pub(super) fn open(dir: &Path) -> StateEngine {
    StateEngine::open(dir, Databases::default()).unwrap()
}

fn open_small(dir: &Path) -> StateEngine {
    let sizes = Databases { state_memtable: 32 << 10, state_cache: 32 << 10 };
    StateEngine::open(dir, sizes).unwrap()
}

/// The test takes the steps of the background threads, and controls the clock.
pub(super) fn without_threads() -> (TempDir, Shared) {
    crate::test_env::install();
    let dir = tempdir().unwrap();
    let shared = open::open(dir.path(), Databases::default()).unwrap();
    (dir, shared)
}

/// Commits values of these sizes, or deletions.
pub(super) fn write(shared: &Shared, changes: &[(&str, Option<usize>)]) {
    let changes = changes.iter().map(|&(key, size)| (key, size.map(|it| vec![7; it].into())));
    shared.commit(batch(changes)).unwrap();
}

pub(super) fn write_table(shared: &Shared, changes: &[(&str, Option<usize>)]) {
    write(shared, changes);
    shared.seal(&mut lock(&shared.writer));
    let buffer = lock(&shared.writer).sealed[0].clone();
    shared.write_tables(&buffer).unwrap();
    shared.finish_flush(buffer).unwrap();
}

/// Overrides the statistics of the tables until the next flush or compaction.
pub(super) fn override_tables(shared: &Shared, change: impl FnOnce(&mut tables::Tables)) {
    let mut tables = tables::Tables::of(&shared.tree, Arc::clone(&shared.files));
    change(&mut tables);
    Arc::make_mut(&mut lock(&shared.layers)).tables = Arc::new(tables);
}

pub(super) fn batch(changes: impl IntoIterator<Item = (impl AsRef<[u8]>, Option<Bytes>)>) -> Batch {
    let mut batch = Batch::default();
    for (key, value) in changes {
        match value {
            Some(value) => batch.put(Space::State, key.as_ref().to_vec(), value),
            None => batch.delete(Space::State, key.as_ref().to_vec()),
        }
    }
    batch
}

pub(super) fn commit(
    engine: &StateEngine,
    changes: impl IntoIterator<Item = (impl AsRef<[u8]>, Option<Bytes>)>,
) {
    engine.commit(batch(changes), Durability::Buffered).unwrap();
}

/// One batch, with a key for each letter.
fn put(engine: &StateEngine, keys: &str) {
    commit(engine, keys.bytes().map(|key| ([key], Some("value".into()))));
}

/// A batch that is too large for the journal, and leaves a small value.
fn put_unjournaled(engine: &StateEngine, key: &str) {
    commit(engine, [JOURNAL_BURST as usize, 1].map(|size| (key, Some(vec![0; size].into()))));
}

fn scan(read: &dyn Read, range: Range<&[u8]>, is_reverse: bool) -> Vec<(Vec<u8>, Bytes)> {
    let mut items = Vec::new();
    let mut visit = |key: &[u8], value| {
        items.push((key.to_vec(), value));
        ControlFlow::Continue(())
    };
    let scan = if is_reverse { <dyn Read>::scan_back } else { <dyn Read>::scan };
    scan(read, Space::State, range, &mut visit).unwrap();
    items
}

fn keys(read: &dyn Read) -> String {
    scan(read, &[]..&[0xff; 3], false).iter().map(|(key, _)| char::from(key[0])).collect()
}

/// What killing the process would leave. No flush or compaction may finish meanwhile.
fn killed(dir: &Path) -> TempDir {
    fn copy(from: &Path, to: &Path) {
        let Ok(entries) = fs::read_dir(from) else { return drop(fs::copy(from, to)) };
        fs::create_dir_all(to).unwrap();
        entries.flatten().for_each(|it| copy(&it.path(), &to.join(it.file_name())));
    }
    let target = tempdir().unwrap();
    copy(dir, target.path());
    target
}

fn until(holds: impl Fn() -> bool) {
    let begun = Instant::now();
    while !holds() {
        assert!(begun.elapsed() < Duration::from_secs(60));
        std::thread::sleep(Duration::from_millis(1));
    }
}

#[test]
fn views_equal_a_map_across_flushes_compactions_and_restarts() {
    let (dir, mut map, mut rng) = (tempdir().unwrap(), BTreeMap::new(), StdRng::seed_from_u64(1));
    // Keys that differ only in trailing zeros, also around the end of their inline part.
    let key = |rng: &mut StdRng| {
        let mut key = vec![1; [1, 31][rng.random_range(0..2)]];
        key.extend((0..rng.random_range(0..4)).map(|_| [0, 1, 0xff][rng.random_range(0..3)]));
        key
    };
    for _ in 0..3 {
        let (engine, mut views) = (open_small(dir.path()), Vec::new());
        for step in 0..100_u8 {
            if step.is_multiple_of(7) {
                views.push((engine.snapshot(), map.clone()));
            }
            let changes = Vec::from_iter((0..4).map(|_| {
                let size = [None, Some(0), Some(9), Some(1_500)][rng.random_range(0..4)];
                (key(&mut rng), size.map(|size| Bytes::from(vec![step; size])))
            }));
            map.extend(changes.clone());
            commit(&engine, changes);
            if step == 60 {
                engine.reclaim(u64::MAX).unwrap();
            }
        }
        views.push((Box::new(engine), map.clone()));
        for (view, map) in views {
            // The third read comes from the row cache.
            for (key, value) in map.iter().flat_map(|it| [it; 3]) {
                assert_eq!(view.get(Space::State, key).unwrap(), *value);
            }
            for range in [vec![]..vec![2], key(&mut rng)..key(&mut rng)] {
                let live = map.iter().filter_map(|(key, it)| Some((key.clone(), it.clone()?)));
                let mut expected = Vec::from_iter(live.filter(|(key, _)| range.contains(key)));
                assert_eq!(scan(&*view, &range.start..&range.end, false), expected);
                expected.reverse();
                assert_eq!(scan(&*view, &range.start..&range.end, true), expected);
            }
        }
    }
}

/// Runs the steps of the background threads in a random order, and takes a crash image after each.
/// It must hold exactly the batches up to the first that is in neither a table nor a journal.
#[test]
fn a_crash_at_any_step_keeps_a_prefix_of_the_batches() {
    let start = |dir: TempDir| (open::open(dir.path(), Databases::default()).unwrap(), dir);
    let (mut rng, mut node) = (StdRng::seed_from_u64(1), start(tempdir().unwrap()));
    // For each batch: the contents after it, and whether it is on disk.
    let mut history = vec![(BTreeMap::<Vec<u8>, Bytes>::new(), true)];
    let (mut flushing, mut has_skipped, mut losses) = (None, false, 0);
    for step in 0..150_u8 {
        let (shared, dir) = &node;
        let oldest = lock(&shared.writer).sealed.front().cloned();
        match (rng.random_range(0..10), oldest) {
            (0..2, _) if shared.layers().active.bytes() > 0 => {
                shared.seal(&mut lock(&shared.writer));
                has_skipped = false;
            }
            (2..5, Some(oldest)) => match flushing.take() {
                Some(buffer) => shared.finish_flush(buffer).unwrap(),
                None => {
                    shared.write_tables(&oldest).unwrap();
                    history[..=oldest.last as usize].iter_mut().for_each(|it| it.1 = true);
                    flushing = Some(oldest);
                }
            },
            (5, None) => shared.compact().unwrap(),
            (5, _) => shared.compact_all((0..8).map(|key| vec![key].into()).collect()).unwrap(),
            _ => {
                let (mut map, skips) = (history.last().unwrap().0.clone(), rng.random_bool(0.2));
                let never = roadstead_base::env::Instant::now() + Duration::from_secs(3600);
                lock(&shared.writer).credit = (if skips { 0 } else { JOURNAL_BURST }, never);
                let changes = [None, Some(9), Some(1_500)].map(|size| {
                    let key = vec![rng.random_range(0..16)];
                    let value = size.map(|size| Bytes::from(vec![step; size]));
                    map.remove(&key);
                    map.extend(value.clone().map(|it| (key.clone(), it)));
                    (key, value)
                });
                shared.commit(batch(changes)).unwrap();
                has_skipped |= skips;
                history.push((map, !has_skipped));
            }
        }
        let (image, kept) =
            (start(killed(dir.path())), history.iter().take_while(|it| it.1).count());
        for (shared, batches) in [(shared, history.len()), (&image.0, kept)] {
            let found = BTreeMap::from_iter(scan(&shared.view(), &[]..&[0xff], false));
            assert!(found == history[batches - 1].0, "step {step}");
        }
        if rng.random_bool(0.1) {
            losses += history.drain(kept..).len();
            (node, flushing, has_skipped) = (image, None, false);
        }
    }
    assert!(losses > 0 && node.0.tree.blob_file_count() > 0);
}

#[test]
fn a_light_load_survives_a_kill_and_is_synced_without_a_table() {
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    (0..100).for_each(|_| put(&engine, "ab"));
    assert_eq!(keys(&open(killed(dir.path()).path())), "ab");
    engine.sync().unwrap();
    assert_eq!(engine.shared.tree.table_count(), 0);
    assert!(engine.shared.layers().bytes() < 2_000, "a key takes one entry");
}

#[test]
fn what_skipped_the_journal_is_flushed_by_a_sync_a_pause_or_a_stop() {
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    let no_compactions = lock(&engine.shared.compacting);
    put_unjournaled(&engine, "a");
    assert_eq!(numbered_files(dir.path(), "wal").unwrap(), []);
    engine.sync().unwrap();
    assert_eq!(keys(&open(killed(dir.path()).path())), "a");
    put_unjournaled(&engine, "b");
    until(|| engine.shared.tree.table_count() == 2);
    put(&engine, "c");
    assert_eq!(keys(&open(killed(dir.path()).path())), "abc", "the journal has resumed");
    put_unjournaled(&engine, "d");
    drop(no_compactions);
    drop(engine);
    assert_eq!(keys(&open(dir.path())), "abcd");
}

#[test]
fn a_journal_after_a_lost_batch_is_never_replayed() {
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    let _no_flushes = engine.shared.tree.get_version_history_lock();
    put(&engine, "a");
    engine.shared.seal(&mut lock(&engine.shared.writer));
    put(&engine, "b");
    put_unjournaled(&engine, "c");
    until(|| lock(&engine.shared.writer).time_to_seal() == Some(Duration::ZERO));
    put(&engine, "d");
    assert!(lock(&engine.shared.writer).time_to_seal().is_some(), "only a flush makes c durable");
    engine.shared.seal(&mut lock(&engine.shared.writer));
    put(&engine, "e");
    assert_eq!(keys(&engine), "abcde", "reads do not wait for the tree");
    let copy = killed(dir.path());
    assert!(copy.path().join("5.wal").exists());
    let restarted = open(copy.path());
    assert_eq!(keys(&restarted), "ab");
    ["x", "y"].into_iter().for_each(|key| put(&restarted, key));
    drop(restarted);
    assert_eq!(keys(&open(copy.path())), "abxy");
}

#[test]
fn a_damaged_journal_keeps_the_whole_batches_before_the_damage() {
    let dir = tempdir().unwrap();
    let (engine, path) = (open(dir.path()), dir.path().join("1.wal"));
    ["ab", "cd", "ef"].into_iter().for_each(|keys| put(&engine, keys));
    drop(engine);
    let whole = fs::read(&path).unwrap();
    for at in (0..whole.len()).step_by(7) {
        let mut flipped = whole.clone();
        flipped[at] ^= 1;
        for damaged in [&flipped, &whole[..at]] {
            fs::write(&path, damaged).unwrap();
            put(&open(dir.path()), "yz");
            let kept = &"abcdef"[..3 * at / whole.len() * 2];
            assert_eq!(keys(&open(dir.path())), format!("{kept}yz"));
        }
    }
}

#[test]
fn a_damaged_blob_or_manifest_is_an_error() {
    let dir = tempdir().unwrap();
    let (engine, tree) = (open(dir.path()), dir.path().join(TREE));
    commit(&engine, [("a", Some(vec![7; 4096].into()))]);
    engine.shared.flush(u64::MAX).unwrap();
    drop(engine);
    let flip = |name: &str| {
        let mut bytes = fs::read(tree.join(name)).unwrap();
        bytes[100] ^= 1;
        fs::write(tree.join(name), bytes).unwrap();
    };
    flip("blobs/0");
    let error = open(dir.path()).get(Space::State, b"a").unwrap_err();
    assert!(error.to_string().contains("blobs/0 has a wrong checksum"), "{error}");
    let refusal = || StateEngine::open(dir.path(), Databases::default()).unwrap_err().to_string();
    flip(&format!("v{}", fs::read(tree.join("current")).unwrap()[0]));
    assert!(refusal().contains("list of tables"));
    fs::remove_file(tree.join("current")).unwrap();
    assert!(refusal().contains("list of tables") && tree.join("tables/0").exists());
}

#[test]
fn a_database_of_fjall_stays_one_until_the_first_commit() {
    let dir = tempdir().unwrap();
    let with_fjall = |work: fn(&fjall::Keyspace)| {
        let database = fjall::Database::builder(dir.path()).open().unwrap();
        let blobs = Some(fjall::KvSeparationOptions::default());
        let options = || fjall::KeyspaceCreateOptions::default().with_kv_separation(blobs);
        work(&database.keyspace("state", options).unwrap());
    };
    with_fjall(|state| {
        ["a", "b"].into_iter().for_each(|key| state.insert(key, [7; 4096]).unwrap());
        state.rotate_memtable_and_wait().unwrap();
        ["b", "c"].into_iter().for_each(|key| state.remove(key).unwrap());
        state.insert("c", "").unwrap();
        state.remove([0xff; 4096]).unwrap(); // the padding of release 0.3
    });
    assert_eq!(keys(&open(dir.path())), "ac");
    with_fjall(|state| state.insert("d", "").unwrap());
    let engine = open(dir.path());
    let no_flushes = engine.shared.tree.get_version_history_lock();
    commit(&engine, [("c", None)]);
    assert_eq!(keys(&open(killed(dir.path()).path())), "ad");
    let (journal, saved) = (dir.path().join("0.jnl"), dir.path().join("saved"));
    fs::hard_link(&journal, &saved).unwrap();
    drop(no_flushes);
    engine.reclaim(u64::MAX).unwrap();
    drop(engine);
    // As if the journal's deletion had not been durable.
    fs::hard_link(&saved, &journal).unwrap();
    assert_eq!(keys(&open(dir.path())), "ad");
    assert!(!journal.exists());
}

/// Commits more than the memtables hold while a flush hangs. Once the commits wait, `meanwhile` is
/// called, and the flush goes on.
fn behind_a_slow_flush(meanwhile: impl FnOnce(&Path)) -> Result<(), EngineError> {
    let dir = tempdir().unwrap();
    let engine = open_small(dir.path());
    std::thread::scope(|threads| {
        let no_flushes = engine.shared.tree.get_version_history_lock();
        let commits = threads.spawn(|| {
            let large = |key| batch([([key], Some(vec![7; 32 << 10].into()))]);
            (0..8).try_for_each(|key| engine.commit(large(key), Durability::Buffered))
        });
        until(|| keys(&engine).len() > SEALED_MEMTABLES_MAX);
        let waited = engine.flush_wait();
        until(|| engine.flush_wait() > waited + Duration::from_millis(100));
        assert_eq!(keys(&engine).len(), SEALED_MEMTABLES_MAX + 1);
        meanwhile(&dir.path().join(TREE));
        drop(no_flushes);
        commits.join().unwrap().inspect_err(|_| assert!(engine.sync().is_err()))
    })?;
    until(|| engine.flush_wait().is_zero());
    Ok(())
}

#[test]
fn commits_wait_for_a_slow_flush_and_flushes_go_on() {
    behind_a_slow_flush(|_| ()).unwrap();
}

#[test]
fn a_commit_that_waits_for_a_flush_fails_with_it() {
    let failed = behind_a_slow_flush(|tree| fs::remove_dir(tree.join("tables")).unwrap());
    assert!(matches!(failed, Err(EngineError { what: "commit", .. })), "{failed:?}");
}

#[test]
fn a_bad_batch_changes_nothing_and_a_full_disk_is_named() {
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    for key in [&[][..], &[1; 1 << 16], FLUSHED_KEY] {
        let changes = [&b"a"[..], key].map(|key| (key, Some(Bytes::new())));
        assert!(engine.commit(batch(changes), Durability::Buffered).is_err());
    }
    assert_eq!(keys(&engine), "");
    engine.shared.run(|_| Err(from_tree(io::Error::from(io::ErrorKind::StorageFull).into())));
    assert!(engine.sync().unwrap_err().to_string().contains("no space left on the disk"));
}

#[test]
fn the_row_cache_takes_a_quarter_of_the_cache_up_to_a_limit() {
    let dir = tempdir().unwrap();
    for (state_cache, rows, blocks) in [(4000, 1000, 3000), (64 << 20, 8 << 20, 56 << 20)] {
        let sizes = Databases { state_cache, ..Databases::default() };
        let files = open::open(dir.path(), sizes).unwrap().files;
        assert_eq!((files.row_cache_bytes, files.cache.capacity()), (rows, blocks));
    }
}

#[test]
fn the_engine_reports_its_size_and_how_long_a_flush_has_waited() {
    let (dir, shared) = without_threads();
    write_table(&shared, &[("a", Some(5000))]);
    let engine = StateEngine {
        shared: shared.into(),
        upkeep: Mutex::default(),
        workers: Vec::new(),
        committed: 0.into(),
    };
    commit(&engine, [(vec![1; u16::MAX.into()], Some(vec![0; 4 << 20].into()))]);
    engine.flush_early();
    assert_eq!(engine.shared.layers().sealed.len(), 1);
    let journal = dir.path().join("2.wal").metadata().unwrap().len();
    assert_eq!(engine.disk_bytes().unwrap(), journal + engine.shared.tree.disk_space());
    lock(&engine.shared.writer).flushing_since = Some(roadstead_base::env::Instant::now());
    crate::test_env::advance(Duration::from_secs(3));
    assert_eq!(engine.flush_wait(), Duration::from_secs(3));
}

#[test]
fn tables_without_a_readable_manifest_are_kept() {
    let (dir, shared) = without_threads();
    write_table(&shared, &[("a", Some(1))]);
    drop(shared);
    let refusal = || open::open(dir.path(), Databases::default()).err().unwrap().kind();
    let current = dir.path().join(TREE).join("current");
    fs::remove_file(&current).unwrap();
    assert_eq!(refusal(), io::ErrorKind::InvalidData);
    fs::create_dir(&current).unwrap();
    assert_eq!(refusal(), io::ErrorKind::IsADirectory);
    assert!(current.with_file_name("tables/0").exists());
}
