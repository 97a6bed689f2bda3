//! The witness: a small file beside the log database that detects the loss of synced writes.
//!
//! A log that has lost its tail looks like one whose last write was torn, and an old copy of it
//! looks intact. A vote forgotten in that way lets a node vote twice.
//!
//! So the number of the last synced batch, and a digest of all terms and votes, are also kept here,
//! in a file of its own: zero-written before use (a sync never allocates), with two slots that are
//! written in turn (a torn write leaves the other one).
//!
//! Order: the slot of batch N is written *after* the log's sync of batch N. So a healthy
//! database is never behind its slot, and one that is behind has lost synced data: the process
//! ends. How much loss can go unnoticed: rounds that carry a term or a vote release their
//! completions only after the slot's sync, so none of those; of the other rounds at most
//! [`LAG_ROUNDS_MAX`], and none that is older than [`LAG_TIME_MAX`] (plus the time that writing the
//! slot takes).

use super::{advice::REPLACE, record::checksum, witness_file::WitnessFile};
use std::{io, time::Duration};

/// The slot is at most so many rounds behind the log database.
pub const LAG_ROUNDS_MAX: u64 = 64;
/// A round's slot is written at the latest so long after its sync.
pub const LAG_TIME_MAX: Duration = Duration::from_secs(1);

/// Slots lie in different blocks, so that no torn write reaches both.
const SLOT_BYTES: usize = 4096;
/// Length of the file.
pub const FILE_BYTES: usize = 2 * SLOT_BYTES;

const MAGIC: [u8; 8] = *b"RSWITN02";
/// magic, store id, boot, start, batch, digest; then a CRC-32.
const CONTENT: usize = 8 + 16 + 8 + 8 + 8 + 8;
/// A slot of format 1 has no start.
const MAGIC_1: [u8; 8] = *b"RSWITN01";

/// How far the log database had come.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    serde::Serialize,
    serde::Deserialize,
)]
pub struct Mark {
    /// Boot in which the batch was written: the folder's count of starts.
    pub boot: u64,
    /// Drawn at random at that start. Clients never learn it, so what they write cannot pass for a
    /// batch of the store, see [`super::journal`]. 0 in format 1.
    pub start: u64,
    /// Number of the batch; each round is one, and numbers go on over boots.
    pub batch: u64,
    /// Sum over all groups of a hash of (local number, incarnation, term, vote).
    pub digest: u64,
}

/// Why the witness file, which records the last fsynced write, is unusable.
#[derive(Debug, thiserror::Error)]
pub enum WitnessError {
    /// Reading or writing failed.
    #[error(
        "the witness file, which records the last fsynced write, cannot be read or written: {0}; \
         check the disk, then start again. If the file is lost, {REPLACE}"
    )]
    Io(#[from] io::Error),
    /// Both slots of the file are corrupt.
    #[error(
        "both slots of the witness file, which records the last fsynced write, are damaged, so \
         the node cannot verify that its log is complete; {REPLACE}"
    )]
    Damaged,
    /// The file belongs to another data directory.
    #[error(
        "the witness file, which records the last fsynced write, comes from another data \
         directory (store id {found:032x}, expected {expected:032x}); restore this directory's \
         original witness file"
    )]
    OtherStore {
        /// The store id of the data directory.
        expected: u128,
        /// The store id in the file.
        found: u128,
    },
}

/// Writes slots in turn.
#[derive(Debug)]
pub struct Witness {
    file: Box<dyn WitnessFile>,
    store: u128,
    newest: Mark,
    /// Which slot holds `newest`.
    slot: usize,
}

impl Witness {
    /// A new witness in an empty, zero-written file.
    pub fn create(mut file: Box<dyn WitnessFile>, store: u128) -> Result<Self, WitnessError> {
        file.write_at(0, &encode(store, Mark::default()))?;
        file.sync()?;
        Ok(Self { file, store, newest: Mark::default(), slot: 0 })
    }

    /// The newest slot that verifies.
    pub fn open(file: Box<dyn WitnessFile>, store: u128) -> Result<Self, WitnessError> {
        let mut newest: Option<(Mark, usize)> = None;
        for slot in 0..2 {
            match read_slot(&*file, slot)? {
                // The older slot of a young folder is blank; a crash while writing leaves a damaged
                // one. The other one testifies.
                None => {}
                Some((found, _)) if found != store => {
                    return Err(WitnessError::OtherStore { expected: store, found });
                }
                Some((_, mark)) => newest = newest.max(Some((mark, slot))),
            }
        }
        let (newest, slot) = newest.ok_or(WitnessError::Damaged)?;
        Ok(Self { file, store, newest, slot })
    }

    /// What the newest slot says.
    pub fn newest(&self) -> Mark {
        self.newest
    }

    /// Writes the other slot and syncs it. An error is final, as with any sync.
    pub fn write(&mut self, mark: Mark) -> Result<(), WitnessError> {
        let slot = 1 - self.slot;
        self.file.write_at((slot * SLOT_BYTES) as u64, &encode(self.store, mark))?;
        self.file.sync()?;
        self.slot = slot;
        self.newest = mark;
        Ok(())
    }
}

