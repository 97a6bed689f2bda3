//! The file format of `etcdctl snapshot save` and `roadstead kv save` in releases 0.2 and 0.3.
//!
//! ```text
//! "roadstead kv data 1\n"
//! for each page   group i32, length u32, little endian; then the answer to an Export request
//! the end         a page of no group (-1) and of length 0
//! zeros up to a multiple of 512 bytes, then the SHA-256 of all that
//! ```
//! The last line is as `etcdctl` expects it of etcd's own files.

use crate::{
    Error, Location, damaged,
    source::{Event, Sink, Wanted},
    trailer::{BLOCK, HASH_BYTES},
};
use roadstead_env::fs::File;
use roadstead_kv::{Answer, ExportResponse, Response, decode, restore, restore::Opening};
use roadstead_spec::GroupId;
use sha2::{Digest, Sha256};
use std::io::{BufReader, Read, Seek, SeekFrom};

const BEGIN: &[u8] = b"roadstead kv data 1\n";
const END: [u8; 8] = [0xff, 0xff, 0xff, 0xff, 0, 0, 0, 0];

/// The ids of the file's groups, in its order.
pub(super) fn groups(file: &Location) -> Result<Vec<i32>, Error> {
    let (mut pages, mut groups) = (Pages::open(file)?, Vec::new());
    while let Some((group, _)) = pages.page()? {
        if groups.last() != Some(&group.get()) {
            groups.push(group.get());
        }
    }
    Ok(groups)
}

pub(super) fn read(from: &Location, wanted: &Wanted, sink: Sink<'_>) -> Result<(), Error> {
    let (mut pages, mut place, mut opening) = (Pages::open(from)?, 0, None);
    while let Some((_, page)) = pages.page()? {
        let (part, is_last) = (wanted.get(&place).copied(), page.through.is_empty());
        place += usize::from(is_last);
        let Some(part) = part else { continue };
        // The file has no history. That of a group without items may be read from its start.
        let compacted = if page.revision > 1 { page.revision } else { 0 };
        opening.get_or_insert(Opening {
            users: page.users,
            revision: page.revision,
            compacted,
            bump: 0,
        });
        if !page.items.iter().all(|(key, value)| restore::is_sound(key, value)) {
            return Err(damaged("a key-value record cannot be decoded"));
        }
        let leases = page.leases.into_iter().map(|(id, ttl)| restore::lease(id, ttl));
        leases
            .chain(page.items)
            .try_for_each(|(key, value)| sink(part, Event::Item(key, value)))?;
        if is_last {
            sink(part, Event::End(opening.take()))?;
        }
    }
    Ok(())
}

fn corrupt() -> Error {
    damaged("checksum mismatch, or the file is truncated")
}

/// A file whose checksum has been verified.
struct Pages(BufReader<File>);

impl Pages {
    fn open(file: &Location) -> Result<Self, Error> {
        let mut file = BufReader::new(file.open()?);
        let bytes = file.get_ref().size()?;
        let mut begin = Vec::new();
        file.by_ref().take(BEGIN.len() as u64).read_to_end(&mut begin)?;
        if begin != BEGIN {
            return Err(Error::Foreign);
        }
        if bytes % BLOCK != HASH_BYTES {
            return Err(corrupt());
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
            return Err(corrupt());
        }
        file.seek(SeekFrom::Start(BEGIN.len() as u64))?;
        Ok(Self(file))
    }

    /// Returns the next page and its group, or `None` after the last page.
    fn page(&mut self) -> Result<Option<(GroupId, ExportResponse)>, Error> {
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
            _ => Err(corrupt()),
        }
    }
}
