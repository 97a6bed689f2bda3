//! The contents of a file, in the page cache and on the medium.

use rand::{RngExt, rngs::StdRng};
use std::sync::Arc;

pub(in crate::sim) const SECTOR_BYTES: usize = 512;

#[derive(Clone, Debug, Default)]
pub(super) struct Inode {
    pub(super) cached: Arc<Vec<u8>>,
    durable: Arc<Vec<u8>>,
    unsynced: Vec<Change>,
}

#[derive(Clone, Debug)]
pub(super) enum Change {
    Write(usize, Vec<u8>),
    Resize(usize),
}

/// What a power cut leaves of a file's unsynced changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tear {
    /// The first few, whole.
    Ordered,
    /// The first bytes of each write.
    Prefixes,
    /// Any sectors of each write. The file may have grown without them.
    Sectors,
}

impl Change {
    fn apply(&self, file: &mut Vec<u8>) {
        match self {
            Self::Write(at, bytes) => write(file, *at, bytes),
            Self::Resize(length) => file.resize(*length, 0),
        }
    }
}

impl Inode {
    pub(super) fn change(&mut self, change: Change) {
        change.apply(Arc::make_mut(&mut self.cached));
        self.unsynced.push(change);
    }

    pub(super) fn was_synced(&self) -> bool {
        !self.durable.is_empty()
    }

    pub(super) fn sync(&mut self) {
        self.unsynced.drain(..).for_each(|it| it.apply(Arc::make_mut(&mut self.durable)));
    }

    /// As on Linux, the written bytes stay readable, but no later sync writes them (Rebello et al.,
    /// "Can Applications Recover from fsync Failures?", 2020).
    pub(super) fn fail_sync(&mut self) {
        self.unsynced.retain(|it| matches!(it, Change::Resize(_)));
    }

    /// Drops the clean pages.
    pub(super) fn evict(&mut self) {
        let mut bytes = self.durable.to_vec();
        self.unsynced.iter().for_each(|it| it.apply(&mut bytes));
        bytes.resize(self.cached.len(), 0);
        self.cached = bytes.into();
    }

    pub(super) fn lose_power(&mut self, tear: Tear, rng: &mut StdRng) {
        if tear == Tear::Ordered {
            self.unsynced.truncate(rng.random_range(0..=self.unsynced.len()));
            self.sync();
        }
        for change in self.unsynced.drain(..) {
            let file = Arc::make_mut(&mut self.durable);
            match change {
                Change::Write(at, bytes) if tear == Tear::Prefixes => {
                    write(file, at, &bytes[..rng.random_range(0..=bytes.len())]);
                }
                Change::Write(at, bytes) => write_some_sectors(file, at, &bytes, rng),
                Change::Resize(_) if rng.random() => change.apply(file),
                Change::Resize(_) => {}
            }
        }
        self.cached = Arc::clone(&self.durable);
    }
}

fn write(file: &mut Vec<u8>, at: usize, bytes: &[u8]) {
    file.resize(file.len().max(at), 0);
    let (inside, beyond) = bytes.split_at(bytes.len().min(file.len() - at));
    file[at..at + inside.len()].copy_from_slice(inside);
    file.extend_from_slice(beyond);
}

fn write_some_sectors(file: &mut Vec<u8>, mut at: usize, bytes: &[u8], rng: &mut StdRng) {
    let (first, rest) = bytes.split_at(bytes.len().min(SECTOR_BYTES - at % SECTOR_BYTES));
    for sector in [first].into_iter().chain(rest.chunks(SECTOR_BYTES)) {
        if rng.random() {
            write(file, at, sector);
        }
        at += sector.len();
    }
    if rng.random() {
        write(file, at, &[]);
    }
}
