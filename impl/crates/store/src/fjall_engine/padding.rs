//! Makes fjall replace a journal of dead data. It begins a new one only at a flush, and only when
//! the old one has 64 MB; until then a database without data keeps up to that much, and reads it at
//! each start. It offers no other way, so the journal is filled up.

#![expect(clippy::disallowed_methods, reason = "fjall's files are never simulated")]

use super::{FjallEngine, Spaces, lock};
use crate::{journal, meta};
use fjall::{OwnedWriteBatch, PersistMode};
use std::{io, os::unix::fs::MetadataExt};

/// Source: `worker_tick` in fjall 3.1.13.
const JOURNAL_FULL_BYTES: u64 = 64_000_000;
/// A journal is replaced if it has at least so many bytes, and so many times those of the data.
const WORTHWHILE_BYTES: u64 = 8 << 20;
const WORTHWHILE_TIMES: u64 = 2;
/// The padding deletes this key, which no prefix leads to.
static NO_KEY: [u8; 4 << 10] = [0xff; 4 << 10];
/// Deletions in one batch: commits wait for the sync of a megabyte at most.
const BATCH_KEYS: usize = 256;

impl FjallEngine {
    /// Replaces the journal if it is much larger than the data, and there is room to fill it.
    pub(super) fn replace_journal(&self, spare: u64) -> Result<(), fjall::Error> {
        let files = journal::files(&self.path).map_err(io::Error::other)?;
        let (Some(file), Some(keyspace)) = (files.last(), self.spaces.all().last()) else {
            return Ok(());
        };
        // Its length is set in advance.
        let used = file.metadata()?.blocks() * 512;
        let missing = JOURNAL_FULL_BYTES.saturating_sub(used);
        if used < WORTHWHILE_BYTES.max(WORTHWHILE_TIMES * self.stored_bytes()) || missing > spare {
            return Ok(());
        }
        // Two more for what the file system has rounded up.
        for _ in 0..missing / (BATCH_KEYS * NO_KEY.len()) as u64 + 2 {
            let mut batch = self.synced_batch();
            (0..BATCH_KEYS).for_each(|_| batch.remove(keyspace, &NO_KEY[..]));
            let _committing = lock(&self.committing);
            self.make_room()?;
            batch.commit()?;
        }
        self.flush(u64::MAX)
    }

    /// Repeats the log database's mark, for a flush may have replaced the journal. Without a mark
    /// before it, a torn write could not be [told from a loss](journal::Verdict::Unknown).
    pub(super) fn date_journal(&self) -> Result<(), fjall::Error> {
        let Spaces::Log { meta: keyspace, .. } = &self.spaces else { return Ok(()) };
        let _committing = lock(&self.committing);
        let Some(mark) = keyspace.get(meta::mark_key())? else { return Ok(()) };
        let mut batch = self.synced_batch();
        batch.insert(keyspace, meta::mark_key(), mark);
        self.make_room()?;
        batch.commit()
    }

    fn synced_batch(&self) -> OwnedWriteBatch {
        self.database.batch().durability(Some(PersistMode::SyncData))
    }
}

#[cfg(test)]
mod tests {
    use super::{super::Kind, *};
    use crate::witness::Mark;
    use roadstead_base::engine::{Batch, Durability, Engine, Space};

    /// Goal: the next write can be judged if it is torn.
    #[test]
    fn a_new_journal_of_the_log_database_has_the_last_mark() {
        let folder = tempfile::tempdir().unwrap();
        let engine = FjallEngine::open(folder.path(), Kind::Log).unwrap();
        let (mut batch, mark) = (Batch::default(), Mark { boot: 1, start: 2, batch: 3, digest: 4 });
        batch.put(Space::Log, "entry", vec![7; WORTHWHILE_BYTES as usize]);
        meta::put_mark(&mut batch, mark).unwrap();
        engine.commit(batch, Durability::Synced).unwrap();
        let mut batch = Batch::default();
        batch.delete(Space::Log, "entry");
        engine.commit(batch, Durability::Synced).unwrap();
        let old = journal::files(folder.path()).unwrap();
        engine.flush(u64::MAX).unwrap();

        engine.replace_journal(1 << 20).unwrap();
        assert_eq!(journal::files(folder.path()).unwrap(), old, "there is no room");
        engine.replace_journal(u64::MAX).unwrap();
        drop(engine);
        assert!(!old[0].exists());
        let found = journal::scan(folder.path(), mark).unwrap();
        assert_eq!((found.last, found.damage), (Some(mark), None));
    }
}
