//! The database's files: their names, the lock, and the descriptors for reading.

use super::index::Location;
use parking_lot::Mutex;
use roadstead_env::{
    fs::{self, File, Mode},
    worker,
};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

/// The most segments that stay open for reading.
pub(super) const READERS_MAX: usize = 48;
/// A new file has this name until its header is durable.
pub(super) const TEMPORARY: &str = "segment.new";

const LOCK: &str = "segments.lock";
/// A child process shares a lock between its `fork` and `exec`, so a release may take a moment.
const LOCK_RETRIES: usize = 10;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

pub(super) struct Directory {
    path: PathBuf,
    readers: Mutex<BTreeMap<u32, Arc<File>>>,
    /// The data directory's lock is not enough: a thread may still be cleaning after its release.
    _lock: File,
}

impl Directory {
    pub(super) fn lock(path: &Path) -> io::Result<Self> {
        let file = fs::open(path.join(LOCK), Mode::Create)?;
        for _ in 0..LOCK_RETRIES {
            match file.try_lock() {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    worker::sleep(LOCK_PAUSE);
                }
                Err(error) => return Err(error),
                Ok(()) => {
                    return Ok(Self { path: path.into(), readers: Mutex::default(), _lock: file });
                }
            }
        }
        Err(io::Error::new(io::ErrorKind::WouldBlock, "another node has the log database open"))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn segment(&self, number: u32) -> PathBuf {
        segment(&self.path, number)
    }

    /// The disk's free and total bytes. They are unlimited if the system does not report them.
    pub(super) fn space(&self) -> (u64, u64) {
        fs::space(&self.path).ok().filter(|(_, total)| *total > 0).unwrap_or((u64::MAX, u64::MAX))
    }

    /// The caller must keep the segment from being deleted or recycled meanwhile.
    pub(super) fn read(&self, at: Location) -> io::Result<Vec<u8>> {
        let mut value = vec![0; at.length as usize];
        self.reader(at.segment)?.read_exact_at(&mut value, at.offset.into())?;
        Ok(value)
    }

    fn reader(&self, number: u32) -> io::Result<Arc<File>> {
        if let Some(file) = self.readers.lock().get(&number) {
            return Ok(Arc::clone(file));
        }
        let file = Arc::new(fs::open(self.segment(number), Mode::Read)?);
        let mut readers = self.readers.lock();
        if readers.len() >= READERS_MAX {
            // Recovery passes over the segments once per group, so LRU would always miss.
            readers.pop_last();
        }
        readers.insert(number, Arc::clone(&file));
        Ok(file)
    }

    pub(super) fn close(&self, number: u32) {
        self.readers.lock().remove(&number);
    }

    /// Deletes a retired segment. This need not be durable, because recovery ignores such files.
    pub(super) fn remove(&self, number: u32) -> io::Result<()> {
        match fs::remove_file(self.segment(number)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }
}

/// All files of the database in `dir`, sorted by name.
///
/// # Errors
/// If the directory exists, but cannot be listed.
pub fn files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = if fs::exists(dir)? { fs::list(dir)? } else { Vec::new() };
    files.retain(|it| number(it).is_some() || it.ends_with(TEMPORARY) || it.ends_with(LOCK));
    files.sort();
    Ok(files)
}

/// The numbers of all segments, including retired ones, in ascending order.
pub(super) fn numbers(dir: &Path) -> io::Result<Vec<u32>> {
    Ok(files(dir)?.iter().filter_map(|it| number(it)).collect())
}

pub(super) fn segment(dir: &Path, number: u32) -> PathBuf {
    dir.join(format!("{number:010}.seg"))
}

fn number(path: &Path) -> Option<u32> {
    let number = path.file_stem()?.to_str()?.parse().ok()?;
    (path == segment(path.parent()?, number)).then_some(number)
}
