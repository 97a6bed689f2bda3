//! Flips a bit in the log of a node that is about to start.
//!
//! The state database is spared, because its checksums are fjall's, which is not simulated.

use super::LOG;
use rand::{RngExt, rngs::StdRng, seq::IndexedRandom};
use roadstead_env::fs::{self, Mode};
use roadstead_store::{
    engine::{Batch, Durability, Engine, Read, Space},
    segments::{self, SegmentEngine},
};
use std::{ops::ControlFlow, path::Path};

/// Runs in the node's process. Returns which bit it was, or `None` if the log is still empty.
pub(in crate::sim) fn flip_a_bit(rng: &mut StdRng) -> Option<String> {
    let log = SegmentEngine::open(Path::new(LOG)).ok()?;
    log.sync().ok()?;
    if rng.random_ratio(1, 3) { in_a_segment(&log, rng) } else { in_a_value(&log, rng) }
}

/// Spares the last record, which would look torn: I-S1 allows its loss, but the oracles do not.
fn in_a_segment(log: &SegmentEngine, rng: &mut StdRng) -> Option<String> {
    let mut files = segments::files(Path::new(LOG)).ok()?;
    files.retain(|it| segments::records(it).is_ok_and(|records| !records.is_empty()));
    let path = files.choose(rng)?;
    let last = segments::records(path).ok()?.pop()?;
    let at = rng.random_range(0..if *path == log.loaded().file { last.start } else { last.end });
    let (file, mut byte, bit) = (fs::open(path, Mode::Update).ok()?, [0], rng.random_range(0..8));
    file.read_exact_at(&mut byte, at).ok()?;
    file.write_all_at(&[byte[0] ^ (1 << bit)], at).and_then(|()| file.sync_data()).ok()?;
    Some(format!("bit {bit} of byte {at} of {}", path.display()))
}

/// The record's checksum is valid, as if the cleaner had copied a value that had rotted.
fn in_a_value(log: &SegmentEngine, rng: &mut StdRng) -> Option<String> {
    let mut items = Vec::new();
    for space in [Space::Meta, Space::Log] {
        let scanned = log.scan(space, &[][..]..&[u8::MAX; 32][..], &mut |key, value| {
            items.extend((!value.is_empty()).then(|| (space, key.to_vec(), value.to_vec())));
            ControlFlow::Continue(())
        });
        scanned.ok()?;
    }
    let (space, key, mut value) = items.choose(rng)?.clone();
    let (at, bit) = (rng.random_range(0..value.len()), rng.random_range(0..8));
    value[at] ^= 1 << bit;
    let place = format!("bit {bit} of byte {at} of {} under {space:?} {key:02x?}", value.len());
    let mut batch = Batch::default();
    batch.put(space, key, value);
    log.commit(batch, Durability::Synced).ok().map(|()| place)
}
