//! A small data directory to damage or migrate, in the current format or in format 3.

use crate::support::*;
use bytes::Buf;
use roadstead_store::{
    GroupRecord, Identity, Store, Write, format::read_identity, record, segments,
};
use std::{fs, ops::Range, path::Path};
use tempfile::TempDir;

pub(crate) const SEGMENT: &str = "log/0000000001.seg";
pub(crate) const JOURNAL: &str = "log/0.jnl";
/// What precedes the operations of a segment's record.
pub(crate) const FRAME_BYTES: usize = 32;

/// A directory with 12 rounds that carry votes, then `plain` rounds that do not: the witness
/// remembers the last vote.
pub(crate) struct Fixture {
    pub(crate) dir: TempDir,
    pub(crate) record: GroupRecord,
    /// [`SEGMENT`] or [`JOURNAL`].
    pub(crate) file: &'static str,
}

impl Fixture {
    pub(crate) fn new(plain: u64) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut store = Store::open(dir.path(), EXPECTED).unwrap();
        let record = create(&mut store, 5);
        drop(store);
        let mut store = Store::open(dir.path(), EXPECTED).unwrap();
        for round in 1..=12 {
            let Write::Persist { append: entries, .. } =
                append(round, vec![entry(round, vec![round as u8; 300])])
            else {
                unreachable!()
            };
            let write =
                Write::Persist { hard: Some(hard(round, 2)), truncate_from: None, append: entries };
            store.storage.turn(&mut vec![submit(&record, round, write)]).unwrap();
        }
        for round in 13..13 + plain {
            store
                .storage
                .turn(&mut vec![submit(
                    &record,
                    round,
                    append(round, vec![entry(12, vec![round as u8; 300])]),
                )])
                .unwrap();
        }
        drop(store);
        Self { dir, record, file: SEGMENT }
    }

    pub(crate) fn of_both_formats(plain: u64) -> [Self; 2] {
        [Self::new(plain), Self::new(plain).into_format_3()]
    }

    /// Starts the store, and appends an entry of term 12.
    pub(crate) fn append(&self, index: u64, payload: Vec<u8>) {
        let mut store = Store::open(self.dir.path(), EXPECTED).unwrap();
        let write = append(index, vec![entry(12, payload)]);
        store.storage.turn(&mut vec![submit(&self.record, index, write)]).unwrap();
    }

    /// Replays each record of the segment as a batch of fjall.
    pub(crate) fn into_format_3(self) -> Self {
        let (dir, bytes, records) = (self.dir.path(), self.bytes(), self.batches());
        let identity = Identity { format: 3, ..read_identity(dir).unwrap().unwrap() };
        ["log", "state"].into_iter().for_each(|it| fs::remove_dir_all(dir.join(it)).unwrap());
        for key in ["first", "second"] {
            let database = fjall::Database::builder(dir.join("state")).open().unwrap();
            database.keyspace("state", Default::default).unwrap().insert(key, "value").unwrap();
        }
        // Once it is opened again, the journal is no longer 64 MiB of zeros, and copies are cheap.
        drop(open_fjall_log(dir));
        let (database, keyspaces) = open_fjall_log(dir);
        for Range { start, end } in records {
            let (mut batch, mut rest) = (database.batch(), &bytes[start + FRAME_BYTES..end]);
            while rest.has_remaining() {
                // The fixture deletes nothing, so the tag is that of a put.
                let (keyspace, length) =
                    (&keyspaces[usize::from(rest.get_u8() - 2)], rest.get_u16_le());
                let (key, length) = (rest.copy_to_bytes(length.into()), rest.get_u32_le());
                let mut value = rest.copy_to_bytes(length as usize);
                if key == "\x01identity" {
                    value = record::encode(&key, &identity).unwrap();
                }
                batch.insert(keyspace, key, value);
            }
            batch.commit().unwrap();
        }
        let [cluster, store] = [identity.cluster, identity.store].map(|it| format!("{it:032x}"));
        let check = crc32fast::hash(format!("identity3 {cluster} 1 {store}").as_bytes());
        let text = format!(
            "format = 3\ncluster = '{cluster}'\nnode = 1\nstore = '{store}'\ncheck = '{check:08x}'"
        );
        fs::write(dir.join("identity"), text).unwrap();
        Self { file: JOURNAL, ..self }
    }

    pub(crate) fn bytes(&self) -> Vec<u8> {
        fs::read(self.dir.path().join(self.file)).unwrap()
    }

    /// Where each batch lies in the file.
    pub(crate) fn batches(&self) -> Vec<Range<usize>> {
        if self.file == JOURNAL {
            return journal_batches(&self.bytes());
        }
        let records = segments::records(&self.dir.path().join(SEGMENT)).unwrap();
        records.iter().map(|it| it.start as usize..it.end as usize).collect()
    }

    /// The batch with this number from the end, 0 being the last.
    pub(crate) fn batch(&self, from_end: usize) -> Range<usize> {
        self.batches().into_iter().nth_back(from_end).unwrap()
    }

    /// A copy of the directory with its file changed.
    pub(crate) fn damaged(&self, change: impl FnOnce(&mut Vec<u8>)) -> TempDir {
        let (copy, mut bytes) = (copy_of(self.dir.path()), self.bytes());
        change(&mut bytes);
        fs::write(copy.path().join(self.file), bytes).unwrap();
        copy
    }
}

/// Opens the log database as earlier releases did. Returns the keyspaces `meta` and `log`.
pub(crate) fn open_fjall_log(dir: &Path) -> (fjall::Database, [fjall::Keyspace; 2]) {
    let database = fjall::Database::builder(dir.join("log")).worker_threads(1).open().unwrap();
    let keyspaces = ["meta", "log"].map(|it| database.keyspace(it, Default::default).unwrap());
    (database, keyspaces)
}

pub(crate) fn journal_batches(journal: &[u8]) -> Vec<Range<usize>> {
    let ends = (0..=journal.len()).filter(|end| journal[..*end].ends_with(b"FJL\x03"));
    ends.scan(0, |start, end| Some(std::mem::replace(start, end)..end)).collect()
}

pub(crate) fn copy_of(dir: &Path) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    copy_folder(dir, copy.path());
    copy
}

fn copy_folder(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let target = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            fs::create_dir_all(&target).unwrap();
            copy_folder(&entry.path(), &target);
        } else {
            fs::copy(entry.path(), target).unwrap();
        }
    }
}
