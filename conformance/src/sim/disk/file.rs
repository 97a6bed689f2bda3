//! Open files.

use super::{
    Disk, LOG, Operation, TRACE, Verdict,
    inode::{Change, Inode},
    lock,
};
use crate::sim::bug::Bug;
use roadstead_env::fs::OpenFile;
use std::{
    io::{self, Cursor, Read, Seek, SeekFrom, Write},
    path::Path,
};

#[derive(Debug)]
pub(super) struct SimFile {
    disk: Disk,
    inode: usize,
    position: u64,
    is_witness: bool,
    is_log: bool,
    is_trace: bool,
}

impl SimFile {
    pub(super) fn new(disk: Disk, path: &Path, inode: usize) -> Self {
        Self {
            disk,
            inode,
            position: 0,
            is_witness: path.ends_with("witness"),
            is_log: path.starts_with(LOG),
            is_trace: path.starts_with(TRACE),
        }
    }

    const fn ignores_syncs(&self) -> bool {
        match self.disk.bug {
            Some(Bug::LogSyncLies) => self.is_log,
            Some(Bug::WitnessSyncLies) => self.is_witness,
            Some(Bug::AllSyncsLie) => self.is_log || self.is_witness,
            _ => false,
        }
    }

    fn inode<T>(&self, access: impl FnOnce(&mut Inode) -> T) -> T {
        access(lock(&self.disk.contents).inodes.entry(self.inode).or_default())
    }

    fn at<T>(&self, offset: u64, read: impl FnOnce(&mut Cursor<&[u8]>) -> T) -> T {
        self.inode(|inode| {
            let mut cursor = Cursor::new(&inode.cached[..]);
            cursor.set_position(offset);
            read(&mut cursor)
        })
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
            return Ok(());
        }
        if self.is_witness && self.disk.bug == Some(Bug::WitnessUnwritten) && self.size()? > 0 {
            return Ok(());
        }
        let verdict = self.disk.begin(Operation::Write(offset, bytes));
        let written = match verdict {
            Verdict::Proceed => bytes,
            Verdict::Skip => &[],
            Verdict::Fail => &bytes[..bytes.len() / 2],
        };
        self.inode(|it| it.change(Change::Write(offset as usize, written.to_vec())));
        verdict.result()
    }

    fn size(&self) -> io::Result<u64> {
        self.at(0, |it| it.seek(SeekFrom::End(0)))
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        let resize = || self.inode(|it| it.change(Change::Resize(length as usize)));
        self.disk.perform(Operation::Resize, resize)
    }

    fn sync_all(&self) -> io::Result<()> {
        self.sync_data()
    }

    fn sync_data(&self) -> io::Result<()> {
        let verdict = self.disk.begin(Operation::Sync);
        lock(&self.disk.contents).witness_syncs += u64::from(self.is_witness);
        self.inode(|inode| match verdict {
            Verdict::Proceed if !(self.ignores_syncs() && inode.was_synced()) => inode.sync(),
            Verdict::Proceed | Verdict::Skip => {}
            Verdict::Fail => inode.fail_sync(),
        });
        verdict.result()
    }

    fn evict(&self) {
        self.inode(Inode::evict);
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
