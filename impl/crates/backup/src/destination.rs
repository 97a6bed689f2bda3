//! Where a backup is written: a pipe, or a file or object that appears whole or not at all. Only
//! its owner may read a file.

use crate::{Location, spool::Spool};
use roadstead_env::fs::{self, File, Kind, Mode};
use std::{
    ffi::OsString,
    io::{self, Seek, SeekFrom, Write},
    path::{Path, PathBuf},
};

/// Links that are followed, as by Linux.
const LINKS_MAX: usize = 40;

/// Where a backup is written. Dropped before it is kept, it leaves no file behind.
#[derive(Debug)]
pub struct Destination {
    file: File,
    /// `None` for a pipe or a device.
    pending: Option<Pending>,
}

/// What publishes the finished backup.
#[derive(Debug)]
enum Pending {
    /// Renaming `NAME.part` to this name.
    Rename(PathBuf),
    /// S3 cannot rename, and the name depends on whether the backup turns out complete, so the
    /// upload comes last. That also keeps a slow store from pinning a snapshot of the database.
    Upload(Spool, Location),
}

impl Destination {
    /// `-` is standard output. A link stays, and what it leads to is written.
    pub fn create(location: impl Into<Location>) -> io::Result<Self> {
        let location = location.into();
        if location.object()?.is_some() {
            let spool = location.spool()?;
            let file = Box::new(spool.clone());
            return Ok(Self { file, pending: Some(Pending::Upload(spool, location)) });
        }
        let path = location.name();
        if path == Path::new("-") {
            return Ok(Self { file: fs::stdout()?, pending: None });
        }
        if matches!(fs::kind(path), Ok(Kind::Directory | Kind::Other)) {
            return Ok(Self { file: fs::open(path, Mode::Write)?, pending: None });
        }
        let name = followed(path)?;
        let part = with_suffix(&name, ".part");
        // What a killed command has left may be open to others, so it is not used again.
        if let Ok(left) = fs::open(&part, Mode::Read) {
            left.try_lock().map_err(|_| {
                io::Error::other("another backup is being written to the same file")
            })?;
            fs::remove_file(&part)?;
        }
        let file = fs::open(&part, Mode::CreateNew(0o600))?;
        // Not every file system has locks.
        let _ = file.try_lock();
        Ok(Self { file, pending: Some(Pending::Rename(name)) })
    }

    /// Whether it is a pipe or a device, and so perhaps standard output.
    pub const fn is_stream(&self) -> bool {
        self.pending.is_none()
    }

    /// Whether somebody would see the bytes.
    pub fn is_terminal(&self) -> bool {
        self.file.is_terminal()
    }

    /// Gives the file its name, durably, or uploads it.
    pub fn keep(self) -> io::Result<()> {
        self.keep_with("").map(drop)
    }

    /// Keeps a backup that lacks something beside the file, which may be a complete one. Returns
    /// its name, unless it went into a stream.
    pub fn keep_incomplete(self) -> io::Result<Option<PathBuf>> {
        self.keep_with(".incomplete")
    }

    fn keep_with(mut self, suffix: &str) -> io::Result<Option<PathBuf>> {
        let name = match &self.pending {
            None => return Ok(None),
            Some(Pending::Rename(name)) => name,
            Some(Pending::Upload(spool, location)) => {
                let kept = location.with_suffix(suffix);
                kept.object()?.ok_or(io::ErrorKind::InvalidInput)?.upload(spool.clone())?;
                return Ok(Some(kept.name().to_owned()));
            }
        };
        let kept = with_suffix(name, suffix);
        self.file.sync_all()?;
        fs::rename(with_suffix(name, ".part"), &kept)?;
        self.pending = None;
        let folder = kept.parent().filter(|it| !it.as_os_str().is_empty());
        fs::sync_dir(folder.unwrap_or(Path::new(".")))?;
        Ok(Some(kept))
    }
}

fn with_suffix(path: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(path);
    name.push(suffix);
    name.into()
}

/// Where a path leads. That need not exist yet.
fn followed(path: &Path) -> io::Result<PathBuf> {
    let mut path = path.to_owned();
    for _ in 0..LINKS_MAX {
        let Ok(target) = fs::read_link(&path) else { return Ok(path) };
        path = path.parent().unwrap_or(Path::new("")).join(target);
    }
    Err(io::Error::other("too many levels of symbolic links"))
}

impl Write for Destination {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

impl Seek for Destination {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to)
    }
}

impl Drop for Destination {
    fn drop(&mut self) {
        if let Some(Pending::Rename(name)) = &self.pending {
            // The next backup to this name deletes it otherwise.
            let _ = fs::remove_file(with_suffix(name, ".part"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        fs,
        os::unix::fs::{PermissionsExt, symlink},
    };

    #[test]
    fn a_file_appears_whole_behind_its_link_and_for_its_owner_alone() {
        let dir = tempfile::tempdir().unwrap();
        let (link, file) = (dir.path().join("link"), dir.path().join("file"));
        symlink("file", &link).unwrap();
        fs::write(dir.path().join("file.part"), "of a killed command").unwrap();
        let write = |text: &str| {
            let mut destination = Destination::create(&link).unwrap();
            destination.write_all(text.as_bytes()).unwrap();
            destination
        };
        let first = write("good");
        assert!(!file.exists() && Destination::create(&link).is_err());
        first.keep().unwrap();
        drop(write("broken off"));
        assert_eq!(
            write("less").keep_incomplete().unwrap(),
            Some(dir.path().join("file.incomplete"))
        );

        assert!(link.is_symlink());
        assert_eq!(fs::read_to_string(&file).unwrap(), "good");
        assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 3);
    }
}
