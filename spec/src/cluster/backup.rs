//! The settings of scheduled backups.

use super::{Intent, Record, Refusal, SharedSettings, shared};
use alloc::{string::String, vec::Vec};
use serde::{Deserialize, Serialize};

const HOUR: u64 = 3_600;
const LOCATION_BYTES_MAX: usize = 512;
const RECIPIENTS_MAX: usize = 8;

/// Where the cluster is [archived](crate::archive), and for how long.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct BackupSettings {
    /// Random. A cluster that is founded again under the same name gets another, and so leaves the
    /// archive of its predecessor alone.
    pub id: u32,
    /// An absolute path, or `s3://BUCKET/PREFIX`. Empty if backups have been turned off.
    pub to: String,
    /// `to` came from one node's configuration, so a node that has a directory in its own uses that.
    pub is_seeded: bool,
    /// How far back each group stays restorable.
    pub keep_seconds: u64,
    /// How far a tenant's archive may trail the tenant.
    pub lag_seconds: u64,
    /// The least time between two full copies of a group. Groups other than tenants have only those.
    pub interval_seconds: u64,
    /// The `age` public keys to encrypt to.
    pub recipients: Vec<String>,
}

impl Default for BackupSettings {
    fn default() -> Self {
        let (id, to, is_seeded, recipients) = Default::default();
        Self {
            id,
            to,
            is_seeded,
            keep_seconds: 24 * HOUR,
            lag_seconds: 60,
            interval_seconds: HOUR,
            recipients,
        }
    }
}

/// A change of the [`BackupSettings`]. `None` leaves a setting as it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
#[expect(missing_docs, reason = "described by the settings")]
pub struct BackupChange {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub to: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_seconds: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lag_seconds: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval_seconds: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recipients: Option<Vec<String>>,
    /// Used if there are no settings yet. The node chooses one in place of 0.
    #[doc(hidden)]
    pub id: u32,
    /// It comes from a node's configuration, and so yields to existing settings.
    #[doc(hidden)]
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub is_seed: bool,
}

impl From<BackupSettings> for BackupChange {
    fn from(it: BackupSettings) -> Self {
        Self {
            to: Some(it.to),
            keep_seconds: Some(it.keep_seconds),
            lag_seconds: Some(it.lag_seconds),
            interval_seconds: Some(it.interval_seconds),
            recipients: Some(it.recipients),
            id: it.id,
            is_seed: true,
        }
    }
}

pub(super) fn set(intent: &Intent, change: &BackupChange) -> Result<Record, Refusal> {
    let before = intent.settings().shared.backup.as_deref();
    let change = if change.is_seed && before.is_some() { &BackupChange::default() } else { change };
    let mut it = match before {
        Some(before) => before.clone(),
        None if change.to.is_some() => BackupSettings { id: change.id, ..Default::default() },
        None => return Err(Refusal::Backup("backups are off; add --backup-to")),
    };
    it.is_seeded = if change.to.is_some() { change.is_seed } else { it.is_seeded };
    it.to = change.to.clone().unwrap_or(it.to);
    it.keep_seconds = change.keep_seconds.unwrap_or(it.keep_seconds);
    it.lag_seconds = change.lag_seconds.unwrap_or(it.lag_seconds);
    it.interval_seconds = change.interval_seconds.unwrap_or(it.interval_seconds);
    it.recipients = change.recipients.clone().unwrap_or(it.recipients);

    let is_url = it.to.get(..5).is_some_and(|it| it.eq_ignore_ascii_case("s3://"));
    let is_location =
        it.to.is_empty() || it.to.starts_with('/') || (is_url && !it.to.contains('@'));
    Err(Refusal::Backup(
        if !is_location || it.to.len() > LOCATION_BYTES_MAX || it.to.contains(char::is_control) {
            "backups go to an absolute path, or to s3://BUCKET/PREFIX without credentials"
        } else if it.keep_seconds == 0 || it.interval_seconds == 0 {
            "the retention and the interval of backups must be at least one second"
        } else if !(1..=HOUR / 2).contains(&it.lag_seconds) {
            "the lag of backups must be between one second and 30 minutes"
        } else if it.recipients.len() > RECIPIENTS_MAX {
            "backups have at most 8 recipients"
        } else {
            return shared::set(
                intent,
                &SharedSettings { backup: Some(it.into()), ..Default::default() },
            );
        },
    ))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{cluster::Settings, version::Release};

    #[test]
    fn the_first_change_chooses_the_id_and_a_configuration_overrides_nothing() {
        let to = |to: &str, id| BackupChange { to: Some(to.into()), id, ..Default::default() };
        let mut intent = Intent::default();
        assert_eq!(set(&intent, &to("/a", 1)), Err(Refusal::ClusterVersion));
        let version = Some(Release::CURRENT);
        intent.extend([Record::Settings(Settings { version, ..Default::default() })]);
        let no_lag = BackupChange { lag_seconds: Some(0), ..to("/a", 1) };
        for bad in [BackupChange::default(), to("a", 1), to("s3://id:key@a", 1), no_lag] {
            assert!(matches!(set(&intent, &bad), Err(Refusal::Backup(_))), "{bad:?}");
        }
        for change in [to("/a", 1), to("s3://b", 2), BackupChange { is_seed: true, ..to("/c", 3) }]
        {
            intent.extend([set(&intent, &change).unwrap()]);
        }
        let expected = BackupSettings { id: 1, to: "s3://b".into(), ..Default::default() };
        assert_eq!(intent.settings().shared.backup, Some(expected.into()));
    }
}
