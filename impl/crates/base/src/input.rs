//! Reads input as people save and type it. Each kind has its one reader here, so that a
//! configuration, an option and a variable take the same forms.

use roadstead_env::fs::{self, Mode};
use std::{
    env,
    io::{self, Read},
    path::{Path, PathBuf},
    time::Duration,
};

/// Most bytes of a text: a configuration of a million groups has fewer.
pub const TEXT_BYTES_MAX: u64 = 128 << 20;

/// The text of a file; see [`text`].
pub fn read_text(file: &Path) -> io::Result<String> {
    text(fs::open(file, Mode::Read)?)
}

/// Text in UTF-8, or in UTF-16 behind a byte order mark, as PowerShell writes it. The result has
/// no such mark, and its lines end as on Unix.
pub fn text(from: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    if from.take(TEXT_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > TEXT_BYTES_MAX {
        return Err(invalid(format!("the file is larger than {} MiB", TEXT_BYTES_MAX >> 20)));
    }
    let text = match &bytes[..] {
        [0xff, 0xfe, rest @ ..] => utf_16(rest, u16::from_le_bytes)?,
        [0xfe, 0xff, rest @ ..] => utf_16(rest, u16::from_be_bytes)?,
        _ => utf_8(bytes)?,
    };
    Ok(text.trim_start_matches('\u{feff}').replace("\r\n", "\n"))
}

/// These very bytes as text. The error names the line that is none.
pub fn utf_8(bytes: Vec<u8>) -> io::Result<String> {
    String::from_utf8(bytes).map_err(|error| {
        let before = error.as_bytes().iter().take(error.utf8_error().valid_up_to());
        let line = 1 + before.filter(|byte| **byte == b'\n').count();
        invalid(format!("line {line} is not UTF-8; save the file as UTF-8"))
    })
}

fn utf_16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> io::Result<String> {
    let (pairs, rest) = bytes.as_chunks();
    let text = char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<String, _>>();
    let damaged = || invalid("the file is invalid UTF-16; save the file as UTF-8".to_owned());
    text.ok().filter(|_| rest.is_empty()).ok_or_else(damaged)
}

fn invalid(why: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, why)
}

/// The items between commas or spaces.
pub fn list(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| it == ',' || it.is_whitespace()).filter(|item| !item.is_empty())
}

/// An address without its scheme and a last slash, and whether that scheme was `https`.
pub fn url(text: &str) -> (&str, Option<bool>) {
    let text = text.trim().trim_end_matches('/');
    match text.split_once("://") {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => (rest, Some(false)),
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("https") => (rest, Some(true)),
        _ => (text, None),
    }
}

/// A time with its units, such as `500ms`, `5 s` or `1h30m`. A bare number counts in `unit`.
pub fn duration(text: &str, unit: Duration) -> Option<Duration> {
    match text.trim().parse::<f64>() {
        Ok(number) => Duration::try_from_secs_f64(number * unit.as_secs_f64()).ok(),
        // `M` would be a month there, and whoever writes it here means minutes.
        Err(_) => humantime::parse_duration(&text.trim().to_lowercase()).ok(),
    }
}

/// A size such as `4096`, `64 KiB` or `1.5GB`. `G` is 10^9 and `Gi` 2^30, as in Kubernetes.
pub fn size(text: &str) -> Option<u64> {
    let text = text.trim().to_lowercase();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic).unwrap_or(text.len()));
    let unit = unit.strip_suffix('b').unwrap_or(unit);
    let (prefix, base) = unit.strip_suffix('i').map_or((unit, 1000_u128), |it| (it, 1024));
    let power = ["", "k", "m", "g", "t"].iter().position(|it| *it == prefix)?;
    let (whole, fraction) = number.trim().split_once('.').unwrap_or((number.trim(), ""));
    let digits = u128::from(format!("{whole}{fraction}").parse::<u64>().ok()?);
    let (scaled, tenths) =
        (digits * base.pow(power as u32), 10_u128.checked_pow(fraction.len() as u32)?);
    u64::try_from(scaled / tenths).ok().filter(|_| power > 0 || fraction.is_empty())
}

