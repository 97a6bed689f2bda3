//! `[backup]`: how a node reaches the archive, and the settings that it gives a catalog without any.

use crate::{
    schema::{Backup, INTERVAL_SECONDS_MAX, LAG_SECONDS_MAX},
    values::{not_allowed, path, required, unusable},
};
use roadstead_base::settings::{Invalid, S3Credentials, S3Options};
use roadstead_spec::cluster::BackupSettings;
use std::{
    num::NonZeroUsize,
    path::{Path, PathBuf},
    time::Duration,
};

const INTERVAL_SECONDS: u64 = 3600;
const KEEP: u64 = 24;

/// Where and how often a node backs up all its groups.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupSchedule {
    /// A directory, which is created if necessary, or `s3://BUCKET/PREFIX`. Nodes may share it.
    pub folder: PathBuf,
    /// The least time between two full copies of a group.
    pub interval: Duration,
    /// For how many intervals each group stays restorable.
    pub keep: NonZeroUsize,
    /// How far a tenant's archive may trail the tenant. By default a minute, or a shorter interval.
    pub lag: Option<Duration>,
    /// The `age` public keys to encrypt to.
    pub recipients: Vec<String>,
    /// How to reach the object store, if `folder` is a URL.
    pub s3: S3Options,
}

impl BackupSchedule {
    /// Creates a schedule. The minimum interval is one second.
    pub fn new(folder: impl Into<PathBuf>, interval: Duration, keep: NonZeroUsize) -> Self {
        let interval = interval.max(Duration::from_secs(1));
        let (lag, recipients, s3) = Default::default();
        Self { folder: folder.into(), interval, keep, lag, recipients, s3 }
    }

    /// As the catalog records it.
    #[doc(hidden)]
    pub fn settings(&self) -> BackupSettings {
        let (mut it, folder) = (BackupSettings::default(), self.folder.to_string_lossy());
        let is_url = folder.get(..5).is_some_and(|it| it.eq_ignore_ascii_case("s3://"));
        let path = std::path::absolute(&self.folder).ok().filter(|_| !is_url);
        it.to = path.map_or_else(|| folder.to_string(), |it| it.to_string_lossy().into_owned());
        it.interval_seconds = self.interval.as_secs().clamp(1, INTERVAL_SECONDS_MAX);
        it.keep_seconds = it.interval_seconds.saturating_mul(self.keep.get() as u64);
        let lag = self.lag.map_or(it.lag_seconds.min(it.interval_seconds), |it| it.as_secs());
        it.lag_seconds = lag.clamp(1, LAG_SECONDS_MAX);
        it.recipients.clone_from(&self.recipients);
        it
    }
}

pub(super) fn read(backup: &Backup, folder: &Path) -> Result<BackupSchedule, Invalid> {
    let keep = backup.keep.0.unwrap_or(KEEP) as usize;
    Ok(BackupSchedule {
        folder: required(
            "backup.folder",
            "\"/var/backups/roadstead\"",
            read_folder(backup, folder)?,
        )?,
        interval: Duration::from_secs(backup.interval_seconds.0.unwrap_or(INTERVAL_SECONDS)),
        keep: NonZeroUsize::new(keep).unwrap_or(NonZeroUsize::MIN),
        lag: backup.lag_seconds.0.map(Duration::from_secs),
        recipients: backup.recipients.iter().map(|it| it.trim().to_owned()).collect(),
        s3: read_s3(backup, folder)?,
    })
}

fn read_folder(backup: &Backup, folder: &Path) -> Result<Option<PathBuf>, Invalid> {
    let text = backup.folder.as_deref().unwrap_or_default().trim();
    match text.split_once("://") {
        Some((scheme, _)) if scheme.eq_ignore_ascii_case("s3") && !text.contains('@') => {
            Ok(Some(text.into()))
        }
        None if !text.starts_with("s3:") => path("backup.folder", &backup.folder, folder),
        // Taken as a relative path, it would silently keep the backups on this machine.
        _ => Err(refuse_url("backup.folder", "the path of a directory, or s3://BUCKET/PREFIX")),
    }
}

fn read_s3(backup: &Backup, folder: &Path) -> Result<S3Options, Invalid> {
    let text =
        |it: &Option<String>| Some(it.as_ref()?.trim().to_owned()).filter(|it| !it.is_empty());
    let mut s3 = S3Options::default();
    s3.endpoint = text(&backup.s3_endpoint);
    if s3.endpoint.as_ref().is_some_and(|it| it.contains('@') || !it.contains("://")) {
        return Err(refuse_url("backup.s3_endpoint", "https://HOST[:PORT] or http://HOST[:PORT]"));
    }
    s3.region = text(&backup.s3_region);
    s3.addressing = text(&backup.s3_addressing);
    s3.encryption = text(&backup.s3_encryption);
    s3.kms_key_id = text(&backup.s3_kms_key_id);
    s3.ca = path("backup.s3_ca", &backup.s3_ca, folder)?;
    s3.temp_dir = path("backup.s3_temp_dir", &backup.s3_temp_dir, folder)?;
    s3.timeout = backup.s3_timeout_seconds.0.map(Duration::from_secs);
    let file = path("backup.s3_credentials_file", &backup.s3_credentials_file, folder)?;
    s3.credentials = match (text(&backup.s3_credentials).as_deref(), file) {
        (None, file) => file.map(S3Credentials::File),
        (Some("role"), None) => Some(S3Credentials::Role),
        (Some(_), _) => {
            let why = "set either `s3_credentials = \"role\"` or `s3_credentials_file`";
            return Err(unusable("backup.s3_credentials", why));
        }
    };
    Ok(s3)
}

/// The error does not quote the URL, which may contain a password.
fn refuse_url(key: &str, allowed: &str) -> Invalid {
    not_allowed(key, "this URL", format!("{allowed}, without credentials"))
}
