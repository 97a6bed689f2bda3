//! Saves a node's groups periodically, or with a catalog the whole cluster, and deletes old backups.

use super::{
    census,
    duty::{Duty, Peers},
    lock,
    retention::{Backup, Position, Retention},
};
use crate::{
    Internal,
    handle::Handle,
    options::{Data, NodeOptions, StartError},
};
use roadstead_backup::{Destination, Location, file::Writer};
use roadstead_base::env::clock::unix_time;
use roadstead_config::BackupSchedule;
use roadstead_rt::{
    time::{Instant, timeout},
    worker::Executor,
};
use roadstead_spec::{GroupId, NodeId, wire::body::Consistency};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    path::PathBuf,
    time::{Duration, UNIX_EPOCH},
};

/// Time after the start in which groups find their leaders.
const START_PAUSE: Duration = Duration::from_secs(10);
/// Time from a failure to the next attempt, unless the interval is shorter.
const RETRY_PAUSE: Duration = Duration::from_secs(60);
const GOOD: &str = ".backup";
const INCOMPLETE: &str = ".backup.incomplete";
const PART: &str = ".backup.part";

/// The files in the directory. An object store is listed once, not asked about each file.
type Names = BTreeSet<String>;

struct Schedule {
    plan: BackupSchedule,
    directory: Location,
    /// How the names of this node's files begin. Nodes and clusters may share the folder.
    prefix: String,
    data: Data,
    retention: Retention,
    /// Backups that retention leaves alone, as last logged.
    preserved: usize,
    /// The last attempt reached the catalog and the directory, so no other node would do better.
    is_fit: bool,
}

/// Makes the folder. What is returned starts the thread, which ends with the node.
///
/// # Errors
/// When the folder cannot be made.
pub fn keep_schedule(
    plan: BackupSchedule,
    options: &NodeOptions,
) -> Result<impl FnOnce(Handle) -> io::Result<()> + use<>, StartError> {
    let made = directory(&plan).create_dir();
    let named = |error: io::Error| {
        io::Error::new(error.kind(), format!("{}: {error}", plan.folder.display()))
    };
    made.map_err(|error| StartError::System {
        what: "create the [backup] directory",
        source: named(error),
    })?;
    let prefix = format!("{:08x}-node{}-", options.cluster as u32, options.node);
    let (id, data) = (options.node, options.data.clone());
    Ok(move |node: Handle| {
        node.set_backup_age(Duration::ZERO);
        // The first listing may hang like a save.
        let (interval, saving_since) = (plan.interval, Some(Instant::now()));
        *lock(&node.backups.duty) = Some(Duty { interval, saving_since, ..Duty::default() });
        let run = async move || {
            crate::lower_priority();
            Schedule::new(plan, prefix, data).run(&node, id).await;
        };
        Executor::new("backups").spawn(run).map(drop)
    })
}

fn directory(plan: &BackupSchedule) -> Location {
    Location::from(&plan.folder).with_s3(&plan.s3)
}

impl Handle {
    fn set_backup_age(&self, age: Duration) {
        *lock(&self.backups.last) = Some((Instant::now(), age));
    }

    fn update_duty(&self, update: impl FnOnce(&mut Duty)) {
        update(lock(&self.backups.duty).get_or_insert_default());
    }

    fn note_own_backup(&self, age: Duration) {
        self.set_backup_age(age);
        self.update_duty(|it| it.saved = Some((Instant::now(), age)));
    }
}

impl Internal<'_> {
    /// The age of the schedule's last good backup; without one, the time since the start. `None`
    /// without a schedule.
    pub fn backup_age(self) -> Option<Duration> {
        lock(&self.0.backups.last).map(|(at, age)| age + at.elapsed())
    }
}

impl Schedule {
    fn new(plan: BackupSchedule, prefix: String, data: Data) -> Self {
        let retention = match &data {
            Data::Folder(directory) => Retention::load(directory),
            Data::Memory => Retention::default(),
        };
        let directory = directory(&plan);
        Self { plan, directory, prefix, data, retention, preserved: 0, is_fit: true }
    }

