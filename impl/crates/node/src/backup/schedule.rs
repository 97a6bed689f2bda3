//! Saves all groups of a node into a folder again and again, and deletes old backups.

use super::since_1970;
use crate::{
    handle::Handle,
    options::{NodeOptions, StartError},
};
use roadstead_backup::{
    Destination,
    file::{Record, Writer},
};
use roadstead_config::BackupSchedule;
use roadstead_spec::{GroupId, wire::body::Consistency};
use std::{
    fs, io,
    os::unix::fs::DirBuilderExt,
    path::{Path, PathBuf},
    sync::PoisonError,
    time::{Duration, UNIX_EPOCH},
};
use tokio::time::timeout;

/// Time after the start in which groups find their leaders.
const START_PAUSE: Duration = Duration::from_secs(10);
/// Time from a failure to the next attempt, unless the interval is shorter.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
const GOOD: &str = ".backup";

/// A file, and when it was begun.
type Dated = (Duration, PathBuf);

struct Schedule {
    plan: BackupSchedule,
    /// How the names of this node's files begin. Nodes and clusters may share the folder.
    prefix: String,
}

/// Makes the folder. What is returned starts the thread, which ends with the node.
///
/// # Errors
/// When the folder cannot be made.
pub fn keep_schedule(
    plan: BackupSchedule,
    options: &NodeOptions,
) -> Result<impl FnOnce(Handle) -> io::Result<()> + use<>, StartError> {
    let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(&plan.folder);
    let named = |error: io::Error| {
        io::Error::new(error.kind(), format!("{}: {error}", plan.folder.display()))
    };
    made.map_err(|error| StartError::System {
        what: "the folder of [backup]",
        source: named(error),
    })?;
    let schedule =
        Schedule { plan, prefix: format!("{:08x}-node{}-", options.cluster as u32, options.node) };
    Ok(move |node: Handle| {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build()?;
        node.set_last_backup(since_1970());
        let span = tracing::Span::current();
        let run = move || {
            crate::lower_priority();
            span.in_scope(|| runtime.block_on(schedule.run(&node)))
        };
        std::thread::Builder::new().name("backups".to_owned()).spawn(run).map(drop)
    })
}

impl Handle {
    /// The age of the schedule's last good backup; without one, the time since the start. `None`
    /// without a schedule.
    #[doc(hidden)]
    pub fn backup_age(&self) -> Option<Duration> {
        let last = *self.backups.last.lock().unwrap_or_else(PoisonError::into_inner);
        last.map(|at| since_1970().saturating_sub(at))
    }

    fn set_last_backup(&self, at: Duration) {
        *self.backups.last.lock().unwrap_or_else(PoisonError::into_inner) = Some(at);
    }
}

impl Schedule {
    async fn run(&self, node: &Handle) {
        let interval = self.plan.interval;
        let newest = self.files().ok().and_then(|(good, _)| Some(good.last()?.0));
        newest.inspect(|at| node.set_last_backup(*at));
        let due = newest.map(|at| interval.saturating_sub(since_1970().saturating_sub(at)));
        let mut pause = due.unwrap_or_default().max(START_PAUSE.min(interval));
        while timeout(pause, node.commands.closed()).await.is_err() {
            let begun = since_1970();
            pause = match self.save(node, begun).await {
                Ok(file) => {
                    tracing::info!(file = %file.display(), "a backup is made");
                    node.set_last_backup(begun);
                    interval
                        .saturating_sub(since_1970().saturating_sub(begun))
                        .max(Duration::from_secs(1))
                }
                Err(_) if node.commands.is_closed() => return,
                Err(error) => {
                    let folder = self.plan.folder.display();
                    tracing::error!(%folder, %error, "no good backup is made; trying again");
                    RETRY_PAUSE.min(interval)
                }
            };
        }
    }

    async fn save(&self, node: &Handle, now: Duration) -> io::Result<PathBuf> {
        let time =
            humantime::format_rfc3339_seconds(UNIX_EPOCH + now).to_string().replace([':', '-'], "");
        let file = self.plan.folder.join(format!("{}{time}{GOOD}", self.prefix));
        let mut writer = Writer::new(Destination::create(&file)?)?;
        let (mut gaps, mut is_used) = (Vec::new(), false);
        for group in node.groups().await.iter().filter_map(|it| GroupId::new(it.id)) {
            match node.save(group, Consistency::Linearizable).await {
                Ok(saving) => {
                    is_used |= saving.is_used;
                    if !saving.write_to(&mut writer)? {
                        gaps.push(format!("group {group} cannot be read"));
                    }
                }
                Err(error) => {
                    writer.record(&Record::Gap(error.to_string()))?;
                    gaps.push(error.to_string());
                }
            }
        }
        let (destination, (good, others)) = (writer.finish()?, self.files()?);
        // After a disaster, empty groups must not push out the backups that they wait for.
        if !is_used && gaps.is_empty() && !good.is_empty() {
            return Err(io::Error::other("all groups are empty, so the earlier backups stay"));
        }
        if let Some(first) = gaps.first() {
            destination.keep_incomplete()?;
            remove(&others, &file);
            return Err(io::Error::other(format!(
                "{} of the groups are missing; {first}",
                gaps.len()
            )));
        }
        destination.keep()?;
        let too_many = (good.len() + 1).saturating_sub(self.plan.keep.get());
        remove(good.iter().map(|(_, file)| file).take(too_many).chain(&others), &file);
        Ok(file)
    }

    /// This node's good backups with their times, oldest first; and those that are not whole.
    fn files(&self) -> io::Result<(Vec<Dated>, Vec<PathBuf>)> {
        let (mut good, mut others) = (Vec::new(), Vec::new());
        for entry in fs::read_dir(&self.plan.folder)? {
            let entry = entry?;
            let name = entry.file_name().into_string().unwrap_or_default();
            let Some((time, suffix)) =
                name.strip_prefix(&self.prefix).and_then(|it| it.split_once(GOOD))
            else {
                continue;
            };
            match (time_of(time), suffix) {
                (Some(time), "") => good.push((time, entry.path())),
                (Some(_), ".part" | ".incomplete") => others.push(entry.path()),
                _ => {}
            }
        }
        good.sort();
        Ok((good, others))
    }
}

/// Reads `20260131T235900Z`. The name counts, since a copy of a file has another time.
fn time_of(name: &str) -> Option<Duration> {
    let part = |range| name.get(range);
    let (date, time) = (
        [part(0..4)?, part(4..6)?, part(6..8)?],
        [part(8..11)?, part(11..13)?, part(13..name.len())?],
    );
    humantime::parse_rfc3339(&(date.join("-") + &time.join(":")))
        .ok()?
        .duration_since(UNIX_EPOCH)
        .ok()
}

/// Deletes files but those of the backup that was just made.
fn remove<'a>(files: impl IntoIterator<Item = &'a PathBuf>, made: &Path) {
    for file in files.into_iter().filter(|file| *file != made && file.with_extension("") != made) {
        if let Err(error) = fs::remove_file(file) {
            tracing::warn!(file = %file.display(), %error, "an old backup cannot be deleted");
        }
    }
}

#[cfg(test)]
mod tests;
