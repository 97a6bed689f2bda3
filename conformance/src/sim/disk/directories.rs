//! The names on a disk. Changes become durable in order, as in a journaling file system.

use super::{
    Contents, Disk, Names,
    file::{Inode, SimFile},
    lock,
};
use crate::sim::world;
use roadstead_base::env::fs::{File, FileSystem, Kind, Mode};
use std::{
    io::{self, ErrorKind},
    path::{Path, PathBuf},
};

const TOTAL_BYTES: u64 = 1 << 36;

impl Disk {
    fn find(&self, path: &Path) -> io::Result<Option<usize>> {
        lock(&self.contents).names.get(path).copied().ok_or(ErrorKind::NotFound.into())
    }

    fn change<T>(&self, change: impl FnOnce(&mut Names, &mut Vec<Inode>) -> T) -> T {
        self.power.spend();
        let Contents { names, unsynced, inodes, databases, .. } = &mut *lock(&self.contents);
        unsynced.push(names.clone());
        let result = change(names, inodes);
        databases.retain(|path, _| names.contains_key(path));
        result
    }
}

impl FileSystem for Disk {
    fn open(&self, path: &Path, mode: Mode) -> io::Result<File> {
        self.find(path.parent().unwrap_or(path))?;
        let inode = match (self.find(path), mode) {
            (Ok(_), Mode::CreateNew(_)) => return Err(ErrorKind::AlreadyExists.into()),
            (Ok(inode), _) => inode.ok_or(ErrorKind::IsADirectory)?,
            (Err(error), Mode::Read | Mode::Write | Mode::Update) => return Err(error),
            (Err(_), _) => self.change(|names, inodes| {
                names.insert(path.to_owned(), Some(inodes.len()));
                inodes.push(Inode::default());
                inodes.len() - 1
            }),
        };
        let file: File = Box::new(SimFile::new(self.clone(), path, inode));
        if mode == Mode::Truncate {
            file.set_len(0)?;
        }
        Ok(file)
    }

    fn kind(&self, path: &Path) -> io::Result<Kind> {
        let file = |inode: usize| Kind::File(lock(&self.contents).inodes[inode].bytes.len() as u64);
        Ok(self.find(path)?.map_or(Kind::Directory, file))
    }

    fn read_link(&self, _: &Path) -> io::Result<PathBuf> {
        Err(ErrorKind::InvalidInput.into())
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        self.find(dir)?;
        Ok(lock(&self.contents)
            .names
            .keys()
            .filter(|it| it.parent() == Some(dir))
            .cloned()
            .collect())
    }

    fn create_dir_all(&self, dir: &Path, _: u32) -> io::Result<()> {
        self.change(|names, _| names.extend(dir.ancestors().map(|it| (it.to_owned(), None))));
        Ok(())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let inode = self.find(from)?;
        self.change(|names, _| (names.remove(from), names.insert(to.to_owned(), inode)));
        Ok(())
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.find(path)?.ok_or(ErrorKind::IsADirectory)?;
        self.remove_dir_all(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.find(dir)?;
        self.change(|names, _| names.retain(|path, _| !path.starts_with(dir)));
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.find(dir)?;
        self.power.spend_on_sync();
        lock(&self.contents).unsynced.clear();
        Ok(())
    }

    fn space(&self, _: &Path) -> io::Result<(u64, u64)> {
        Ok((world::with(|it| it.free_bytes()), TOTAL_BYTES))
    }
}
