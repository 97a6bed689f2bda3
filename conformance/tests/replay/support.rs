//! Three real processes, on real sockets and real disks, that record what they do.

use futures_util::future::join_all;
use roadstead::{
    GroupId,
    client::{Client, ClientOptions, Consistency, KvClient},
    service::kv::{PutRequest, RangeRequest},
};
use roadstead_harness::{
    admin,
    cluster::{self, DEADLINE, until},
};
use rustix::process::Signal;
use serde_json::Value;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::{Duration, Instant},
};
use tokio::runtime::{Builder, Runtime};

const PROGRAM: &str = env!("CARGO_BIN_EXE_node-under-test");

/// Logs that are soon compacted, so that a member that was away needs a snapshot.
const LIMITS: &str = "[limits]\nsnapshot_entries = 100\nsnapshot_keep_entries = 5\n";

const WRITES_AT_ONCE: u64 = 8;

/// The cluster.
pub(crate) struct Cluster {
    processes: cluster::Cluster,
    running: BTreeSet<u32>,
    runtime: Runtime,
    written: u64,
}

impl Cluster {
    /// Three running nodes with these groups.
    pub(crate) fn start(groups: &[i32]) -> Self {
        let mut cluster = Self {
            processes: cluster::Cluster::new(groups, LIMITS).without_founders(),
            running: BTreeSet::new(),
            runtime: Builder::new_current_thread().enable_all().build().unwrap(),
            written: 0,
        };
        for id in 1..=3 {
            cluster.processes.node(id).use_program(PROGRAM);
            cluster.start_node(id);
        }
        cluster
    }

    /// Where the nodes record what they do.
    pub(crate) fn trace(&self) -> PathBuf {
        self.processes.nodes[0].folder.with_file_name("trace")
    }

    /// Starts a node that does not run.
    pub(crate) fn start_node(&mut self, id: u32) {
        let trace = self.trace();
        self.processes.node(id).start_with(&["--trace", trace.to_str().unwrap()]);
        self.running.insert(id);
    }

    /// SIGKILL, once the node serves its groups: what it was to recover is recovered.
    pub(crate) fn kill(&mut self, id: u32) {
        for group in self.processes.groups.clone() {
            until("the node to serve its groups", || self.processes.node(id).group(group));
        }
        self.processes.node(id).kill();
        self.running.remove(&id);
    }

    /// Ends one node in order: it passes its groups on.
    pub(crate) fn stop_node(&mut self, id: u32) {
        self.processes.node(id).terminate();
        self.running.remove(&id);
    }

    /// Ends all nodes in order, at the same time.
    pub(crate) fn stop(&mut self) {
        let running = std::mem::take(&mut self.running);
        // A node that is still starting has no handler for the signal.
        running.iter().for_each(|id| self.processes.node(*id).wait_until_up());
        running.iter().for_each(|id| self.processes.node(*id).process().signal(Signal::TERM));
        for id in running {
            self.processes.node(id).wait();
        }
    }

    /// Writes to each group, with some writes at once, until `count` are acknowledged; what has
    /// another outcome is no matter here.
    pub(crate) fn write(&mut self, groups: &[i32], count: u64, value_bytes: usize) {
        let kv = Vec::from_iter(groups.iter().map(|it| self.kv(*it, self.processes.endpoints())));
        let goal = self.written + count;
        let begun = Instant::now();
        while self.written < goal {
            assert!(
                begun.elapsed() < DEADLINE,
                "{} of {count} writes were acknowledged",
                count - (goal - self.written)
            );
            let number = self.written;
            let puts = kv.iter().flat_map(|kv| (0..WRITES_AT_ONCE).map(move |writer| (kv, writer)));
            let outcomes = puts.map(|(kv, writer)| {
                kv.put(PutRequest::new(format!("{number}/{writer}"), vec![7; value_bytes]))
            });
            let outcomes: Vec<_> = self.runtime.block_on(async { join_all(outcomes).await });
            self.written += outcomes.into_iter().filter(Result::is_ok).count() as u64;
        }
    }

    /// Linearizable reads through each node alone, so that followers ask their leader.
    pub(crate) fn read(&self, groups: &[i32]) {
        for endpoint in self.processes.endpoints() {
            for group in groups {
                let kv = self.kv(*group, vec![endpoint.clone()]);
                let _ = self
                    .runtime
                    .block_on(kv.range(RangeRequest::key("0/0"), Consistency::Linearizable));
            }
        }
    }

    /// The node that leads a group.
    pub(crate) fn leader(&self, group: i32) -> u32 {
        self.processes.leader(group)
    }

    /// Runs `roadstead group members` with these words, until it succeeds.
    pub(crate) fn change_members(&self, words: &str) {
        let mut command = Command::new(PROGRAM);
        command.args(["group", "members"]).args(words.split(' ')).arg("--wait");
        command.env("ROADSTEAD_ENDPOINTS", self.processes.endpoint(1));
        until("the members to change", || command.output().ok().filter(|it| it.status.success()));
    }

    /// Removes a group from one node for good.
    pub(crate) fn remove_group(&self, id: u32, group: i32) {
        let (endpoint, path) = (self.processes.endpoint(id), format!("/v1/groups/{group}"));
        until("the group to be removed", || {
            match admin::send(endpoint, "DELETE", &path, &Value::Null) {
                Ok(_) => Some(()),
                // An earlier attempt may have succeeded, with an answer that came too late.
                Err(error) => error.to_string().starts_with("HTTP/1.1 404").then_some(()),
            }
        });
    }

    fn kv(&self, group: i32, endpoints: Vec<String>) -> KvClient {
        let _inside = self.runtime.enter();
        let options =
            ClientOptions { timeout: Duration::from_secs(2), ..ClientOptions::of(endpoints) };
        KvClient::new(Client::new(options).group(GroupId::new(group).unwrap()))
    }
}

/// Keeps a trace where it can be looked at, when a test failed.
pub(crate) fn keep(trace: &Path, name: &str) -> PathBuf {
    let kept = std::env::temp_dir().join(format!("roadstead-{name}-{}", std::process::id()));
    fs::create_dir_all(&kept).unwrap();
    for entry in fs::read_dir(trace).unwrap() {
        let entry = entry.unwrap();
        fs::copy(entry.path(), kept.join(entry.file_name())).unwrap();
    }
    kept
}
