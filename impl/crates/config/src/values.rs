//! Checks of single values. A `key` is a path such as `tls.cert` or `group.0.members`.

use roadstead_base::{
    input,
    settings::{Invalid, Problem},
};
use roadstead_spec::NodeId;
use std::{
    fmt::Display,
    path::{Path, PathBuf},
};

/// The value, or an error that shows a line which would be right.
pub(super) fn required<T>(
    key: &str,
    example: impl Display,
    value: Option<T>,
) -> Result<T, Invalid> {
    let name = key.rsplit('.').next().unwrap_or(key);
    let allowed = || format!("for example: {name} = {example}");
    value.ok_or_else(|| Invalid::new(key, Problem::Missing { allowed: allowed() }))
}

/// A word that `parse` understands, as it is or in lower case.
pub(super) fn word<T>(
    key: &str,
    text: &Option<String>,
    allowed: &str,
    parse: impl Fn(&str) -> Option<T>,
) -> Result<Option<T>, Invalid> {
    let Some(text) = text else { return Ok(None) };
    let value = parse(text.trim()).or_else(|| parse(&text.trim().to_lowercase()));
    value.map(Some).ok_or_else(|| not_allowed(key, format!("{text:?}"), allowed))
}

/// The place that a path means; a relative one begins at `folder`. An empty one is absent.
pub(super) fn path(
    key: &str,
    text: &Option<String>,
    folder: &Path,
) -> Result<Option<PathBuf>, Invalid> {
    let Some(text) = text.as_ref().filter(|it| !it.trim().is_empty()) else { return Ok(None) };
    input::path(folder, text).map(Some).map_err(|rule| conflict(key, format!("{text:?}"), rule))
}

/// The text of the file at a [`path`].
pub(super) fn secret(
    key: &str,
    text: &Option<String>,
    folder: &Path,
) -> Result<Option<String>, Invalid> {
    let Some(file) = path(key, text, folder)? else { return Ok(None) };
    let refusal = |error| unusable(key, format!("{} cannot be read: {error}", file.display()));
    input::read_text(&file).map(Some).map_err(refusal)
}

/// The schema has checked the range.
pub(super) const fn node_id(number: u64) -> NodeId {
    NodeId(number as u32)
}

pub(super) fn not_allowed(key: &str, value: impl Display, allowed: impl Display) -> Invalid {
    Invalid::new(
        key,
        Problem::OutOfRange { value: value.to_string(), allowed: allowed.to_string() },
    )
}

pub(super) fn conflict(key: &str, value: impl Display, rule: impl Display) -> Invalid {
    Invalid::new(key, Problem::Conflict { value: value.to_string(), rule: rule.to_string() })
}

pub(super) fn unusable(key: &str, why: impl Display) -> Invalid {
    Invalid::new(key, Problem::Key { why: why.to_string() })
}

/// Gives the errors about one of the tables `[[list]]` their whole path.
pub(super) fn within(list: &str, place: usize) -> impl Fn(Invalid) -> Invalid {
    move |it| Invalid::new(format!("{list}.{place}.{}", it.key), it.problem)
}
