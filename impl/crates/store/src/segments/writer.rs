//! Appends records to the newest segment, and starts the next segment when it is full.

use super::{
    Shared,
    directory::{self, Directory, TEMPORARY},
    layout::{FRAME_BYTES, Frame, Header, Operation, Position},
};
use roadstead_env::{
    fs::{self, File, Mode},
    random,
};
use std::io;

/// The first write to a block fills it with zeros. Later writes to it then change neither the file's
/// length nor its extents, and the kernel need not read the old block of a recycled file.
const BLOCK_BYTES: usize = 4096;
static ZEROS: [u8; BLOCK_BYTES + FRAME_BYTES] = [0; _];
/// A larger buffer is freed after use.
const BUFFER_BYTES_MAX: usize = 8 << 20;

pub(super) struct Writer {
    header: Header,
    end: Position,
    /// The file contains zeros from `end` to here.
    padded: usize,
    state: State,
    buffer: Vec<u8>,
    /// Retired segments whose files can be reused. Overwriting needs no metadata commit.
    pub(super) spares: Vec<u32>,
}

enum State {
    /// The files are as the previous process left them.
    Loaded,
    Open(File),
    /// The contents of the disk are unknown, so nothing is ever written again.
    Failed(io::ErrorKind, String),
}

impl Writer {
    pub(super) fn new(header: Header, end: Position) -> Self {
        let (buffer, spares) = (Vec::new(), Vec::new());
        Self { header, end, padded: 0, state: State::Loaded, buffer, spares }
    }

    pub(super) const fn segment(&self) -> u32 {
        self.header.number
    }

