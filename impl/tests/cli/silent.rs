//! A node that does not answer may have anything. No command takes it for a node that has nothing.

use crate::admin::{Node, add, cluster, roadstead, stdout};
use serde_json::Value;
use std::{
    process::{Command, Output},
    sync::atomic::Ordering,
};

/// From now on these nodes do not answer, and the others do.
fn silence(nodes: &[Node], silent: &[u32]) {
    for node in nodes {
        node.is_silent.store(silent.contains(&node.id), Ordering::SeqCst);
    }
}

fn ask_all(nodes: &[Node], args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roadstead"));
    command.args(args).args(["--endpoints", &nodes[0].addresses.join(",")]).output().unwrap()
}

/// The exit code, and a part of stderr; an empty one stands for all of it.
#[track_caller]
fn check(output: &Output, code: i32, part: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    let fits = if part.is_empty() { stderr.is_empty() } else { stderr.contains(part) };
    assert!(output.status.code() == Some(code) && fits, "{output:?}");
}

#[test]
fn a_node_without_groups_does_not_speak_for_the_silent_ones() {
    let nodes = cluster();
    check(&ask_all(&nodes, &["status"]), 0, "");
    add(&nodes[..2]);
    silence(&nodes, &[3]);
    check(&ask_all(&nodes, &["status"]), 0, "");
    silence(&nodes, &[1, 2]);
    let status = ask_all(&nodes, &["status"]);
    check(&status, 1, "");
    assert!(stdout(&status).contains("! no reachable node has a group"), "{status:?}");
    let silent = format!("node 3 has no group 9; no response from {}", nodes[0].addresses[0]);
    check(&ask_all(&nodes, &["log", "show", "--group", "9"]), 1, &silent);
}

#[test]
fn commands_that_go_on_name_the_silent_nodes() {
    let nodes = cluster();
    for command in [&["group", "list"][..], &["node", "forget", "4"]] {
        silence(&nodes, &[3]);
        check(&roadstead(&nodes[0], command), 0, "warning: no response from node 3; ");
        silence(&nodes, &[]);
        let output = roadstead(&nodes[0], command);
        assert!(!String::from_utf8_lossy(&output.stderr).contains("warning"), "{output:?}");
    }
    silence(&nodes, &[3]);
    check(&roadstead(&nodes[0], &["node", "forget", "3"]), 0, "");
    let output = roadstead(&nodes[0], &["group", "list", "--json"]);
    assert_eq!(serde_json::from_slice::<Value>(&output.stderr).unwrap()["silent"][0], 3);
}

#[test]
fn an_address_that_a_silent_node_will_not_learn_is_not_passed_over() {
    let nodes = cluster();
    add(&nodes);
    silence(&nodes, &[2, 3]);
    check(&roadstead(&nodes[0], &["node", "address", "1", "one:1"]), 1, "no node was updated");
    let address = ["node", "address", "4", "four:1"];
    check(&roadstead(&nodes[0], &address), 0, "");
    nodes[0].groups.lock().unwrap().get_mut(&9).unwrap().consensus_protocol = None;
    check(&roadstead(&nodes[0], &address), 0, "node 2, 3; pbft members do not learn");
}
