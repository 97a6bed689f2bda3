//! Files and directories. A function behaves like its namesake in [`std::fs`].

mod system;

use super::simulator;
use std::{
    fmt::Debug,
    io::{self, Read, Seek, Write},
    path::{Path, PathBuf},
    sync::Arc,
};

/// The calls that a simulated disk implements.
pub trait FileSystem {
    /// See [`open`].
    fn open(&self, path: &Path, mode: Mode) -> io::Result<File>;
    /// See [`kind`].
    fn kind(&self, path: &Path) -> io::Result<Kind>;
    /// See [`read_link`].
    fn read_link(&self, path: &Path) -> io::Result<PathBuf>;
    /// See [`list`].
    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>>;
    /// Creates a directory and its parents, with these permissions.
    fn create_dir_all(&self, dir: &Path, permissions: u32) -> io::Result<()>;
    /// See [`rename`].
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    /// See [`remove_file`].
    fn remove_file(&self, path: &Path) -> io::Result<()>;
    /// See [`remove_dir_all`].
    fn remove_dir_all(&self, dir: &Path) -> io::Result<()>;
    /// See [`sync_dir`].
    fn sync_dir(&self, dir: &Path) -> io::Result<()>;
    /// See [`space`].
    fn space(&self, path: &Path) -> io::Result<(u64, u64)>;
}

/// An open file.
pub type File = Box<dyn OpenFile>;

/// The calls on a [`File`].
pub trait OpenFile:
    Read + Write + Seek + Debug + Send + Sync + std::panic::UnwindSafe + std::panic::RefUnwindSafe
{
    /// Fills the buffer from an offset.
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()>;
    /// Writes all bytes at an offset.
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    /// The length in bytes.
    fn size(&self) -> io::Result<u64>;
    /// Truncates or extends the file.
    fn set_len(&self, length: u64) -> io::Result<()>;
    /// `fsync`.
    fn sync_all(&self) -> io::Result<()>;
    /// `fdatasync`.
    fn sync_data(&self) -> io::Result<()>;
    /// A hint that the page cache need not keep the file's contents.
    fn evict(&self) {}
    /// Takes an exclusive `flock`, or fails with [`io::ErrorKind::WouldBlock`].
    fn try_lock(&self) -> io::Result<()>;
    /// Whether it is a terminal.
    fn is_terminal(&self) -> bool;
}

/// How a file is opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// An existing file, for reading.
    Read,
    /// An existing file, pipe or device, for writing.
    Write,
    /// An existing file, for reading and writing.
    Update,
    /// Like `Update`, but the file is created if necessary.
    Create,
    /// Like `Create`, but the file is emptied.
    Truncate,
    /// A file that must not exist yet, with these permissions.
    CreateNew(u32),
}

/// How [`replace_with`] writes a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replace {
    /// It survives a power cut.
    Synced,
    /// Like `Synced`, with these permissions from the first byte on.
    SyncedWithMode(u32),
    /// It survives the process. After a power cut it may be incomplete.
    Unsynced,
}

/// What a path leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A regular file of this length.
    File(u64),
    /// A directory.
    Directory,
    /// A pipe, socket or device.
    Other,
}

fn current() -> Arc<dyn FileSystem> {
    simulator().map_or_else(|| Arc::new(system::System) as _, |it| it.file_system())
}

/// Opens a file.
pub fn open(path: impl AsRef<Path>, mode: Mode) -> io::Result<File> {
    current().open(path.as_ref(), mode)
}

/// Standard output, without its buffer.
pub fn stdout() -> io::Result<File> {
    let descriptor = std::os::fd::AsFd::as_fd(&io::stdout()).try_clone_to_owned()?;
    Ok(Box::new(std::fs::File::from(descriptor)))
}

/// Reads a whole file.
pub fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    open(path, Mode::Read)?.read_to_end(&mut bytes).map(|_| bytes)
}

/// Reads a whole file as UTF-8.
pub fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    io::read_to_string(open(path, Mode::Read)?)
}

/// Writes a whole file, without syncing it.
pub fn write(path: impl AsRef<Path>, bytes: impl AsRef<[u8]>) -> io::Result<()> {
    open(path, Mode::Truncate)?.write_all(bytes.as_ref())
}

/// Replaces the file `name` in a directory, atomically and durably.
pub fn replace(dir: &Path, name: &str, bytes: &[u8]) -> io::Result<()> {
    let path = dir.join(name);
    replace_with(&path, &path.with_extension("new"), Replace::Synced, |it| it.write_all(bytes))
}

/// Replaces a file atomically with what `write` puts into `temporary`, which must be in the same
/// directory. A failure may leave that file behind.
pub fn replace_with<E: From<io::Error>>(
    path: &Path,
    temporary: &Path,
    how: Replace,
    write: impl FnOnce(&mut File) -> Result<(), E>,
) -> Result<(), E> {
    let mode = match how {
        Replace::Synced | Replace::Unsynced => Mode::Truncate,
        Replace::SyncedWithMode(permissions) => {
            // A leftover file would keep its own permissions.
            let _ = remove_file(temporary);
            Mode::CreateNew(permissions)
        }
    };
    let mut file = open(temporary, mode)?;
    write(&mut file)?;
    if how == Replace::Unsynced {
        return Ok(rename(temporary, path)?);
    }
    file.sync_all()?;
    rename(temporary, path)?;
    Ok(sync_dir(path.parent().unwrap_or(path))?)
}

/// Follows symbolic links.
pub fn kind(path: impl AsRef<Path>) -> io::Result<Kind> {
    current().kind(path.as_ref())
}

/// Fails if that cannot be determined.
pub fn exists(path: impl AsRef<Path>) -> io::Result<bool> {
    match kind(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        found => found.map(|_| true),
    }
}

/// The target of a symbolic link.
pub fn read_link(path: impl AsRef<Path>) -> io::Result<PathBuf> {
    current().read_link(path.as_ref())
}

/// The paths of a directory's entries, in no particular order.
pub fn list(dir: impl AsRef<Path>) -> io::Result<Vec<PathBuf>> {
    current().list(dir.as_ref())
}

/// Creates a directory and its parents.
pub fn create_dir_all(dir: impl AsRef<Path>) -> io::Result<()> {
    current().create_dir_all(dir.as_ref(), 0o777)
}

/// The same, accessible only to this user. An existing directory keeps its permissions.
pub fn create_private_dir(dir: impl AsRef<Path>) -> io::Result<()> {
    current().create_dir_all(dir.as_ref(), 0o700)
}

/// Renames a file, and replaces `to` if that exists.
pub fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    current().rename(from.as_ref(), to.as_ref())
}

/// Deletes a file.
pub fn remove_file(path: impl AsRef<Path>) -> io::Result<()> {
    current().remove_file(path.as_ref())
}

/// Deletes a directory with its contents.
pub fn remove_dir_all(dir: impl AsRef<Path>) -> io::Result<()> {
    current().remove_dir_all(dir.as_ref())
}

/// Makes the names in a directory durable.
pub fn sync_dir(dir: impl AsRef<Path>) -> io::Result<()> {
    current().sync_dir(dir.as_ref())
}

/// The available and the total bytes of the file system that holds a path.
pub fn space(path: impl AsRef<Path>) -> io::Result<(u64, u64)> {
    current().space(path.as_ref())
}
