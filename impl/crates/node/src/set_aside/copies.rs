//! Tracks which groups have files in `set-aside/`, and deletes those of purged tenants.

use super::{Alarms, DIRECTORY};
use crate::{options::Data, workers::threads::Background};
use parking_lot::{Mutex, MutexGuard};
use roadstead_env::fs;
use roadstead_spec::GroupId;
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
};

#[derive(Clone)]
pub(crate) struct Copies {
    /// None for a node in memory.
    directories: Vec<PathBuf>,
    /// The groups that may have a file, and whether its deletion is queued.
    groups: Arc<Mutex<BTreeMap<GroupId, bool>>>,
    alarms: Alarms,
}

impl Copies {
    pub(crate) fn load(data: &Data, alarms: Alarms) -> io::Result<Self> {
        let directories = match data {
            // In the order in which a file moves, so that a deletion cannot miss it.
            Data::Folder(it) => vec![it.join(DIRECTORY), it.join(DIRECTORY).join("cleared")],
            Data::Memory => Vec::new(),
        };
        let mut groups = BTreeMap::new();
        for directory in &directories {
            groups.extend(files(directory)?.into_iter().map(|(group, _)| (group, false)));
        }
        Ok(Self { directories, groups: Arc::new(Mutex::new(groups)), alarms })
    }

    /// A file of this group is about to be written.
    pub(super) fn add(&self, group: GroupId) {
        self.lock().entry(group).or_default();
    }

    pub(crate) fn groups(&self) -> Vec<GroupId> {
        self.lock().keys().copied().collect()
    }

    /// Deletes a group's files on the thread that writes them, and so after any write in progress.
    /// The group stays listed until that has succeeded.
    pub(crate) fn delete(&self, group: GroupId, writer: &Background) {
        if self.lock().insert(group, true) == Some(true) {
            return;
        }
        let copies = self.clone();
        let is_queued = writer.run(move || {
            if let Err(error) = copies.delete_now(group) {
                tracing::warn!(
                    %group,
                    %error,
                    "failed to delete a purged tenant's files in set-aside/; will retry"
                );
                copies.lock().insert(group, false);
            }
        });
        if !is_queued {
            self.lock().insert(group, false);
        }
    }

    fn delete_now(&self, group: GroupId) -> io::Result<()> {
        for directory in &self.directories {
            for (_, file) in files(directory)?.into_iter().filter(|it| it.0 == group) {
                fs::remove_file(file)?;
                fs::sync_dir(directory)?;
            }
        }
        self.alarms.forget(group);
        self.lock().remove(&group);
        Ok(())
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<GroupId, bool>> {
        self.groups.lock()
    }
}

/// The files that are named after a group, including incomplete ones.
pub(super) fn files(directory: &Path) -> io::Result<Vec<(GroupId, PathBuf)>> {
    match fs::list(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        listed => Ok(listed?.into_iter().filter_map(|it| Some((group_of(&it)?, it))).collect()),
    }
}

/// The inverse of [`super::file_name`].
fn group_of(file: &Path) -> Option<GroupId> {
    let name = file.file_name()?.to_str()?.strip_prefix("group-")?;
    GroupId::new(name.split_once('.')?.0.parse().ok()?)
}
