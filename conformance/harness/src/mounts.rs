//! Mounts that only a cluster's nodes see: in a mount namespace that a process of the test holds.
//! They go with it.

use crate::cluster::Cluster;
use std::{
    io::{BufRead, BufReader},
    process::{Child, Command, Stdio},
};

/// Somebody else is root in a user namespace only, if the system lets him.
pub fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// The process that holds the namespace.
pub struct Mounts(Child);

impl Mounts {
    /// Runs these lines of shell, which mount something, and has the nodes see it from their next
    /// start on.
    pub fn hold(cluster: &mut Cluster, script: &str) -> Self {
        let script = format!("set -e\n{script}\necho mounted\nexec cat\n");
        let mut command = Command::new("unshare");
        if !is_root() {
            command.arg("--map-root-user");
        }
        command.args(["--mount", "--propagation", "private", "sh", "-c", &script]);
        let mut holder = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("this test needs `unshare` of util-linux");
        let mut said = String::new();
        BufReader::new(holder.stdout.take().unwrap()).read_line(&mut said).unwrap();
        assert_eq!(
            said.trim(),
            "mounted",
            "this test mounts something in a mount namespace of its own, which needs root or user \
             namespaces, and `unshare`, `nsenter` and `mount` (.ci/fault-tools installs them); see \
             above for what was refused"
        );
        let pid = holder.id();
        cluster.nodes.iter_mut().for_each(|node| node.enter(pid));
        Self(holder)
    }

    /// The process in whose namespace the mounts are.
    pub fn pid(&self) -> u32 {
        self.0.id()
    }
}

impl Drop for Mounts {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
