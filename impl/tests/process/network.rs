//! A network of machines: each node in a network namespace of its own, at the end of a link that
//! carries only so much. The clients are in the middle.

use crate::cluster::Cluster;
use std::{
    env,
    process::{Command, Stdio},
};

/// Tells a test that it runs within the network.
const INSIDE: &str = "ROADSTEAD_INSIDE_NETWORK";

/// Whether the caller, the test of this name, runs in the middle of such a network. If not, it has
/// run there when this returns, and must end.
pub(crate) fn is_inside(test: &str, mbit: u32) -> bool {
    if env::var_os(INSIDE).is_some() {
        return true;
    }
    let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.ci/slow-network"));
    command.arg(mbit.to_string()).arg(env::current_exe().unwrap());
    command.args([test, "--exact", "--include-ignored", "--nocapture"]).stdin(Stdio::null());
    let output = command.output().unwrap();
    let said =
        [output.stdout, output.stderr].map(|said| String::from_utf8_lossy(&said).into_owned());
    let [stdout, stderr] = &said;
    eprintln!("{stderr}");
    assert!(
        output.status.success() && stdout.contains("1 passed"),
        "within the network:\n{stdout}"
    );
    false
}

/// Three nodes at the ends of the links, not started.
pub(crate) fn cluster(groups: &[i32], extra: &str) -> Cluster {
    let endpoints = [1, 2, 3].map(|node| format!("10.77.0.{node}:7400"));
    let mut cluster = Cluster::placed(&endpoints, groups, extra, |_, _, peer| peer.to_owned());
    for node in &mut cluster.nodes {
        node.enter_network(format!("n{}", node.id));
    }
    cluster
}
