//! Points in time, as commands print them.

use std::time::{Duration, UNIX_EPOCH};

/// The end of the year 9999, beyond which RFC 3339 has no dates.
const SECONDS_MAX: u64 = 253_402_300_799;

/// Formats Unix time in seconds.
pub(crate) fn rfc3339(seconds: u64) -> String {
    let time = UNIX_EPOCH + Duration::from_secs(seconds.min(SECONDS_MAX));
    humantime::format_rfc3339_seconds(time).to_string()
}
