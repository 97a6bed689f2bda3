//! Decides whether the files of a log database, in any format, hold everything that was synced.
//!
//! A start, `check`, `repair` and an offline backup all decide here. Files that are refused stay
//! unchanged.

use super::{Folder, OpenError};
use crate::{
    advice::REPLACE,
    format::Identity,
    journal::{Damage, Journal, JournalError},
    meta::{self, MetaError},
    segments::{Flaw, LoadError, SegmentEngine},
    witness::{Mark, Witness},
};
use roadstead_env::engine::{Engine, Read};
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
    Unopened(Opener),
    Damaged(JournalError),
}

/// Opens the log database in this directory, given what the witness remembers.
type Opener = fn(&Path, Mark) -> Result<Arc<dyn Engine>, OpenError>;

impl<'a> Examined<'a> {
    /// Reads the segments, and fails only if one cannot be read. The caller holds the lock of the
    /// data directory.
    pub(crate) fn read(
        dir: &'a Path,
        identity: Identity,
        witness: &Witness,
    ) -> Result<Self, OpenError> {
        let witnessed = witness.newest();
        let (journal, files) = read_segments(&Folder(dir).log(), witnessed)?;
        Ok(Self { journal, files, dir, identity, witnessed })
    }

    /// For files that `open` may change, so that it must wait until `journal` has been judged.
    pub(crate) fn unopened(
        dir: &'a Path,
        identity: Identity,
        witnessed: Mark,
        journal: Journal,
        open: Opener,
    ) -> Self {
        Self { journal, files: Files::Unopened(open), dir, identity, witnessed }
    }

    /// Whether [`Self::open`] may truncate a torn write.
    pub(crate) fn opening_truncates(&self) -> bool {
        matches!(self.files, Files::Unopened(_))
    }

    /// Opens the database, unless it has lost synced data or belongs to another store.
    pub(crate) fn open(self) -> Result<Arc<dyn Engine>, OpenError> {
        let Self { journal, files, dir, identity, witnessed } = self;
        let tail = journal.damage.map_or(Ok(()), |it| it.check(witnessed.batch, dir));
        let log = match (files, tail) {
            (Files::Damaged(error), _) | (_, Err(error)) => return Err(error.into()),
            (Files::Segments(log), Ok(())) => log,
            (Files::Unopened(open), Ok(())) => open(&Folder(dir).log(), witnessed)?,
        };
        verify(&*log, &identity, witnessed)?;
        Ok(log)
    }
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
                         files of the log, or {REPLACE}"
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
