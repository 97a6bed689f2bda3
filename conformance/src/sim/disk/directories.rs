//! The calls that take a path.

use super::{Contents, Disk, Operation, file::SimFile, lock, names::Edit};
use crate::sim::world;
use roadstead_env::fs::{File, FileSystem, Kind, Mode};
use std::{
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

const TOTAL_BYTES: u64 = 1 << 36;

impl Disk {
    fn find(&self, path: &Path) -> io::Result<Option<usize>> {
        lock(&self.contents).names.current.get(path).copied().ok_or(ErrorKind::NotFound.into())
    }

    fn edit(&self, operation: Operation<'_>, edit: Edit) -> io::Result<()> {
        self.perform(operation, || {
            let Contents { names, databases, .. } = &mut *lock(&self.contents);
            names.edit(edit);
            databases.retain(|path, _| names.current.contains_key(path));
        })
    }

    fn create_file(&self, path: &Path) -> io::Result<usize> {
        let mut contents = lock(&self.contents);
        let inode = contents.inodes.keys().next_back().map_or(0, |last| last + 1);
        contents.inodes.entry(inode).or_default();
        drop(contents);
        self.edit(Operation::Create, Edit::Create(path.into(), Some(inode))).map(|()| inode)
    }
}

impl FileSystem for Disk {
    fn open(&self, path: &Path, mode: Mode) -> io::Result<File> {
        self.find(path.parent().unwrap_or(path))?;
        let inode = match (self.find(path), mode) {
            (Ok(_), Mode::CreateNew(_)) => return Err(ErrorKind::AlreadyExists.into()),
            (Ok(inode), _) => inode.ok_or(ErrorKind::IsADirectory)?,
            (Err(error), Mode::Read | Mode::Write | Mode::Update) => return Err(error),
            (Err(_), _) => self.create_file(path)?,
        };
        let file: File = Box::new(SimFile::new(self.clone(), path, inode));
        if mode == Mode::Truncate {
            file.set_len(0)?;
        }
        Ok(file)
    }

    fn kind(&self, path: &Path) -> io::Result<Kind> {
        let file =
            |inode: usize| Kind::File(lock(&self.contents).inodes[&inode].cached.len() as u64);
        Ok(self.find(path)?.map_or(Kind::Directory, file))
    }

    fn read_link(&self, _: &Path) -> io::Result<PathBuf> {
        Err(ErrorKind::InvalidInput.into())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        self.find(dir)?;
        Ok(lock(&self.contents)
            .names
            .current
            .keys()
            .filter(|it| it.parent() == Some(dir))
            .cloned()
            .collect())
    }

    fn create_dir_all(&self, dir: &Path, _: u32) -> io::Result<()> {
        self.edit(Operation::Create, Edit::Create(dir.into(), None))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let inode = self.find(from)?;
        self.edit(Operation::Rename(from), Edit::Rename(from.into(), to.into(), inode))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.find(path)?.ok_or(ErrorKind::IsADirectory)?;
        self.remove_dir_all(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.find(dir)?;
        self.edit(Operation::Remove, Edit::Remove(dir.into()))
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.find(dir)?;
        self.perform(Operation::Sync, || lock(&self.contents).names.sync(dir))
    }

    fn space(&self, _: &Path) -> io::Result<(u64, u64)> {
        Ok((world::with(|it| it.free_bytes()), TOTAL_BYTES))
    }
}
