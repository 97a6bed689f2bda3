//! `[log]`: the format and the level of log lines.

use crate::schema::keys_of;
use roadstead_base::settings::{ConfigError, section::Section};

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
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
pub enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

impl LogFormat {
    const ALLOWED: &'static str = "\"text\" or \"json\"";

    fn parse(word: &str) -> Option<Self> {
        match word {
            "text" => Some(Self::Text),
            "json" => Some(Self::Json),
            _ => None,
        }
    }
}

/// The severity of a log line, which indicates whether an operator needs to act.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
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

impl LogLevel {
    const ALLOWED: &'static str = "\"error\", \"warn\", \"info\", \"debug\" or \"trace\"";

    fn parse(word: &str) -> Option<Self> {
        match word {
            "error" => Some(Self::Error),
            "warn" => Some(Self::Warn),
            "info" => Some(Self::Info),
            "debug" => Some(Self::Debug),
            "trace" => Some(Self::Trace),
            _ => None,
        }
    }
}

pub(super) fn read_log(top: &Section<'_>) -> Result<LogConfig, ConfigError> {
    let log = top.table("log", &keys_of("log"))?;
    Ok(LogConfig {
        format: log.parsed("format", LogFormat::ALLOWED, LogFormat::parse)?.unwrap_or_default(),
        level: log.parsed("level", LogLevel::ALLOWED, LogLevel::parse)?.unwrap_or_default(),
    })
}
