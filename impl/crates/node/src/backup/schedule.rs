//! Saves all groups of a node into a folder again and again, and deletes old backups.

use super::retention::{Backup, Position, Retention};
use crate::{
    handle::Handle,
    options::{Data, NodeOptions, StartError},
};
use roadstead_backup::{
    Destination,
    file::{Record, Writer},
};
use roadstead_base::env::{clock::unix_time, fs};
use roadstead_config::BackupSchedule;
use roadstead_rt::{
    time::{Instant, timeout},
    worker::Executor,
};
use roadstead_spec::{GroupId, wire::body::Consistency};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::PoisonError,
    time::{Duration, UNIX_EPOCH},
};

/// Time after the start in which groups find their leaders.
const START_PAUSE: Duration = Duration::from_secs(10);
/// Time from a failure to the next attempt, unless the interval is shorter.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
const GOOD: &str = ".backup";
const INCOMPLETE: &str = ".backup.incomplete";
const PART: &str = ".backup.part";

/// A file, and the time in its name.
type Dated = (Duration, PathBuf);

struct Schedule {
    plan: BackupSchedule,
    /// How the names of this node's files begin. Nodes and clusters may share the folder.
    prefix: String,
    data: Data,
    retention: Retention,
    /// Backups that retention leaves alone, as last logged.
    preserved: usize,
}

/// Makes the folder. What is returned starts the thread, which ends with the node.
///
/// # Errors
/// When the folder cannot be made.
pub fn keep_schedule(
    plan: BackupSchedule,
    options: &NodeOptions,
) -> Result<impl FnOnce(Handle) -> io::Result<()> + use<>, StartError> {
    let made = fs::create_private_dir(&plan.folder);
    let named = |error: io::Error| {
        io::Error::new(error.kind(), format!("{}: {error}", plan.folder.display()))
    };
    made.map_err(|error| StartError::System {
        what: "the folder of [backup]",
        source: named(error),
    })?;
    let prefix = format!("{:08x}-node{}-", options.cluster as u32, options.node);
    let data = options.data.clone();
    Ok(move |node: Handle| {
        node.set_backup_age(Duration::ZERO);
        let run = async move || {
            crate::lower_priority();
            Schedule::new(plan, prefix, data).run(&node).await;
        };
        Executor::new("backups").spawn(run).map(drop)
    })
}

impl Handle {
    /// The age of the schedule's last good backup; without one, the time since the start. `None`
    /// without a schedule.
    #[doc(hidden)]
    pub fn backup_age(&self) -> Option<Duration> {
        let last = *self.backups.last.lock().unwrap_or_else(PoisonError::into_inner);
        last.map(|(at, age)| age + at.elapsed())
    }

    fn set_backup_age(&self, age: Duration) {
        *self.backups.last.lock().unwrap_or_else(PoisonError::into_inner) =
            Some((Instant::now(), age));
    }
}

impl Schedule {
    fn new(plan: BackupSchedule, prefix: String, data: Data) -> Self {
        let retention = match &data {
            Data::Folder(directory) => Retention::load(directory),
            Data::Memory => Retention::default(),
        };
        Self { plan, prefix, data, retention, preserved: 0 }
    }

    /// The age of the newest good backup. A name in the future proves no recent backup.
    fn age(&self, now: Duration) -> Option<Duration> {
        self.files(GOOD).ok()?.iter().filter_map(|(at, _)| now.checked_sub(*at)).min()
    }

