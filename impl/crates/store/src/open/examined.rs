//! Decides whether the files of a log database, in any format, hold everything that was synced.
//!
//! A start, `check`, `repair` and an offline backup all decide here. Files that are refused stay
//! unchanged.

use super::{Folder, OpenError};
use crate::{
    advice::REPLACE,
    format::{FORMAT, Identity},
    journal::{self, Damage, Journal, JournalError},
    meta::{self, MetaError},
    migration::fjall_log::{self, FjallLog},
    segments::{Flaw, LoadError, SegmentEngine},
    witness::{Mark, Witness},
};
use roadstead_base::engine::{Engine, Read};
use std::{io, path::Path, sync::Arc};

/// A log database whose files have been read.
pub(crate) struct Examined<'a> {
    /// How far the files are intact.
    pub(crate) journal: Journal,
    files: Files,
    dir: &'a Path,
    identity: Identity,
    witnessed: Mark,
}

enum Files {
    Segments(Arc<dyn Engine>),
    /// Not opened yet, because fjall would truncate its journal.
    Fjall,
    Damaged(JournalError),
}

impl<'a> Examined<'a> {
    /// Fails only if a file cannot be read. The caller holds the lock of the data directory.
    pub(crate) fn read(
        dir: &'a Path,
        identity: Identity,
        witness: &Witness,
    ) -> Result<Self, OpenError> {
        let (log, witnessed) = (Folder(dir).log(), witness.newest());
        let (journal, files) = if identity.format < FORMAT && fjall_log::exists(&log)? {
            (journal::scan(&log, witnessed)?, Files::Fjall)
        } else {
            read_segments(&log, witnessed)?
        };
        Ok(Self { journal, files, dir, identity, witnessed })
    }

    /// Whether the files are those of formats 1 to 3, which open read-only.
    pub(crate) fn is_fjall(&self) -> bool {
        matches!(self.files, Files::Fjall)
    }

    /// Opens the database, unless it has lost synced data or belongs to another store.
    pub(crate) fn open(self) -> Result<Arc<dyn Engine>, OpenError> {
        let Self { journal, files, dir, identity, witnessed } = self;
        let tail = journal.damage.map_or(Ok(()), |it| it.check(witnessed.batch, dir));
        let log = match (files, tail) {
            (Files::Damaged(error), _) | (_, Err(error)) => return Err(error.into()),
            (Files::Segments(log), Ok(())) => log,
            (Files::Fjall, Ok(())) => open_fjall(&Folder(dir).log(), witnessed)?,
        };
        verify(&*log, &identity, witnessed)?;
        Ok(log)
    }
}

fn open_fjall(log: &Path, witnessed: Mark) -> Result<Arc<dyn Engine>, OpenError> {
    let old = FjallLog::open(log)?;
    // If an operator puts the old identity file back after a migration, an earlier release creates
    // an empty database beside the segments before it refuses to start.
    if matches!(meta::get_identity(&old), Err(MetaError::Missing { .. }))
        && let Ok(segments) = SegmentEngine::open(log)
        && meta::get_mark(&segments).is_ok_and(|mark| mark.boot >= witnessed.boot)
    {
        return Ok(Arc::new(segments));
    }
    Ok(Arc::new(old))
}

fn read_segments(log: &Path, witnessed: Mark) -> Result<(Journal, Files), JournalError> {
    match SegmentEngine::open(log) {
        Ok(engine) => {
            // `verify` reports a mark that cannot be read.
            let (loaded, last) = (engine.loaded(), meta::get_mark(&engine).ok());
            let damage = loaded.is_torn.then(|| Damage {
                file: loaded.file.clone(),
                offset: loaded.end,
                last_batch: last.map(|mark| mark.batch),
                intact_behind: false,
                blocks: false,
            });
            let journal = Journal { batches: loaded.records, last, last_sequence: None, damage };
            Ok((journal, Files::Segments(Arc::new(engine))))
        }
        Err(LoadError::Io { path, source }) => Err(JournalError::Io { path, source }),
        Err(LoadError::Damaged { file, offset, why }) => {
            let damage =
                Damage { file, offset, last_batch: None, intact_behind: true, blocks: true };
            let journal = Journal { damage: Some(damage.clone()), ..Journal::default() };
            let error = match why {
                Flaw::Record => JournalError::Damaged { damage, witnessed: witnessed.batch },
                Flaw::Missing | Flaw::Header | Flaw::Foreign => {
                    let why = format!(
                        "{why}. Fsynced data, possibly a vote, is lost; restore the original \
                         file, or {REPLACE}"
                    );
                    let source = io::Error::new(io::ErrorKind::InvalidData, why);
                    JournalError::Io { path: damage.file, source }
                }
            };
            Ok((journal, Files::Damaged(error)))
        }
    }
}

/// Compares the log database with the identity file and the witness.
pub(super) fn verify(
    log: &dyn Read,
    identity: &Identity,
    witnessed: Mark,
) -> Result<(), OpenError> {
    let missing = |error| match error {
        MetaError::Missing { .. } => OpenError::Behind { found: 0, witnessed: witnessed.batch },
        error => error.into(),
    };
    let found = meta::get_identity(log).map_err(missing)?;
    // A migration reaches the database before the identity file.
    if (Identity { format: identity.format, ..found }) != *identity {
        return Err(OpenError::OtherDatabase { expected: identity.store, found: found.store });
    }
    let mark = meta::get_mark(log).map_err(missing)?;
    if mark.batch < witnessed.batch {
        return Err(OpenError::Behind { found: mark.batch, witnessed: witnessed.batch });
    }
    if mark.batch == witnessed.batch && mark.digest != witnessed.digest {
        return Err(OpenError::OtherVotes { who: "the witness file", batch: mark.batch });
    }
    Ok(())
}
