//! A directory that one command at a time changes, by whole and durable files.

use crate::failure::Failure;
use roadstead_env::fs::{Replace, replace_with};
use std::{
    fs::{self, File, TryLockError},
    io::{self, Write},
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
};

/// The mode of a file with a private key.
pub(super) const SECRET: u32 = 0o600;
/// The mode of other files.
pub(super) const READABLE: u32 = 0o644;

const PARTIAL: &str = ".roadstead.part";

pub(super) struct Directory {
    path: PathBuf,
    _lock: File,
    is_new: bool,
}

impl Directory {
    /// Creates it if necessary, and locks it.
    pub(super) fn open(path: &Path) -> Result<Self, Failure> {
        let is_new = !path.exists();
        if !is_new && !path.is_dir() {
            return Err(Failure::Usage(format!("{} is not a directory", path.display())));
        }
        let created = fs::DirBuilder::new().recursive(true).mode(0o700).create(path);
        let handle = created.and_then(|()| File::open(path));
        let handle = handle.map_err(|error| Failure::of_file(path, &error))?;
        // Other errors come from file systems that cannot lock a directory, such as NFS.
        if let Err(TryLockError::WouldBlock) = handle.try_lock() {
            let error = format!("another command is writing to {}", path.display());
            return Err(Failure::unavailable(error, "retry when it has finished"));
        }
        Ok(Self { path: path.to_owned(), _lock: handle, is_new })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// A dangling link counts, so that it is not replaced.
    pub(super) fn has(&self, name: &str) -> bool {
        self.file(name).symlink_metadata().is_ok()
    }

    pub(super) fn read(&self, name: &str) -> Result<Vec<u8>, Failure> {
        fs::read(self.file(name)).map_err(|error| Failure::of_file(&self.file(name), &error))
    }

    /// Creates or replaces a file atomically.
    pub(super) fn write(&self, name: &str, content: &[u8], mode: u32) -> Result<(), Failure> {
        let (target, how) = (self.file(name), Replace::SyncedWithMode(mode));
        replace_with(&target, &self.file(PARTIAL), how, |it| it.write_all(content))
            .map_err(|error| Failure::of_file(&target, &error))
    }

    pub(super) fn remove(&self, name: &str) -> Result<(), Failure> {
        match fs::remove_file(self.file(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result.map_err(|error| Failure::of_file(&self.file(name), &error)),
        }
    }
}

impl Drop for Directory {
    /// A command that has written nothing leaves no directory behind.
    fn drop(&mut self) {
        if self.is_new {
            let _ = fs::remove_dir(&self.path); // fails unless it is empty
        }
    }
}
