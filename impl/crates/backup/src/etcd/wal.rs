//! Recognizes a data directory that `etcdutl snapshot restore` has written, by its write-ahead log.
//! Source: etcd's `saveWALAndSnap` in `etcdutl/snapshot/v3_snapshot.go`, and `server/storage/wal`.
//!
//! That command logs one entry of term 1 for each member, a hard state and a snapshot. Once etcd
//! has logged anything more, its database may lack acknowledged writes.

use super::EtcdMember;
use prost::Message;
use roadstead_env::fs::{self, Mode};
use std::{
    io::{self, Read},
    path::Path,
};

const FIRST_FILE: &str = "0000000000000000-0000000000000000.wal";
/// The rest of the preallocated file is zeros.
const BYTES_MAX: u64 = 1 << 20;
const METADATA: i64 = 1;
const ENTRY: i64 = 2;
const STATE: i64 = 3;
const CRC: i64 = 4;
const SNAPSHOT: i64 = 5;

#[derive(Message)]
struct Record {
    #[prost(int64, tag = "1")]
    kind: i64,
    #[prost(bytes = "vec", tag = "3")]
    data: Vec<u8>,
}

#[derive(Message)]
struct Metadata {
    #[prost(uint64, tag = "1")]
    member: u64,
    #[prost(uint64, tag = "2")]
    cluster: u64,
}

#[derive(Message)]
struct Entry {
    #[prost(uint64, tag = "2")]
    term: u64,
    #[prost(message, optional, tag = "4")]
    change: Option<ConfChange>,
}

#[derive(Message)]
struct ConfChange {
    #[prost(uint64, tag = "3")]
    member: u64,
    #[prost(bytes = "vec", tag = "4")]
    json: Vec<u8>,
}

/// The cluster that `etcdutl snapshot restore` has prepared a directory for.
#[derive(Debug)]
#[non_exhaustive]
pub struct EtcdBootstrap {
    /// etcd's cluster id, which covers `--initial-cluster-token`.
    pub cluster: u64,
    /// All members.
    pub members: Vec<EtcdMember>,
    /// The index of the member that the directory belongs to.
    pub own: usize,
}

impl EtcdBootstrap {
    /// Reads etcd's directory `member`. `None` if etcd has run there, or is running.
    pub fn read(dir: &Path) -> io::Result<Option<Self>> {
        let mut bytes = Vec::new();
        let read = fs::open(dir.join("snap/db"), Mode::Read)
            .and_then(|database| database.try_lock())
            .and_then(|()| fs::open(dir.join("wal").join(FIRST_FILE), Mode::Read))
            .and_then(|log| log.take(BYTES_MAX).read_to_end(&mut bytes));
        match read {
            Err(it) if matches!(it.kind(), io::ErrorKind::NotFound | io::ErrorKind::WouldBlock) => {
                Ok(None)
            }
            read => read.map(|_| Self::parse(&bytes)),
        }
    }

    fn parse(bytes: &[u8]) -> Option<Self> {
        let records = records(bytes)?;
        let [crc, metadata, empty, entries @ .., state, snapshot] = &records[..] else {
            return None;
        };
        let kinds = [crc, metadata, empty, state, snapshot].map(|it| it.kind);
        if kinds != [CRC, METADATA, SNAPSHOT, STATE, SNAPSHOT] {
            return None;
        }
        let Metadata { member, cluster } = Metadata::decode(&metadata.data[..]).ok()?;
        let change = |record: &Record| {
            let entry = Entry::decode(&record.data[..]).ok()?;
            entry.change.filter(|_| (record.kind, entry.term) == (ENTRY, 1))
        };
        let changes: Vec<_> = entries.iter().map(change).collect::<Option<_>>()?;
        let own = changes.iter().position(|it| it.member == member)?;
        let members = changes.iter().map(|it| serde_json::from_slice(&it.json).ok());
        Some(Self { cluster, members: members.collect::<Option<_>>()?, own })
    }
}

/// Each record follows its length, whose top byte describes the padding to eight bytes.
fn records(mut bytes: &[u8]) -> Option<Vec<Record>> {
    let mut records = Vec::new();
    while bytes.iter().any(|it| *it != 0) {
        let (length, rest) = bytes.split_first_chunk()?;
        let length =
            usize::try_from(u64::from_le_bytes(*length) << 8 >> 8).ok().filter(|it| *it > 0)?;
        records.push(Record::decode(rest.get(..length)?).ok()?);
        bytes = rest.get(length.next_multiple_of(8)..)?;
    }
    Some(records)
}
