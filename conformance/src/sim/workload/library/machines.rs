//! A list that only grows, once as a [`StateMachine`] and once as a [`Database`]. A command is one
//! item, its result is the new length, and a query returns all items.

use bytes::Bytes;
use roadstead::{
    Command, StateMachine, StateMachineError, StateRead, StateWrite,
    database::{Database, DatabaseError, Place, Records, Snapshot},
};
use roadstead_base::{
    engine::{Batch, Change, Durability, Engine, Space},
    env,
};
use std::{
    io::BufRead,
    ops::ControlFlow,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

const KEY: &[u8] = b"list";
const ITEM_BYTES: usize = 8;

pub(super) fn decode(bytes: &[u8]) -> Vec<u64> {
    bytes.as_chunks().0.iter().copied().map(u64::from_le_bytes).collect()
}

/// The length as the embedding program sees it in its own memory.
pub(super) type Length = Arc<AtomicU64>;

#[derive(Default)]
pub(super) struct List {
    items: Vec<u8>,
    length: Length,
    /// It runs on the pool for slow machines.
    is_slow: bool,
}

impl List {
    pub(super) const fn new(length: Length, is_slow: bool) -> Self {
        Self { items: Vec::new(), length, is_slow }
    }

    fn publish(&self) -> u64 {
        self.length.store((self.items.len() / ITEM_BYTES) as u64, Relaxed);
        self.length.load(Relaxed)
    }

    fn append(&mut self, commands: &[Command], answers: &mut Vec<Bytes>) {
        for command in commands {
            self.items.extend(&command.payload);
            answers.push(self.publish().to_le_bytes().to_vec().into());
        }
    }
}

impl StateMachine for List {
    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.items = state.get(KEY)?.unwrap_or_default().into();
        self.publish();
        Ok(())
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        self.append(commands, answers);
        state.put(KEY.into(), self.items.clone().into());
        Ok(())
    }

    fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Ok(state.get(KEY)?.unwrap_or_default())
    }

    fn takes_long(&self, query: &[u8], _: &dyn StateRead) -> bool {
        query == b"long"
    }

    fn is_slow(&self) -> bool {
        self.is_slow
    }
}

/// It has a database of its own on the simulated disk.
#[derive(Default)]
pub(super) struct StoredList {
    list: List,
    opened: Option<(Arc<dyn Engine>, String)>,
}

impl StoredList {
    fn engine(&self) -> Result<&dyn Engine, DatabaseError> {
        Ok(&*self.opened.as_ref().ok_or("the database is not open")?.0)
    }

    fn records(&self) -> Result<Records, DatabaseError> {
        let mut records = Records::new();
        self.engine()?.scan(Space::Meta, &[][..]..&[u8::MAX; 64], &mut |key, value| {
            records.insert(key.to_vec().into(), value);
            ControlFlow::Continue(())
        })?;
        Ok(records)
    }
}

impl Database for StoredList {
    fn open(&mut self, place: Place) -> Result<Records, DatabaseError> {
        let (simulator, path) = (env::simulator().ok_or("no simulation")?, format!("/{place}"));
        self.opened = Some((simulator.open_database(Path::new(&path)), path));
        self.list.items = self.query(b"")?.into();
        self.records()
    }

    fn apply(
        &mut self,
        commands: &[Command],
        answers: &mut Vec<Bytes>,
    ) -> Result<(), DatabaseError> {
        self.list.append(commands, answers);
        Ok(())
    }

    fn commit(&mut self, records: &[(Bytes, Option<Bytes>)]) -> Result<(), DatabaseError> {
        let mut changes =
            vec![Change::Put(Space::State, KEY.into(), self.list.items.clone().into())];
        changes.extend(records.iter().cloned().map(|(key, value)| match value {
            Some(value) => Change::Put(Space::Meta, key, value),
            None => Change::Delete(Space::Meta, key),
        }));
        Ok(self.engine()?.commit(Batch { changes }, Durability::Buffered)?)
    }

    fn sync(&mut self) -> Result<(), DatabaseError> {
        Ok(self.engine()?.sync()?)
    }

    fn query(&self, _: &[u8]) -> Result<Bytes, DatabaseError> {
        Ok(self.engine()?.get(Space::State, KEY)?.unwrap_or_default())
    }

    fn snapshot(&mut self) -> Result<Snapshot, DatabaseError> {
        let items = self.query(b"")?;
        Ok(Box::new(move |out| Ok(out.write_all(&items)?)))
    }

    fn restore(
        &mut self,
        snapshot: &mut dyn BufRead,
        records: &Records,
    ) -> Result<(), DatabaseError> {
        self.list.items.clear();
        snapshot.read_to_end(&mut self.list.items)?;
        let mut all = self.records()?;
        all.extend(records.clone());
        self.commit(&Vec::from_iter(
            all.keys().map(|key| (key.clone(), records.get(key).cloned())),
        ))?;
        self.sync()
    }

    fn destroy(&mut self) -> Result<(), DatabaseError> {
        Ok(self.opened.take().map_or(Ok(()), |(_, path)| env::fs::remove_dir_all(path))?)
    }

    fn has_canonical_snapshots(&self) -> bool {
        true
    }
}
