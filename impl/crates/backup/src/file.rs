//! The format of a backup. It is written and read as a stream.
//!
//! ```text
//! "roadstead backup 2\n"
//! for each record   length u32, the record in postcard, CRC-32 u32; little endian
//! ```
//! The CRC covers the record and its place in the file. A group is a [`Record::Group`], any number
//! of [`Record::Items`], and a [`Record::Whole`] or [`Record::Abandoned`]. Format 1 lacks
//! [`Record::Provenance`] and [`Record::Manifest`].

use super::{Error, Export, Manifest, damaged, trailer::is_at_end};
use bytes::{Buf, Bytes};
use roadstead_base::{
    restore::{Hash, Origin},
    state_machine::{KEY_BYTES_MAX, VALUE_BYTES_MAX},
};
use roadstead_env::batch_size;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    io::{self, Read, Write},
};

/// The format that is written. All earlier ones are read.
pub const FORMAT: u32 = 2;
/// How a file of any format begins; its number and a line feed follow.
pub(super) const MAGIC: &[u8] = b"roadstead backup ";
/// Items are gathered until they have so many bytes.
const ITEMS_BYTES: usize = 256 << 10;
/// Room for that and the largest item. A damaged length must not choose how much memory is used.
const RECORD_BYTES_MAX: usize = 2 * ITEMS_BYTES + KEY_BYTES_MAX + VALUE_BYTES_MAX;

/// The order of the variants is part of the format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Record {
    /// A group begins.
    Group(Header),
    /// Stored keys and values, ascending, each behind its length as a big-endian u64.
    Items(Bytes),
    /// The group has no more.
    Whole(Totals),
    /// The group broke off, and counts for nothing. It may come again.
    Abandoned,
    /// What the backup lacks, and why.
    Gap(String),
    /// Nothing follows.
    End,
    /// Describes the group that follows.
    Provenance(Provenance),
    /// A piece of the [`Manifest`] in JSON. A large catalog needs several.
    Manifest(Bytes),
}

/// Which history an export belongs to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Provenance {
    /// The cluster's id.
    pub cluster: u128,
    /// The group's current incarnation. [`Header::origin`] has its first.
    pub incarnation: u64,
    /// Whether it may lack writes that were acknowledged before it was taken.
    pub is_stale: bool,
    /// The members that it was created with, as a `[[group]]` table lists them.
    pub founders: Vec<u32>,
}

impl Provenance {
    /// Without founders.
    pub const fn new(cluster: u128, incarnation: u64, is_stale: bool) -> Self {
        Self { cluster, incarnation, is_stale, founders: Vec::new() }
    }
}

/// A group as it was saved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Header {
    /// Its id.
    pub group: i32,
    /// Its generation.
    pub generation: u64,
    /// What it replicates.
    pub service: String,
    /// How.
    pub protocol: String,
    /// Its voters.
    pub members: Vec<u32>,
    /// What its state machine was given at its creation.
    pub origin: Origin,
    /// The member that it was read from.
    pub node: u32,
    /// The last entry that the data includes.
    pub applied: u64,
    /// When, in seconds since 1970 by that member's clock.
    pub saved_at: u64,
}

/// All items of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    /// Their bytes, with the lengths.
    pub bytes: u64,
    /// Of those bytes. It is the group's digest, as `roadstead group digest` prints it.
    pub sha256: Hash,
}

/// The sum of a group's items so far.
#[derive(Debug, Default)]
struct Sum(u64, Sha256);

impl Sum {
    fn add(&mut self, items: &[u8]) {
        self.0 += items.len() as u64;
        self.1.update(items);
    }

    fn totals(self) -> Totals {
        Totals { bytes: self.0, sha256: self.1.finalize().into() }
    }
}

fn checksum(position: u64, record: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&position.to_le_bytes());
    hasher.update(record);
    hasher.finalize()
}

/// Writes a backup.
#[derive(Debug)]
pub struct Writer<W> {
    to: W,
    position: u64,
    /// Of [`Writer::item`].
    gathered: Vec<u8>,
    sum: Sum,
}

impl<W: Write> Writer<W> {
    /// Writes the first line.
    pub fn new(mut to: W) -> io::Result<Self> {
        let line = [MAGIC, format!("{FORMAT}\n").as_bytes()].concat();
        to.write_all(&line)?;
        let position = line.len() as u64;
        Ok(Self { to, position, gathered: Vec::new(), sum: Sum::default() })
    }

    /// Adds a group. The errors are those of [`Export::scan`]; after the inner one the file is
    /// still valid, and the group may be added again.
    pub fn group(&mut self, export: Export) -> io::Result<Result<Totals, String>> {
        if let Some(provenance) = export.provenance.clone() {
            self.record(&Record::Provenance(provenance))?;
        }
        self.record(&Record::Group(export.header.clone()))?;
        match export.scan(&mut |key, value| self.item(key, value))? {
            Ok(()) => self.end_group().map(Ok),
            Err(error) => self.record(&Record::Abandoned).map(|()| Err(error)),
        }
    }

