//! The file format of `etcdctl snapshot save` and `roadstead kv save` in releases 0.2 and 0.3.
//!
//! ```text
//! "roadstead kv data 1\n"
//! for each page   group i32, length u32, little endian; then the answer to an Export request
//! the end         a page of no group (-1) and of length 0
//! zeros up to a multiple of 512 bytes, then the SHA-256 of all that
//! ```
//! The last line is as `etcdctl` expects it of etcd's own files.

use roadstead_base::env::fs::{self, File, Mode};
use std::{
    io::{self, BufReader, Read, Seek, SeekFrom},
    path::Path,
};

use bytes::Bytes;
use roadstead_spec::GroupId;
use sha2::{Digest, Sha256};

use super::{
    codec::decode,
    copy::ExportResponse,
    response::{Answer, Response},
};

const BEGIN: &[u8] = b"roadstead kv data 1\n";
const END: [u8; 8] = [0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0];
/// The hash is behind a multiple of this.
const BLOCK: u64 = 512;
const HASH_BYTES: u64 = 32;

/// Encodes a backup file in the `kv save` format of releases 0.2 and 0.3.
#[derive(Clone, Debug, Default)]
pub struct BackupWriter {
    hash: Sha256,
    bytes: u64,
}

impl BackupWriter {
    /// Returns the file header.
    pub fn begin(&mut self) -> Bytes {
        self.count(BEGIN);
        Bytes::from_static(BEGIN)
    }

    /// Returns the header of a page. Write the encoded response to [`super::Request::Export`] after
    /// it, unchanged.
    pub fn page(&mut self, group: GroupId, answer: &[u8]) -> Bytes {
        let head = [group.get().to_le_bytes(), (answer.len() as u32).to_le_bytes()].concat();
        self.count(&head);
        self.count(answer);
        head.into()
    }

    /// Returns the file trailer.
    pub fn end(mut self) -> Bytes {
        self.count(&END);
        let zeros = vec![0; (self.bytes.next_multiple_of(BLOCK) - self.bytes) as usize];
        self.count(&zeros);
        [&END[..], &zeros, &self.hash.finalize()].concat().into()
    }

    fn count(&mut self, bytes: &[u8]) {
        self.hash.update(bytes);
        self.bytes += bytes.len() as u64;
    }
}

/// An error while reading a backup file.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The file is missing, or an I/O error occurred.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file format is not recognized.
    #[error(
        "not a `kv save` file of release 0.2 or 0.3; `roadstead backup restore` reads later \
         backups and etcd's snapshots"
    )]
    Foreign,
    /// The checksum does not match.
    #[error("the file is corrupt or truncated; use another backup")]
    Damaged,
}

/// Reads a backup file whose checksum has been verified.
#[derive(Debug)]
pub struct BackupReader(BufReader<File>);

impl BackupReader {
    /// Opens a file, and reads it completely to verify its checksum.
    pub fn open(path: &Path) -> Result<Self, BackupError> {
        Self::of_file(fs::open(path, Mode::Read)?)
    }

    /// The same for a file that was just opened.
    #[doc(hidden)]
    pub fn of_file(file: File) -> Result<Self, BackupError> {
        let mut file = BufReader::new(file);
        let bytes = file.get_ref().size()?;
        let mut begin = Vec::new();
        file.by_ref().take(BEGIN.len() as u64).read_to_end(&mut begin)?;
        if begin != BEGIN {
            return Err(BackupError::Foreign);
        }
        if bytes % BLOCK != HASH_BYTES {
            return Err(BackupError::Damaged);
        }
        file.rewind()?;
        let mut hash = Sha256::new();
        let mut buffer = vec![0; 1 << 16];
        let mut hashed = file.by_ref().take(bytes - HASH_BYTES);
        loop {
            match hashed.read(&mut buffer)? {
                0 => break,
                length => hash.update(&buffer[..length]),
            }
        }
        let mut expected = Vec::new();
        file.read_to_end(&mut expected)?;
        if hash.finalize()[..] != expected[..] {
            return Err(BackupError::Damaged);
        }
        file.seek(SeekFrom::Start(BEGIN.len() as u64))?;
        Ok(Self(file))
    }

    /// Returns the next page and its group, or `None` after the last page.
    pub fn page(&mut self) -> Result<Option<(GroupId, ExportResponse)>, BackupError> {
        let mut head = [0; 8];
        self.0.read_exact(&mut head)?;
        if head == END {
            return Ok(None);
        }
        let [group, length] = [0, 4].map(|at| [head[at], head[at + 1], head[at + 2], head[at + 3]]);
        let mut answer = Vec::new();
        self.0.by_ref().take(u32::from_le_bytes(length).into()).read_to_end(&mut answer)?;
        match (GroupId::new(i32::from_le_bytes(group)), decode::<Answer>(&answer)) {
            (Some(group), Ok(Ok(Response::Export(page)))) => Ok(Some((group, page))),
            _ => Err(BackupError::Damaged),
        }
    }
}
