//! Describes how far the files of a log database are intact, and judges their damage. It is the same
//! for segments and for the journals of earlier formats.

use super::{advice::REPLACE, witness::Mark};
use std::{
    io,
    path::{Path, PathBuf},
};

/// The location and type of corruption in a journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    /// The file.
    pub file: PathBuf,
    /// The offset at which the last intact batch ends.
    pub offset: u64,
    /// The number of the last intact batch in this or an earlier file, if known.
    pub last_batch: Option<u64>,
    /// Whether intact batches follow the damage, which rules out a torn write.
    pub intact_behind: bool,
    /// Whether the batch is complete but corrupt. If so, fjall refuses to open the journal instead
    /// of silently truncating it.
    pub blocks: bool,
}

/// What a journal holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Journal {
    /// Good batches.
    pub batches: u64,
    /// The last good batch that says who wrote it.
    pub last: Option<Mark>,
    /// Sequence number of the last good batch. fjall's checksum does not cover it, but it only
    /// grows; one that does not would hide what it should replace.
    pub last_sequence: Option<u64>,
    /// The first damage.
    pub damage: Option<Damage>,
}

/// Why a journal must not be opened.
#[derive(Debug, thiserror::Error)]
pub enum JournalError {
    /// The journal is unreadable, or a segment is missing or belongs to another log.
    #[error("cannot use {}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A crash left a partial write at the end. No acknowledged data is lost.
    #[error(
        "journal {} ends with a torn write at byte {}; everything through write batch {} is \
         intact, and the last batch recorded in the witness file is {witnessed}, so no \
         acknowledged term or vote is affected. Run `roadstead repair {} --yes` to truncate the \
         torn write",
        damage.file.display(), damage.offset, shown(damage.last_batch), dir.display()
    )]
    TornTail {
        /// The location of the damage.
        damage: Damage,
        /// The last batch that the witness file records as fsynced.
        witnessed: u64,
        /// The data directory.
        dir: PathBuf,
    },
    /// It is unknown whether fsynced batches are lost.
    #[error(
        "log file {} is damaged at byte {}, and no intact write batch precedes the damage, so \
         fsynced data may be lost; {REPLACE}",
        damage.file.display(), damage.offset
    )]
    Undated {
        /// The location of the damage.
        damage: Damage,
    },
    /// A state database's older journal is damaged.
    #[error(
        "journal {} of the state database is damaged at byte {}: fsynced state machine data is \
         lost; {REPLACE}",
        damage.file.display(), damage.offset
    )]
    State {
        /// The location of the damage.
        damage: Damage,
    },
    /// Synced batches are lost.
    #[error(
        "log file {} is damaged at byte {}: {} cannot be read, and {}. The node cannot start \
         safely, because fsynced data, possibly a vote, is lost; {REPLACE}",
        damage.file.display(), damage.offset, unreadable(damage), because(damage, *witnessed)
    )]
    Damaged {
        /// The location of the damage.
        damage: Damage,
        /// The last batch that the witness file records as fsynced.
        witnessed: u64,
    },
}

fn shown(batch: Option<u64>) -> String {
    batch.map_or_else(|| "(unknown)".to_owned(), |batch| batch.to_string())
}

fn unreadable(damage: &Damage) -> String {
    damage
        .last_batch
        .map_or_else(|| "a write batch".to_owned(), |last| format!("write batches after {last}"))
}

fn because(damage: &Damage, witnessed: u64) -> String {
    if damage.intact_behind {
        "later batches are intact, so this is not a torn write".to_owned()
    } else {
        format!("the witness file records batch {witnessed} as fsynced")
    }
}

/// The severity of journal damage, judged by the witness file's record of the last fsynced batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// A torn write after the last batch that the witness file records.
    TornTail,
    /// Fsynced data is lost.
    Lost,
    /// No batch number precedes the damage, so the database must be opened to find out.
    Unknown,
}

impl Damage {
    /// Classifies the damage, given the last batch that the witness file records.
    pub fn verdict(&self, witnessed: u64) -> Verdict {
        match self.last_batch {
            _ if self.intact_behind => Verdict::Lost,
            None => Verdict::Unknown,
            Some(last) if last >= witnessed => Verdict::TornTail,
            Some(_) => Verdict::Lost,
        }
    }

    /// What an operator must know; nothing if the database may be opened: it cuts an unfinished
    /// batch off, and is then compared with the witness again.
    pub(crate) fn check(self, witnessed: u64, dir: &Path) -> Result<(), JournalError> {
        match self.verdict(witnessed) {
            Verdict::Lost => Err(JournalError::Damaged { damage: self, witnessed }),
            Verdict::TornTail if self.blocks => {
                Err(JournalError::TornTail { damage: self, witnessed, dir: dir.to_owned() })
            }
            Verdict::Unknown if self.blocks => Err(JournalError::Undated { damage: self }),
            Verdict::TornTail | Verdict::Unknown => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_torn_tail_is_refused_only_if_fjall_cannot_cut_it() {
        for (last_batch, blocks) in [(None, false), (None, true), (Some(5), false), (Some(5), true)]
        {
            let damage = Damage {
                file: PathBuf::new(),
                offset: 0,
                last_batch,
                intact_behind: false,
                blocks,
            };
            assert_eq!(damage.check(5, Path::new("")).is_err(), blocks);
        }
    }
}