    /// Writes a record as it is, and forgets items that were only gathered.
    pub fn record(&mut self, record: &Record) -> io::Result<()> {
        self.gathered.clear();
        if matches!(record, Record::Group(_)) {
            self.sum = Sum::default();
        }
        let mut frame = postcard::to_extend(record, vec![0; 4]).map_err(io::Error::other)?;
        let (length, record) = frame.split_at_mut(4);
        length.copy_from_slice(&(record.len() as u32).to_le_bytes());
        let crc = checksum(self.position, record);
        frame.extend(crc.to_le_bytes());
        self.position += frame.len() as u64;
        self.to.write_all(&frame)
    }

    /// Adds an item to the group that has begun.
    pub fn item(&mut self, key: &[u8], value: &[u8]) -> io::Result<()> {
        for part in [key, value] {
            self.gathered.extend((part.len() as u64).to_be_bytes());
            self.gathered.extend_from_slice(part);
        }
        let is_full = self.gathered.len() >= batch_size(128, ITEMS_BYTES);
        if is_full { self.write_gathered() } else { Ok(()) }
    }

    fn write_gathered(&mut self) -> io::Result<()> {
        let items = std::mem::take(&mut self.gathered);
        self.sum.add(&items);
        self.record(&Record::Items(items.into()))
    }

    /// Ends a group whose items came by [`Writer::item`].
    pub fn end_group(&mut self) -> io::Result<Totals> {
        self.write_gathered()?;
        let totals = std::mem::take(&mut self.sum).totals();
        self.record(&Record::Whole(totals)).map(|()| totals)
    }

    /// Ends the backup with its manifest.
    pub fn finish_with(mut self, manifest: &Manifest) -> io::Result<W> {
        self.json(manifest)?;
        self.finish()
    }

    pub(crate) fn json(&mut self, value: &impl Serialize) -> io::Result<()> {
        let piece = |it: &[u8]| self.record(&Record::Manifest(Bytes::copy_from_slice(it)));
        serde_json::to_vec(value)?.chunks(ITEMS_BYTES).try_for_each(piece)
    }

    /// Ends a backup that makes no claim about other groups.
    pub fn finish(mut self) -> io::Result<W> {
        self.record(&Record::End)?;
        self.to.flush().map(|()| self.to)
    }
}

/// Reads a backup, and checks each record before it hands it out.
#[derive(Debug)]
pub struct Reader<R> {
    from: R,
    position: u64,
    /// While a group has begun.
    sum: Option<Sum>,
    checks_digests: bool,
}

impl<R: Read> Reader<R> {
    /// Reads the first line.
    pub fn new(mut from: R) -> Result<Self, Error> {
        let (mut line, mut byte) = (Vec::new(), [0]);
        while line.len() < MAGIC.len() + 10 && byte != *b"\n" {
            from.read_exact(&mut byte)?;
            line.extend(byte);
        }
        let number = line.strip_prefix(MAGIC).ok_or(Error::Foreign)?.strip_suffix(b"\n");
        match number.and_then(|digits| str::from_utf8(digits).ok()?.parse().ok()) {
            Some(1..=FORMAT) => {
                Ok(Self { from, position: line.len() as u64, sum: None, checks_digests: true })
            }
            Some(later) if later > FORMAT => Err(Error::Later(later)),
            _ => Err(damaged(
                "the header has no valid format version (was the file transferred in text mode?)",
            )),
        }
    }

    /// For a file whose digests were checked before: they cost more than all the rest of reading.
    pub(super) fn by_crc_alone(self) -> Self {
        Self { checks_digests: false, ..self }
    }

    /// The next record; `None` at the end of a whole backup.
    pub fn record(&mut self) -> Result<Option<Record>, Error> {
        let at = self.position;
        let wrong = |what: &str| damaged(format!("the record at byte {at} {what}"));
        let mut length = [0; 4];
        self.from.read_exact(&mut length)?;
        let length = u32::from_le_bytes(length) as usize;
        if length > RECORD_BYTES_MAX {
            return Err(wrong("is too long"));
        }
        let mut frame = vec![0; length + 4];
        self.from.read_exact(&mut frame)?;
        self.position += 4 + frame.len() as u64;
        let (record, crc) = frame.split_at(length);
        if crc != checksum(at, record).to_le_bytes() {
            return Err(wrong("has a wrong checksum"));
        }
        let record = postcard::from_bytes(record).map_err(|_| wrong("cannot be decoded"))?;
        self.sum = match (&record, self.sum.take()) {
            (Record::Group(_), None) => Some(Sum::default()),
            (Record::Items(items), Some(mut sum)) => {
                if self.checks_digests {
                    sum.add(items);
                }
                Some(sum)
            }
            (Record::Whole(totals), Some(sum)) => {
                if self.checks_digests && *totals != sum.totals() {
                    return Err(wrong("has a digest that does not match the group's data"));
                }
                None
            }
            (Record::Abandoned, Some(_))
            | (Record::Gap(_) | Record::Provenance(_) | Record::Manifest(_), None) => None,
            (Record::End, None) if is_at_end(&mut self.from, self.position)? => return Ok(None),
            (Record::End, None) => return Err(damaged("unexpected data after the end marker")),
            _ => return Err(wrong("is out of order")),
        };
        Ok(Some(record))
    }
}

