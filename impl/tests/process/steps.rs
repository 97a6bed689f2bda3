//! Steps that tests of several subjects take.

use crate::cluster::{Cluster, Node, roadstead, until};
use roadstead::{
    api::types::{ErrorBody, ErrorCode},
    client::{Client, ClientOptions},
};
use serde_json::Value;
use std::{fs, io, process::Output, time::Duration};

/// Changes a node's configuration, for its next start.
pub(crate) fn edit(node: &Node, change: impl FnOnce(String) -> String) {
    fs::write(node.config(), change(fs::read_to_string(node.config()).unwrap())).unwrap();
}

/// Starts a node, and waits until its port answers.
pub(crate) fn bring_up(node: &mut Node) {
    node.start();
    node.wait_until_up();
}

/// Deletes the data directory of a stopped node.
pub(crate) fn wipe(node: &Node) {
    fs::remove_dir_all(node.data()).unwrap();
}

/// Starts one more node, and has the others dial it.
pub(crate) fn grow(cluster: &mut Cluster, extra: &str) {
    let id = cluster.add_node(extra);
    bring_up(cluster.node(id));
    cluster.does(&format!("node address {id} {}", cluster.endpoint(id)));
}

/// Running nodes with group 2 on PBFT, of which the first `raft_nodes` have group 1 on Raft.
pub(crate) fn raft_beside_pbft(raft_nodes: usize, nodes: usize) -> Cluster {
    let mut cluster = Cluster::pbft_of(nodes, &[2], "");
    let members = Vec::from_iter(1..=raft_nodes);
    let raft = format!("[[group]]\nid = 1\nmembers = {members:?}\nconsensus_protocol = \"raft\"\n");
    cluster.nodes[..raft_nodes].iter().for_each(|node| edit(node, |text| text + &raft));
    cluster.start_all();
    cluster
}

/// Waits until a node's replica of a group is in this state.
#[track_caller]
pub(crate) fn wait_for_state(cluster: &Cluster, node: u32, group: i32, state: &str) {
    until(&format!("group {group} to be {state} on node {node}"), || {
        (cluster.nodes[node as usize - 1].group(group)?["state"] == state).then_some(())
    });
}

/// A path for a file of the test, as commands take it.
pub(crate) fn scratch(cluster: &Cluster, name: &str) -> String {
    cluster.nodes[0].folder.join(name).display().to_string()
}

/// Runs a command against one node.
pub(crate) fn run_at(cluster: &Cluster, node: u32, line: &str) -> Output {
    roadstead(&Vec::from_iter(line.split(' ').chain(["--endpoints", cluster.endpoint(node)])))
}

/// All that a command has printed.
pub(crate) fn printed(output: &Output) -> String {
    [&output.stdout[..], &output.stderr[..]].map(String::from_utf8_lossy).concat()
}

/// The code with which the admin API has refused a request.
#[track_caller]
pub(crate) fn error_code(answer: io::Result<Value>) -> ErrorCode {
    let response = answer.unwrap_err().to_string();
    let (_, body) = response.split_once("\r\n\r\n").expect(&response);
    serde_json::from_str::<ErrorBody>(body).expect(&response).code
}

/// A native client that knows only these endpoints.
pub(crate) fn client_of(endpoints: &[&str], timeout: Duration) -> Client {
    Client::new(ClientOptions { timeout, ..ClientOptions::of(endpoints.iter().copied()) })
}
