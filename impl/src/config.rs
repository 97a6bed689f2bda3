//! A node's configuration: [`Timers`], [`Limits`] and the TOML file.
//!
//! Parsing returns a validated [`NodeConfig`], or an error that names the file, line, key, value
//! and allowed values. Unknown keys are errors.

#[allow(deprecated, reason = "programs of release 0.1 name it")]
#[doc(hidden)]
pub use roadstead_config::Service;
#[doc(inline)]
pub use roadstead_config::{
    BackupSchedule, BadName, CatalogOptions, ClusterId, ConfigError, EtcdConfig, GENESIS_BYTES_MAX,
    GroupConfig, HEARTBEATS_PER_ELECTION_TIMEOUT, HeaderPolicy, HostName, HostPort, Invalid,
    Limits, LogConfig, LogFormat, LogLevel, MEMBERS_MAX, NodeConfig, NotHostPort, Origin,
    PBFT_MEMBERS_MIN, Parameter, Problem, Protocol, Route, S3Credentials, S3Options, Timers, Token,
};

#[doc(hidden)]
pub use roadstead_config::{
    Browsers, EtcdExtras, Extras, GroupDraft, KEYS, Sources, cgroup, genesis_sha256, join, keys_of,
    read_genesis, socket_address,
};
