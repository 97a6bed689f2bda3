//! Verifies the journals of formats 1 to 3 before fjall opens them: fjall 3.1 silently truncates
//! everything after a record that it cannot read.
//!
//! The format, from the source of fjall 3.1.13 (`src/journal/entry.rs`, `writer.rs`,
//! `batch_reader.rs`), with which those releases wrote it; little endian:
//!
//! ```text
//! batch = start items end
//! start = 1u8, number of items u32, sequence number u64
//! item  = 2u8, value type u8, compression u8, keyspace u64, key length u16, value length u32,
//!         stored length u32, key, value
//!       | 4u8, keyspace u64                                                         (clear)
//! end   = 3u8, xxh3-64 over the bytes of the items u64, "FJL" 3u8
//! ```
//!
//! Files are `DIR/N.jnl`, the one with the highest N is being written. A file is made 64 MiB long
//! in advance and so ends with zeros, or, after a restart, right behind its last batch.
//!
//! What lies behind the first bad batch is either the rest of a torn write or what was synced after
//! it. The rest of a torn write holds bytes that clients chose, perhaps whole batches. So only a
//! batch that names the store's current start counts as synced later: that number is random, and
//! clients cannot know it. Only peers see it, and only half of its bits.

use super::sparse;
use crate::{
    journal::{Damage, Journal, JournalError},
    meta,
    witness::Mark,
};
use roadstead_env::fs::{self, Mode};
use std::{
    io,
    path::{Path, PathBuf},
};
use xxhash_rust::xxh3::xxh3_64;

const START: u8 = 1;
const ITEM: u8 = 2;
const END: u8 = 3;
const CLEAR: u8 = 4;
const MAGIC: &[u8] = b"FJL\x03";

/// Makes the journal of a state database readable. Its batches are not synced one by one, so after
/// a power cut any page behind the last sync may be missing, and good batches may follow a bad one;
/// fjall would refuse to open. What is left is cut to the batches before the first bad one: a
/// consistent earlier state with its applied indices, from which the log goes on. (An applied index
/// before the beginning of its group's log is noticed by whoever recovers the group.)
pub(super) fn cut_state(state: &Path) -> Result<(), JournalError> {
    let Some(damage) = scan(state, Mark::default())?.damage else { return Ok(()) };
    // Older journals were synced when the next one was begun.
    if files(state)?.last() != Some(&damage.file) {
        return Err(JournalError::State { damage });
    }
    let cut = fs::open(&damage.file, Mode::Write).and_then(|file| {
        let length = file.size()?;
        file.set_len(damage.offset)?;
        file.sync_all()?;
        Ok(length - damage.offset)
    });
    let bytes = cut.map_err(|source| JournalError::Io { path: damage.file.clone(), source })?;
    tracing::warn!(
        file = %damage.file.display(),
        offset = damage.offset,
        bytes,
        "truncated unsynced writes from the state database's journal; they will be replayed from \
         the log"
    );
    Ok(())
}

/// Reads all journals of a database, oldest first, and changes nothing. `witnessed` is what the
/// witness remembers.
pub(super) fn scan(log: &Path, witnessed: Mark) -> Result<Journal, JournalError> {
    // A young journal is mostly a hole, and reading its 64 MiB of zeros would dominate a start.
    let journal = scan_with(sparse::read_without_trailing_hole, log, witnessed)?;
    if journal.damage.is_none() {
        return Ok(journal);
    }
    // Damage can lead to truncation, so it is judged from exactly the bytes that fjall reads.
    scan_with(|file| fs::read(file), log, witnessed)
}

fn scan_with(
    read: fn(&Path) -> io::Result<Vec<u8>>,
    log: &Path,
    witnessed: Mark,
) -> Result<Journal, JournalError> {
    let mut journal = Journal::default();
    for file in files(log)? {
        let bytes =
            read(&file).map_err(|source| JournalError::Io { path: file.clone(), source })?;
        if let Some(damage) = &mut journal.damage {
            damage.intact_behind |= has_later_batch(&bytes, journal.last, witnessed);
            continue;
        }
        scan_file(&file, &bytes, witnessed, &mut journal);
    }
    Ok(journal)
}

