//! The names on a disk, and which changes to them survive a power cut.
//!
//! In the log's directory, any subset of the changes since its last sync survives, which is all that
//! POSIX promises. Other changes become durable in order, as in a journaling file system.

use super::LOG;
use rand::{RngExt, rngs::StdRng};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The inode of each file, and `None` for a directory.
type Tree = BTreeMap<PathBuf, Option<usize>>;

#[derive(Clone, Debug, Default)]
pub(super) struct Names {
    pub(super) current: Tree,
    durable: Tree,
    /// The changes that `durable` lacks, and whether each has been synced.
    pending: Vec<(Edit, bool)>,
}

/// An atomic change.
#[derive(Clone, Debug)]
pub(super) enum Edit {
    /// Also creates the parents.
    Create(PathBuf, Option<usize>),
    Rename(PathBuf, PathBuf, Option<usize>),
    /// Also removes a directory's contents.
    Remove(PathBuf),
}

impl Edit {
    fn apply(&self, tree: &mut Tree) {
        match self {
            Self::Create(path, inode) => {
                tree.extend(path.ancestors().skip(1).map(|it| (it.to_owned(), None)));
                tree.insert(path.clone(), *inode);
            }
            Self::Rename(from, to, inode) => {
                tree.remove(from);
                tree.insert(to.clone(), *inode);
            }
            Self::Remove(path) => tree.retain(|it, _| !it.starts_with(path)),
        }
    }

    fn path(&self) -> &Path {
        let (Self::Create(path, _) | Self::Rename(path, ..) | Self::Remove(path)) = self;
        path
    }

    fn is_in_log(&self) -> bool {
        self.path().parent() == Some(Path::new(LOG))
    }
}

impl Names {
    pub(super) fn edit(&mut self, edit: Edit) {
        edit.apply(&mut self.current);
        self.pending.push((edit, false));
    }

    pub(super) fn sync(&mut self, dir: &Path) {
        for (edit, is_synced) in &mut self.pending {
            *is_synced |= dir == Path::new(LOG) || !edit.is_in_log();
        }
        let synced = self.pending.iter().take_while(|(_, is_synced)| *is_synced).count();
        self.pending.drain(..synced).for_each(|(edit, _)| edit.apply(&mut self.durable));
    }

    pub(super) fn lose_power(&mut self, rng: &mut StdRng) {
        let ordered = rng.random_range(0..=self.pending.len());
        for (number, (edit, is_synced)) in self.pending.drain(..).enumerate() {
            let survives = match edit.is_in_log() {
                true => self.durable.contains_key(Path::new(LOG)) && rng.random(),
                false => number < ordered,
            };
            if is_synced || survives {
                edit.apply(&mut self.durable);
            }
        }
        self.current.clone_from(&self.durable);
    }

    /// Removes a directory as if it had never existed.
    pub(super) fn forget(&mut self, dir: &Path) {
        self.pending.retain(|(edit, _)| !edit.path().starts_with(dir));
        let remove = Edit::Remove(dir.into());
        remove.apply(&mut self.current);
        remove.apply(&mut self.durable);
    }

    /// The inodes that have a name, or may have one after a power cut.
    pub(super) fn inodes(&self) -> impl Iterator<Item = usize> {
        let pending = self.pending.iter().filter_map(|(edit, _)| match edit {
            Edit::Create(_, inode) | Edit::Rename(.., inode) => *inode,
            Edit::Remove(_) => None,
        });
        self.durable.values().flatten().copied().chain(pending)
    }
}
