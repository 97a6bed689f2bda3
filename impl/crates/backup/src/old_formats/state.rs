//! Reads the files `set-aside/group-ID.N.state` of release 0.3: a first line, and then each stored
//! key and value behind its length, a little-endian u32. They have neither checksum nor end mark.

use crate::{
    Error, Location, damaged,
    source::{Event, Sink},
};
use bytes::Bytes;
use roadstead_base::state_machine::VALUE_BYTES_MAX;
use std::io::{BufRead, BufReader, Read};

pub(super) const MAGIC: &[u8] = b"roadstead state 1\n";

/// Only the file's name has the id. A renamed file counts as group 1, like a snapshot of etcd.
pub(super) fn group(file: &Location) -> i32 {
    let name = file.name().file_name().and_then(|it| it.to_str()?.strip_prefix("group-"));
    name.and_then(|it| it.split('.').next()?.parse().ok()).unwrap_or(1)
}

pub(super) fn read(file: &Location, sink: Sink<'_>) -> Result<(), Error> {
    let mut from = BufReader::new(file.open()?);
    from.read_exact(&mut [0; MAGIC.len()])?;
    while !from.fill_buf()?.is_empty() {
        sink(0, Event::Item(field(&mut from)?, field(&mut from)?))?;
    }
    sink(0, Event::End(None))
}

fn field(from: &mut impl Read) -> Result<Bytes, Error> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length) as usize;
    if length > VALUE_BYTES_MAX {
        return Err(damaged("it contains a key or value larger than any group can store"));
    }
    let mut bytes = vec![0; length];
    from.read_exact(&mut bytes)?;
    Ok(bytes.into())
}
