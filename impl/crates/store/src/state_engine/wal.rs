//! The journal of a memtable. `N.wal` holds consecutive batches, starting with batch number N.
//!
//! ```text
//! batch    length u32, XXH3 of the changes u64 (seeded with the batch number), changes
//! change   key length u16, value length u32 (all ones for a deletion), key, value
//! ```
//!
//! Integers are little-endian.

use super::memtable::Memtable;
use bytes::{Buf, BufMut, Bytes};
use roadstead_base::engine::{Change, Space};
use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

pub(super) const EXTENSION: &str = "wal";
const LAST_CUT: &str = "wal.cut";
const HEADER_BYTES: usize = 12;
const DELETION: u32 = u32::MAX;

pub(super) struct Wal {
    pub(super) path: PathBuf,
    pub(super) file: File,
}

impl Wal {
    pub(super) fn create(dir: &Path, first: u64) -> io::Result<Self> {
        let path = dir.join(format!("{first}.{EXTENSION}"));
        Ok(Self { file: File::options().append(true).create_new(true).open(&path)?, path })
    }

    /// Applies the batches before the first bad one, and returns their count. The rest is cut off
    /// durably, because its numbers will be used again.
    pub(super) fn replay(path: PathBuf, first: u64, into: &Memtable) -> io::Result<(Self, u64)> {
        let content = fs::read(&path)?;
        let (mut rest, mut count) = (&content[..], 0);
        while let Some((changes, after)) = decode(rest, first + count) {
            into.apply(changes);
            (rest, count) = (after, count + 1);
        }
        let file = File::options().append(true).open(&path)?;
        if !rest.is_empty() {
            let offset = (content.len() - rest.len()) as u64;
            // It may be synced data behind a flipped bit. A full disk must not prevent the start.
            let _ = fs::write(path.with_file_name(LAST_CUT), rest);
            file.set_len(offset)?;
            tracing::warn!(
                file = %path.display(),
                offset,
                bytes = rest.len(),
                "moved the torn or damaged end of a journal to {LAST_CUT}; groups reapply the \
                 lost changes from their logs, and a group stops if its log no longer has those \
                 entries"
            );
        }
        file.sync_all()?;
        Ok((Self { path, file }, count))
    }

    /// The changes must take less than 4 GiB, and `size_hint` is about their size.
    pub(super) fn append(&self, number: u64, changes: &[Change], size_hint: u64) -> io::Result<()> {
        let mut frame = Vec::with_capacity(HEADER_BYTES + size_hint as usize);
        frame.resize(HEADER_BYTES, 0);
        for change in changes {
            let (key, value) = match change {
                Change::Put(_, key, value) => (key, Some(&value[..])),
                Change::Delete(_, key) => (key, None),
            };
            frame.put_u16_le(key.len() as u16);
            frame.put_u32_le(value.map_or(DELETION, |it| it.len() as u32));
            frame.put_slice(key);
            frame.put_slice(value.unwrap_or_default());
        }
        let (mut header, body) = frame.split_at_mut(HEADER_BYTES);
        header.put_u32_le(body.len() as u32);
        header.put_u64_le(xxh3_64_with_seed(body, number));
        (&self.file).write_all(&frame)
    }
}

/// The first batch, and the bytes after it.
fn decode(mut bytes: &[u8], number: u64) -> Option<(Vec<Change>, &[u8])> {
    let (length, checksum) = (bytes.try_get_u32_le().ok()?, bytes.try_get_u64_le().ok()?);
    let mut body = bytes.split_off(..length as usize)?;
    if xxh3_64_with_seed(body, number) != checksum {
        return None;
    }
    let mut changes = Vec::new();
    while !body.is_empty() {
        let (key, value) = (body.try_get_u16_le().ok()?, body.try_get_u32_le().ok()?);
        let mut take = |length: usize| body.split_off(..length).map(Bytes::copy_from_slice);
        let key = take(key.into())?;
        changes.push(match value {
            DELETION => Change::Delete(Space::State, key),
            length => Change::Put(Space::State, key, take(length as usize)?),
        });
    }
    Some((changes, bytes))
}

/// The files in `dir` that are named by a number and this extension, in ascending order.
pub(super) fn numbered_files(dir: &Path, extension: &str) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.extension().unwrap_or_default() == extension
            && let Some(number) = path.file_stem().and_then(|it| it.to_str()?.parse().ok())
        {
            files.push((number, path));
        }
    }
    files.sort_unstable();
    Ok(files)
}
