//! Node configuration. Parses TOML into a validated [`NodeConfig`], or returns an error with the
//! file, line, key, value and allowed values.
//!
//! The whole file is validated before anything is opened. Unknown keys are errors, and no value is
//! silently corrected. The configuration is compared with the data directory later, when the node
//! opens it.

mod admin;
mod backup;
mod browsers;
mod catalog;
pub mod cgroup;
mod entry;
mod environment;
mod etcd;
mod genesis;
mod group;
mod groups;
mod header;
pub mod join;
mod jwt;
mod keys;
mod log;
mod network;
mod node;
mod resources;
mod schema;
mod sources;
mod tls;
mod values;

pub use self::{
    backup::BackupSchedule,
    browsers::{BadName, Browsers, HostName, Origin},
    catalog::CatalogOptions,
    etcd::EtcdConfig,
    genesis::{GENESIS_BYTES_MAX, genesis_sha256, read_genesis},
    group::{GroupConfig, GroupDraft, MEMBERS_MAX, Protocol},
    header::HeaderPolicy,
    log::{LogConfig, LogFormat, LogLevel},
    network::socket_address,
    node::NodeConfig,
    resources::COPY_BYTES_PER_SECOND,
    schema::{KEYS, keys_of},
    sources::Sources,
};

pub use roadstead_base::settings::{
    ClusterId, ConfigError, HEARTBEATS_PER_ELECTION_TIMEOUT, HostPort, Invalid, Limits,
    NotHostPort, PBFT_MEMBERS_MIN, Parameter, Problem, S3Credentials, S3Options, Timers, Token,
};
