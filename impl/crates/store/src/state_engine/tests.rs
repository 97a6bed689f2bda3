use super::{deferred::RECORD, *};
use fjall::AbstractTree;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead_base::memory::SEALED_MEMTABLES_MAX;
use roadstead_env::engine::cursor;
use std::{
    collections::BTreeMap,
    fs,
    ops::ControlFlow,
    sync::atomic::{AtomicBool, Ordering::SeqCst},
    time::Instant,
};
use tempfile::{TempDir, tempdir};

pub(super) fn open(dir: &Path) -> StateEngine {
    StateEngine::open(dir, Databases::default()).unwrap()
}

fn open_small(dir: &Path) -> StateEngine {
    let sizes = Databases { state_memtable: 32 << 10, state_cache: 32 << 10 };
    StateEngine::open(dir, sizes).unwrap()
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
    // A copy during which a compaction has ended is of no single moment.
    let version = || fs::read(directory(dir).join("keyspaces/1/current")).ok();
    loop {
        let (target, before) = (tempdir().unwrap(), version());
        copy(dir, target.path());
        if version() == before {
            return target;
        }
    }
}

pub(super) fn until(holds: impl Fn() -> bool) {
    let begun = Instant::now();
    while !holds() {
        assert!(begun.elapsed() < Duration::from_secs(60));
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Also waits for the compactions, which change files.
pub(super) fn settle(engine: &StateEngine) {
    engine.sync().unwrap();
    let Files { database, state, .. } = &engine.writer.files;
    until(|| state.l0_table_count() < 4 && database.active_compactions() == 0);
}

#[test]
fn views_equal_a_map_across_flushes_compactions_and_restarts() {
    let (dir, mut map, mut rng) = (tempdir().unwrap(), BTreeMap::new(), StdRng::seed_from_u64(1));
    // Some keys differ only in trailing zeros, and a third are deferred.
    let key = |rng: &mut StdRng| {
        let mut key = vec![RECORD - 1 + rng.random_range(0..3); [1, 31][rng.random_range(0..2)]];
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
            let view = std::sync::Arc::<dyn Read + Send + Sync>::from(view);
            for (key, value) in &map {
                assert_eq!(view.get(Space::State, key).unwrap(), *value);
            }
            for range in [vec![]..vec![0xff], key(&mut rng)..key(&mut rng)] {
                let live = map.iter().filter_map(|(key, it)| Some((key.clone(), it.clone()?)));
                let mut expected = Vec::from_iter(live.filter(|(key, _)| range.contains(key)));
                assert_eq!(scan(&*view, &range.start..&range.end, false), expected);
                let cursor = cursor(view.clone(), Space::State, &range.start..&range.end);
                assert!(cursor.map(|it| it.unwrap().1).eq(expected.iter().map(|it| &it.1)));
                expected.reverse();
                assert_eq!(scan(&*view, &range.start..&range.end, true), expected);
            }
        }
    }
}

#[test]
fn a_view_never_shows_a_part_of_a_batch() {
    let (dir, is_done) = (tempdir().unwrap(), AtomicBool::new(false));
    let engine = open_small(dir.path());
    std::thread::scope(|threads| {
        // Each batch fills a memtable, so that flushes end during the next one.
        threads.spawn(|| {
            for round in 0..40 {
                let keys = (0..2_000_u16).map(u16::to_be_bytes).chain([[RECORD, 0]]);
                commit(&engine, keys.map(|key| (key, Some(vec![round].into()))));
            }
            is_done.store(true, SeqCst);
        });
        while !is_done.load(SeqCst) {
            let view = engine.snapshot();
            let keys = [1_999_u16.to_be_bytes(), [0, 0], [RECORD, 0]];
            let [last, first, record] = keys.map(|it| view.get(Space::State, &it).unwrap());
            assert_eq!((&first, &first), (&last, &record));
        }
    });
}

#[test]
fn a_crash_keeps_what_was_synced_whatever_the_journal_holds() {
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    put(&engine, "ab");
    settle(&engine);
    commit(&engine, [("a", None), ("c", Some(vec![7; 64 << 10].into()))]);
    let image = killed(dir.path());
    let journal = directory(image.path()).join("0.jnl");
    let mut bytes = fs::read(&journal).unwrap();
    let end = bytes.iter().rposition(|it| *it == 7).unwrap();
    bytes[end - 8192..end - 4096].fill(0);
    fs::write(journal, bytes).unwrap();
    for (crashed, expected) in [(image, "ab"), (killed(dir.path()), "ab")] {
        let reopened = open(crashed.path());
        assert_eq!(keys(&reopened), expected);
        // Sequence numbers go on above those in the tables.
        commit(&reopened, [("b", None)]);
        drop(reopened);
        assert_eq!(keys(&open(crashed.path())), "a");
    }
    drop(engine);
    assert_eq!(keys(&open(dir.path())), "bc", "a stop syncs");
}

#[test]
fn a_crash_keeps_data_and_records_of_the_same_batch() {
    let dir = tempdir().unwrap();
    let engine = open_small(dir.path());
    let after_crash = || {
        let image = killed(dir.path());
        [0, RECORD].map(|key| open(image.path()).get(Space::State, &[key]).unwrap().map(|it| it[0]))
    };
    for round in 0..8 {
        let value = |size| Some(vec![round; size].into());
        commit(&engine, [([0], value(12 << 10)), ([RECORD], value(1))]);
        until(|| engine.writer.files.state.sealed_memtable_count() == 0);
        assert!(matches!(after_crash(), [data, record] if data == record), "round {round}");
    }
    engine.sync().unwrap();
    commit(&engine, [([RECORD], Some(vec![9].into()))]);
    assert_eq!(engine.writer.view().get(Space::State, &[RECORD]).unwrap().unwrap()[0], 7);
    engine.sync().unwrap();
    let journal = fs::metadata(directory(dir.path()).join("0.jnl")).unwrap();
    assert_eq!((after_crash(), journal.len()), ([Some(7), Some(9)], 0));
}

#[test]
fn no_journal_is_replayed_after_a_gap() {
    let dir = tempdir().unwrap();
    drop(open(dir.path()));
    let engine = open_small(dir.path());
    let large = |key| commit(&engine, [(key, Some(vec![7; 64 << 10].into()))]);
    large("a");
    let no_flushes = engine.writer.files.state.tree.get_flush_lock();
    large("b");
    // Otherwise the end of the batch is still in fjall's buffer, and no journal has it.
    engine.writer.files.database.persist(fjall::PersistMode::Buffer).unwrap();
    assert_eq!(keys(&open(killed(dir.path()).path())), "");
    drop(no_flushes);
}

#[test]
fn a_damaged_blob_or_manifest_is_an_error() {
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    commit(&engine, [("a", Some(vec![7; 4096].into()))]);
    let tree = engine.writer.files.state.path().to_owned();
    drop(engine);
    let flip = |name: &str| {
        let mut bytes = fs::read(tree.join(name)).unwrap();
        bytes[100] ^= 1;
        fs::write(tree.join(name), bytes).unwrap();
    };
    flip("blobs/0");
    assert!(open(dir.path()).get(Space::State, b"a").is_err());
    let refusal = || StateEngine::open(dir.path(), Databases::default()).unwrap_err().to_string();
    flip(&format!("v{}", fs::read(tree.join("current")).unwrap()[0]));
    assert!(refusal().contains("list of tables"));
    fs::remove_file(tree.join("current")).unwrap();
    assert!(refusal().contains("list of tables") && tree.join("tables/0").exists());
    fs::remove_dir_all(tree).unwrap();
    assert!(refusal().contains("keyspace is missing"));
}

#[test]
fn without_any_one_file_or_directory_it_opens_whole_or_is_refused() {
    fn below(dir: &Path) -> Vec<PathBuf> {
        let paths = fs::read_dir(dir).into_iter().flatten().map(|it| it.unwrap().path());
        paths.flat_map(|path| [below(&path), vec![path]].concat()).collect()
    }
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    // More batches than fjall commits for itself, so that lost sequence numbers hide some.
    (0..100).for_each(|_| commit(&engine, [("a", Some(vec![7; 4096].into()))]));
    put(&engine, "b");
    drop(engine);
    for path in below(&directory(dir.path())) {
        let (copy, name) = (killed(dir.path()), path.strip_prefix(dir.path()).unwrap());
        let remove = if path.is_dir() { fs::remove_dir_all } else { fs::remove_file };
        remove(copy.path().join(name)).unwrap();
        match StateEngine::open(copy.path(), Databases::default()) {
            Ok(engine) => assert_eq!(keys(&engine), "ab", "{name:?}"),
            Err(error) => {
                assert!(fs::metadata(&path).unwrap().len() > 0, "{name:?}: {error}");
                assert!(error.to_string().contains("--replaces"), "{name:?}: {error}");
            }
        }
    }
}

/// Commits more than the memtables hold while a flush hangs. Once the commits wait, `meanwhile` is
/// called, and the flush goes on.
fn behind_a_slow_flush(meanwhile: impl FnOnce(&Path)) -> Result<(), EngineError> {
    let dir = tempdir().unwrap();
    let engine = open_small(dir.path());
    std::thread::scope(|threads| {
        let no_flushes = engine.writer.files.state.tree.get_flush_lock();
        let commits = threads.spawn(|| {
            let large = |key| batch([([key], Some(vec![7; 32 << 10].into()))]);
            (0..8).try_for_each(|key| engine.commit(large(key), Durability::Buffered))
        });
        until(|| keys(&engine).len() > SEALED_MEMTABLES_MAX);
        let waited = engine.flush_wait();
        until(|| engine.flush_wait() > waited + Duration::from_millis(100));
        assert_eq!(keys(&engine).len(), SEALED_MEMTABLES_MAX + 1);
        // With one more, fjall itself would stall the commit.
        assert_eq!(engine.writer.files.state.sealed_memtable_count(), SEALED_MEMTABLES_MAX);
        meanwhile(engine.writer.files.state.path());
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
fn many_syncs_leave_few_new_tables() {
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    for _ in 0..40 {
        put(&engine, "az");
        engine.sync().unwrap();
        assert!(engine.writer.files.state.l0_table_count() <= 16);
    }
}

#[test]
fn a_bad_batch_changes_nothing_and_a_full_disk_is_named() {
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    for key in [&[][..], &[1; 1 << 16], RESERVED_KEY] {
        let changes = [&b"a"[..], key].map(|key| (key, Some(Bytes::new())));
        assert!(engine.commit(batch(changes), Durability::Buffered).is_err());
    }
    assert_eq!(keys(&engine), "");
    crate::test_env::install();
    let full = || fjall::Error::Storage(io::Error::from(io::ErrorKind::StorageFull).into());
    for (cause, free, is_full) in [
        (full(), u64::MAX, true),
        (fjall::Error::Poisoned, 0, true),
        (fjall::Error::Poisoned, u64::MAX, false),
    ] {
        crate::test_env::SPACE.set((free, u64::MAX));
        let text = error("commit", dir.path(), cause).to_string();
        assert_eq!(text.contains("no space left on the disk"), is_full, "{text}");
    }
}

#[test]
fn only_sealed_memtables_count_as_bytes_that_the_disk_must_still_take() {
    let dir = tempdir().unwrap();
    let engine = open(dir.path());
    commit(&engine, [("a", Some(vec![0; 5 << 20].into()))]);
    assert_eq!(engine.written(), ((5 << 20) + 17, 0));
    let no_flushes = engine.writer.files.state.tree.get_flush_lock();
    engine.flush_early();
    assert!(engine.written().1 > 5 << 20);
    drop(no_flushes);
    until(|| engine.written().1 == 0);
}
