//! Today's commands against nodes of release 0.1: they work, or say that the node is too old.

use crate::admin::{ADD, Node, cluster, roadstead};
use roadstead::api::types::ErrorCode;
use serde_json::{Map, Value};
use std::sync::atomic::Ordering;

/// What release 0.1 refuses of today's requests, in its own words.
pub(crate) fn refusal(method: &str, path: &str, body: &[u8]) -> Option<(ErrorCode, String)> {
    if method != "POST" {
        return None;
    }
    if path != "/v1/groups" {
        return Some((ErrorCode::NotFound, "no such path".to_owned()));
    }
    let known = ["id", "generation", "service", "members", "consensus_protocol"];
    let spec: Map<String, Value> = serde_json::from_slice(body).unwrap();
    let field = spec.keys().find(|field| !known.contains(&field.as_str()))?;
    let error = format!(
        "Failed to deserialize the JSON body into the target type: {field}: unknown field \
         `{field}`, expected one of `{}`",
        known.join("`, `")
    );
    Some((ErrorCode::BadRequest, error))
}

fn old_cluster() -> Vec<Node> {
    let nodes = cluster();
    nodes.iter().for_each(|node| node.is_release_0_1.store(true, Ordering::SeqCst));
    nodes
}

#[test]
fn a_group_is_added_on_old_and_new_nodes_together() {
    let nodes = old_cluster();
    nodes[2].is_release_0_1.store(false, Ordering::SeqCst);
    let output = roadstead(&nodes[0], ADD);
    assert!(output.status.success(), "{output:?}");
    let told_new = nodes.iter().map(|node| node.groups.lock().unwrap()[&9].is_new);
    assert_eq!(Vec::from_iter(told_new), [false, false, true]);
}

#[test]
fn a_field_that_matters_is_never_left_out() {
    let (nodes, genesis) = (old_cluster(), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&genesis, "[balances]\n").unwrap();
    let more = ["--genesis", genesis.path().to_str().unwrap()];
    let output = roadstead(&nodes[0], &[ADD, &more].concat());
    let said = String::from_utf8_lossy(&output.stdout);
    assert!(said.contains("earlier release (unknown field `genesis`)"), "{output:?}");
    assert_eq!(output.status.code(), Some(1));
    assert!(nodes.iter().all(|node| node.groups.lock().unwrap().is_empty()));
}

#[test]
fn what_an_old_node_cannot_do_is_refused_with_the_reason() {
    let nodes = old_cluster();
    roadstead(&nodes[0], ADD);
    for command in [
        "group lead 9 --to 1",
        "group digest 9",
        "group balance",
        "group members 9",
        "group members 9 demote 3",
        "group recover 9 --lost 3",
        "node drain 2",
        "node address 4 four:1",
        "node forget 4",
        "node replace 3 1",
    ] {
        let output = roadstead(&nodes[0], &Vec::from_iter(command.split(' ')));
        let said = String::from_utf8_lossy(&output.stderr);
        let explains =
            said.contains("runs an earlier release") && said.contains("upgrade the node");
        assert!(output.status.code() == Some(1) && explains, "{command}: {output:?}");
    }
}