    /// The age of the newest good backup. A name in the future proves no recent backup.
    fn age(&self, now: Duration) -> Option<Duration> {
        self.files(&self.names().ok()?, GOOD)
            .iter()
            .filter_map(|(at, _)| now.checked_sub(*at))
            .min()
    }

    async fn run(mut self, node: &Handle, id: NodeId) {
        let interval = self.plan.interval;
        let age = self.age(unix_time()).inspect(|age| node.note_own_backup(*age));
        node.update_duty(|it| it.saving_since = None);
        let due = age.map(|age| interval.saturating_sub(age));
        let mut pause = due.unwrap_or_default().max(START_PAUSE.min(interval));
        while timeout(pause, node.commands.closed()).await.is_err() {
            if node.has_catalog() {
                let peers = Peers::survey(node).await;
                if let Some((theirs, own)) = peers.age().zip(node.internal().backup_age()) {
                    node.set_backup_age(theirs.min(own));
                }
                if let Some(delay) = peers.delay(id, interval) {
                    pause = delay;
                    continue;
                }
            }
            let begun = Instant::now();
            node.update_duty(|it| it.saving_since = Some(begun));
            // A node that has yet to fetch the catalog saves only its own groups.
            let is_partial = node.has_catalog() && node.internal().with_catalog(|_| ()).is_none();
            let saved = self.save(node, unix_time()).await;
            let has_failed = is_partial || (saved.is_err() && !self.is_fit);
            node.update_duty(|it| (it.saving_since, it.has_failed) = (None, has_failed));
            pause = match saved {
                Ok(file) => {
                    tracing::info!(file = %file.display(), "scheduled backup completed");
                    if !is_partial {
                        node.note_own_backup(begun.elapsed());
                    }
                    interval.saturating_sub(begun.elapsed()).max(Duration::from_secs(1))
                }
                Err(_) if node.commands.is_closed() => return,
                Err(error) => {
                    let folder = self.plan.folder.display();
                    tracing::error!(%folder, %error, "scheduled backup failed or is incomplete; will retry");
                    RETRY_PAUSE.min(interval)
                }
            };
        }
    }

    /// A name without its suffix. A clock that was set back repeats times, whose files must stay.
    fn unused_name(&self, names: &Names, mut now: Duration) -> String {
        loop {
            let time = humantime::format_rfc3339_seconds(UNIX_EPOCH + now).to_string();
            let name = format!("{}{}", self.prefix, time.replace([':', '-'], ""));
            let exists = |suffix| names.contains(&format!("{name}{suffix}"));
            if !exists(GOOD) && !exists(INCOMPLETE) {
                return name;
            }
            now += Duration::from_secs(1);
        }
    }

    async fn save(&mut self, node: &Handle, now: Duration) -> io::Result<PathBuf> {
        self.is_fit = false;
        let names = self.names()?;
        let name = self.unused_name(&names, now);
        let file = self.directory.join(&format!("{name}{GOOD}"));
        // First, since what a crash has left may be what fills the disk.
        self.files(&names, PART).iter().for_each(|(_, interrupted)| self.remove(interrupted));
        let mut writer = Writer::new(Destination::create(&file)?)?;
        let (hosts, mut manifest) = census::take(node).await.ok_or(io::ErrorKind::Interrupted)?;
        let (mut saved, mut is_used) = (BTreeMap::new(), false);
        for (id, hosts) in hosts {
            let Some(group) = GroupId::new(id) else { continue };
            match save_group(node, group, &hosts, &mut writer).await? {
                Ok((position, has_data)) => {
                    saved.insert(id, position);
                    is_used |= has_data;
                }
                Err(errors) => manifest.add_failed(id, &errors),
            }
        }
        let destination = writer.finish_with(&manifest)?;
        let has_quorum = manifest.catalog.is_some_and(|it| it.is_current);
        if let Some(first) = manifest.failed.values().next() {
            destination.keep_incomplete()?;
            self.is_fit = has_quorum;
            self.prune(Backup { name: name + INCOMPLETE, is_complete: false }, &saved, names);
            let count = manifest.failed.len();
            return Err(io::Error::other(format!(
                "{count} of the groups are missing from the backup; {first}"
            )));
        }
        // After a disaster, the newest backup should be the one to restore, whichever node made it.
        let cluster = self.prefix.split_inclusive('-').next().unwrap_or_default();
        if !is_used && names.iter().any(|it| it.starts_with(cluster) && it.ends_with(GOOD)) {
            self.is_fit = has_quorum;
            return Err(io::Error::other(
                "all groups are empty, so this backup was discarded to preserve the earlier \
                 backups",
            ));
        }
        destination.keep()?;
        self.prune(Backup { name: name + GOOD, is_complete: true }, &saved, names);
        Ok(file.name().to_owned())
    }

