//! `[log]`: the format and the level of log lines.

use serde::Deserialize;

/// Settings for logging to stderr.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct LogConfig {
    /// The format of log lines.
    pub format: LogFormat,
    /// The minimum level to log.
    pub level: LogLevel,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
pub enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// The severity of a log line, which indicates whether an operator needs to act.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "lowercase")]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
pub enum LogLevel {
    /// Operator action is required.
    Error,
    /// Something unexpected happened, but the node keeps running.
    Warn,
    /// Changes of role, groups and snapshots.
    #[default]
    Info,
    /// Details for troubleshooting.
    Debug,
    /// The most detail.
    Trace,
}
