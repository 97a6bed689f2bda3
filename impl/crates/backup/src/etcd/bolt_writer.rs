//! Writes a bbolt database from sorted keys, front to back, with one page per tree level in memory.
//! Source: bbolt's `internal/common` and `tx_check.go`.
//!
//! ```text
//! two meta pages, an empty freelist, the buckets with children before parents, the root bucket
//! ```

use super::bolt::{BRANCH, ELEMENT, HEADER, LEAF, MAGIC, NOTE_AT, VERSION, checksum};
use bytes::BufMut;
use std::io::{self, Write};

const PAGE_BYTES: usize = 4096;
const META: u64 = 4;
const FREELIST: u64 = 16;
const FREELIST_PAGE: u64 = 2;
/// What [`Pages::begin`] writes.
pub(super) const PREAMBLE_BYTES: u64 = (FREELIST_PAGE + 1) * PAGE_BYTES as u64;
/// Marks a leaf element whose value is a bucket.
const BUCKET: u32 = 1;

/// What the meta pages say about the pages that follow them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Layout {
    root: u64,
    pages: u64,
}

/// A database that is being written.
pub(super) struct Pages<'a> {
    to: &'a mut dyn Write,
    next: u64,
}

impl<'a> Pages<'a> {
    /// `layout` comes from a dry run with the same content. bbolt ignores the `note`.
    pub(super) fn begin(to: &'a mut dyn Write, layout: Layout, note: [u64; 2]) -> io::Result<Self> {
        let mut pages = Self { to, next: 0 };
        for transaction in 0..2 {
            let (mut meta, flags, sequence) = (MAGIC.to_vec(), 0, 0);
            for field in [VERSION as u32, PAGE_BYTES as u32, flags] {
                meta.put_u32_le(field);
            }
            for field in [layout.root, sequence, FREELIST_PAGE, layout.pages, transaction] {
                meta.put_u64_le(field);
            }
            meta.extend(checksum(&meta));
            meta.resize(NOTE_AT - HEADER, 0);
            pages.write(META, 0, [&meta, note.map(u64::to_le_bytes).as_flattened()])?;
        }
        pages.write(FREELIST, 0, [&[], &[]])?;
        Ok(pages)
    }

    /// Writes a page with its overflow pages, and returns its id.
    fn write(&mut self, kind: u64, count: usize, [table, data]: [&[u8]; 2]) -> io::Result<u64> {
        let (id, used) = (self.next, HEADER + table.len() + data.len());
        let length = used.div_ceil(PAGE_BYTES);
        let mut header = Vec::with_capacity(HEADER);
        header.put_u64_le(id);
        header.put_u16_le(kind as u16);
        header.put_u16_le(count as u16);
        header.put_u32_le(length as u32 - 1);
        for part in [&header[..], table, data, &[0; PAGE_BYTES][..length * PAGE_BYTES - used]] {
            self.to.write_all(part)?;
        }
        self.next += length as u64;
        Ok(id)
    }

    /// Writes a whole bucket, and returns its root page.
    pub(super) fn bucket(
        &mut self,
        sorted: impl IntoIterator<Item = (impl AsRef<[u8]>, Vec<u8>)>,
    ) -> io::Result<u64> {
        let mut tree = Tree::default();
        sorted.into_iter().try_for_each(|(key, value)| tree.put(self, key.as_ref(), &value))?;
        tree.finish(self)
    }

    /// Ends the database with the names and root pages of its buckets.
    pub(super) fn finish(mut self, mut buckets: Vec<(&str, u64)>) -> io::Result<Layout> {
        buckets.sort_unstable();
        let mut tree = Tree { flags: BUCKET, ..Tree::default() };
        for (name, root) in buckets {
            let sequence = [0; 8];
            tree.put(&mut self, name.as_bytes(), &[root.to_le_bytes(), sequence].concat())?;
        }
        Ok(Layout { root: tree.finish(&mut self)?, pages: self.next })
    }
}

#[derive(Clone, Copy)]
enum Target {
    Value { bytes: usize },
    Child { page: u64 },
}

/// The rightmost page of a B+ tree's level, and the levels above it.
#[derive(Default)]
pub(super) struct Tree {
    is_branch: bool,
    flags: u32,
    /// The length of each key, and what it leads to.
    elements: Vec<(usize, Target)>,
    /// Their keys and values.
    data: Vec<u8>,
    parent: Option<Box<Self>>,
}