    /// Deletes what a new backup has made obsolete. `names` were listed before it was written.
    fn prune(&mut self, new: Backup, groups: &BTreeMap<i32, Position>, mut names: Names) {
        self.retention.retain(|name| names.contains(name));
        names.insert(new.name.clone());
        self.retention.add(new, groups);
        if let Data::Folder(directory) = &self.data
            && let Err(error) = self.retention.store(directory)
        {
            tracing::warn!(%error, "failed to save the list of backups; old backups may not be pruned after a restart");
        }
        let all = self.files(&names, GOOD).len() + self.files(&names, INCOMPLETE).len();
        let preserved = all.saturating_sub(self.retention.len());
        if std::mem::replace(&mut self.preserved, preserved) < preserved {
            tracing::warn!(
                folder = %self.directory,
                files = preserved,
                "some old backups may hold data that this node no longer has (for example, from \
                 before its data directory was replaced), so `keep` does not prune them; delete \
                 them yourself when you no longer need them"
            );
        }
        self.retention.expired(self.plan.keep).for_each(|name| self.remove(name));
    }

    fn names(&self) -> io::Result<Names> {
        Ok(self.directory.list()?.into_iter().map(|it| it.name).collect())
    }

    /// The files with this node's prefix and this suffix, and the times in their names, ascending.
    fn files<'a>(&self, names: &'a Names, suffix: &str) -> Vec<(Duration, &'a str)> {
        let time = |name: &str| time_of(name.strip_prefix(&self.prefix)?.strip_suffix(suffix)?);
        names.iter().filter_map(|name| Some((time(name)?, name.as_str()))).collect()
    }

    fn remove(&self, name: &str) {
        let file = self.directory.join(name);
        if let Err(error) = file.remove() {
            tracing::warn!(%file, %error, "failed to delete an old backup");
        }
    }
}

/// Tries one host after the other. Returns the group's position and whether it is in use, or each
/// host's error. The outer error is the file's.
async fn save_group(
    node: &Handle,
    group: GroupId,
    hosts: &[Option<NodeId>],
    writer: &mut Writer<Destination>,
) -> io::Result<Result<(Position, bool), Vec<String>>> {
    let (consistency, mut errors) = (Consistency::Linearizable, Vec::new());
    for host in hosts {
        let saving = match *host {
            None => {
                node.internal().save(group, consistency).await.map_err(|error| error.to_string())
            }
            Some(peer) => {
                node.save_from(peer, group, consistency, super::Requester::Operator).await
            }
        };
        let written = match saving {
            Ok(it) => writer.group(it.export)?.map(|_| (it.position, it.is_used)),
            Err(error) => Err(error),
        };
        match (written, host) {
            (Ok(saved), _) => return Ok(Ok(saved)),
            (Err(error), None) => errors.push(error),
            (Err(error), Some(peer)) => errors.push(format!("node {peer}: {error}")),
        }
    }
    Ok(Err(errors))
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

#[cfg(test)]
mod tests;
