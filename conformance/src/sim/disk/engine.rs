//! A database in memory, which takes the place of fjall.

use super::{Loss, Power};
use bytes::Bytes;
use rand::{RngExt, rngs::StdRng};
use roadstead_store::{
    engine::{Batch, Durability, Engine, EngineError, Read, Space, Visit},
    memory::{MemoryEngine, Survivors},
};
use std::ops::Range;

#[derive(Clone, Debug)]
pub(super) struct SimEngine {
    pub(super) memory: MemoryEngine,
    pub(super) power: Power,
}

impl SimEngine {
    /// What the next process finds. Under load, the state database bypasses its journal, so even
    /// the death of a process may lose unsynced batches.
    pub(super) fn after(&self, loss: Loss, power: Power, rng: &mut StdRng) -> Self {
        let survivors = match loss == Loss::Process && rng.random() {
            true => Survivors::All,
            false => Survivors::First(rng.random_range(0..=self.memory.unsynced())),
        };
        Self { memory: self.memory.crash(survivors), power }
    }
}

impl Engine for SimEngine {
    fn commit(&self, batch: Batch, durability: Durability) -> Result<(), EngineError> {
        self.power.spend();
        self.memory.commit(batch, Durability::Buffered)?;
        match durability {
            Durability::Buffered => Ok(()),
            Durability::Synced => self.sync(),
        }
    }

    fn sync(&self) -> Result<(), EngineError> {
        self.power.spend_on_sync();
        self.memory.sync()
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        self.memory.snapshot()
    }
}

impl Read for SimEngine {
    fn get(&self, space: Space, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.memory.get(space, key)
    }

    fn scan(&self, space: Space, range: Range<&[u8]>, visit: Visit<'_>) -> Result<(), EngineError> {
        self.memory.scan(space, range, visit)
    }

    fn scan_back(
        &self,
        space: Space,
        range: Range<&[u8]>,
        visit: Visit<'_>,
    ) -> Result<(), EngineError> {
        self.memory.scan_back(space, range, visit)
    }
}
