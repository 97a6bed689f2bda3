//! A process that commits and reads, while other workers clean its segments.

use super::{
    Result,
    faults::Faults,
    model::{Map, compare, read_all},
    refused, segment_files,
};
use crate::sim::disk::{LOG, lock};
use bytes::Bytes;
use rand::{Rng, RngExt, rngs::StdRng, seq::IndexedRandom};
use roadstead_env::{Worker, channel, fs, worker::sleep};
use roadstead_store::{
    engine::{Batch, Durability, Engine, EngineError, Space},
    segments::SegmentEngine,
};
use std::{
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

const BATCHES_MAX: usize = 24;
const SEGMENT_BYTES: [u32; 4] = [256, 1 << 10, 2 << 10, 12 << 10];

pub(super) fn run(faults: &Mutex<Faults>, rng: &mut StdRng) -> Result<()> {
    let log = SegmentEngine::open(Path::new(LOG)).map_err(refused)?;
    let log = Arc::new(log.with_segment_bytes(*SEGMENT_BYTES.choose(rng).expect("not empty")));
    let found = read_all(&*log)?;
    lock(faults).history.resume(&found)?;
    let (cleaned, (report, reports)) = (log.clone(), channel::unbounded());
    let (clean, cleaner) = Worker::serve("reclaim", 1, move |kind: u8| {
        let _ = report.send(match kind {
            0 => cleaned.erase(u64::MAX).map(drop),
            1 | 2 => cleaned.reclaim(u64::MAX),
            _ => cleaned.tidy(u64::MAX).map(drop),
        });
    })?;
    let (mut view, mut errors) = (None, Vec::<EngineError>::new());
    for _ in 0..rng.random_range(1..=BATCHES_MAX) {
        let before = lock(faults).history.newest();
        match rng.random_range(0..16) {
            0 | 1 => drop(clean.try_send(rng.random_range(0..5))),
            2 => view = view.or_else(|| Some((log.snapshot(), before.clone()))),
            3..=5 => view.take().map_or(Ok(()), |(view, then)| compare(&*view, &then))?,
            6 => compare(&*log, &before)?,
            7 => sleep(Duration::from_millis(10)),
            _ => {}
        }
        let written = if rng.random_ratio(1, 8) {
            log.sync()
        } else {
            let batch = batch(&before, rng)?;
            lock(faults).history.begin(&batch);
            log.commit(batch, Durability::Synced)
        };
        if let Err(error) = written {
            if log.sync().is_ok() || log.commit(Batch::default(), Durability::Synced).is_ok() {
                return Err(format!("I-S5: the store continues after: {error}").into());
            }
            compare(&*log, &before)?;
            errors.push(error);
            break;
        }
        lock(faults).history.acknowledge();
    }
    drop(clean);
    cleaner.join();
    errors.extend(reports.filter_map(|it| it.err()));
    errors.pop().filter(|_| !lock(faults).has_failed).map_or(Ok(()), |error| Err(error.into()))
}

/// Whatever crashes have left behind, an empty store must shrink to its last segments.
pub(super) fn delete_everything() -> Result<()> {
    let log = SegmentEngine::open(Path::new(LOG)).map_err(refused)?;
    let mut batch = Batch::default();
    read_all(&log)?.into_keys().for_each(|(space, key)| batch.delete(space, key));
    log.commit(batch, Durability::Synced)?;
    log.reclaim(u64::MAX)?;
    match segment_files()? {
        files if files.len() > 2 => Err(format!("I-S6: an empty store keeps {files:?}").into()),
        _ => compare(&log, &Map::new()),
    }
}

/// Few keys, so that commits often change what the cleaner is copying.
fn batch(contents: &Map, rng: &mut StdRng) -> Result<Batch> {
    let mut batch = Batch::default();
    for _ in 0..rng.random_range(0..5) {
        let (group, index) = (rng.random_range(0..3), rng.random_range(0..6_u64));
        let (space, key) = match group {
            0 => (Space::Meta, vec![0; 1 + index as usize]),
            _ => (Space::Log, [&[1, 0, 0, 0, group][..], &index.to_be_bytes()].concat()),
        };
        match rng.random_range(0..8) {
            0 => batch.delete(space, key),
            1 => {
                let compacted = contents.range((space, Bytes::new())..(space, key.into()));
                compacted.for_each(|((_, key), _)| batch.delete(space, key.clone()));
            }
            _ => batch.put(space, key, value(rng)?),
        }
    }
    // No two states are equal, so the loss of any batch shows.
    batch.put(Space::Meta, "mark", rng.next_u64().to_le_bytes().to_vec());
    Ok(batch)
}

fn value(rng: &mut StdRng) -> Result<Vec<u8>> {
    let most = if rng.random_ratio(1, 16) { 6000 } else { 300 };
    let mut value = vec![0; rng.random_range(0..most)];
    match rng.random_range(0..8) {
        0 => value.clear(),
        1 => {} // looks like padding
        2 => {
            // Genuine headers, records and seals are a better imitation than a client could make.
            let files = segment_files()?;
            let file = if rng.random() { files.last() } else { files.choose(rng) };
            value = fs::read(file.ok_or("there is no segment")?)?;
            value.truncate(4 * most);
        }
        _ => rng.fill_bytes(&mut value),
    }
    Ok(value)
}
