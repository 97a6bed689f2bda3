//! The list of bugs that `conformance/mutants --bugs` puts back in. CI does not run that, so nothing else
//! would notice that the code has moved.

use std::{fs, path::Path};
use toml::{Table, Value};

#[test]
fn every_bug_has_its_place_in_the_code() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let read = |path: &str| fs::read_to_string(package.join(path)).unwrap();
    let bugs: Table = read("../conformance/bugs.toml").parse().unwrap();
    for (name, bug) in &bugs {
        let also = bug.get("also").and_then(Value::as_array).into_iter().flatten();
        for part in also.chain([bug]) {
            let text = |key| part.get(key).and_then(Value::as_str).unwrap_or_default();
            let (file, place) = (text("file"), [text("after"), text("old")].concat());
            let count = read(file).matches(&place).count();
            assert_eq!(count, 1, "{name}: `{place}` in {file}; fix conformance/bugs.toml");
        }
    }
}
