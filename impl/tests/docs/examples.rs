//! The examples run, and their assertions hold. They are modules of one binary, so that each need
//! not be linked a second time as a test.

#![expect(
    clippy::duplicate_mod,
    reason = "several examples start three nodes with the same module"
)]

#[path = "../../examples/counter.rs"]
mod counter;
#[path = "../../examples/embed.rs"]
#[expect(dead_code, reason = "its `main` reads the command line; its test does not call it")]
mod embed;
#[path = "../../examples/jobs.rs"]
mod jobs;
#[path = "../../examples/kv_in_memory.rs"]
mod kv_in_memory;
#[path = "../../examples/many_groups.rs"]
mod many_groups;
#[path = "../../examples/members.rs"]
mod members;
#[path = "../../examples/reads.rs"]
mod reads;
#[path = "../../examples/service.rs"]
mod service;
#[path = "../../examples/snapshots.rs"]
mod snapshots;

/// Goal: no example is forgotten here, and each fits a screen or two.
#[test]
fn every_example_is_run_and_short() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("examples");
    let this = include_str!("examples.rs");
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.extension().is_some_and(|extension| extension == "rs") {
            let name = path.file_name().unwrap().to_str().unwrap();
            assert!(
                this.contains(&format!("\"../../examples/{name}\"")),
                "{name} is not run: add it to the list above"
            );
            let text = std::fs::read_to_string(&path).unwrap();
            let program = text.lines().take_while(|line| !line.ends_with("test]"));
            let lines = program.count();
            assert!(
                lines <= 80,
                "{name} has {lines} lines: leave out what does not belong to its subject"
            );
        }
    }
}
