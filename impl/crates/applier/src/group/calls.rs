//! What the applier asks of a group's database beside applies and queries. Any call may block, so
//! the group goes to another thread for it, and its other jobs wait.
//!
//! The database holds the group's records, and the state database nothing but an
//! [image] for as long as that is newer ([`roadstead_spec::database`]).

use super::{Group, Machine};
use crate::{
    data,
    executed::{EPOCH, Executed, LOCAL, changed_records},
    external::{
        DatabaseError, DatabaseMachine, Export, Image, image,
        machine::{WRONG_DATABASE, stopped},
    },
    failure::Failure,
    ids::{StateEpoch, TransferId},
    job::OnExport,
    transaction::View,
};
use bytes::Bytes;
use roadstead_env::engine::{Batch, Durability, Engine, Read, Space};
use roadstead_spec::{
    EntryId, Index, NodeId,
    database::{Found, Resume, resume},
};
use roadstead_store::{RESET, memory::MemoryEngine};
use std::ops::ControlFlow;

pub(crate) enum Call {
    Open { log_base: Index },
    Install { at: Index, replaced: StateEpoch },
    Snapshot { transfer: TransferId, to: NodeId, chunk_bytes: usize },
    Export(OnExport),
    Close { destroys: bool },
}

/// What is left to do on the applier's thread.
pub(crate) enum Called {
    Open,
    Install {
        replaced: StateEpoch,
    },
    Snapshot {
        transfer: TransferId,
        to: NodeId,
        chunk_bytes: usize,
        image: Option<Image>,
    },
    /// Answered behind the group's return, so that the next checkpoint knows of the sync.
    Export(OnExport, Result<Export, Failure>),
    Close,
}

impl Group {
    pub(crate) fn call(&mut self, call: Call, read: &dyn Read, batch: &mut Batch) -> Called {
        let (result, called) = match call {
            Call::Open { log_base } => {
                let opened = self.ask("open its database", DatabaseMachine::open_database);
                (opened.and_then(|last| self.load([log_base, last], read, batch)), Called::Open)
            }
            Call::Install { at, replaced } => {
                (self.load([at, at], read, batch), Called::Install { replaced })
            }
            Call::Snapshot { transfer, to, chunk_bytes } => {
                let image = self.ask("take a snapshot", DatabaseMachine::image);
                let result = image.as_ref().map(drop).map_err(Failure::clone);
                (result, Called::Snapshot { transfer, to, chunk_bytes, image: image.ok() })
            }
            Call::Export(reply) => {
                let export = self.export();
                let result = export.as_ref().map(drop).map_err(Failure::clone);
                (result, Called::Export(reply, export))
            }
            Call::Close { destroys } => {
                let mut group = None;
                let destroy = |it: &mut DatabaseMachine| {
                    group = it.setup.map(|it| tracing::field::display(it.place.group));
                    it.database.destroy()
                };
                let result =
                    if destroys { self.ask("delete its database", destroy) } else { Ok(()) };
                if let Err(error) = result {
                    tracing::warn!(
                        group,
                        %error,
                        "failed to delete the database of a removed group; delete the database \
                         files manually"
                    );
                }
                (Err(Failure::NotOpen), Called::Close)
            }
        };
        result.unwrap_or_else(|failure| self.fail(failure));
        called
    }

    fn ask<T>(
        &mut self,
        doing: &'static str,
        call: impl FnOnce(&mut DatabaseMachine) -> Result<T, DatabaseError>,
    ) -> Result<T, Failure> {
        match &mut self.machine {
            Machine::Running(it) => {
                it.database(doing, self.applied, |it| call(it).map_err(stopped))
            }
            Machine::Failed(failure) => Err(failure.clone()),
        }
    }

    /// Resumes with the database or the image, for a log with this base and end.
    fn load(&mut self, log: [Index; 2], read: &dyn Read, batch: &mut Batch) -> Result<(), Failure> {
        let (doing, [log_base, log_last]) = ("open its database", log);
        let (records, mut all) = (MemoryEngine::new(), Batch::default());
        for (key, value) in self.ask(doing, |it| Ok(it.records.clone()))? {
            all.put(Space::State, key, value);
        }
        records.commit(all, Durability::Buffered).map_err(Failure::unreadable)?;
        let in_database = data::applied(&records, LOCAL, EPOCH)?;
        let in_image = data::applied(read, self.key.local, self.epoch)?;
        let lost = |what: String| {
            let text = format!("the database {what}; {WRONG_DATABASE} {RESET}");
            Err(Failure::Machine { doing, applied: in_database, text })
        };
        let keys = self.keys().clone();
        let view = View::new(read, &keys);
        match resume(Found {
            database: in_database.index,
            image: in_image.index,
            log_base,
            log_last,
        }) {
            Resume::Ahead => {
                return lost(format!("is ahead of the log, which ends at index {log_last}"));
            }
            Resume::Behind => {
                return lost(format!(
                    "is behind the log, which is compacted through index {log_base}"
                ));
            }
            Resume::Database => {
                (self.applied, self.executed) =
                    (in_database, Executed::read(&records, LOCAL, EPOCH)?);
                // What a killed process has committed may not be on the disk yet.
                self.ask("sync", |it| it.sync(in_database))?;
            }
            Resume::Image => {
                self.applied = in_image;
                self.executed = Executed::read(read, self.key.local, self.epoch)?;
                if self.executed.restore.is_closed() {
                    return Ok(());
                }
                if self.ask(doing, |_| image::commands(&view))?.is_none() {
                    return lost(format!(
                        "is behind the snapshot that was installed at index {}",
                        in_image.index
                    ));
                }
                self.executed.change_all();
                let records = changed_records(&mut self.executed, in_image);
                self.ask("install a snapshot", |it| it.install(&view, records, in_image))?;
            }
        }
        self.delete_image(read, batch)
    }

    /// Ends the transaction of entries through `through` in the database.
    pub(crate) fn commit_database(
        &mut self,
        through: EntryId,
        read: &dyn Read,
        batch: &mut Batch,
    ) -> Result<(), Failure> {
        let has_restored = self.ask("commit", |it| Ok(it.has_restored))?;
        if has_restored {
            self.executed.change_all();
        }
        let records = changed_records(&mut self.executed, through);
        self.ask("commit", |it| it.commit(records, through))?;
        if has_restored { self.delete_image(read, batch) } else { Ok(()) }
    }

    /// Only when the database is durable with all that the image has.
    fn delete_image(&self, read: &dyn Read, batch: &mut Batch) -> Result<(), Failure> {
        let mut delete = |key: &[u8], _| {
            self.pulse.iter().for_each(|(pulse, _)| pulse.beat());
            batch.delete(Space::State, Bytes::copy_from_slice(key));
            ControlFlow::Continue(())
        };
        let keys = self.keys();
        read.scan(Space::State, keys.prefix()..keys.end(), &mut delete).map_err(Failure::unreadable)
    }

    fn export(&mut self) -> Result<Export, Failure> {
        let (applied, origin) = (self.applied, self.executed.restore.origin.clone());
        self.ask("sync", |it| it.sync(applied))?;
        self.ask("take a snapshot", |it| {
            let is_canonical = it.database.has_canonical_snapshots();
            Ok(Export { applied: applied.index, origin, is_canonical, image: it.image()? })
        })
    }
}
