//! Settings of the etcd API: which group serves its clients, who know keys but no groups.

use crate::{jwt, schema::File};
use roadstead_base::settings::{Invalid, Problem};
use roadstead_kv::jwt::Jwt;
use roadstead_spec::GroupId;
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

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

    pub(super) fn read(file: &File, folder: &Path) -> Result<Self, Invalid> {
        // Ignoring them would make their keys look deleted.
        if !file.route.is_empty() {
            return Err(Invalid::new("route", Problem::Removed { steps: ROUTE_STEPS }));
        }
        Ok(Self {
            default_group: file.etcd.default_group.0.and_then(|it| GroupId::new(it as i32)),
            history: file.etcd.history_minutes.0.map(|minutes| Duration::from_secs(60 * minutes)),
            progress: file.etcd.progress_seconds.0.map(Duration::from_secs),
            jwt: file.jwt.as_ref().map(|it| jwt::read(it, folder)).transpose()?,
            ..Self::default()
        })
    }
}

const ROUTE_STEPS: &str = "tenants replace routes, and nothing was changed. Stop all nodes, delete \
    [[route]] from their files (set `route = []` on a node that has joined), and start them. Then run \
    `roadstead tenant create NAME --from-group ID --out DIR` for each routed group, and point the \
    clients of its keys at that tenant; see docs/operate/upgrade.md";
