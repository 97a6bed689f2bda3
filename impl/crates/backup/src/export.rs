//! A consistent view of one group's stored keys and values. Every file format is written from it.

use crate::{
    Error, damaged,
    file::{Header, Provenance, Reader, Record, split_item},
};
use bytes::Bytes;
use std::{fmt, io};

/// Receives a stored key and its value.
pub type Visit<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> io::Result<()>;

/// The outer error is the visitor's. The inner one says why the group could not be read, in which
/// case another member may still succeed.
pub type Scanned = io::Result<Result<(), String>>;

/// One group's data at one moment. Later writes and compactions do not affect it.
pub struct Export {
    /// The group.
    pub header: Header,
    /// `None` if it was decoded from format 1.
    pub provenance: Option<Provenance>,
    scan: Box<dyn FnOnce(Visit<'_>) -> Scanned + Send>,
}

impl Export {
    /// `scan` must visit the keys in ascending order.
    pub fn new(header: Header, scan: impl FnOnce(Visit<'_>) -> Scanned + Send + 'static) -> Self {
        Self { header, provenance: None, scan: Box::new(scan) }
    }

    /// The same for an iterator.
    pub fn of_items(
        header: Header,
        items: impl Iterator<Item = Result<(Bytes, Bytes), String>> + Send + 'static,
    ) -> Self {
        Self::new(header, |visit| {
            for item in items {
                match item {
                    Ok((key, value)) => visit(&key, &value)?,
                    Err(error) => return Ok(Err(error)),
                }
            }
            Ok(Ok(()))
        })
    }

    /// Decodes the backup of one group that a node sends. Blocks until its header has arrived.
    pub fn receive(from: impl io::Read + Send + 'static) -> Result<Self, String> {
        let (mut reader, mut provenance) = (Reader::new(from).map_err(describe)?, None);
        let header = loop {
            match reader.record().map_err(describe)? {
                Some(Record::Provenance(it)) => provenance = Some(it),
                Some(Record::Group(header)) => break header,
                _ => return Err("the response contains no group".to_owned()),
            }
        };
        let mut batch = Bytes::new();
        let next = move || next_item(&mut reader, &mut batch).map_err(describe).transpose();
        Ok(Self::of_items(header, std::iter::from_fn(next)).with_provenance(provenance))
    }

    /// Sets [`Self::provenance`].
    #[must_use]
    pub fn with_provenance(self, provenance: Option<Provenance>) -> Self {
        Self { provenance, ..self }
    }

    /// Visits all items. It blocks, so a node needs a separate thread for it.
    pub fn scan(self, visit: Visit<'_>) -> Scanned {
        (self.scan)(visit)
    }
}

impl fmt::Debug for Export {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Export").field("header", &self.header).finish_non_exhaustive()
    }
}

fn next_item(
    reader: &mut Reader<impl io::Read>,
    batch: &mut Bytes,
) -> Result<Option<(Bytes, Bytes)>, Error> {
    while batch.is_empty() {
        match reader.record()? {
            Some(Record::Items(items)) => *batch = items,
            Some(Record::Whole(_)) => return Ok(None),
            Some(Record::Abandoned) => {}
            Some(Record::Gap(why)) => return Err(Error::Unfit(why)),
            _ => return Err(Error::Cut),
        }
    }
    split_item(batch).map(Some).ok_or_else(|| damaged("a key-value record cannot be decoded"))
}

fn describe(error: Error) -> String {
    match error {
        Error::Cut => "the transfer was interrupted".to_owned(),
        Error::Damaged(how) => format!("the response is corrupt: {how}"),
        error => error.to_string(),
    }
}
