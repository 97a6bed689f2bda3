//! Settings of the etcd API: which group serves its clients, who know keys but no groups.

use crate::{jwt, schema::keys_of};
use roadstead_base::settings::{
    error::{ConfigError, Problem},
    section::Section,
};
use roadstead_kv::jwt::Jwt;
use roadstead_spec::GroupId;
use std::{path::PathBuf, time::Duration};

/// Settings for the etcd API.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EtcdConfig {
    /// The group of the requests that specify none; the same on every node. Defaults to the
    /// configured kv group, if there is exactly one.
    pub default_group: Option<GroupId>,
    /// How long superseded values and deleted keys can be read and watched. With `None`, they are
    /// kept until a client compacts.
    pub history: Option<Duration>,
    /// See [`EtcdConfig::progress_interval`].
    pub progress: Option<Duration>,
    /// The keys for JWT authentication tokens. With `None`, groups sign their own tokens.
    pub jwt: Option<Jwt>,
    /// How long a token that is no JWT lasts after its last use. The default is five minutes.
    pub token_ttl: Option<Duration>,
    /// What the member list says of this node.
    pub member: Option<roadstead_kv::Published>,
    /// Bytes of keys and values, history included, above which the alarm `NOSPACE` is raised.
    pub quota_bytes: Option<u64>,
    /// How large the requests of etcd's clients may be on this node.
    pub request_limits: roadstead_kv::RequestLimits,
    /// The names and peer URLs in `--initial-cluster`, for the member list.
    pub initial_cluster: Vec<(String, String)>,
    /// The cost of new password hashes.
    pub bcrypt_cost: Option<u32>,
    /// So many of the newest revisions stay readable, and older ones are compacted.
    pub history_revisions: Option<i64>,
    /// A snapshot of etcd that is loaded before clients are let in, and its plan. Both are
    /// deleted then.
    pub import: Option<[PathBuf; 2]>,
}

impl EtcdConfig {
    /// The etcd release that a node reports to clients and installers.
    pub const VERSION: &str = "3.5.16";

    /// Returns the interval between the progress notifications of a watch that asks for them and
    /// has no events. The default is ten minutes, like etcd's `--watch-progress-notify-interval`.
    pub fn progress_interval(&self) -> Duration {
        self.progress.unwrap_or(Duration::from_secs(600))
    }

    pub(super) fn read(top: &Section<'_>) -> Result<Self, ConfigError> {
        // Ignoring them would make their keys look deleted.
        if !top.tables("route", &keys_of("route"))?.is_empty() {
            return Err(top.refuse("route", Problem::Removed { steps: ROUTE_STEPS }));
        }
        let etcd = top.table("etcd", &keys_of("etcd"))?;
        let default_group = etcd.integer("default_group", 0, GROUP_MAX)?.and_then(group_id);
        let history = etcd.integer("history_minutes", 1, HISTORY_MINUTES_MAX)?;
        let history = history.map(|minutes| Duration::from_secs(60 * minutes));
        let progress = etcd.integer("progress_seconds", 1, 3600)?.map(Duration::from_secs);
        let jwt = jwt::read(top)?;
        Ok(Self { default_group, history, progress, jwt, ..Self::default() })
    }
}

const ROUTE_STEPS: &str = "tenants replace routes, and nothing was changed. Stop all nodes, delete \
    [[route]] from their files (set `route = []` on a node that has joined), and start them. Then run \
    `roadstead tenant create NAME --from-group ID --out DIR` for each routed group, and point the \
    clients of its keys at that tenant; see docs/operate/upgrade.md";

const GROUP_MAX: u64 = i32::MAX as u64;
/// A year.
const HISTORY_MINUTES_MAX: u64 = 366 * 24 * 60;

/// The file's readers have checked `0..=GROUP_MAX`.
fn group_id(number: u64) -> Option<GroupId> {
    i32::try_from(number).ok().and_then(GroupId::new)
}
