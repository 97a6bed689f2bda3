//! Points in time, as commands print and read them.

use chrono::{DateTime, Local, NaiveDateTime, NaiveTime, SecondsFormat};
use std::time::{Duration, UNIX_EPOCH};

/// The end of the year 9999, beyond which RFC 3339 has no dates.
const SECONDS_MAX: u64 = 253_402_300_799;

/// Formats Unix time in seconds.
pub(crate) fn rfc3339(seconds: u64) -> String {
    let time = UNIX_EPOCH + Duration::from_secs(seconds.min(SECONDS_MAX));
    humantime::format_rfc3339_seconds(time).to_string()
}

/// The same in the local zone, which [`parse`] reads back.
pub(crate) fn local(seconds: u64) -> String {
    let time = DateTime::from_timestamp(seconds.min(SECONDS_MAX) as i64, 0).unwrap_or_default();
    time.with_timezone(&Local).to_rfc3339_opts(SecondsFormat::Secs, true)
}

/// Reads a time of today, or a date with a time, as Unix time in seconds. Without a zone it is local.
pub(crate) fn parse(text: &str) -> Result<u64, &'static str> {
    let text = text.trim().replacen(['T', 't'], " ", usize::from(text.contains('-')));
    let zoned = ["%F %T%.f%#z", "%F %R%#z"].map(|it| DateTime::parse_from_str(&text, it).ok());
    let dated = ["%F %T%.f", "%F %R"].map(|it| NaiveDateTime::parse_from_str(&text, it).ok());
    let today = ["%T%.f", "%R"].map(|it| NaiveTime::parse_from_str(&text, it).ok());
    let today = today.map(|it| Some(Local::now().date_naive().and_time(it?)));
    let seconds =
        match (zoned.into_iter().flatten().next(), dated.into_iter().chain(today).flatten().next())
        {
            (Some(time), _) => time.timestamp(),
            (None, Some(time)) => {
                let why =
                    "the local clock skipped or repeated this time; add its zone, as in +01:00";
                time.and_local_timezone(Local).single().ok_or(why)?.timestamp()
            }
            (None, None) => {
                return Err("expected a time such as 14:37:14, \"2027-01-31 14:37\" or \
                        2027-01-31T14:37:14+01:00");
            }
        };
    u64::try_from(seconds).map_err(|_| "expected a time after 1970")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read_as_people_and_programs_write_them() {
        for text in [
            "2027-01-31T14:37:00Z",
            " 2027-01-31 15:37+01:00",
            "2027-01-31 15:37:00 +0100",
            "2027-01-31t14:37:00.999999z",
            &local(1_801_406_220),
        ] {
            assert_eq!(parse(text), Ok(1_801_406_220), "{text}");
        }
        assert_eq!(parse("12:37").unwrap() + 14, parse("12:37:14").unwrap());
        assert!(local(parse("2027-01-31 14:37").unwrap()).starts_with("2027-01-31T14:37:00"));
        for text in ["", "14", "25:00", "2027-01-31", "1969-01-01 00:00Z", "yesterday"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
