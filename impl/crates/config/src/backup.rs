//! `[backup]`: a node saves its groups on a schedule.

use super::keys_of;
use roadstead_base::settings::{ConfigError, section::Section};
use std::{num::NonZeroUsize, path::PathBuf, time::Duration};

const INTERVAL_SECONDS: u64 = 3600;
/// A year.
const INTERVAL_SECONDS_MAX: u64 = 366 * 24 * 3600;
const KEEP: u64 = 24;
const KEEP_MAX: u64 = 10_000;

/// Where and how often a node saves all its groups.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupSchedule {
    /// Where the files go. It is made if it is not there, and nodes may share it.
    pub folder: PathBuf,
    /// Time from one good backup to the next.
    pub interval: Duration,
    /// How many good backups of this node stay.
    pub keep: NonZeroUsize,
}

impl BackupSchedule {
    /// A schedule with these fields. The interval is a second at least.
    pub fn new(folder: impl Into<PathBuf>, interval: Duration, keep: NonZeroUsize) -> Self {
        Self { folder: folder.into(), interval: interval.max(Duration::from_secs(1)), keep }
    }
}

/// `None` without the table.
pub(super) fn read(top: &Section<'_>) -> Result<Option<BackupSchedule>, ConfigError> {
    let backup = top.table("backup", &keys_of("backup"))?;
    if !backup.is_there() {
        return Ok(None);
    }
    let folder = backup.path("folder", "the path of a folder")?;
    let folder = backup.required("folder", "\"/var/backups/roadstead\"", folder)?;
    let seconds = backup.integer("interval_seconds", 1, INTERVAL_SECONDS_MAX)?;
    let keep = backup.integer("keep", 1, KEEP_MAX)?.unwrap_or(KEEP);
    let keep = NonZeroUsize::new(keep as usize).unwrap_or(NonZeroUsize::MIN);
    Ok(Some(BackupSchedule::new(
        folder,
        Duration::from_secs(seconds.unwrap_or(INTERVAL_SECONDS)),
        keep,
    )))
}
