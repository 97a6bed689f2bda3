//! The tables and keys that a configuration may have, with their types and ranges.

use crate::{
    group::Protocol,
    header::HeaderPolicy,
    log::{LogFormat, LogLevel},
};
use roadstead_base::{
    keys::PublicKey,
    settings::{ClusterId, Limits, LimitsTable, Number, Timers, TimersTable, Token},
};
use roadstead_spec::tenant::Domain;
use serde::{Deserialize, de::IgnoredAny};

pub(super) const ID_MAX: u64 = i32::MAX as u64;
pub(super) const INTERVAL_SECONDS_MAX: u64 = 366 * DAY_SECONDS;
pub(super) const LAG_SECONDS_MAX: u64 = 1800;
const DAY_SECONDS: u64 = 24 * 3600;
const MIB: u64 = 1 << 20;
const TIB: u64 = 1 << 40;

const ADDRESS: &str = "\"HOST:PORT\"";
const DIRECTORY: &str = "the path of a directory";
const FILE: &str = "the path of a file";
pub(super) const DEMANDS: &str = "\"plain\", \"tls\" or \"certificate\"";
pub(super) const DOMAINS: &str = "a domain of lower-case letters, digits, dots and hyphens";
pub(super) const HOSTS: &str = "names such as \"db1.example\", without a port";
pub(super) const ORIGINS: &str = "origins such as \"https://app.example\" or \
    \"http://localhost:3000\", without a path or a default port, or \"*\" for all";

/// The keys whose values are lists of tables.
pub(super) const LISTS: [&str; 3] = ["peer", "group", "route"];

/// Any key may be absent here, since a cluster can supply it to a node that joins. A key that takes
/// text says after `=` what it expects, for the error about a value of another type.
macro_rules! tables {
    ($($name:ident in $table:literal { $($key:ident: $type:ty $(= $expected:expr)?,)+ })+) => {
        $(
            #[derive(Default, Deserialize)]
            #[serde(default, deny_unknown_fields)]
            pub(super) struct $name { $(pub(super) $key: $type,)+ }
        )+

        /// The configuration keys of each table, except those of [`Timers`] and [`Limits`]. The
        /// empty name stands for the top level.
        pub const KEYS: &[(&str, &[&str])] =
            &[$(($table, &[$(stringify!($key)),+]),)+ ("timers", &["profile"]), ("limits", &[])];

        /// A table, a key, and what that expects.
        pub(super) const EXPECTED: &[(&str, &str, &str)] =
            &[$($($(($table, stringify!($key), $expected),)?)+)+];
    };
}

tables! {
    File in "" {
        node: Number<1, ID_MAX>,
        cluster: Option<String> = ClusterId::ALLOWED,
        data: Option<String> = DIRECTORY,
        key: Option<String> = FILE,
        header: HeaderPolicy,
        max_cluster_version: Option<String> = "a release such as \"0.5\"",
        zone: Option<String> = "a name such as \"eu-west-1a\"",
        priority: Number<0, 255>,
        threads: Number<0, 1024>,
        memory_bytes: Number<0, TIB>,
        copy_bytes_per_second: Number<MIB, TIB>,
        join: Vec<String> = "a list of HOST:PORT",
        advertise: Option<String> = ADDRESS,
        listen: Listen,
        peer: Vec<Peer>,
        group: Vec<Group>,
        etcd: Etcd,
        route: Vec<IgnoredAny>,
        jwt: Option<Jwt>,
        timers: TimersTable,
        limits: LimitsTable,
        storage: Storage,
        tls: Option<Tls>,
        admin: Admin,
        log: Log,
        backup: Option<Backup>,
        catalog: Catalog,
        tenants: Tenants,
    }
    Listen in "listen" {
        addr: Option<String> = ADDRESS,
        insecure: bool,
        allowed_origins: Vec<String> = ORIGINS,
        allowed_hosts: Vec<String> = HOSTS,
    }
    Peer in "peer" {
        id: Number<1, ID_MAX>,
        addr: Option<String> = ADDRESS,
        key: Option<String> = PublicKey::ALLOWED,
    }
    Group in "group" {
        id: Number<0, ID_MAX>,
        generation: Number<1, { i64::MAX as u64 }>,
        service: Option<String> = "the name of a service, such as \"kv\"",
        genesis: Option<String> = FILE,
        genesis_sha256: Option<String> = "64 hexadecimal digits",
        members: Option<Vec<Number<1, ID_MAX>>>,
        consensus_protocol: Option<String> = Protocol::ALLOWED,
        priority: Number<0, 255>,
    }
    Etcd in "etcd" {
        default_group: Number<0, ID_MAX>,
        history_minutes: Number<1, { 366 * 24 * 60 }>,
        progress_seconds: Number<1, 3600>,
    }
    Jwt in "jwt" {
        algorithm: Option<String> = "a name such as \"ES256\"",
        public_key: Option<String> = FILE,
        private_key: Option<String> = FILE,
        ttl_seconds: Number<1, { 30 * DAY_SECONDS }>,
    }
    // Whether the reserve fits the disk is seen at the start.
    Storage in "storage" {
        id: Option<String> = "32 hexadecimal digits",
        reserve_bytes: Number<{ 16 * MIB }, TIB>,
    }
    Tls in "tls" {
        cert: Option<String> = FILE,
        key: Option<String> = FILE,
        ca: Option<String> = FILE,
        crl: Option<String> = FILE,
        domain: Option<String> = DOMAINS,
        clients: Option<String> = DEMANDS,
        peers: Option<String> = DEMANDS,
        admin: Option<String> = DEMANDS,
    }
    Admin in "admin" {
        token: Option<String> = Token::ALLOWED,
        token_file: Option<String> = FILE,
    }
    Log in "log" { format: LogFormat, level: LogLevel, }
    Backup in "backup" {
        folder: Option<String> = "the path of a directory, or an s3:// URL",
        interval_seconds: Number<1, INTERVAL_SECONDS_MAX>,
        keep: Number<1, 10_000>,
        lag_seconds: Number<1, LAG_SECONDS_MAX>,
        recipients: Vec<String> = "a list of age public keys",
        s3_endpoint: Option<String>,
        s3_region: Option<String>,
        s3_addressing: Option<String>,
        s3_encryption: Option<String>,
        s3_kms_key_id: Option<String>,
        s3_ca: Option<String> = FILE,
        s3_credentials: Option<String>,
        s3_credentials_file: Option<String> = FILE,
        s3_timeout_seconds: Number<1, 3600>,
        s3_temp_dir: Option<String> = DIRECTORY,
    }
    Catalog in "catalog" {
        founders: Vec<Number<1, ID_MAX>>,
        operators: Option<Vec<String>> = "a list of common names, such as [\"client\"]",
        replace_after: Option<String> = "a time such as \"10m\"",
    }
    Tenants in "tenants" { domain: Option<String> = Domain::ALLOWED, }
}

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
