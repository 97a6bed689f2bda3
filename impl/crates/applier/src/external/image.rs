//! An *image* is a database's snapshot as the keys and values that transfers and backups carry.
//!
//! Keys are numbers, u64 big-endian. Key 0 has the count of commands that the group has applied, in
//! the same form. The others have the snapshot's bytes, in order. This is a stored format.

use super::{DatabaseError, Pulse, Snapshot};
use crate::{digest::hash_item, failure::panic_text};
use bytes::{Buf, Bytes};
use roadstead_base::{
    restore::Origin,
    sha256::Sha256,
    state_machine::{StateRead, StateWrite},
};
use roadstead_env::batch_size;
use roadstead_spec::Index;
use std::{
    io::{self, BufRead, Read, Write},
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

/// Of the values in backups and digests. All members must cut in the same places.
const PIECE_BYTES: usize = 256 << 10;

/// Takes a key, its value, and whether it is the last.
pub(crate) type Emit<'a> = &'a mut dyn FnMut(u64, &[u8], bool) -> io::Result<()>;

/// An image that is still to be written.
pub(crate) struct Image {
    pub(crate) commands: u64,
    pub(crate) snapshot: Snapshot,
    /// Counts the snapshots that have not ended.
    pub(crate) open: Arc<()>,
}

impl Image {
    /// The outer error is that of `emit`, the inner one the database's.
    pub(crate) fn write(
        self,
        piece_bytes: usize,
        emit: Emit<'_>,
    ) -> io::Result<Result<(), String>> {
        let Self { commands, snapshot, open: _open } = self;
        emit(0, &commands.to_be_bytes(), false)?;
        let mut pieces = Pieces { emit, piece_bytes, number: 1, piece: Vec::new(), failed: None };
        let written = catch_unwind(AssertUnwindSafe(|| snapshot(&mut pieces)));
        match (pieces.failed, written) {
            (Some(error), _) => Err(error),
            (None, Ok(Ok(()))) => (pieces.emit)(pieces.number, &pieces.piece, true).map(Ok),
            (None, Ok(Err(error))) => Ok(Err(error.to_string())),
            (None, Err(panic)) => {
                Ok(Err(format!("the snapshot function panicked: {}", panic_text(&*panic))))
            }
        }
    }
}

/// Cuts a stream at fixed offsets, however it is written.
struct Pieces<'a> {
    emit: Emit<'a>,
    piece_bytes: usize,
    number: u64,
    piece: Vec<u8>,
    /// Kept, since a snapshot may drop the error and go on.
    failed: Option<io::Error>,
}

impl Write for Pieces<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.piece.len() == self.piece_bytes && !bytes.is_empty() && self.failed.is_none() {
            self.failed = (self.emit)(self.number, &self.piece, false).err();
            self.number += 1;
            self.piece.clear();
        }
        if self.failed.is_some() {
            return Err(io::Error::other("the snapshot transfer was cancelled"));
        }
        let (fits, _) = bytes.split_at(bytes.len().min(self.piece_bytes - self.piece.len()));
        self.piece.extend_from_slice(fits);
        Ok(fits.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads the snapshot in a stored image.
pub(crate) struct Reader<'a> {
    state: &'a dyn StateRead,
    pulse: &'a Pulse,
    next: u64,
    piece: Bytes,
}

impl<'a> Reader<'a> {
    pub(crate) fn new(state: &'a dyn StateRead, pulse: &'a Pulse) -> Self {
        Self { state, pulse, next: 1, piece: Bytes::new() }
    }
}

/// The count of commands in a stored image; `None` if there is no image.
pub(crate) fn commands(state: &dyn StateRead) -> Result<Option<u64>, DatabaseError> {
    let count = state.get(&0_u64.to_be_bytes())?;
    Ok(count.and_then(|it| it[..].try_into().ok()).map(u64::from_be_bytes))
}

fn number(number: u64) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

/// Stores a part of the snapshot under this key, from 1 on.
pub(crate) fn put_piece(state: &mut dyn StateWrite, key: u64, piece: Bytes) {
    state.put(number(key), piece);
}

/// Makes an image of the first `pieces`. One that broke off may have left more.
pub(crate) fn finish(state: &mut dyn StateWrite, pieces: u64, commands: u64) {
    state.put(number(0), number(commands));
    state.delete(number(pieces.saturating_add(1)));
}

impl BufRead for Reader<'_> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.piece.is_empty() {
            self.pulse.beat();
            let piece = self.state.get(&self.next.to_be_bytes()).map_err(io::Error::other)?;
            self.next += u64::from(piece.is_some());
            self.piece = piece.unwrap_or_default();
        }
        Ok(&self.piece)
    }

    fn consume(&mut self, count: usize) {
        self.piece.advance(count.min(self.piece.len()));
    }
}

impl Read for Reader<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(into)?;
        self.consume(count);
        Ok(count)
    }
}

/// A database's state at one entry, for a backup or a digest.
pub struct Export {
    /// That entry.
    pub applied: Index,
    /// What the group has taken over from a backup.
    pub origin: Option<Origin>,
    /// See [`super::Database::has_canonical_snapshots`].
    pub is_canonical: bool,
    pub(crate) image: Image,
}

impl Export {
    /// Visits the image's keys and values. The outer error is that of `visit`, the inner one the
    /// database's. It blocks for long.
    pub fn scan(
        self,
        mut visit: impl FnMut(&[u8], &[u8]) -> io::Result<()>,
    ) -> io::Result<Result<(), String>> {
        self.image.write(batch_size(64, PIECE_BYTES), &mut |key, value, _| {
            visit(&key.to_be_bytes(), value)
        })
    }

    /// The digest of those, as that of any other state.
    pub fn digest(self) -> Result<[u8; 32], String> {
        let mut hash = Sha256::new();
        let scanned = self.scan(|key, value| {
            hash_item(&mut hash, key, value);
            Ok(())
        });
        scanned.map_err(|error| error.to_string())?.map(|()| hash.finish())
    }
}
