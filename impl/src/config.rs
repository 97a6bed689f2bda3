//! A node's configuration: [`Timers`], [`Limits`] and the TOML file.
//!
//! Parsing returns a validated [`NodeConfig`], or an error that names the file, line, key, value
//! and allowed values. Unknown keys are errors.

#[doc(inline)]
pub use roadstead_config::{
    BackupSchedule, BadName, Browsers, CatalogOptions, ClusterId, ConfigError, EtcdConfig,
    GENESIS_BYTES_MAX, GroupConfig, HEARTBEATS_PER_ELECTION_TIMEOUT, HeaderPolicy, HostName,
    HostPort, Invalid, Limits, LogConfig, LogFormat, LogLevel, MEMBERS_MAX, NodeConfig,
    NotHostPort, Origin, PBFT_MEMBERS_MIN, Parameter, Problem, Protocol, S3Credentials, S3Options,
    Timers, Token,
};
#[doc(inline)]
pub use {
    roadstead_config::join::JoinOptions,
    roadstead_net::port::{BindAddress, Listener, Listeners, Terms},
    roadstead_spec::{
        priority::Priorities,
        version::{InvalidRelease, Release},
    },
};
