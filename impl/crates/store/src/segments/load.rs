//! Rebuilds the index from the segments, and tells a torn write from lost data. It writes nothing.

use super::{
    directory,
    index::Index,
    layout::{FRAME_BYTES, Frame, Header, Position},
    writer::Writer,
};
use roadstead_env::fs::{self, Mode};
use std::{
    io::{self, BufRead},
    ops::Range,
    path::{Path, PathBuf},
};

/// What the segments contained when they were opened.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Loaded {
    /// The number of intact records.
    pub records: u64,
    /// The newest segment.
    pub file: PathBuf,
    /// Where its intact records end.
    pub end: u64,
    /// Whether the start of another record follows. Only the witness can tell if that was synced.
    pub is_torn: bool,
}

/// Why the segments cannot be opened.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum LoadError {
    /// A file cannot be read or locked.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// Synced data is lost.
    #[error("log segment {} is damaged at byte {offset}: {why}", file.display())]
    Damaged {
        /// The segment.
        file: PathBuf,
        /// Where its intact part ends.
        offset: u64,
        /// What is wrong.
        why: Flaw,
    },
}

/// Damage that a crash cannot cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Flaw {
    /// A segment that is needed does not exist.
    #[error("the file is missing")]
    Missing,
    /// A segment's header does not verify.
    #[error("the segment header is corrupt")]
    Header,
    /// A segment was renamed, or it or its predecessor is from another database.
    #[error("the segment does not continue the previous segment")]
    Foreign,
    /// A record other than the last one does not verify.
    #[error("a record is corrupt or missing, and later writes are intact")]
    Record,
}

impl LoadError {
    pub(super) fn io(path: &Path) -> impl Fn(io::Error) -> Self {
        |source| Self::Io { path: path.to_owned(), source }
    }
}

impl Flaw {
    fn at(self, dir: &Path, segment: u32, offset: u32) -> LoadError {
        let file = directory::segment(dir, segment);
        LoadError::Damaged { file, offset: offset.into(), why: self }
    }
}

/// Iterates over the bodies of a segment's records, as long as they are intact.
struct Records<'a> {
    segment: &'a [u8],
    end: Position,
    oldest: u32,
}

impl<'a> Records<'a> {
    const fn new(segment: &'a [u8], header: Header) -> Self {
        Self { segment, end: header.start(), oldest: header.oldest }
    }

    /// A record is synced before the next is written, so a later frame rules out a torn write.
    fn has_later_frame(&self) -> bool {
        let Position { salt, offset } = self.end;
        let mut rest = self.segment.get(offset as usize + 1..).unwrap_or_default();
        // A frame starts with the salt's low byte.
        while rest.skip_until(salt as u8).is_ok_and(|skipped| skipped > 0) {
            let offset = (self.segment.len() - rest.len() - 1) as u32;
            if Frame::decode(self.segment, Position { salt, offset }).is_some() {
                return true;
            }
        }
        false
    }
}

impl<'a> Iterator for Records<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let frame = Frame::decode(self.segment, self.end)?;
        let body = frame.body(self.segment, self.end)?;
        self.end.offset += (FRAME_BYTES + body.len()) as u32;
        self.oldest = frame.oldest;
        Some(body)
    }
}

pub(super) fn newest(dir: &Path) -> Result<u32, LoadError> {
    let newest = directory::numbers(dir).map_err(LoadError::io(dir))?.pop();
    let file = dir.join("*.seg");
    newest.ok_or(LoadError::Damaged { file, offset: 0, why: Flaw::Missing })
}

pub(super) fn load(dir: &Path) -> Result<(Index, Writer, Loaded), LoadError> {
    let (newest, mut bytes) = (newest(dir)?, Vec::new());
    let file = directory::segment(dir, newest);
    // After a failed sync, Linux may cache a record that is not on disk and will never be written.
    fs::open(&file, Mode::Read).map_err(LoadError::io(&file))?.evict();
    // The last record says which segments count.
    let header = read(dir, newest, &mut bytes)?;
    let mut tail = Records::new(&bytes, header);
    tail.by_ref().for_each(drop);
    let Records { end, oldest, .. } = tail;
    if Frame::decode(&bytes, end).is_some_and(Frame::is_seal) {
        return Err(Flaw::Missing.at(dir, newest.saturating_add(1), 0));
    }
    if tail.has_later_frame() || oldest > newest {
        return Err(Flaw::Record.at(dir, newest, end.offset));
    }
    let is_torn = bytes.iter().skip(end.offset as usize).take(FRAME_BYTES).any(|byte| *byte != 0);

    let (mut index, mut count, mut previous) = (Index::new(oldest), 0, None::<Position>);
    for number in oldest..=newest {
        let header = read(dir, number, &mut bytes)?;
        if let Some(found) = previous.filter(|found| *found != header.previous) {
            return Err(if found.salt == header.previous.salt {
                Flaw::Record.at(dir, number - 1, found.offset)
            } else {
                Flaw::Foreign.at(dir, number, 0)
            });
        }
        index.add_segment();
        let mut records = Records::new(&bytes, header);
        while let (start, Some(body)) = (records.end.offset, records.next()) {
            index.apply(body).ok_or_else(|| Flaw::Record.at(dir, number, start))?;
            count += 1;
        }
        previous = Some(records.end);
    }
    if previous != Some(end) {
        return Err(Flaw::Record.at(dir, newest, end.offset)); // two reads of the file differed
    }
    let loaded = Loaded { records: count, file, end: end.offset.into(), is_torn };
    Ok((index, Writer::new(header, end), loaded))
}

fn read(dir: &Path, number: u32, bytes: &mut Vec<u8>) -> Result<Header, LoadError> {
    let path = directory::segment(dir, number);
    read_file(&path, bytes).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => Flaw::Missing.at(dir, number, 0),
        _ => LoadError::io(&path)(error),
    })?;
    let header = Header::decode(bytes).ok_or_else(|| Flaw::Header.at(dir, number, 0))?;
    if header.number == number { Ok(header) } else { Err(Flaw::Foreign.at(dir, number, 0)) }
}

fn read_file(path: &Path, bytes: &mut Vec<u8>) -> io::Result<()> {
    let file = fs::open(path, Mode::Read)?;
    let length = u32::try_from(file.size()?).map_err(|_| io::ErrorKind::FileTooLarge)? as usize;
    if length > bytes.len() {
        *bytes = vec![0; length];
    }
    bytes.truncate(length);
    file.read_exact_at(bytes, 0)
}

/// The byte ranges of a segment's records, up to the first that is not intact.
///
/// # Errors
/// If the file cannot be read, or is not a segment.
pub fn records(file: &Path) -> io::Result<Vec<Range<u64>>> {
    let mut bytes = Vec::new();
    read_file(file, &mut bytes)?;
    let header = Header::decode(&bytes).ok_or_else(|| io::Error::other(Flaw::Header))?;
    let mut records = Records::new(&bytes, header);
    let next = || {
        let start = records.end.offset.into();
        records.next().map(|_| start..records.end.offset.into())
    };
    Ok(std::iter::from_fn(next).collect())
}