/// The journals of a database, oldest first.
fn files(log: &Path) -> Result<Vec<PathBuf>, JournalError> {
    let fail = |source| JournalError::Io { path: log.to_owned(), source };
    let mut files = Vec::new();
    for path in fs::list(log).map_err(fail)? {
        let is_journal = path.extension().is_some_and(|extension| extension == "jnl");
        let number = path
            .file_stem()
            .and_then(|stem| stem.to_str())
            .and_then(|stem| stem.parse::<u64>().ok());
        if let Some(number) = number.filter(|_| is_journal) {
            files.push((number, path));
        }
    }
    files.sort();
    Ok(files.into_iter().map(|(_, path)| path).collect())
}

fn scan_file(file: &Path, bytes: &[u8], witnessed: Mark, journal: &mut Journal) {
    let mut at = 0;
    while let Some(rest) = bytes.get(at..).filter(|rest| !is_zero(rest)) {
        let in_order = |batch: Parsed| {
            if Some(batch.sequence) > journal.last_sequence { Ok(batch) } else { Err(Flaw::Wrong) }
        };
        match parse(rest).and_then(in_order) {
            Ok(batch) => {
                at += batch.length;
                journal.last_sequence = Some(batch.sequence);
                journal.batches += 1;
                journal.last = batch.mark.or(journal.last);
            }
            Err(flaw) => {
                journal.damage = Some(Damage {
                    file: file.to_owned(),
                    offset: at as u64,
                    last_batch: journal.last.map(|mark| mark.batch),
                    intact_behind: has_later_batch(
                        rest.get(1..).unwrap_or_default(),
                        journal.last,
                        witnessed,
                    ),
                    blocks: flaw == Flaw::Wrong,
                });
                return;
            }
        }
    }
}

/// Whether there are only zeros, by whole pages: a young journal is 64 MiB of them.
fn is_zero(bytes: &[u8]) -> bool {
    const ZEROS: [u8; 4096] = [0; 4096];
    bytes.chunks(ZEROS.len()).all(|page| ZEROS.starts_with(page))
}

/// Whether a batch that the store wrote after `last` begins anywhere in these bytes: one that names
/// the start of `last` or of the witness. Format 1 has no numbers of starts, so while the witness
/// has none, every batch counts.
fn has_later_batch(bytes: &[u8], last: Option<Mark>, witnessed: Mark) -> bool {
    let last = last.unwrap_or_default();
    let is_own = |mark: &Mark| {
        mark.start == witnessed.start || (mark.start == last.start && mark.start != 0)
    };
    let is_later =
        |batch: Parsed| batch.mark.filter(is_own).is_some_and(|mark| mark.batch > last.batch);
    let candidates = bytes.iter().enumerate().filter(|(_, byte)| **byte == START);
    candidates
        .filter_map(|(offset, _)| bytes.get(offset..))
        .any(|rest| parse(rest).is_ok_and(is_later))
}

struct Parsed {
    length: usize,
    sequence: u64,
    mark: Option<Mark>,
}

#[derive(Debug, PartialEq, Eq)]
enum Flaw {
    /// Breaks off, or is no batch at all: fjall cuts it off.
    Unfinished,
    /// Whole, but not what its checksum or count says (fjall refuses to open), or out of order
    /// (fjall would not notice).
    Wrong,
}

/// Takes bytes from the front.
struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    fn take(&mut self, length: usize) -> Result<&'a [u8], Flaw> {
        let (taken, rest) = self.0.split_at_checked(length).ok_or(Flaw::Unfinished)?;
        self.0 = rest;
        Ok(taken)
    }

    fn number(&mut self, length: usize) -> Result<u64, Flaw> {
        Ok(self.take(length)?.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }
}