/// Takes the next key and value off a [`Record::Items`]; `None` if they are malformed.
pub(super) fn split_item(items: &mut Bytes) -> Option<(Bytes, Bytes)> {
    let mut part = || {
        let length = usize::try_from(items.try_get_u64().ok()?).ok()?;
        (length <= items.len()).then(|| items.split_to(length))
    };
    Some((part()?, part()?))
}

/// What a backup holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Contents {
    /// Each group that has begun, in order; with its totals unless it was abandoned.
    pub groups: Vec<(Header, Option<Totals>)>,
    /// By index in `groups`.
    pub provenances: BTreeMap<usize, Provenance>,
    /// What it lacks, besides what the manifest says.
    pub gaps: Vec<String>,
    /// `None` in format 1.
    pub manifest: Option<Manifest>,
}

impl Contents {
    /// Reads and checks all of a backup.
    pub fn of(from: impl Read) -> Result<Self, Error> {
        let (mut reader, mut contents, mut json) =
            (Reader::new(from)?, Self::default(), Vec::new());
        while let Some(record) = reader.record()? {
            let next = contents.groups.len();
            match (record, contents.groups.last_mut()) {
                (Record::Provenance(it), _) => _ = contents.provenances.insert(next, it),
                (Record::Group(header), _) => contents.groups.push((header, None)),
                (Record::Whole(totals), Some(last)) => last.1 = Some(totals),
                (Record::Gap(what), _) => contents.gaps.push(what),
                (Record::Manifest(piece), _) => json.extend_from_slice(&piece),
                _ => {}
            }
        }
        if !json.is_empty() {
            let manifest = serde_json::from_slice(&json);
            contents.manifest =
                Some(manifest.map_err(|_| damaged("the manifest cannot be decoded"))?);
        }
        Ok(contents)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn backup() -> Vec<u8> {
        let origin = Origin { incarnation: 9, genesis: "g".to_owned() };
        let (service, protocol) = ("kv".to_owned(), "raft".to_owned());
        let header = Header {
            group: 1,
            generation: 1,
            service,
            protocol,
            members: vec![1],
            origin,
            node: 1,
            applied: 5,
            saved_at: 7,
        };
        let mut writer = Writer::new(Vec::new()).unwrap();
        for is_whole in [false, true] {
            let error = (!is_whole).then(|| Err("disk error".to_owned()));
            let items = [Ok(("key".into(), "value".into()))].into_iter().chain(error);
            let export = Export::of_items(header.clone(), items);
            let export = export.with_provenance(Some(Provenance::new(1, 9, false)));
            assert_eq!(writer.group(export).unwrap().is_ok(), is_whole);
        }
        writer.record(&Record::Gap("group 2".to_owned())).unwrap();
        writer.finish_with(&Manifest::of_selection()).unwrap()
    }

    #[test]
    fn a_backup_lists_what_is_whole_and_what_it_lacks() {
        let Contents { groups, gaps, .. } = Contents::of(&backup()[..]).unwrap();
        let items = b"\0\0\0\0\0\0\0\x03key\0\0\0\0\0\0\0\x05value";
        let totals = Totals { bytes: 24, sha256: Sha256::digest(items).into() };
        assert_eq!(
            (groups[0].1, groups[1].1, gaps),
            (None, Some(totals), vec!["group 2".to_owned()])
        );
    }

    #[test]
    fn every_cut_every_flipped_bit_and_every_addition_is_noticed() {
        let whole = backup();
        for at in 0..whole.len() {
            assert!(matches!(Contents::of(&whole[..at]), Err(Error::Cut)), "cut at {at}");
            for bit in 0..8 {
                let mut flipped = whole.clone();
                flipped[at] ^= 1 << bit;
                assert!(Contents::of(&flipped[..]).is_err(), "bit {bit} of byte {at}");
            }
        }
        assert!(matches!(Contents::of(&[&whole[..], b"\n"].concat()[..]), Err(Error::Damaged(_))));
    }

    #[test]
    fn a_later_format_is_named() {
        assert!(matches!(
            Contents::of(&b"roadstead backup 12\nanything"[..]),
            Err(Error::Later(12))
        ));
    }
}
