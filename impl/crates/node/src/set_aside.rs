//! Saves the data of a member whose history has diverged from its group's, and restarts it empty.

mod alarms;
mod copies;

pub(crate) use alarms::Alarms;
pub(crate) use copies::Copies;

use crate::{
    clock::millis,
    export::stored_export,
    options::{Data, NodeOptions},
    plan,
    readers::Readers,
    waiting::{Change, Diverged, Waiting},
    workers::{Notice, Workers},
};
use roadstead_applier::GroupKey;
use roadstead_backup::{
    Manifest,
    file::{Record, Writer},
};
use roadstead_env::{
    fs::{self, File, Replace},
    rt::time::Instant,
};
use roadstead_shard::{Millis, Shard};
use roadstead_spec::GroupId;
use roadstead_store::{
    GroupRecord, Registry,
    format::sync_folder,
    space::{Disk, SpaceWatch},
};
use std::{
    error::Error,
    io::{self, BufWriter, Write},
    path::{Path, PathBuf},
};

type Written = Result<(), Box<dyn Error>>;

/// The pause after a failed attempt doubles between these bounds, since each may fill the disk.
const RETRY_MS_MIN: u64 = 1_000;
const RETRY_MS_MAX: u64 = 300_000;
/// The pause while the thread that writes the files is busy.
const BUSY_MS: u64 = 100;

/// Resets diverged members.
pub(crate) struct SetAsideHandler<'a> {
    pub(crate) started: Instant,
    pub(crate) shard: &'a mut Shard,
    pub(crate) registry: &'a mut Registry,
    pub(crate) workers: &'a mut Workers,
    pub(crate) readers: &'a Readers,
    pub(crate) options: &'a NodeOptions,
    pub(crate) space: Option<&'a SpaceWatch>,
    pub(crate) alarms: &'a Alarms,
    pub(crate) copies: &'a Copies,
    pub(crate) waiting: &'a mut Waiting,
}

impl SetAsideHandler<'_> {
    /// Begins the attempts that are due.
    pub(super) fn start_due(&mut self, now: Millis) {
        let due = self.waiting.set_aside.iter_mut().filter(|(_, it)| it.due <= now);
        let due = Vec::from_iter(due.map(|(group, it)| {
            it.due = Millis::NEVER;
            (it.key, *group)
        }));
        due.into_iter().for_each(|(key, group)| self.set_aside(key, group));
    }

    /// The record of this very replica. If it was removed meanwhile, its attempts end.
    fn record(&mut self, key: GroupKey, group: GroupId) -> Option<GroupRecord> {
        let record = self.registry.group(group).filter(|it| it.local == key.local).cloned();
        if record.is_none() && self.waiting.set_aside.get(&group).is_some_and(|it| it.key == key) {
            self.waiting.set_aside.remove(&group);
        }
        record
    }

    fn diverged(&mut self, key: GroupKey, group: GroupId) -> &mut Diverged {
        self.waiting.set_aside.entry(group).or_insert(Diverged::new(key))
    }

    /// The group has stopped, and stays so until its data is in the file.
    pub(super) fn set_aside(&mut self, key: GroupKey, group: GroupId) {
        let Some(record) = self.record(key, group) else { return };
        let Data::Folder(folder) = self.options.data.clone() else {
            return self.begin_without_data(key, group, Ok(None));
        };
        let members = self.shard.reports().status(group).map(|it| it.members).unwrap_or_default();
        let (header, provenance) = self.options.export_header(&record, members);
        let (state, has_database) =
            (self.readers.state_of(&record), self.shard.reports().with_database(group).is_some());
        let reserve = self.space.map(SpaceWatch::reserve).map_or(0, |it| it.bytes());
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
        self.copies.add(group);
        let done = self.readers.internal.clone();
        let is_taken = self.readers.digests.run(move || {
            let written = write().map_err(|error| error.to_string());
            drop(done.send(Notice::SetAside { key, group, written }));
        });
        if !is_taken {
            self.diverged(key, group).due = millis(self.started).plus(BUSY_MS);
        }
    }

    /// The data is in this file; `None` of a node in memory.
    pub(super) fn begin_without_data(
        &mut self,
        key: GroupKey,
        group: GroupId,
        written: Result<Option<PathBuf>, String>,
    ) {
        if self.record(key, group).is_none() {
            return;
        }
        let planned = written.and_then(|file| {
            Ok((file, self.registry.plan_reset(group).map_err(|error| error.to_string())?))
        });
        let (file, change) = match planned {
            Ok(planned) => planned,
            Err(error) => {
                let (now, diverged) = (millis(self.started), self.diverged(key, group));
                diverged.pause_ms = (2 * diverged.pause_ms).clamp(RETRY_MS_MIN, RETRY_MS_MAX);
                diverged.due = now.plus(diverged.pause_ms);
                return tracing::error!(
                    %group, %error, retry_in_ms = diverged.pause_ms,
                    "this replica has diverged from its group, and saving its data to set-aside/ \
                     failed; the replica stays stopped until you fix the error and a retry succeeds"
                );
            }
        };
        self.waiting.set_aside.remove(&group);
        self.alarms.raise(group, file);
        let Some(record) = self.registry.group(group).cloned() else { return };
        self.shard.close(millis(self.started), group);
        self.waiting.opening.insert(group);
        let ticket = self.workers.submit_change(change);
        let group = Box::new(plan::fresh(record, true));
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
    let written = fs::replace_with(path, &part, Replace::Synced, |file| -> Written {
        let mut out = BufWriter::with_capacity(1 << 20, Bounded { file, folder, reserve });
        write(&mut out)?;
        Ok(out.flush()?)
    });
    written.inspect_err(|_| drop(fs::remove_file(&part)))?;
    // The directory itself may be new.
    Ok(folder.parent().map_or(Ok(()), sync_folder)?)
}

/// A file that leaves the disk's reserve to the other groups.
struct Bounded<'a> {
    file: &'a mut File,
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