/// A path as a shell would read it: a leading `~` is the home folder, and `$NAME` or `${NAME}` at
/// its beginning a variable. Other paths are relative to `folder`.
///
/// # Errors
/// Why it means no place.
pub fn path(folder: &Path, text: &str) -> Result<PathBuf, String> {
    let literal = folder.join(text);
    // Data may lie in a directory that is really named `~`, as releases up to 0.2 created it.
    if fs::kind(&literal).is_ok() {
        return Ok(literal);
    }
    let (first, rest) = text.trim().split_once('/').unwrap_or((text.trim(), ""));
    let name = match first.strip_prefix('$') {
        Some(name) => name.trim_start_matches('{').trim_end_matches('}'),
        None if first == "~" => "HOME",
        None if first.starts_with('~') || text.contains("${") => {
            return Err("only a leading `~/` or `${NAME}/` is expanded; use the full path".into());
        }
        None => return Ok(folder.join(text.trim())),
    };
    let value = env::var_os(name).filter(|value| !value.is_empty());
    let value = value.ok_or_else(|| {
        format!("{name} is not set; set the environment variable, or use the full path")
    })?;
    Ok(folder.join(value).join(rest.trim_start_matches('/')))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_the_same_however_it_was_saved() {
        let (clean, windows) = ("a = \"ü\"\nb = 2\n", "\u{feff}a = \"ü\"\r\nb = 2\r\n");
        let wide = |of: fn(u16) -> [u8; 2]| Vec::from_iter(windows.encode_utf16().flat_map(of));
        for bytes in [clean.into(), windows.into(), wide(u16::to_le_bytes), wide(u16::to_be_bytes)]
        {
            assert_eq!(text(&bytes[..]).unwrap(), clean);
        }
        let latin = text(&b"a = 1\nb = \"\xfc\"\n"[..]).unwrap_err();
        assert_eq!(latin.to_string(), "line 2 is not UTF-8; save the file as UTF-8");
        assert!(text(&[0xff, 0xfe, b'a'][..]).is_err());
    }

    #[test]
    fn times_and_sizes_have_units() {
        let ms = |text| duration(text, Duration::from_secs(1)).map(|it| it.as_millis());
        let times = ["5", " 0.5 ", "500ms", "5 s", "1h30m", "5M", "1.5s"].map(ms);
        assert_eq!(times, [5_000, 500, 500, 5_000, 5_400_000, 300_000, 1_500].map(Some));
        assert_eq!(["", "-1", "5 parsecs", "nan"].map(ms), [None; 4]);
        let sizes = ["4096", "64 KiB", "1Gi", "1.5GB", "2m", "7B"].map(size);
        assert_eq!(sizes, [4096, 65_536, 1 << 30, 1_500_000_000, 2_000_000, 7].map(Some));
        assert_eq!(["", "GiB", "1.5", "-1", "1 PiB", "1,5G", "99999999T"].map(size), [None; 7]);
    }

    #[test]
    fn lists_and_addresses_may_be_untidy() {
        assert_eq!(Vec::from_iter(list(" a, b ,,c d,")), ["a", "b", "c", "d"]);
        assert_eq!(url(" HTTPS://a:1/ "), ("a:1", Some(true)));
        assert_eq!(url("unix://a:1"), ("unix://a:1", None));
    }

    #[test]
    fn a_path_begins_at_home_unless_a_folder_has_that_very_name() {
        let (dir, home) = (tempfile::tempdir().unwrap(), PathBuf::from(env::var("HOME").unwrap()));
        for text in ["~/data", "$HOME/data", "${HOME}/data", " ~//data "] {
            assert_eq!(path(dir.path(), text), Ok(home.join("data")), "{text}");
        }
        assert_eq!(path(dir.path(), "a$b/~"), Ok(dir.path().join("a$b/~")));
        for text in ["~ada/data", "${ROADSTEAD_NO_SUCH_VARIABLE}/data", "data/${HOME}"] {
            assert!(path(dir.path(), text).is_err(), "{text}");
        }
        std::fs::create_dir_all(dir.path().join("~/data")).unwrap();
        assert_eq!(path(dir.path(), "~/data"), Ok(dir.path().join("~/data")));
    }
}
