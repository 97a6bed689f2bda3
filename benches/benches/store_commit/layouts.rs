//! Compares three ways to store logs, with busy groups beside idle ones that keep old entries.
//!
//! It prints a table, because the work of background threads and the bytes written matter as much
//! as the time of a round. Run it with `cargo bench --bench store_commit -- layouts`.

use super::{Batch, Change, Durability, Engine, SegmentEngine, Space};
use bytes::Bytes;
use fjall::{Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, PersistMode};
use rustix::time::{ClockId, clock_gettime};
use std::{
    error::Error,
    path::Path,
    time::{Duration, Instant},
};

type Result<T> = std::result::Result<T, Box<dyn Error>>;
type Commit = Box<dyn FnMut(Batch) -> Result<()>>;
type Open = fn(&Path) -> Result<Commit>;

/// Busy groups, and the bytes that each writes per round.
const SHAPES: [(u32, usize); 2] = [(1, 32 * 4096), (256, 256)];
const ROUNDS: u64 = 4000;
/// A busy group keeps the items of this many rounds.
const KEPT_ROUNDS: u64 = 300;
/// In every fourth round, another group writes this much, and then stays idle.
const IDLE_BYTES: usize = 8192;
const GENERATION_BYTES: usize = 128 << 20;

pub(crate) fn compare() -> Result<()> {
    let layouts: [(&str, Open); 3] = [
        ("fjall, flushed", |dir| fjall(dir, 32 << 20, usize::MAX)),
        ("fjall, generations", |dir| fjall(dir, u64::MAX, GENERATION_BYTES)),
        ("segments", segments),
    ];
    println!("| round | layout | CPU per round | bytes written per byte | p50 | p99 | max |");
    for (groups, bytes) in SHAPES {
        for (name, open) in layouts {
            let dir = tempfile::tempdir()?;
            let commit = open(dir.path())?;
            println!("| {groups} x {bytes} B | {name} | {} |", measure(commit, groups, bytes)?);
        }
    }
    Ok(())
}

fn measure(mut commit: Commit, groups: u32, bytes: usize) -> Result<String> {
    let key =
        |group: u32, round: u64| [&[16][..], &group.to_be_bytes(), &round.to_be_bytes()].concat();
    let (before, mut payload, mut times) = (usage()?, 0, Vec::new());
    for round in 0..ROUNDS {
        let mut batch = Batch::default();
        for group in 0..groups {
            batch.put(Space::Log, key(group, round), vec![7; bytes]);
            if let Some(compacted) = round.checked_sub(KEPT_ROUNDS) {
                batch.delete(Space::Log, key(group, compacted));
            }
        }
        if round % 4 == 0 {
            batch.put(Space::Log, key(groups + round as u32, 0), vec![7; IDLE_BYTES]);
        }
        payload += value_bytes(&batch);
        batch.put(Space::Meta, "mark", Bytes::from_static(&[0; 32]));
        let begun = Instant::now();
        commit(batch)?;
        times.push(begun.elapsed());
    }
    drop(commit);
    let after = usage()?;
    let (cpu, written) = ((after.0 - before.0) / ROUNDS as u32, after.1 - before.1);
    times.sort();
    let [p50, p99, max] = [50, 99, 100].map(|it| times[(times.len() - 1) * it / 100]);
    Ok(format!("{cpu:.1?} | {:.2} | {p50:.1?} | {p99:.1?} | {max:.1?}", written / payload as f64))
}

fn value_bytes(batch: &Batch) -> usize {
    let length =
        |change: &Change| if let Change::Put(.., value) = change { value.len() } else { 0 };
    batch.changes.iter().map(length).sum()
}

/// The CPU time and the written bytes of the whole process.
fn usage() -> Result<(Duration, f64)> {
    let io = std::fs::read_to_string("/proc/self/io")?;
    let written = io.lines().find_map(|line| line.strip_prefix("write_bytes: "));
    let cpu = clock_gettime(ClockId::ProcessCPUTime).try_into()?;
    Ok((cpu, written.ok_or("/proc/self/io has no write_bytes")?.parse()?))
}

fn segments(dir: &Path) -> Result<Commit> {
    let engine = SegmentEngine::create(dir)?;
    Ok(Box::new(move |batch| Ok(engine.commit(batch, Durability::Synced)?)))
}

/// With generations, entries stay in memtables. A new keyspace is started at intervals, and the one
/// before the previous is dropped once its live entries have been copied.
fn fjall(dir: &Path, memtable_bytes: u64, generation_bytes: usize) -> Result<Commit> {
    let database = Database::builder(dir).worker_threads(1).open()?;
    let blobs = KvSeparationOptions::default().separation_threshold(32 << 10);
    let options = KeyspaceCreateOptions::default().max_memtable_size(memtable_bytes);
    let options = move || options.clone().with_kv_separation(Some(blobs.clone()));
    let meta = database.keyspace("meta", &options)?;
    let (mut young, mut old) = (database.keyspace("0", &options)?, None::<Keyspace>);
    let (mut generation, mut written) = (0, 0);
    Ok(Box::new(move |batch| {
        written += value_bytes(&batch);
        let mut write = database.batch().durability(Some(PersistMode::SyncData));
        for change in batch.changes {
            match (change, &old) {
                (Change::Put(Space::Meta, key, value), _) => write.insert(&meta, key, value),
                (Change::Put(_, key, value), _) => write.insert(&young, key, value),
                (Change::Delete(_, key), Some(old)) if old.contains_key(&key)? => {
                    write.remove(old, key);
                }
                (Change::Delete(_, key), _) => write.remove(&young, key),
            }
        }
        write.commit()?;
        if written >= generation_bytes {
            (generation, written) = (generation + 1, 0);
            let next = database.keyspace(&generation.to_string(), &options)?;
            if let Some(dying) = old.replace(std::mem::replace(&mut young, next)) {
                for item in dying.iter() {
                    let (key, value) = item.into_inner()?;
                    young.insert(key, value)?;
                }
                database.persist(PersistMode::SyncData)?;
                database.delete_keyspace(dying)?;
            }
            meta.rotate_memtable()?; // only a flush rotates and deletes journals
        }
        Ok(())
    }))
}