    async fn run(mut self, node: &Handle) {
        let interval = self.plan.interval;
        let age = self.age(unix_time()).inspect(|age| node.set_backup_age(*age));
        let due = age.map(|age| interval.saturating_sub(age));
        let mut pause = due.unwrap_or_default().max(START_PAUSE.min(interval));
        while timeout(pause, node.commands.closed()).await.is_err() {
            let begun = Instant::now();
            pause = match self.save(node, unix_time()).await {
                Ok(file) => {
                    tracing::info!(file = %file.display(), "a backup is made");
                    node.set_backup_age(begun.elapsed());
                    interval.saturating_sub(begun.elapsed()).max(Duration::from_secs(1))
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

    /// A name without its suffix. A clock that was set back repeats times, whose files must stay.
    fn unused_name(&self, mut now: Duration) -> String {
        loop {
            let time = humantime::format_rfc3339_seconds(UNIX_EPOCH + now).to_string();
            let name = format!("{}{}", self.prefix, time.replace([':', '-'], ""));
            let exists =
                |suffix| fs::kind(self.plan.folder.join(format!("{name}{suffix}"))).is_ok();
            if !exists(GOOD) && !exists(INCOMPLETE) {
                return name;
            }
            now += Duration::from_secs(1);
        }
    }

    async fn save(&mut self, node: &Handle, now: Duration) -> io::Result<PathBuf> {
        let name = self.unused_name(now);
        let file = self.plan.folder.join(format!("{name}{GOOD}"));
        let mut writer = Writer::new(Destination::create(&file)?)?;
        let (mut saved, mut gaps, mut is_used) = (BTreeMap::new(), Vec::new(), false);
        for group in node.groups().await.iter().filter_map(|it| GroupId::new(it.id)) {
            match node.save(group, Consistency::Linearizable).await {
                Ok(saving) => {
                    is_used |= saving.is_used;
                    let position = saving.position();
                    if saving.write_to(&mut writer)? {
                        saved.insert(group.get(), position);
                    } else {
                        gaps.push(format!("group {group} cannot be read"));
                    }
                }
                Err(error) => {
                    writer.record(&Record::Gap(error.to_string()))?;
                    gaps.push(error.to_string());
                }
            }
        }
        let destination = writer.finish()?;
        // After a disaster, the newest backup should be the one to restore.
        if !is_used && gaps.is_empty() && !self.files(GOOD)?.is_empty() {
            return Err(io::Error::other("all groups are empty, so the earlier backups stay"));
        }
        if let Some(first) = gaps.first() {
            destination.keep_incomplete()?;
            self.prune(Backup { name: name + INCOMPLETE, is_complete: false }, &saved)?;
            return Err(io::Error::other(format!(
                "{} of the groups are missing; {first}",
                gaps.len()
            )));
        }
        destination.keep()?;
        self.prune(Backup { name: name + GOOD, is_complete: true }, &saved)?;
        Ok(file)
    }

    /// Deletes what a new backup has made obsolete.
    fn prune(&mut self, new: Backup, groups: &BTreeMap<i32, Position>) -> io::Result<()> {
        let folder = &self.plan.folder;
        let exists =
            |name: &str| *name != new.name && fs::exists(folder.join(name)).unwrap_or(true);
        self.retention.retain(exists);
        self.retention.add(new, groups);
        if let Data::Folder(directory) = &self.data
            && let Err(error) = self.retention.store(directory)
        {
            tracing::warn!(%error, "cannot store the list of backups; a restart leaves old ones");
        }
        let all = self.files(GOOD)?.len() + self.files(INCOMPLETE)?.len();
        let preserved = all.saturating_sub(self.retention.len());
        if std::mem::replace(&mut self.preserved, preserved) < preserved {
            tracing::warn!(
                folder = %folder.display(),
                files = preserved,
                "some backups may hold data that this node no longer has, so `keep` does not apply \
                 to them; delete them when you no longer need them"
            );
        }
        self.retention.expired(self.plan.keep).for_each(|name| remove(&folder.join(name)));
        self.files(PART)?.iter().for_each(|(_, interrupted)| remove(interrupted));
        Ok(())
    }

    /// The files with this node's prefix and this suffix, sorted by name.
    fn files(&self, suffix: &str) -> io::Result<Vec<Dated>> {
        let mut files = Vec::new();
        for path in fs::list(&self.plan.folder)? {
            let name = path.file_name().and_then(|it| it.to_str()).unwrap_or_default();
            let time = name.strip_prefix(&self.prefix).and_then(|it| it.strip_suffix(suffix));
            files.extend(time.and_then(time_of).map(|time| (time, path)));
        }
        files.sort();
        Ok(files)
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

fn remove(file: &Path) {
    if let Err(error) = fs::remove_file(file) {
        tracing::warn!(file = %file.display(), %error, "an old backup cannot be deleted");
    }
}

#[cfg(test)]
mod tests;