    /// Makes one record durable, and then visible. Returns its length.
    ///
    /// The record also retires the oldest segments, if earlier records have left nothing live in them.
    pub(super) fn append<'a>(
        &mut self,
        shared: &Shared,
        operations: impl IntoIterator<Item = Operation<'a>>,
    ) -> io::Result<u64> {
        let mut record = std::mem::take(&mut self.buffer);
        record.clear();
        record.extend_from_slice(&[0; FRAME_BYTES]);
        operations.into_iter().try_for_each(|it| it.encode(&mut record))?;
        let length = record.len();
        if self.is_full(shared) {
            self.rotate(shared)?;
        }
        self.with_file(shared, |this, file| {
            let oldest = shared.index().oldest_needed();
            let (frame, body) = record.split_at_mut(FRAME_BYTES);
            frame.copy_from_slice(&Frame::new(body, this.end.salt, oldest).encode(this.end));
            let start = this.end.offset as usize;
            if start + length + FRAME_BYTES > this.padded {
                this.padded = pad(&mut record, start);
            }
            file.write_all_at(&record, start as u64)?;
            file.sync_data()?;
            this.end.offset += length as u32;
            let mut index = shared.index();
            index.retire_before(oldest);
            Ok(index.apply(&record[FRAME_BYTES..length]).ok_or(io::ErrorKind::InvalidData)?)
        })?;
        if record.capacity() <= BUFFER_BYTES_MAX {
            self.buffer = record;
        }
        Ok(length as u64)
    }

    /// A large database has larger segments, so that most of them can stay open.
    fn is_full(&self, shared: &Shared) -> bool {
        let (length, least) = (u64::from(self.end.offset), shared.segment_bytes());
        length >= least && length >= (shared.index().total().written / 24).min(4 * least)
    }

    pub(super) fn rotate(&mut self, shared: &Shared) -> io::Result<()> {
        self.with_file(shared, |this, file| {
            let number = this.segment().checked_add(1);
            let number = number.ok_or_else(|| io::Error::other("out of segment numbers"))?;
            let oldest = shared.index().oldest();
            let header = Header { number, oldest, salt: random::number()?, previous: this.end };
            let next = create(&shared.directory, header, this.spares.pop())?;
            seal(file, this.end)?;
            *file = next;
            (this.header, this.end, this.padded) = (header, header.start(), BLOCK_BYTES);
            shared.index().add_segment();
            Ok(())
        })
    }

    /// Makes what was loaded durable. Everything since then already is.
    pub(super) fn sync(&mut self, shared: &Shared) -> io::Result<()> {
        self.with_file(shared, |_, _| Ok(()))
    }

    /// Frees the buffer, and the unused part of a recycled file.
    pub(super) fn shrink(&mut self, shared: &Shared) -> io::Result<()> {
        self.buffer = Vec::new();
        self.with_file(shared, |this, file| {
            let used = this.padded as u64;
            if file.size()? > used { file.set_len(used) } else { Ok(()) }
        })
    }

    /// All writes go through here, so that any error or panic is final.
    fn with_file(
        &mut self,
        shared: &Shared,
        write: impl FnOnce(&mut Self, &mut File) -> io::Result<()>,
    ) -> io::Result<()> {
        let interrupted = State::Failed(io::ErrorKind::Other, String::new());
        let file = match std::mem::replace(&mut self.state, interrupted) {
            State::Loaded => self.resume(shared),
            State::Open(file) => Ok(file),
            State::Failed(kind, cause) => {
                let error = io::Error::new(kind, format!("an earlier write failed: {cause}"));
                self.state = State::Failed(kind, cause);
                return Err(error);
            }
        };
        file.and_then(|mut file| write(self, &mut file).map(|()| self.state = State::Open(file)))
            .inspect_err(|error| self.state = State::Failed(error.kind(), error.to_string()))
    }

    /// Finishes what the previous process may have begun. If it was killed, its last record and
    /// its last rename may exist only in the kernel's memory.
    fn resume(&mut self, shared: &Shared) -> io::Result<File> {
        let (directory, oldest) = (&shared.directory, shared.index().oldest());
        let file = fs::open(directory.segment(self.segment()), Mode::Update)?;
        file.set_len(self.end.offset.into())?;
        file.sync_all()?;
        self.padded = self.end.offset as usize;
        fs::sync_dir(directory.path())?;
        if self.end == self.header.start() && oldest < self.segment() {
            let previous = fs::open(directory.segment(self.segment() - 1), Mode::Update)?;
            seal(&previous, self.header.previous)?;
        }
        let numbers = directory::numbers(directory.path())?;
        numbers.into_iter().filter(|it| *it < oldest).try_for_each(|it| directory.remove(it))?;
        // After an interrupted rename, this could be a second name of the newest segment.
        let temporary = directory.path().join(TEMPORARY);
        if fs::exists(&temporary)? {
            fs::remove_file(temporary)?;
        }
        Ok(file)
    }
}

pub(super) fn create_first(directory: &Directory) -> io::Result<()> {
    let (salt, previous) = (random::number()?, Position::default());
    create(directory, Header { number: 1, oldest: 1, salt, previous }, None).map(drop)
}

/// The header is durable before the file gets its name, so a crash never explains a bad header.
fn create(directory: &Directory, header: Header, spare: Option<u32>) -> io::Result<File> {
    let (path, mode) = match spare {
        Some(number) => (directory.segment(number), Mode::Create),
        None => (directory.path().join(TEMPORARY), Mode::Truncate),
    };
    let (file, mut block) = (fs::open(&path, mode)?, header.encode());
    pad(&mut block, 0);
    file.write_all_at(&block, 0)?;
    file.sync_data()?;
    fs::rename(path, directory.segment(header.number))?;
    fs::sync_dir(directory.path())?;
    Ok(file)
}

fn seal(file: &File, end: Position) -> io::Result<()> {
    file.write_all_at(&Frame::SEAL.encode(end), end.offset.into())?;
    file.sync_data()
}

/// Extends bytes that will be written at `start` to the end of a block, and returns that offset.
/// The zeros cover the next frame, so that a clean end can be told from a torn one.
fn pad(bytes: &mut Vec<u8>, start: usize) -> usize {
    let end = start + bytes.len();
    let padded = (end + FRAME_BYTES).next_multiple_of(BLOCK_BYTES);
    bytes.extend_from_slice(&ZEROS[..padded - end]);
    padded
}

#[cfg(test)]
mod tests;
