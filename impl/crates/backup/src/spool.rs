//! A temporary file without a name, so that a killed process leaves no copy of the data behind.

use roadstead_env::{
    fs::{self, Kind, Mode, OpenFile},
    random,
};
use std::{
    io::{self, Read, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
    sync::Arc,
};

/// Preferred to `/tmp`, which is often in memory.
const DEFAULT_DIR: &str = "/var/tmp";

/// Clones share the file, and each has its own position.
#[derive(Clone, Debug)]
pub(crate) struct Spool {
    file: Arc<dyn OpenFile>,
    dir: PathBuf,
    position: u64,
}

impl Spool {
    pub(crate) fn create(dir: Option<&Path>) -> io::Result<Self> {
        let dir = dir.map_or_else(default_dir, Path::to_owned);
        let path = dir.join(format!("roadstead-{:016x}.tmp", random::number()?));
        let file = fs::open(&path, Mode::CreateNew(0o600)).map_err(|error| failed(&dir, &error))?;
        fs::remove_file(&path).map_err(|error| failed(&dir, &error))?;
        Ok(Self { file: file.into(), dir, position: 0 })
    }
}

fn default_dir() -> PathBuf {
    match std::env::var_os("TMPDIR").filter(|it| !it.is_empty()) {
        Some(dir) => dir.into(),
        None if matches!(fs::kind(DEFAULT_DIR), Ok(Kind::Directory)) => DEFAULT_DIR.into(),
        None => "/tmp".into(),
    }
}

fn failed(dir: &Path, error: &io::Error) -> io::Error {
    io::Error::other(format!(
        "cannot write a temporary file in {}: {error}; set TMPDIR or `[backup] s3_temp_dir` to a \
         directory with enough free space for the backup",
        dir.display()
    ))
}

impl Read for Spool {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.size()?.saturating_sub(self.position).min(buffer.len() as u64);
        self.read_exact_at(&mut buffer[..length as usize], self.position)?;
        self.position += length;
        Ok(length as usize)
    }
}

impl Write for Spool {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.write_all_at(bytes, self.position)?;
        self.position += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for Spool {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::Current(offset) => self.position.checked_add_signed(offset),
            SeekFrom::End(offset) => self.size()?.checked_add_signed(offset),
        };
        self.position = position.ok_or(io::ErrorKind::InvalidInput)?;
        Ok(self.position)
    }
}

impl OpenFile for Spool {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.file.write_all_at(bytes, offset).map_err(|error| failed(&self.dir, &error))
    }

    fn size(&self) -> io::Result<u64> {
        self.file.size()
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }

    fn sync_all(&self) -> io::Result<()> {
        self.file.sync_all()
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn try_lock(&self) -> io::Result<()> {
        self.file.try_lock()
    }

    fn is_terminal(&self) -> bool {
        false
    }
}
