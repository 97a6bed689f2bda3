//! Reads the plan that `roadstead etcd import` of release 0.3 stored beside its snapshot.
//!
//! ```text
//! the snapshot's SHA-256, the raise of its revision and its chains, in postcard
//! CRC-32 u32 of the snapshot and of the above; little endian
//! ```

use crate::{Error, Plan, Source, etcd::Snapshot, plan::Chain};
use roadstead_base::restore::Hash;
use roadstead_env::fs::{self, Mode};
use std::{io::Read, path::Path};

type Stored = (Hash, i64, Vec<Chain>);

fn checksum(snapshot: &Path, stored: &[u8]) -> Result<[u8; 4], Error> {
    let (mut file, mut buffer) = (fs::open(snapshot, Mode::Read)?, vec![0; 1 << 16]);
    let mut hasher = crc32fast::Hasher::new();
    while let length @ 1.. = file.read(&mut buffer)? {
        hasher.update(&buffer[..length]);
    }
    hasher.update(stored);
    Ok(hasher.finalize().to_le_bytes())
}

impl Plan {
    /// The plan again, if neither it nor its snapshot has changed.
    pub fn of_stored(snapshot: &Path, stored: &[u8]) -> Result<Self, Error> {
        let changed = || {
            Error::Unfit(
                "the snapshot or its import plan file has changed since the import; repeat \
                 `roadstead etcd import` with the snapshot that the other members have"
                    .to_owned(),
            )
        };
        let (stored, crc) = stored.split_last_chunk().ok_or_else(changed)?;
        if *crc != checksum(snapshot, stored)? {
            return Err(changed());
        }
        let (sha256, bump, chains): Stored = postcard::from_bytes(stored).map_err(|_| changed())?;
        let opened = Snapshot::with_hash(fs::open(snapshot, Mode::Read)?, sha256)?;
        let source = Source::of_etcd(snapshot, opened);
        Ok(Self { source, bump, chains })
    }
}
