//! Today's checker accepts the traces that a release recorded.

use super::unpack;
use std::process::Command;
use tempfile::TempDir;

#[test]
fn a_trace_of_0_3_is_accepted() {
    is_accepted("0.3.0-trace");
}

#[test]
fn a_trace_of_format_7_with_a_membership_change_is_accepted() {
    is_accepted("0.4.0-epoch-trace");
}

fn is_accepted(fixture: &str) {
    let directory = TempDir::new().unwrap();
    unpack(fixture, directory.path(), &["./trace"]);
    let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
    command.args(["trace", "check"]).arg(directory.path().join("trace"));
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
}
