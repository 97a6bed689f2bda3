//! Parses the values of options that several commands share.

use roadstead_base::{
    input,
    keys::{KeyError, NotPublicKey},
};
use roadstead_config::Protocol;
use std::{num::ParseIntError, time::Duration};

/// How options and tables write the absence of a limit.
pub(crate) const UNLIMITED: &str = "unlimited";

/// The error of a value parser whose message is not a constant. clap adds the option and the value.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BadValue {
    #[error("expected {0}")]
    Expected(&'static str),
    #[error("expected {0}, or `{UNLIMITED}`")]
    Limit(&'static str),
    #[error("expected 1 to {bytes_max} bytes, without control characters")]
    Name { bytes_max: usize },
    #[error("amount: {0}")]
    Amount(ParseIntError),
    #[error("{0}; expected a public key, or the path of a private key file")]
    Owner(NotPublicKey),
    #[error(transparent)]
    PublicKey(#[from] NotPublicKey),
    #[error(transparent)]
    KeyFile(#[from] KeyError),
}

pub(crate) fn protocol(word: &str) -> Result<Protocol, BadValue> {
    Protocol::parse(word).ok_or(BadValue::Expected(Protocol::ALLOWED))
}

pub(crate) fn millis(text: &str) -> Result<u64, &'static str> {
    let time = input::duration(text, Duration::from_secs(1)).filter(|it| it.as_secs() >= 1);
    time.and_then(|it| it.as_millis().try_into().ok())
        .ok_or("expected a duration of at least 1s, such as 10m")
}

/// Milliseconds, or 0 for unlimited. A bare number is rejected: it means minutes in a configuration
/// file, and hours to etcd.
pub(crate) fn history(text: &str) -> Result<u64, BadValue> {
    let millis = millis(text).ok().filter(|_| text.contains(char::is_alphabetic));
    Ok(limit(text, millis, "a duration of at least 1s with its unit, such as 1h")?.unwrap_or(0))
}

/// The `number` that was read from `text`, or `None` for unlimited. Rejects 0, which other programs
/// read as either "nothing" or "no limit".
pub(crate) fn limit(
    text: &str,
    number: Option<u64>,
    expected: &'static str,
) -> Result<Option<u64>, BadValue> {
    match number {
        Some(1..) => Ok(number),
        _ if text.trim().eq_ignore_ascii_case(UNLIMITED) => Ok(None),
        _ => Err(BadValue::Limit(expected)),
    }
}