/// The batch at the front of `bytes`.
fn parse(bytes: &[u8]) -> Result<Parsed, Flaw> {
    let mut cursor = Cursor(bytes);
    if cursor.number(1)? != u64::from(START) {
        return Err(Flaw::Unfinished);
    }
    let items = cursor.number(4)?;
    let sequence = cursor.number(8)?;
    let body = cursor.0;
    let mark_key = meta::mark_key();
    let (mut seen, mut mark) = (0, None);
    loop {
        let before = cursor.0.len();
        match cursor.number(1)? as u8 {
            ITEM => {
                cursor.take(2 + 8)?;
                let key_length = cursor.number(2)? as usize;
                cursor.take(4)?;
                let value_length = cursor.number(4)? as usize;
                let key = cursor.take(key_length)?;
                let value = cursor.take(value_length)?;
                if key == mark_key {
                    mark = meta::decode_mark(value).ok().or(mark);
                }
                seen += 1;
            }
            CLEAR => {
                cursor.take(8)?;
                seen += 1;
            }
            END => {
                let checksum = cursor.number(8)?;
                if cursor.take(MAGIC.len())? != MAGIC {
                    return Err(Flaw::Unfinished);
                }
                let covered = body.get(..body.len() - before).unwrap_or_default();
                let right = seen == items && xxh3_64(covered) == checksum;
                return if right {
                    Ok(Parsed { length: bytes.len() - cursor.0.len(), sequence, mark })
                } else {
                    Err(Flaw::Wrong)
                };
            }
            _ => return Err(Flaw::Unfinished),
        }
        if seen > items {
            return Err(Flaw::Wrong);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mark(start: u64, batch: u64) -> Mark {
        Mark { start, batch, ..Mark::default() }
    }

    /// A batch of two items, which claims to have `items`.
    fn batch(sequence: u64, items: u32, mark: Mark) -> Vec<u8> {
        let key = meta::mark_key();
        let value = crate::record::encode(&key, &mark).unwrap();
        let (key_length, length) =
            ((key.len() as u16).to_le_bytes(), (value.len() as u32).to_le_bytes());
        let body =
            [&[CLEAR][..], &[0; 8], &[ITEM], &[0; 10], &key_length, &length, &length, &key, &value]
                .concat();
        [
            &[START][..],
            &items.to_le_bytes(),
            &sequence.to_le_bytes(),
            &body,
            &[END],
            &xxh3_64(&body).to_le_bytes(),
            MAGIC,
        ]
        .concat()
    }

    #[test]
    fn a_batch_has_as_many_items_as_it_claims() {
        let parsed = |items, cut| {
            let bytes = batch(1, items, mark(1, 1));
            parse(&bytes[..bytes.len() - cut]).map(|it| it.mark)
        };
        assert_eq!(parsed(2, 0), Ok(Some(mark(1, 1))));
        assert_eq!(
            [parsed(3, 0), parsed(1, 1), parsed(2, 1)],
            [Flaw::Wrong, Flaw::Wrong, Flaw::Unfinished].map(Err)
        );
    }

    #[test]
    fn only_a_later_batch_of_a_known_start_proves_a_loss() {
        for (last_start, next, is_lost) in [
            (5, mark(5, 3), true),
            (5, mark(6, 3), true),
            (5, mark(5, 2), false),
            (5, mark(7, 3), false),
            (0, mark(0, 3), false),
        ] {
            let (dir, good) = (tempfile::tempdir().unwrap(), batch(1, 2, mark(last_start, 2)));
            // The repeated sequence number is the damage.
            fs::write(dir.path().join("9.jnl"), good.repeat(2)).unwrap();
            for name in ["10.jnl", "11.jnl", "1.other"] {
                fs::write(dir.path().join(name), batch(2, 2, next)).unwrap();
            }
            let journal = scan(dir.path(), mark(6, 2)).unwrap();
            let damage = journal.damage.unwrap();
            assert_eq!(
                (journal.batches, damage.offset, damage.intact_behind),
                (1, good.len() as u64, is_lost)
            );
            let text = damage.check(3, dir.path()).unwrap_err().to_string();
            let why = if is_lost {
                "later batches are intact"
            } else {
                "the witness file records batch 3"
            };
            assert!(text.contains(&format!("after 2 cannot be read, and {why}")), "{text}");
            assert!(matches!(cut_state(dir.path()), Err(JournalError::State { .. })));
        }
    }
}
