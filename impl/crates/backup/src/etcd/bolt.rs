//! Reads the buckets of a database of bbolt, page by page. Source: bbolt's `internal/common`.
//!
//! The crates that read this format map the file, which counts as memory, and trust its offsets.
//! Here every offset is checked, and no page is visited more often than the file has pages.

use crate::{Error, damaged};
use bytes::Bytes;
use roadstead_base::state_machine::VALUE_BYTES_MAX;
use roadstead_env::fs::File;

/// At byte 16 of a meta page, followed by the version.
pub(super) const MAGIC: [u8; 4] = 0xed0c_daed_u32.to_le_bytes();
pub(super) const VERSION: u64 = 2;
/// Id u64, flags u16, count of elements u16, count of further pages u32.
pub(super) const HEADER: usize = 16;
pub(super) const ELEMENT: usize = 16;
pub(super) const BRANCH: u64 = 1;
pub(super) const LEAF: u64 = 2;
/// The fields of a meta page end here; their checksum follows.
const META_END: usize = 72;
/// Two numbers in the unused part of a meta page. bbolt zeroes them when it writes the page.
pub(super) const NOTE_AT: usize = 256;
/// A page with all its further ones. bbolt puts up to four items into one whatever their size.
const PAGE_BYTES_MAX: u64 = 5 * VALUE_BYTES_MAX as u64;
/// Each level has at least twice the pages of the one above.
const DEPTH_MAX: usize = 48;

/// Takes a key and its value.
pub(super) type Visit<'a> = &'a mut dyn FnMut(Bytes, Bytes) -> Result<(), Error>;

#[derive(Debug)]
pub(super) struct Database {
    file: File,
    page_bytes: u64,
    pages: u64,
    root: u64,
    /// The bytes at [`NOTE_AT`].
    pub(super) note: [u64; 2],
}

/// A little-endian number of so many bytes.
fn number(page: &[u8], at: usize, bytes: usize) -> Result<u64, Error> {
    let digits = page.get(at..at + bytes).ok_or_else(outside)?;
    Ok(digits.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte)))
}

/// FNV-1a of a meta page's fields.
pub(super) fn checksum(fields: &[u8]) -> [u8; 8] {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    fields.iter().fold(0xcbf2_9ce4_8422_2325, step).to_le_bytes()
}

fn outside() -> Error {
    damaged("a database page contains an out-of-bounds offset")
}

impl Database {
    /// Of the two meta pages the newer one counts, if it is intact.
    pub(super) fn open(file: File) -> Result<Self, Error> {
        let meta = |at| {
            let mut page = [0; NOTE_AT + 16];
            file.read_exact_at(&mut page, at).map(|()| page)
        };
        let first = meta(0)?;
        let page_bytes = number(&first, 24, 4)?;
        let is_intact = |page: &&[u8; NOTE_AT + 16]| {
            page[META_END..].starts_with(&checksum(&page[HEADER..META_END]))
        };
        let both = [first, meta(page_bytes)?];
        let newest = both.iter().filter(is_intact).max_by_key(|page| number(&page[..], 64, 8).ok());
        let meta = newest.ok_or_else(|| damaged("no meta page of the database is intact"))?;
        if number(meta, 20, 4)? != VERSION || page_bytes < 512 {
            return Err(Error::Unfit(
                "unsupported database format; only snapshots written by etcd 3.4 to 3.6 on a \
                 little-endian machine can be read"
                    .to_owned(),
            ));
        }
        let (root, pages) = (number(meta, 32, 8)?, number(meta, 56, 8)?);
        if pages.saturating_mul(page_bytes) > file.size()? {
            return Err(Error::Cut);
        }
        let note = [number(meta, NOTE_AT, 8)?, number(meta, NOTE_AT + 8, 8)?];
        Ok(Self { file, page_bytes, pages, root, note })
    }

    /// Visits all of a bucket, in the order of its keys. Says whether there is such a bucket.
    pub(super) fn scan(&self, bucket: &str, visit: Visit<'_>) -> Result<bool, Error> {
        let (mut found, mut budget) = (None, self.pages);
        self.walk(&self.page(self.root)?, (0, &mut budget), &mut |name, value| {
            found = found.take().or((name == bucket).then_some(value));
            Ok(())
        })?;
        let Some(bucket) = found else { return Ok(false) };
        // Its root and a counter. A small bucket has no root, and its one page follows.
        let page = match number(&bucket, 0, 8)? {
            0 => bucket.slice(bucket.len().min(16)..),
            root => self.page(root)?,
        };
        self.walk(&page, (0, &mut budget), visit).map(|()| true)
    }

    fn page(&self, id: u64) -> Result<Bytes, Error> {
        let wrong = || damaged(format!("database page {id} is invalid"));
        let start = (id < self.pages).then(|| id * self.page_bytes).ok_or_else(wrong)?;
        let mut header = [0; HEADER];
        self.file.read_exact_at(&mut header, start)?;
        let count = 1 + number(&header, 12, 4)?;
        if number(&header, 0, 8)? != id
            || id + count > self.pages
            || count * self.page_bytes > PAGE_BYTES_MAX
        {
            return Err(wrong());
        }
        let mut page = vec![0; (count * self.page_bytes) as usize];
        self.file.read_exact_at(&mut page, start)?;
        Ok(page.into())
    }

    fn walk(
        &self,
        page: &Bytes,
        (depth, budget): (usize, &mut u64),
        visit: Visit<'_>,
    ) -> Result<(), Error> {
        let circle = || damaged("the database pages form a cycle");
        *budget = budget.checked_sub(1).filter(|_| depth < DEPTH_MAX).ok_or_else(circle)?;
        let (kind, count) = (number(page, 8, 2)?, number(page, 10, 2)? as usize);
        for at in (0..count).map(|index| HEADER + index * ELEMENT) {
            match kind {
                BRANCH => {
                    self.walk(&self.page(number(page, at + 8, 8)?)?, (depth + 1, budget), visit)?
                }
                LEAF => {
                    let field = |offset| number(page, at + offset, 4).map(|it| it as usize);
                    let key = at + field(4)?;
                    let value = key + field(8)?;
                    let end = Some(value + field(12)?)
                        .filter(|end| *end <= page.len())
                        .ok_or_else(outside)?;
                    visit(page.slice(key..value), page.slice(value..end))?;
                }
                _ => return Err(damaged("a database page has an unknown type")),
            }
        }
        Ok(())
    }
}
