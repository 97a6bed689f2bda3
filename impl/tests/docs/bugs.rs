//! The list of bugs that `conformance/mutants --bugs` puts back in. Only the long tier runs that,
//! so these tests notice sooner that the list no longer fits the code.

use crate::tree::{read, root};
use std::{collections::HashSet, fs, path::Path, slice};
use toml::{Table, Value};

fn bugs() -> Table {
    read("conformance/bugs.toml").parse().unwrap()
}

/// The switch encloses the text in braces.
fn may_be_an_expression(text: &str) -> bool {
    let is_balanced =
        text.matches(['(', '[', '{']).count() == text.matches([')', ']', '}']).count();
    is_balanced && !["&&", "."].iter().any(|it| text.trim_start().starts_with(it))
}

fn sources(path: &Path) -> String {
    match fs::read_dir(path) {
        Ok(folder) => folder.map(|entry| sources(&entry.unwrap().path())).collect(),
        Err(_) if path.extension().is_some_and(|it| it == "rs") => read(path),
        Err(_) => String::new(),
    }
}

#[test]
fn every_bug_has_its_place_in_the_code() {
    for (name, bug) in &bugs() {
        let also = bug.get("also").and_then(Value::as_array).into_iter().flatten();
        for part in also.chain([bug]) {
            let text = |key| part.get(key).and_then(Value::as_str).unwrap_or_default();
            let (file, place) = (text("file"), [text("after"), text("old")].concat());
            let count = read(format!("impl/{file}")).matches(&place).count();
            assert_eq!(count, 1, "{name}: `{place}` in {file}; fix conformance/bugs.toml");
            for code in [text("old"), text("new")] {
                assert!(may_be_an_expression(code), "{name}: `{code}` is no whole expression");
            }
        }
    }
}

#[test]
fn every_bug_names_tests_that_exist() {
    let sources = sources(&root().join("impl")) + &sources(&root().join("spec"));
    let words = sources.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
    let words: HashSet<_> = words.collect();
    for (name, bug) in &bugs() {
        let Some(tests) = bug.get("test") else { continue };
        for test in tests.as_array().map_or(slice::from_ref(tests), Vec::as_slice) {
            let exists = test.as_str().unwrap().split("::").all(|it| words.contains(it));
            assert!(exists, "{name}: there is no test {test}; fix conformance/bugs.toml");
        }
    }
}
