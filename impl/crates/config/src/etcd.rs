//! Settings of the etcd API: which group serves its clients, who know keys but no groups.

use std::{collections::BTreeSet, path::PathBuf, time::Duration};

use roadstead_spec::GroupId;

use super::{jwt, keys_of};
use roadstead_base::settings::{
    error::{ConfigError, Problem},
    section::Section,
};
use roadstead_kv::jwt::Jwt;

/// Settings for the etcd API, including how keys are routed when a request specifies no group. Use
/// the same routes on every node, so that reads go to the group that stores the key.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EtcdConfig {
    /// The group of keys that no route covers, and of requests without a key. Defaults to the
    /// configured kv group, if there is exactly one.
    pub default_group: Option<GroupId>,
    /// Routes from unique key prefixes to groups. The longest matching prefix wins.
    pub routes: Vec<Route>,
    /// How long superseded values and deleted keys can be read and watched. With `None`, they are
    /// kept until a client compacts.
    pub history: Option<Duration>,
    /// See [`EtcdConfig::progress_interval`].
    pub progress: Option<Duration>,
    /// The keys for JWT authentication tokens. With `None`, groups sign their own tokens, which do
    /// not expire.
    pub jwt: Option<Jwt>,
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
    /// Keys that a change of routes may leave behind: their group, and their prefix.
    pub abandon_keys: Vec<(GroupId, String)>,
}

/// Routes all keys with a prefix to a group. If this node does not host the group, it forwards
/// requests to a peer that does, never to another group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The key prefix. Must not be empty.
    pub prefix: String,
    /// The group that stores the keys.
    pub group: GroupId,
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
        let etcd = top.table("etcd", &keys_of("etcd"))?;
        let default_group = etcd.integer("default_group", 0, GROUP_MAX)?.and_then(group_id);
        let history = etcd.integer("history_minutes", 1, HISTORY_MINUTES_MAX)?;
        let history = history.map(|minutes| Duration::from_secs(60 * minutes));
        let progress = etcd.integer("progress_seconds", 1, 3600)?.map(Duration::from_secs);
        let jwt = jwt::read(top)?;
        let (routes, abandon_keys) = (read_routes(top)?, read_abandoned(&etcd)?);
        Ok(Self { default_group, routes, history, progress, jwt, abandon_keys, ..Self::default() })
    }
}

fn read_abandoned(etcd: &Section<'_>) -> Result<Vec<(GroupId, String)>, ConfigError> {
    let allowed = "a list of \"GROUP:PREFIX\", such as [\"1:/orders/\"]";
    let entries = etcd.strings("abandon_keys", allowed)?.into_iter().map(|text| {
        let entry = text.split_once(':').and_then(|(group, prefix)| {
            Some((GroupId::new(group.parse().ok()?)?, prefix.to_owned()))
        });
        entry.ok_or_else(|| {
            let (value, allowed) = (format!("{text:?}"), allowed.to_owned());
            etcd.refuse("abandon_keys", Problem::OutOfRange { value, allowed })
        })
    });
    entries.collect()
}

fn read_routes(top: &Section<'_>) -> Result<Vec<Route>, ConfigError> {
    let mut routes = Vec::new();
    let mut seen = BTreeSet::new();
    for mut section in top.tables("route", &keys_of("route"))? {
        let allowed =
            "a non-empty key prefix (keys that match no route go to [etcd] default_group)";
        let prefix = section.string("prefix", allowed)?;
        let prefix = section.required("prefix", "\"/orders/\"", prefix)?;
        if prefix.is_empty() {
            return Err(section.refuse(
                "prefix",
                Problem::OutOfRange { value: "\"\"".to_owned(), allowed: allowed.to_owned() },
            ));
        }
        section.relabel(format!("route {prefix:?}: "));
        let group = section.integer("group", 0, GROUP_MAX)?;
        let group = section.required("group", 3, group.and_then(group_id))?;
        if !seen.insert(prefix) {
            return Err(
                section.refuse("prefix", Problem::Duplicate { value: format!("{prefix:?}") })
            );
        }
        routes.push(Route { prefix: prefix.to_owned(), group });
    }
    Ok(routes)
}

const GROUP_MAX: u64 = i32::MAX as u64;
/// A year.
const HISTORY_MINUTES_MAX: u64 = 366 * 24 * 60;

/// The file's readers have checked `0..=GROUP_MAX`.
fn group_id(number: u64) -> Option<GroupId> {
    i32::try_from(number).ok().and_then(GroupId::new)
}
