//! Saves the data of a member whose history has diverged from its group's, and restarts it empty.

mod alarms;

pub(crate) use alarms::Alarms;

use super::{
    backup::stored_export,
    data_dir::DataDir,
    event_loop::Internal,
    open::{self, millis},
    options::{Data, NodeOptions},
    readers::Readers,
    waiting::{Change, Waiting},
    workers::Workers,
};
use roadstead_applier::GroupKey;
use roadstead_backup::{
    Manifest,
    file::{Record, Writer},
};
use roadstead_base::env::fs::{self, File, Mode};
use roadstead_rt::time::Instant;
use roadstead_shard::Shard;
use roadstead_spec::GroupId;
use roadstead_store as store;
use roadstead_store::{
    GroupRecord, Registry,
    space::{Disk, SpaceWatch},
};
use std::{
    error::Error,
    io::{self, BufWriter, Write},
    path::{Path, PathBuf},
};

type Written = Result<(), Box<dyn Error>>;

/// Resets diverged members.
pub(crate) struct SetAsideHandler<'a> {
    pub(crate) started: Instant,
    pub(crate) shard: &'a mut Shard,
    pub(crate) registry: &'a mut Registry,
    pub(crate) workers: &'a mut Workers,
    pub(crate) readers: &'a Readers,
    pub(crate) options: &'a NodeOptions,
    pub(crate) data_dir: &'a DataDir,
    pub(crate) waiting: &'a mut Waiting,
}

impl SetAsideHandler<'_> {
    /// The group has stopped, and stays so until its data is in the file.
    pub(super) fn set_aside(&mut self, key: GroupKey, group: GroupId) {
        let Some(record) = self.registry.group(group).cloned() else { return };
        let Data::Folder(folder) = self.options.data.clone() else {
            return self.begin_without_data(key, group, Ok(None));
        };
        let members = self.shard.status(group).map(|it| it.members).unwrap_or_default();
        let (header, provenance) = self.options.export_header(&record, members);
        let (state, has_database) =
            (self.readers.state_of(&record), self.shard.with_database(group).is_some());
        let reserve =
            self.data_dir.space.as_ref().map(SpaceWatch::reserve).map_or(0, |it| it.bytes());
        let path = folder.join(DIRECTORY).join(file_name(&record));
        let write = move || -> Result<PathBuf, Box<dyn Error>> {
            let (export, is_closed) = stored_export(header, &record, state()?)?;
            write_file(&path, reserve, |out| {
                let mut writer = Writer::new(out)?;
                if has_database {
                    let gap = format!(
                        "the data of group {group} is not in this file, but remains in the state \
                         machine's own database"
                    );
                    writer.record(&Record::Gap(gap))?;
                } else {
                    writer.group(export.with_provenance(Some(provenance)))??;
                }
                if is_closed {
                    writer.record(&Record::Gap(format!("group {group} was being restored")))?;
                }
                Ok(writer.finish_with(&Manifest::of_selection()).map(drop)?)
            })?;
            Ok(path)
        };
        let done = self.readers.internal.clone();
        let is_taken = self.readers.digests.run(move || {
            let written = write().map_err(|error| error.to_string());
            drop(done.send(Internal::SetAside { key, group, written }));
        });
        if !is_taken {
            self.waiting.set_aside.push((key, group));
        }
    }

    /// The data is in this file; `None` of a node in memory.
    pub(super) fn begin_without_data(
        &mut self,
        key: GroupKey,
        group: GroupId,
        written: Result<Option<PathBuf>, String>,
    ) {
        let is_same = |it: &GroupRecord| it.local == key.local;
        if !self.registry.group(group).is_some_and(is_same) {
            return; // removed meanwhile
        }
        let planned = written.and_then(|file| {
            Ok((file, self.registry.plan_reset(group).map_err(|error| error.to_string())?))
        });
        let (file, change) = match planned {
            Ok(planned) => planned,
            Err(error) => {
                return tracing::error!(
                    %group, %error,
                    "this replica has diverged from its group, and saving its data to set-aside/ \
                     failed, so the replica remains stopped; fix the error, and restart the node"
                );
            }
        };
        self.data_dir.set_aside.raise(group, file);
        let Some(record) = self.registry.group(group).cloned() else { return };
        self.shard.close(millis(self.started), group);
        self.waiting.opening.insert(group);
        let ticket = self.workers.submit_change(change);
        let group = Box::new(open::fresh(record, true));
        self.waiting.changes.insert(ticket, Change::Reset { old: key, group });
    }
}

const DIRECTORY: &str = "set-aside";

/// The local number is never used again, so no file is replaced by another history.
fn file_name(record: &GroupRecord) -> String {
    format!("group-{}.{}.backup", record.group, record.local)
}

/// The file is durable before it has its name.
fn write_file(path: &Path, reserve: u64, write: impl FnOnce(&mut dyn Write) -> Written) -> Written {
    let (folder, part) = (path.parent().unwrap_or(path), path.with_extension("part"));
    fs::create_dir_all(folder)?;
    let whole = || -> Written {
        let file = Bounded { file: fs::open(&part, Mode::Truncate)?, folder, reserve };
        let mut out = BufWriter::with_capacity(1 << 20, file);
        write(&mut out)?;
        out.flush()?;
        Ok(out.get_ref().file.sync_all()?)
    };
    whole().inspect_err(|_| drop(fs::remove_file(&part)))?;
    fs::rename(&part, path)?;
    folder.ancestors().take(2).try_for_each(store::format::sync_folder)?;
    Ok(())
}

/// A file that leaves the disk's reserve to the other groups.
struct Bounded<'a> {
    file: File,
    folder: &'a Path,
    reserve: u64,
}

impl Write for Bounded<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if Disk::of(self.folder)?.free < self.reserve + bytes.len() as u64 {
            return Err(io::ErrorKind::StorageFull.into());
        }
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

#[cfg(test)]
mod tests;
