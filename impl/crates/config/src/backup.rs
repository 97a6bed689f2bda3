//! `[backup]`: how a node reaches the archive, and the settings that it gives a catalog without any.

use crate::schema::keys_of;
use roadstead_base::settings::{ConfigError, Problem, S3Credentials, S3Options, section::Section};
use roadstead_spec::cluster::BackupSettings;
use std::{num::NonZeroUsize, path::PathBuf, time::Duration};

const INTERVAL_SECONDS: u64 = 3600;
/// A year.
const INTERVAL_SECONDS_MAX: u64 = 366 * 24 * 3600;
const LAG_SECONDS_MAX: u64 = 1800;
const KEEP: u64 = 24;
const KEEP_MAX: u64 = 10_000;
const S3_TIMEOUT_SECONDS_MAX: u64 = 3600;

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

/// `None` without the table.
pub(super) fn read(top: &Section<'_>) -> Result<Option<BackupSchedule>, ConfigError> {
    let backup = top.table("backup", &keys_of("backup"))?;
    if !backup.is_there() {
        return Ok(None);
    }
    let folder = read_folder(&backup)?;
    let folder = backup.required("folder", "\"/var/backups/roadstead\"", folder)?;
    let seconds = backup.integer("interval_seconds", 1, INTERVAL_SECONDS_MAX)?;
    let keep = backup.integer("keep", 1, KEEP_MAX)?.unwrap_or(KEEP);
    let keep = NonZeroUsize::new(keep as usize).unwrap_or(NonZeroUsize::MIN);
    let interval = Duration::from_secs(seconds.unwrap_or(INTERVAL_SECONDS));
    let lag = backup.integer("lag_seconds", 1, LAG_SECONDS_MAX)?.map(Duration::from_secs);
    let recipients = backup.strings("recipients", "a list of age public keys")?;
    let recipients = recipients.into_iter().map(|it| it.trim().to_owned()).collect();
    Ok(Some(BackupSchedule { folder, interval, keep, lag, recipients, s3: read_s3(&backup)? }))
}

fn read_folder(backup: &Section<'_>) -> Result<Option<PathBuf>, ConfigError> {
    const ALLOWED: &str = "the path of a directory, or s3://BUCKET/PREFIX";
    let text = backup.string("folder", ALLOWED)?.unwrap_or_default().trim();
    match text.split_once("://") {
        Some((scheme, _)) if scheme.eq_ignore_ascii_case("s3") && !text.contains('@') => {
            Ok(Some(text.into()))
        }
        None if !text.starts_with("s3:") => backup.path("folder", ALLOWED),
        // Taken as a relative path, it would silently keep the backups on this machine.
        _ => Err(refuse_url(backup, "folder", ALLOWED)),
    }
}

fn read_s3(backup: &Section<'_>) -> Result<S3Options, ConfigError> {
    const ENDPOINT: &str = "https://HOST[:PORT] or http://HOST[:PORT]";
    let text = |key, allowed| {
        let text = backup.string(key, allowed)?.map(str::trim);
        Ok::<_, ConfigError>(text.filter(|it| !it.is_empty()).map(str::to_owned))
    };
    let mut s3 = S3Options::default();
    s3.endpoint = text("s3_endpoint", ENDPOINT)?;
    if s3.endpoint.as_ref().is_some_and(|it| it.contains('@') || !it.contains("://")) {
        return Err(refuse_url(backup, "s3_endpoint", ENDPOINT));
    }
    s3.region = text("s3_region", "a region such as \"eu-west-1\"")?;
    s3.addressing = text("s3_addressing", "\"path\" or \"virtual\"")?;
    s3.encryption = text("s3_encryption", "\"AES256\", \"aws:kms\" or \"aws:kms:dsse\"")?;
    s3.kms_key_id = text("s3_kms_key_id", "the id or ARN of a KMS key")?;
    s3.ca = backup.path("s3_ca", "the path of a PEM file")?;
    s3.temp_dir = backup.path("s3_temp_dir", "the path of a directory")?;
    let seconds = backup.integer("s3_timeout_seconds", 1, S3_TIMEOUT_SECONDS_MAX)?;
    s3.timeout = seconds.map(Duration::from_secs);
    let file = backup.path("s3_credentials_file", "the path of an AWS credentials file")?;
    s3.credentials = match (text("s3_credentials", "\"role\"")?.as_deref(), file) {
        (None, file) => file.map(S3Credentials::File),
        (Some("role"), None) => Some(S3Credentials::Role),
        (Some(_), _) => {
            let why = "set either `s3_credentials = \"role\"` or `s3_credentials_file`".to_owned();
            return Err(backup.refuse("s3_credentials", Problem::Key { why }));
        }
    };
    Ok(s3)
}

/// The error does not quote the URL, which may contain a password.
fn refuse_url(backup: &Section<'_>, key: &str, allowed: &str) -> ConfigError {
    let (value, allowed) = ("this URL".to_owned(), format!("{allowed}, without credentials"));
    backup.refuse(key, Problem::OutOfRange { value, allowed })
}
