//! The tables and keys that a configuration may have, with their types and ranges.

use crate::{
    header::HeaderPolicy,
    log::{LogFormat, LogLevel},
};
use roadstead_base::settings::{Limits, LimitsTable, Number, Timers, TimersTable};
use serde::{Deserialize, de::IgnoredAny};

pub(super) const ID_MAX: u64 = i32::MAX as u64;
pub(super) const INTERVAL_SECONDS_MAX: u64 = 366 * DAY_SECONDS;
pub(super) const LAG_SECONDS_MAX: u64 = 1800;
const DAY_SECONDS: u64 = 24 * 3600;
const MIB: u64 = 1 << 20;
const TIB: u64 = 1 << 40;

/// The keys whose values are lists of tables.
pub(super) const LISTS: [&str; 3] = ["peer", "group", "route"];

/// Any key may be absent here, since a cluster can supply it to a node that joins.
macro_rules! tables {
    ($($name:ident in $table:literal { $($key:ident: $type:ty,)+ })+) => {
        $(
            #[derive(Default, Deserialize)]
            #[serde(default, deny_unknown_fields)]
            pub(super) struct $name { $(pub(super) $key: $type,)+ }
        )+

        /// The configuration keys of each table, except those of [`Timers`] and [`Limits`]. The
        /// empty name stands for the top level.
        pub const KEYS: &[(&str, &[&str])] =
            &[$(($table, &[$(stringify!($key)),+]),)+ ("timers", &["profile"]), ("limits", &[])];
    };
}

tables! {
    File in "" {
        node: Number<1, ID_MAX>,
        cluster: Option<String>,
        data: Option<String>,
        key: Option<String>,
        header: HeaderPolicy,
        max_cluster_version: Option<String>,
        zone: Option<String>,
        priority: Number<0, 255>,
        threads: Number<0, 1024>,
        memory_bytes: Number<0, TIB>,
        copy_bytes_per_second: Number<MIB, TIB>,
        join: Vec<String>,
        advertise: Option<String>,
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
        addr: Option<String>,
        insecure: bool,
        allowed_origins: Vec<String>,
        allowed_hosts: Vec<String>,
    }
    Peer in "peer" { id: Number<1, ID_MAX>, addr: Option<String>, key: Option<String>, }
    Group in "group" {
        id: Number<0, ID_MAX>,
        generation: Number<1, { i64::MAX as u64 }>,
        service: Option<String>,
        genesis: Option<String>,
        genesis_sha256: Option<String>,
        members: Option<Vec<Number<1, ID_MAX>>>,
        consensus_protocol: Option<String>,
        priority: Number<0, 255>,
    }
    Etcd in "etcd" {
        default_group: Number<0, ID_MAX>,
        history_minutes: Number<1, { 366 * 24 * 60 }>,
        progress_seconds: Number<1, 3600>,
    }
    Jwt in "jwt" {
        algorithm: Option<String>,
        public_key: Option<String>,
        private_key: Option<String>,
        ttl_seconds: Number<1, { 30 * DAY_SECONDS }>,
    }
    // Whether the reserve fits the disk is seen at the start.
    Storage in "storage" { id: Option<String>, reserve_bytes: Number<{ 16 * MIB }, TIB>, }
    Tls in "tls" {
        cert: Option<String>,
        key: Option<String>,
        ca: Option<String>,
        crl: Option<String>,
        domain: Option<String>,
        clients: Option<String>,
        peers: Option<String>,
        admin: Option<String>,
    }
    Admin in "admin" { token: Option<String>, token_file: Option<String>, }
    Log in "log" { format: LogFormat, level: LogLevel, }
    Backup in "backup" {
        folder: Option<String>,
        interval_seconds: Number<1, INTERVAL_SECONDS_MAX>,
        keep: Number<1, 10_000>,
        lag_seconds: Number<1, LAG_SECONDS_MAX>,
        recipients: Vec<String>,
        s3_endpoint: Option<String>,
        s3_region: Option<String>,
        s3_addressing: Option<String>,
        s3_encryption: Option<String>,
        s3_kms_key_id: Option<String>,
        s3_ca: Option<String>,
        s3_credentials: Option<String>,
        s3_credentials_file: Option<String>,
        s3_timeout_seconds: Number<1, 3600>,
        s3_temp_dir: Option<String>,
    }
    Catalog in "catalog" {
        founders: Vec<Number<1, ID_MAX>>,
        operators: Option<Vec<String>>,
        replace_after: Option<String>,
    }
    Tenants in "tenants" { domain: Option<String>, }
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
