//! The table as a [`Database`], with its own files on the simulated disk.

use super::{
    machine::Machine,
    table::{Map, encode},
};
use bytes::Bytes;
use roadstead::{
    Command, StateMachine,
    database::{Database, DatabaseError, DatabaseMachine, Place, Records, Snapshot},
};
use roadstead_env::{
    self as env,
    engine::{Batch, Change, Durability, Engine, Space},
};
use std::{io::BufRead, ops::ControlFlow, path::Path, sync::Arc, time::Duration};

/// The watchdog's limit for a database with a defect.
const SHORT_TIMEOUT: Duration = Duration::from_millis(300);

#[derive(Default)]
pub(super) struct Stored {
    machine: Machine,
    committed: Map,
    /// With the open transaction.
    current: Map,
    opened: Option<(Arc<dyn Engine>, String)>,
}

impl Stored {
    pub(super) fn boxed(machine: Machine) -> Box<dyn StateMachine> {
        Box::new(DatabaseMachine::new(Self { machine, ..Self::default() }))
    }

    fn engine(&self) -> Result<&dyn Engine, DatabaseError> {
        self.machine.defect.fail()?;
        if self.machine.defect.is_due() {
            env::worker::sleep(2 * SHORT_TIMEOUT);
        }
        Ok(&*self.opened.as_ref().ok_or("the database is not open")?.0)
    }

    fn load(&self, space: Space) -> Result<Records, DatabaseError> {
        let mut all = Records::new();
        self.engine()?.scan(space, &[][..]..&[u8::MAX; 64], &mut |key, value| {
            all.insert(key.to_vec().into(), value);
            ControlFlow::Continue(())
        })?;
        Ok(all)
    }
}

fn difference(old: &Records, new: &Records) -> Vec<(Bytes, Option<Bytes>)> {
    let deleted = old.keys().filter(|key| !new.contains_key(*key));
    let written = new.iter().filter(|(key, value)| old.get(*key) != Some(value)).map(|it| it.0);
    deleted.chain(written).map(|key| (key.clone(), new.get(key).cloned())).collect()
}

impl Database for Stored {
    fn open(&mut self, place: Place) -> Result<Records, DatabaseError> {
        let (simulator, path) = (env::simulator().ok_or("no simulation")?, format!("/{place}"));
        self.opened = Some((simulator.open_database(Path::new(&path)), path));
        self.committed = Map(self.load(Space::State)?);
        self.current = self.committed.clone();
        self.machine.open(&self.current)?;
        self.load(Space::Meta)
    }

    fn apply(
        &mut self,
        commands: &[Command],
        answers: &mut Vec<Bytes>,
    ) -> Result<(), DatabaseError> {
        Ok(self.machine.apply(commands, &mut self.current, answers)?)
    }

    fn commit(&mut self, records: &[(Bytes, Option<Bytes>)]) -> Result<(), DatabaseError> {
        let data = difference(&self.committed.0, &self.current.0);
        if !data.is_empty() {
            self.committed = self.current.clone();
        }
        let change = |space, (key, value)| match value {
            Some(value) => Change::Put(space, key, value),
            None => Change::Delete(space, key),
        };
        let mut changes = Vec::from_iter(data.into_iter().map(|it| change(Space::State, it)));
        changes.extend(records.iter().map(|it| change(Space::Meta, it.clone())));
        Ok(self.engine()?.commit(Batch { changes }, Durability::Buffered)?)
    }

    fn sync(&mut self) -> Result<(), DatabaseError> {
        Ok(self.engine()?.sync()?)
    }

    fn query(&self, query: &[u8]) -> Result<Bytes, DatabaseError> {
        Ok(self.machine.query(query, &self.committed)?)
    }

    fn snapshot(&mut self) -> Result<Snapshot, DatabaseError> {
        let (bytes, defect) = (encode(&self.committed), self.machine.defect);
        defect.fail()?;
        Ok(Box::new(move |out| {
            for piece in bytes.chunks(300) {
                defect.fail()?;
                out.write_all(piece)?;
            }
            Ok(out.flush()?)
        }))
    }

    fn restore(
        &mut self,
        snapshot: &mut dyn BufRead,
        records: &Records,
    ) -> Result<(), DatabaseError> {
        if self.current != self.committed {
            return Err("a restore begins within a transaction".into());
        }
        let mut bytes = Vec::new();
        snapshot.read_to_end(&mut bytes)?;
        let Ok((map, [])) = postcard::take_from_bytes(&bytes) else {
            return Err("the snapshot is malformed".into());
        };
        self.current = map;
        self.machine.open(&self.current)?;
        self.commit(&difference(&self.load(Space::Meta)?, records))?;
        self.sync()
    }

    fn destroy(&mut self) -> Result<(), DatabaseError> {
        Ok(self.opened.take().map_or(Ok(()), |(_, path)| env::fs::remove_dir_all(path))?)
    }

    fn has_canonical_snapshots(&self) -> bool {
        true
    }

    fn timeout(&self) -> Duration {
        if self.machine.defect.exists() { SHORT_TIMEOUT } else { Duration::from_secs(60) }
    }
}
