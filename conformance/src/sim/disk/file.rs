//! The contents of files.

use super::{Disk, Loss, TRACE, lock};
use crate::sim::bug::Bug;
use rand::{RngExt, rngs::StdRng};
use roadstead_base::env::fs::OpenFile;
use std::{
    io::{self, Cursor, Read, Seek, SeekFrom, Write},
    path::Path,
};

#[derive(Debug, Default)]
pub(super) struct Inode {
    pub(super) bytes: Vec<u8>,
    durable: Vec<u8>,
    unsynced: Vec<Change>,
}

#[derive(Debug)]
enum Change {
    Write(usize, Vec<u8>),
    Resize(usize),
}

impl Change {
    fn apply(&self, file: &mut Vec<u8>) {
        match self {
            Self::Write(at, bytes) => {
                file.resize(file.len().max(at + bytes.len()), 0);
                file[*at..at + bytes.len()].copy_from_slice(bytes);
            }
            Self::Resize(length) => file.resize(*length, 0),
        }
    }

    /// The part that survives a power cut.
    fn torn(&self, rng: &mut StdRng) -> Option<Self> {
        match self {
            Self::Write(at, bytes) => {
                Some(Self::Write(*at, bytes[..rng.random_range(0..=bytes.len())].to_vec()))
            }
            Self::Resize(length) => rng.random_bool(0.5).then_some(Self::Resize(*length)),
        }
    }
}

impl Inode {
    pub(super) fn after(&self, loss: Loss, rng: &mut StdRng) -> Self {
        let mut bytes = self.bytes.clone();
        if loss == Loss::Power {
            bytes.clone_from(&self.durable);
            self.unsynced.iter().filter_map(|it| it.torn(rng)).for_each(|it| it.apply(&mut bytes));
        }
        Self { durable: bytes.clone(), bytes, unsynced: Vec::new() }
    }
}

#[derive(Debug)]
pub(super) struct SimFile {
    disk: Disk,
    inode: usize,
    position: u64,
    is_witness: bool,
    is_trace: bool,
}

impl SimFile {
    pub(super) fn new(disk: Disk, path: &Path, inode: usize) -> Self {
        Self {
            disk,
            inode,
            position: 0,
            is_witness: path.ends_with("witness"),
            is_trace: path.starts_with(TRACE),
        }
    }

    fn bug(&self) -> Option<Bug> {
        self.disk.bug.filter(|_| self.is_witness)
    }

    fn change(&self, change: Change) {
        self.disk.power.spend();
        let inode = &mut lock(&self.disk.contents).inodes[self.inode];
        change.apply(&mut inode.bytes);
        inode.unsynced.push(change);
    }

    fn at<T>(&self, offset: u64, read: impl FnOnce(&mut Cursor<&Vec<u8>>) -> T) -> T {
        let contents = lock(&self.disk.contents);
        let mut cursor = Cursor::new(&contents.inodes[self.inode].bytes);
        cursor.set_position(offset);
        read(&mut cursor)
    }
}

impl OpenFile for SimFile {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.at(offset, |it| it.read_exact(buffer))
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        if self.is_trace {
            // The first write is the header.
            lock(&self.disk.contents).trace.extend((offset > 0).then(|| bytes.to_vec()));
        } else if self.bug() != Some(Bug::WitnessUnwritten) || self.size()? == 0 {
            self.change(Change::Write(offset as usize, bytes.to_vec()));
        }
        Ok(())
    }

    fn size(&self) -> io::Result<u64> {
        self.at(0, |it| it.seek(SeekFrom::End(0)))
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.change(Change::Resize(length as usize));
        Ok(())
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn sync_data(&self) -> io::Result<()> {
        self.disk.power.spend_on_sync();
        let mut contents = lock(&self.disk.contents);
        contents.witness_syncs += u64::from(self.is_witness);
        let Inode { durable, unsynced, .. } = &mut contents.inodes[self.inode];
        if !matches!(self.bug(), Some(Bug::AllSyncsLie | Bug::WitnessSyncLies))
            || durable.is_empty()
        {
            unsynced.drain(..).for_each(|it| it.apply(durable));
        }
        Ok(())
    }

    /// A machine has one process at a time.
    fn try_lock(&self) -> io::Result<()> {
        Ok(())
    }

    fn is_terminal(&self) -> bool {
        false
    }
}

impl Read for SimFile {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.at(self.position, |it| it.read(buffer)).inspect(|count| self.position += *count as u64)
    }
}

impl Write for SimFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all_at(bytes, self.position)?;
        self.position += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for SimFile {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.at(self.position, |it| it.seek(to)).inspect(|at| self.position = *at)
    }
}