impl Tree {
    /// Keys must ascend.
    pub(super) fn put(
        &mut self,
        pages: &mut Pages<'_>,
        key: &[u8],
        value: &[u8],
    ) -> io::Result<()> {
        self.elements.push((key.len(), Target::Value { bytes: value.len() }));
        self.data.extend_from_slice(key);
        self.data.extend_from_slice(value);
        self.split_if_full(pages)
    }

    fn split_if_full(&mut self, pages: &mut Pages<'_>) -> io::Result<()> {
        // bbolt panics when it rebalances below a branch with one child, so the last page of a
        // level needs two as well.
        let (count, min) = (self.elements.len(), if self.is_branch { 2 } else { 1 });
        if count >= 2 * min && HEADER + count * ELEMENT + self.data.len() > PAGE_BYTES {
            self.spill(pages, count - min)?;
        }
        Ok(())
    }

    /// Writes the first `count` elements as a child of the parent.
    fn spill(&mut self, pages: &mut Pages<'_>, count: usize) -> io::Result<()> {
        let first_key = self.data[..self.elements[0].0].to_vec();
        let page = self.write(pages, count)?;
        let parent = self.parent.get_or_insert_default();
        parent.is_branch = true;
        parent.elements.push((first_key.len(), Target::Child { page }));
        parent.data.extend(first_key);
        parent.split_if_full(pages)
    }

    fn write(&mut self, pages: &mut Pages<'_>, count: usize) -> io::Result<u64> {
        let (mut table, mut used) = (Vec::with_capacity(count * ELEMENT), 0);
        for (key_bytes, target) in self.elements.drain(..count) {
            // A key's position is relative to its element.
            let position = (count * ELEMENT - table.len() + used) as u32;
            used += key_bytes;
            match target {
                Target::Value { bytes } => {
                    for field in [self.flags, position, key_bytes as u32, bytes as u32] {
                        table.put_u32_le(field);
                    }
                    used += bytes;
                }
                Target::Child { page } => {
                    table.put_u32_le(position);
                    table.put_u32_le(key_bytes as u32);
                    table.put_u64_le(page);
                }
            }
        }
        let kind = if self.is_branch { BRANCH } else { LEAF };
        pages.write(kind, count, [&table, self.data.drain(..used).as_slice()])
    }

    /// Returns the root page.
    pub(super) fn finish(mut self, pages: &mut Pages<'_>) -> io::Result<u64> {
        let count = self.elements.len();
        if self.parent.is_some() {
            self.spill(pages, count)?;
        }
        match self.parent.take() {
            Some(parent) => parent.finish(pages),
            None => self.write(pages, count),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::bolt::Database, *};
    use bytes::Buf;
    use roadstead_env::fs::{self, Mode};

    /// Long keys give deep trees, so these counts end each level in every possible state.
    #[test]
    fn trees_of_any_size_are_read_back_and_have_no_branch_with_one_child() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for (count, key_bytes) in (0..70).flat_map(|count| [(count, 900), (count, 5000)]) {
            let entries = (0..count).map(|it| (vec![it; key_bytes], vec![it; 99 * it as usize]));
            let write = |to: &mut dyn Write, layout| {
                let mut pages = Pages::begin(to, layout, [7, 8]).unwrap();
                let root = pages.bucket(entries.clone()).unwrap();
                pages.finish(vec![("bucket", root)]).unwrap()
            };
            let (mut bytes, mut read) = (Vec::new(), Vec::new());
            write(&mut bytes, write(&mut io::sink(), Layout::default()));
            std::fs::write(&file, &bytes).unwrap();
            let database = Database::open(fs::open(file.path(), Mode::Read).unwrap()).unwrap();
            let found = database.scan("bucket", &mut |key, value| {
                read.push((key.to_vec(), value.to_vec()));
                Ok(())
            });
            assert!(found.unwrap() && entries.eq(read) && database.note == [7, 8], "{count} keys");

            let mut rest = &bytes[..];
            while let Some(mut header) = rest.get(8..HEADER) {
                let (kind, children) = (u64::from(header.get_u16_le()), header.get_u16_le());
                assert!(kind != BRANCH || children >= 2, "{count} keys");
                rest.advance((1 + header.get_u32_le() as usize) * PAGE_BYTES);
            }
        }
    }
}
