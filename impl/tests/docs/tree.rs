//! Reads files of the repository, and the sections and tables of its Markdown pages.

use std::{
    collections::BTreeSet,
    fmt::Debug,
    fs,
    path::{Path, PathBuf},
};

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// A file, by its path from the root.
pub(crate) fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The text below a second-level heading, up to the next one.
pub(crate) fn section<'a>(page: &'a str, heading: &str) -> &'a str {
    let found = page.split("\n## ").find_map(|it| it.strip_prefix(heading)?.strip_prefix('\n'));
    found.unwrap_or_else(|| panic!("no section {heading:?}"))
}

/// The cells of each row of all tables, without their heads.
pub(crate) fn rows(text: &str) -> impl Iterator<Item = Vec<&str>> {
    let mut is_body = false;
    text.lines().filter_map(move |line| {
        let is_rule = line.starts_with("|--");
        is_body = is_rule || is_body && line.starts_with('|');
        let cells = line.strip_prefix('|')?.strip_suffix('|')?.split('|').map(str::trim);
        (is_body && !is_rule).then(|| cells.collect())
    })
}

/// The pieces of inline code.
pub(crate) fn code(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Asserts that a page lists what the code has, and nothing else.
#[track_caller]
pub(crate) fn assert_same<T: Ord + Debug>(
    listed: impl IntoIterator<Item = T>,
    real: impl IntoIterator<Item = T>,
) {
    let (listed, real) = (BTreeSet::from_iter(listed), BTreeSet::from_iter(real));
    assert!(!real.is_empty(), "nothing was found in the code");
    let [missing, stale] = [real.difference(&listed), listed.difference(&real)].map(Vec::from_iter);
    assert!(listed == real, "the page lacks {missing:?}; the code lacks {stale:?}");
}
