//! The tables and keys that a configuration may have, and the range of its ids.

use roadstead_base::settings::{ConfigError, Limits, Problem, Timers};
use roadstead_spec::NodeId;

/// The configuration keys of each table, except those of [`Timers`] and [`Limits`]. The empty name
/// stands for the top level.
pub const KEYS: &[(&str, &[&str])] = &[
    (
        "",
        &[
            "node",
            "cluster",
            "data",
            "key",
            "header",
            "max_cluster_version",
            "zone",
            "priority",
            "threads",
            "memory_bytes",
            "copy_bytes_per_second",
            "join",
            "advertise",
            "listen",
            "peer",
            "group",
            "etcd",
            "route",
            "jwt",
            "timers",
            "limits",
            "storage",
            "tls",
            "admin",
            "log",
            "backup",
            "catalog",
            "tenants",
        ],
    ),
    ("listen", &["addr", "insecure", "allowed_origins", "allowed_hosts"]),
    ("peer", &["id", "addr", "key"]),
    (
        "group",
        &[
            "id",
            "generation",
            "service",
            "genesis",
            "genesis_sha256",
            "members",
            "consensus_protocol",
            "priority",
        ],
    ),
    ("etcd", &["default_group", "history_minutes", "progress_seconds"]),
    ("route", &["prefix", "group"]),
    ("jwt", &["algorithm", "public_key", "private_key", "ttl_seconds"]),
    ("timers", &["profile"]),
    ("limits", &[]),
    ("storage", &["id", "reserve_bytes"]),
    ("tls", &["cert", "key", "ca", "crl", "domain", "clients", "peers", "admin"]),
    ("admin", &["token", "token_file"]),
    ("log", &["format", "level"]),
    (
        "backup",
        &[
            "folder",
            "interval_seconds",
            "keep",
            "lag_seconds",
            "recipients",
            "s3_endpoint",
            "s3_region",
            "s3_addressing",
            "s3_encryption",
            "s3_kms_key_id",
            "s3_ca",
            "s3_credentials",
            "s3_credentials_file",
            "s3_timeout_seconds",
            "s3_temp_dir",
        ],
    ),
    ("catalog", &["founders", "operators", "replace_after"]),
    ("tenants", &["domain"]),
];

/// Returns all keys that are allowed in a configuration table.
pub fn keys_of(table: &str) -> Vec<&'static str> {
    let mut keys: Vec<&str> =
        KEYS.iter().find(|(name, _)| *name == table).map_or(Vec::new(), |(_, keys)| keys.to_vec());
    let numbers = Timers::PARAMETERS
        .iter()
        .chain(Limits::PARAMETERS)
        .filter(|parameter| parameter.section == table);
    keys.extend(numbers.map(|parameter| parameter.key));
    keys
}

/// In TOML, a key that is appended to a file belongs to its last table.
pub(super) fn note_misplaced_key(mut error: ConfigError) -> ConfigError {
    if let ConfigError::Invalid { invalid, .. } = &mut error
        && let Problem::UnknownKey { allowed } = &mut invalid.problem
        && let Some((_, key)) = invalid.key.rsplit_once(['.', ' '])
        && keys_of("").contains(&key)
        && KEYS.iter().all(|(table, _)| *table != key)
    {
        *allowed += &format!("; `{key}` goes at the top of the file, before the first table");
    }
    error
}

pub(super) const NODE_MAX: u64 = i32::MAX as u64;

/// The file's readers have checked `1..=NODE_MAX`.
pub(super) fn node_id(number: u64) -> NodeId {
    NodeId(u32::try_from(number).unwrap_or(u32::MAX))
}
