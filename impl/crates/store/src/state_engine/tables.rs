//! Reads one version of the tree without the tree's lock, which flushes and compactions hold across
//! several fsyncs. The version's files stay on disk for as long as it exists.
//!
//! lsm-tree resolves blob pointers only through that lock, so that is done here. Before upgrading
//! the crate, compare this file with its `vlog/handle.rs` and `vlog/blob_file/writer.rs`.

use super::{from_tree, rows::Rows};
use bytes::Bytes;
use lsm_tree::{
    AbstractTree, AnyTree, BlobFile, Cache, DescriptorTable, InternalValue, SeqNo, Table, Tree,
    TreeId, ValueType, coding::Decode, table::filter::standard_bloom,
};
use std::{collections::BTreeMap, fs::File, io, ops::Range, path::PathBuf, sync::Arc};

/// Precedes a blob's key and value: magic (4), their XXH3 (16), sequence number (8), lengths (10).
const BLOB_HEADER_BYTES: usize = 38;
const BLOB_CHECKSUM: Range<usize> = 4..20;

/// What all versions share.
pub(super) struct Files {
    pub(super) dir: PathBuf,
    pub(super) cache: Arc<Cache>,
    pub(super) row_cache_bytes: u64,
    pub(super) descriptors: Arc<DescriptorTable>,
    /// Dropping a version may delete files, so the directory stays locked until then.
    pub(super) _lock: File,
}

/// What is stored under a key.
pub(super) enum Stored {
    Inline(Bytes),
    /// An encoded [`Pointer`].
    Blob(Bytes),
    Deleted,
}

impl Stored {
    pub(super) fn new(kind: ValueType, value: impl Into<Bytes>) -> Self {
        match kind {
            ValueType::Value => Self::Inline(value.into()),
            ValueType::Indirection => Self::Blob(value.into()),
            ValueType::Tombstone | ValueType::WeakTombstone => Self::Deleted,
        }
    }
}

pub(super) type Item = io::Result<(Bytes, Stored)>;
pub(super) type Items = Box<dyn Iterator<Item = Item> + Send>;

/// Where a blob is, including its header and key.
pub(super) struct Pointer {
    pub(super) file: u64,
    offset: u64,
    pub(super) bytes: usize,
}

impl Pointer {
    pub(super) fn decode(key: &[u8], encoded: &[u8]) -> io::Result<Self> {
        // Both crates encode integers as LEB128.
        let (offset, file, value): (u64, u64, u32) = postcard::from_bytes(encoded)
            .map_err(|_| damaged("a blob pointer in the state database is malformed"))?;
        Ok(Self { file, offset, bytes: BLOB_HEADER_BYTES + key.len() + value as usize })
    }
}

fn damaged(what: impl Into<String>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.into())
}

type Scan = dyn Fn(Range<&[u8]>, bool) -> Items + Send + Sync;

pub(super) struct Tables {
    /// Newest first. The tables of a run are sorted and disjoint.
    runs: Vec<Vec<Table>>,
    /// A closure, because lsm-tree does not export the type of a version.
    scan: Box<Scan>,
    tree: TreeId,
    rows: Rows,
    pub(super) blobs: BTreeMap<u64, BlobFile>,
    pub(super) blob_bytes: u64,
    pub(super) table_bytes: u64,
    /// Runs that have been flushed and not compacted.
    pub(super) new_runs: usize,
    pub(super) files: Arc<Files>,
}

