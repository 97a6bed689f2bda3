//! Injected bugs of the databases.

use crate::sim::bug::Bug;
use bytes::Bytes;
use roadstead_store::{
    engine::{Batch, Change, Durability, Engine, EngineError, Read, Space, Visit},
    open::{Engines, Kind},
    prefix::Purpose,
};
use std::{
    ops::{ControlFlow, Deref, Range},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

/// Puts the bug, if it is one of a database, between a node and that database.
pub(in crate::sim) fn engines_with(bug: Option<Bug>) -> Engines {
    Engines::wrapped(move |kind, inner| {
        let of = if matches!(kind, Kind::Log) { Mistake::of_log } else { Mistake::of_state };
        match bug.and_then(of) {
            None => inner,
            Some(mistake) => Arc::new(Faulty { inner, mistake, commits: 0.into() }),
        }
    })
}

/// A database, or a view of it, which is read as wrongly.
#[derive(Debug)]
struct Faulty<R = Arc<dyn Engine>> {
    inner: R,
    mistake: Mistake,
    commits: AtomicU64,
}

/// How often something is wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Often {
    NowAndThen,
    Always,
}

/// What a database does wrong: see the [`Bug`] of this name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    SyncLies,
    WriteLost,
    DeletesLost,
    BatchTorn,
    ScanShort,
    ScanBackShort,
    /// Records for this purpose are not found.
    Unread(Purpose),
    /// Records for this purpose are not written: one of fifty times, or never.
    Unwritten(Purpose, Often),
    KeysShared,
}

impl Mistake {
    const fn of_log(bug: Bug) -> Option<Self> {
        match bug {
            Bug::LogWriteLost => Some(Self::WriteLost),
            Bug::LogDeletesLost => Some(Self::DeletesLost),
            Bug::LogBatchTorn => Some(Self::BatchTorn),
            Bug::LogScanShort => Some(Self::ScanShort),
            Bug::LogScanBackShort => Some(Self::ScanBackShort),
            Bug::HardStateUnread => Some(Self::Unread(Purpose::HardState)),
            _ => None,
        }
    }

    const fn of_state(bug: Bug) -> Option<Self> {
        match bug {
            Bug::StateSyncLies => Some(Self::SyncLies),
            Bug::StateWriteLost => Some(Self::WriteLost),
            Bug::StateBatchTorn => Some(Self::BatchTorn),
            Bug::StateScanShort => Some(Self::ScanShort),
            Bug::AppliedAhead => Some(Self::Unwritten(Purpose::StateData, Often::NowAndThen)),
            Bug::AppliedBehind => Some(Self::Unwritten(Purpose::StateApplied, Often::Always)),
            Bug::KeysShared => Some(Self::KeysShared),
            _ => None,
        }
    }
}

impl Faulty {
    /// Commits a batch, as far as the database does what it should.
    fn write(&self, mut batch: Batch) -> Result<(), EngineError> {
        let count = self.commits.fetch_add(1, Relaxed);
        match self.mistake {
            Mistake::WriteLost if Bug::is_due(count) => return Ok(()),
            Mistake::DeletesLost => {
                batch.changes.retain(|change| matches!(change, Change::Put(..)))
            }
            Mistake::BatchTorn => {
                for change in batch.changes {
                    self.inner.commit(Batch { changes: vec![change] }, Durability::Buffered)?;
                }
                return Ok(());
            }
            Mistake::Unwritten(purpose, often) if often == Often::Always || Bug::is_due(count) => {
                batch.changes.retain(|change| key_of(change).first() != Some(&(purpose as u8)));
            }
            Mistake::KeysShared => batch.changes.iter_mut().for_each(|change| match change {
                Change::Put(_, key, _) | Change::Delete(_, key) => *key = shared(key),
            }),
            _ => {}
        }
        self.inner.commit(batch, Durability::Buffered)
    }
}

impl Engine for Faulty {
    fn commit(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        self.write(batch)?;
        match durability {
            Durability::Buffered => Ok(()),
            Durability::Synced => self.sync(),
        }
    }

    fn sync(&self) -> Result<(), EngineError> {
        if self.mistake == Mistake::SyncLies { Ok(()) } else { self.inner.sync() }
    }

    fn reclaim(&self, spare: u64) -> Result<(), EngineError> {
        self.inner.reclaim(spare)
    }

    fn tidy(&self, spare: u64) -> Result<Option<u64>, EngineError> {
        self.inner.tidy(spare)
    }

    fn erase(&self, spare: u64) -> Result<bool, EngineError> {
        self.inner.erase(spare)
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        Box::new(Faulty { inner: self.inner.snapshot(), mistake: self.mistake, commits: 0.into() })
    }
}

impl<R: Deref<Target: Read>> Read for Faulty<R> {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        match self.mistake {
            Mistake::Unread(purpose) if key.first() == Some(&(purpose as u8)) => Ok(None),
            Mistake::KeysShared => self.inner.get(space, &shared(key)),
            _ => self.inner.get(space, key),
        }
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        match self.mistake {
            Mistake::ScanShort => {
                let mut held: Option<(Bytes, Bytes)> = None;
                let mut one_behind = |key: &[u8], value: Bytes| {
                    let before = held.replace((Bytes::copy_from_slice(key), value));
                    before.map_or(ControlFlow::Continue(()), |(key, value)| visit(&key, value))
                };
                self.inner.scan(space, range, &mut one_behind)
            }
            Mistake::KeysShared => {
                self.inner.scan(space, &shared(range.start)..&shared(range.end), visit)
            }
            _ => self.inner.scan(space, range, visit),
        }
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        match self.mistake {
            Mistake::ScanBackShort => {
                let mut is_last = true;
                let mut but_the_last = |key: &[u8], value: Bytes| match std::mem::take(&mut is_last)
                {
                    true => ControlFlow::Continue(()),
                    false => visit(key, value),
                };
                self.inner.scan_back(space, range, &mut but_the_last)
            }
            Mistake::KeysShared => {
                self.inner.scan_back(space, &shared(range.start)..&shared(range.end), visit)
            }
            _ => self.inner.scan_back(space, range, visit),
        }
    }
}

const fn key_of(change: &Change) -> &Bytes {
    match change {
        Change::Put(_, key, _) | Change::Delete(_, key) => key,
    }
}

/// A key of a group's data as it is when it does not name the group: behind the purpose lies the
/// group's number.
fn shared(key: &[u8]) -> Bytes {
    let mut key = key.to_vec();
    if key.first() == Some(&(Purpose::StateData as u8))
        && let Some(local) = key.get_mut(1..5)
    {
        local.fill(0);
    }
    key.into()
}
