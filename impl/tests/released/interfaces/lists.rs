//! The lists of the releases: reading, comparing, writing.

use serde_json::Value;
use std::{
    collections::BTreeSet,
    env, fs,
    path::{Path, PathBuf},
};

pub(super) type Lines = BTreeSet<String>;

pub(super) fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/released/interfaces")
}

/// The folder of each release.
pub(super) fn releases() -> Vec<PathBuf> {
    let entries = fs::read_dir(folder()).unwrap().map(|entry| entry.unwrap().path());
    let releases = Vec::from_iter(entries.filter(|path| path.is_dir()));
    assert!(!releases.is_empty(), "no release has lists");
    releases
}

/// The folder of today's release, if its lists are to be written.
pub(super) fn to_write() -> Option<PathBuf> {
    env::var_os("ROADSTEAD_REWRITE")?;
    let release = concat!(env!("CARGO_PKG_VERSION_MAJOR"), ".", env!("CARGO_PKG_VERSION_MINOR"));
    let folder = folder().join(release);
    fs::create_dir_all(&folder).unwrap();
    Some(folder)
}

/// Adds lines to a list of today's release. Those that are there stay.
pub(super) fn write(release: &Path, list: &str, lines: &Lines) {
    let file = release.join(list);
    let there = fs::read_to_string(&file).unwrap_or_default();
    let all = BTreeSet::from_iter(there.lines().chain(lines.iter().map(String::as_str)));
    fs::write(&file, String::from_iter(all.into_iter().flat_map(|line| [line, "\n"]))).unwrap();
}

/// Fails with every line of this list, of any release, that does not hold.
#[track_caller]
pub(super) fn check_each(list: &str, holds: impl Fn(&str) -> bool) {
    let mut lost = Vec::new();
    for release in releases() {
        let file = release.join(list);
        let text = fs::read_to_string(&file).unwrap_or_else(|error| panic!("{file:?}: {error}"));
        let name = release.file_name().unwrap().to_string_lossy();
        lost.extend(text.lines().filter(|it| !holds(it)).map(|it| format!("{name}/{list}: {it}")));
    }
    assert!(lost.is_empty(), "released, and gone today; put it back:\n{}", lost.join("\n"));
}

/// Compares what today's program offers with this list of each release, or writes it.
#[track_caller]
pub(super) fn check(list: &str, today: &Lines) {
    match to_write() {
        Some(release) => write(&release, list, today),
        None => check_each(list, |line| today.contains(line) || is_present(line, today)),
    }
}

/// A field that was only seen as `null` may have any type.
fn is_present(line: &str, today: &Lines) -> bool {
    line.strip_suffix(" null").is_some_and(|field| {
        today.iter().any(|it| it.rsplit_once(' ').is_some_and(|(other, _)| other == field))
    })
}

/// A line `SUBJECT .PATH TYPE` for a JSON value and for everything in it.
pub(super) fn add_fields(lines: &mut Lines, subject: &str, value: &Value) {
    add_below(lines, subject, "", value);
}

fn add_below(lines: &mut Lines, subject: &str, path: &str, value: &Value) {
    let kind = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(_) => "number",
        Value::String(_) => "string",
        Value::Array(items) => {
            items.iter().for_each(|item| add_below(lines, subject, &format!("{path}[]"), item));
            "array"
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                let is_id = name.len() == 64 || name.bytes().all(|byte| byte.is_ascii_digit());
                let name = if is_id { "*" } else { name };
                add_below(lines, subject, &format!("{path}.{name}"), field);
            }
            "object"
        }
    };
    lines.insert(format!("{subject} .{} {kind}", path.trim_start_matches('.')));
}