/// Whether a slot of any store remembers a batch: the folder was in use. (A used file always has a
/// good slot.)
pub(crate) fn was_used(file: &dyn WitnessFile) -> bool {
    (0..2).any(|slot| matches!(read_slot(file, slot), Ok(Some((_, Mark { batch: 1.., .. })))))
}

/// The store id and the mark, unless the slot is blank or damaged.
fn read_slot(file: &dyn WitnessFile, slot: usize) -> io::Result<Option<(u128, Mark)>> {
    let mut content = [0; CONTENT + 4];
    file.read_at((slot * SLOT_BYTES) as u64, &mut content)?;
    Ok(decode(&content))
}

fn encode(store: u128, mark: Mark) -> Vec<u8> {
    let mut slot = Vec::with_capacity(SLOT_BYTES);
    slot.extend(MAGIC);
    slot.extend(store.to_le_bytes());
    for number in [mark.boot, mark.start, mark.batch, mark.digest] {
        slot.extend(number.to_le_bytes());
    }
    slot.extend(checksum(&[], &slot).to_le_bytes());
    slot.resize(SLOT_BYTES, 0);
    slot
}

fn decode(slot: &[u8; CONTENT + 4]) -> Option<(u128, Mark)> {
    let has_start = !slot.starts_with(&MAGIC_1);
    let slot = slot.get(..slot.len() - if has_start { 0 } else { 8 })?;
    let (content, crc) = slot.split_last_chunk::<4>()?;
    let (magic, rest) = content.split_first_chunk::<8>()?;
    if (has_start && *magic != MAGIC) || checksum(&[], content) != u32::from_le_bytes(*crc) {
        return None;
    }
    let (store, rest) = rest.split_first_chunk::<16>()?;
    let mut numbers = rest.as_chunks().0.iter().copied().map(u64::from_le_bytes);
    let (boot, start) = (numbers.next()?, if has_start { numbers.next()? } else { 0 });
    let mark = Mark { boot, start, batch: numbers.next()?, digest: numbers.next()? };
    Some((u128::from_le_bytes(*store), mark))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::witness_file::MemoryFile;

    fn mark(batch: u64) -> Mark {
        Mark { boot: 1, start: 5, batch, digest: batch * 7 }
    }

    #[test]
    fn a_witness_is_used_from_its_first_batch_on() {
        let file = MemoryFile::default();
        let mut witness = Witness::create(Box::new(file.clone()), 9).unwrap();
        assert!(!was_used(&file));
        witness.write(mark(1)).unwrap();
        assert!(was_used(&file));
    }

    /// Whatever byte of the slot being written is torn, the other slot testifies.
    #[test]
    fn a_torn_write_leaves_the_older_slot() {
        let file = MemoryFile::default();
        let mut witness = Witness::create(Box::new(file.clone()), 9).unwrap();
        witness.write(mark(1)).unwrap();
        witness.write(mark(2)).unwrap();
        for length in 0..CONTENT + 4 {
            let torn = file.crash(true);
            // Batch 3 goes to the slot of batch 1.
            torn.clone().write_at(SLOT_BYTES as u64, &encode(9, mark(3))[..length]).unwrap();
            let found = Witness::open(Box::new(torn), 9).unwrap().newest();
            assert_eq!(found, mark(2), "torn at {length}");
        }
        witness.write(mark(3)).unwrap();
        assert_eq!(Witness::open(Box::new(file.crash(false)), 9).unwrap().newest(), mark(3));
    }

    #[test]
    fn damage_and_another_store_are_refused() {
        assert!(
            matches!(Witness::open(Box::new(MemoryFile::default()), 9), Err(WitnessError::Damaged)),
            "zeros are no testimony"
        );
        let file = MemoryFile::default();
        Witness::create(Box::new(file.clone()), 9).unwrap();
        assert!(matches!(
            Witness::open(Box::new(file.clone()), 8),
            Err(WitnessError::OtherStore { expected: 8, found: 9 })
        ));
        for bit in 0..(CONTENT + 4) * 8 {
            let mut damaged = file.crash(true);
            let mut byte = [0];
            damaged.read_at(bit as u64 / 8, &mut byte).unwrap();
            damaged.write_at(bit as u64 / 8, &[byte[0] ^ 1 << (bit % 8)]).unwrap();
            assert!(
                matches!(Witness::open(Box::new(damaged), 9), Err(WitnessError::Damaged)),
                "bit {bit}"
            );
        }
    }

    #[test]
    fn a_failed_sync_is_an_error() {
        let file = MemoryFile::default();
        let mut witness = Witness::create(Box::new(file.clone()), 9).unwrap();
        file.fail();
        assert!(witness.write(mark(1)).is_err());
        assert_eq!(Witness::open(Box::new(file.crash(true)), 9).unwrap().newest(), Mark::default());
    }

    #[test]
    fn slots_are_written_in_turn() {
        let mut file = MemoryFile::default();
        let mut witness = Witness::create(Box::new(file.clone()), 9).unwrap();
        for batch in 1..=3 {
            witness.write(mark(batch)).unwrap();
        }
        file.write_at(SLOT_BYTES as u64, b"torn").unwrap();
        assert_eq!(Witness::open(Box::new(file), 9).unwrap().newest(), mark(2));
    }
}