impl Tables {
    /// The tree's current version.
    pub(super) fn of(tree: &AnyTree, files: Arc<Files>) -> Self {
        let (version, scanned) = loop {
            let version = tree.current_version();
            let scanned = tree.get_version_history_lock().latest_version();
            if tree.current_version().id() == version.id() {
                break (version, scanned);
            }
        };
        let scan = move |range: Range<&[u8]>, is_reverse| -> Items {
            let range = range.start.to_vec()..range.end.to_vec();
            let items = Tree::create_internal_range(scanned.clone(), &range, SeqNo::MAX, None);
            let items = items.map(|item| {
                let InternalValue { key, value } = item.map_err(from_tree)?;
                Ok((key.user_key.into(), Stored::new(key.value_type, value)))
            });
            if is_reverse { Box::new(items.rev()) } else { Box::new(items) }
        };
        let runs = version.iter_levels().flat_map(|level| level.iter());
        Self {
            runs: runs.map(|run| run.to_vec()).collect(),
            scan: Box::new(scan),
            tree: tree.id(),
            rows: Rows::new(files.row_cache_bytes),
            blobs: version.blob_files.iter().map(|file| (file.id(), file.clone())).collect(),
            blob_bytes: version.blob_files.on_disk_size(),
            table_bytes: version.iter_tables().map(|table| table.metadata.file_size).sum(),
            new_runs: version.l0().run_count(),
            files,
        }
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.table_bytes + self.blob_bytes
    }

    pub(super) fn get(&self, key: &[u8]) -> io::Result<Option<Bytes>> {
        let hash = standard_bloom::Builder::get_hash(key);
        if let Some(stored) = self.rows.get(hash, key) {
            return self.resolve(key, stored);
        }
        for run in &self.runs {
            let at = run.partition_point(|table| table.metadata.key_range.max().as_slice() < key);
            if let Some(table) = run.get(at)
                && table.metadata.key_range.min().as_slice() <= key
                && let Some(item) = table.get(key, SeqNo::MAX, hash).map_err(from_tree)?
            {
                self.rows.offer(hash, &item);
                return self.resolve(key, Stored::new(item.key.value_type, item.value));
            }
        }
        Ok(None)
    }

    /// The live items of a range that is not inverted.
    pub(super) fn range(&self, range: Range<&[u8]>, is_reverse: bool) -> Items {
        (self.scan)(range, is_reverse)
    }

    pub(super) fn resolve(&self, key: &[u8], stored: Stored) -> io::Result<Option<Bytes>> {
        match stored {
            Stored::Inline(value) => Ok(Some(value)),
            Stored::Deleted => Ok(None),
            Stored::Blob(pointer) => {
                let handle = Decode::decode_from(&mut &pointer[..]).map_err(from_tree)?;
                if let Some(value) = self.files.cache.get_blob(self.tree, &handle) {
                    return Ok(Some(value.into()));
                }
                let value = self.read_blob(key, &Pointer::decode(key, &pointer)?)?;
                self.files.cache.insert_blob(self.tree, &handle, value.clone().into());
                Ok(Some(value))
            }
        }
    }

    fn read_blob(&self, key: &[u8], pointer: &Pointer) -> io::Result<Bytes> {
        let missing = || damaged(format!("blob file {} is missing", pointer.file));
        let path = self.blobs.get(&pointer.file).ok_or_else(missing)?.path();
        let (id, descriptors) = ((self.tree, pointer.file).into(), &self.files.descriptors);
        let file = match descriptors.access_for_blob_file(&id) {
            Some(file) => file,
            None => {
                let file = Arc::new(File::open(path)?);
                descriptors.insert_for_blob_file(id, Arc::clone(&file));
                file
            }
        };
        let blob = Bytes::from(lsm_tree::file::read_exact(&file, pointer.offset, pointer.bytes)?);
        let (header, body) = blob.split_at(BLOB_HEADER_BYTES);
        let checksum = xxhash_rust::xxh3::xxh3_128(body).to_le_bytes();
        if header[BLOB_CHECKSUM] != checksum || !body.starts_with(key) {
            let (path, offset) = (path.display(), pointer.offset);
            return Err(damaged(format!("{path} has a wrong checksum at offset {offset}")));
        }
        Ok(blob.slice(BLOB_HEADER_BYTES + key.len()..))
    }
}
