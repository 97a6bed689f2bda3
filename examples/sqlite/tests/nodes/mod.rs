//! Nodes of the example, each in a process of its own.

use roadstead::{
    GroupId,
    client::{Client, ClientOptions, GroupClient, Outcome},
};
use roadstead_harness::{admin, cluster::until};
use roadstead_tools::free_address;
use serde_json::{Value as Json, json};
use sqlite_tenants::{Answer, Value, decode, encode};
use std::{
    collections::BTreeMap,
    fs,
    path::PathBuf,
    process::{Child, Command},
    time::Duration,
};
use tempfile::TempDir;

pub(crate) struct Nodes {
    pub(crate) running: BTreeMap<u32, Child>,
    endpoints: Vec<String>,
    folder: TempDir,
}

impl Nodes {
    /// Four nodes run. The first three have these tenants.
    pub(crate) fn start(tenants: i32, extra: &str) -> Self {
        let endpoints = Vec::from_iter((0..4).map(|_| free_address().to_string()));
        let folder = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        let mut nodes = Self { running: BTreeMap::new(), endpoints, folder };
        for node in 1..=4 {
            let own = nodes.endpoint(node);
            let mut text = format!(
                "node = {node}\ncluster = \"sql\"\ndata = \"n{node}\"\n[listen]\naddr = \"{own}\"\n{extra}\n"
            );
            for peer in 1..=4 {
                text += &format!("[[peer]]\nid = {peer}\naddr = \"{}\"\n", nodes.endpoint(peer));
            }
            fs::write(nodes.path(node, "toml"), text).unwrap();
            nodes.launch(node);
        }
        for (node, id) in (1..=tenants).flat_map(|id| [(1, id), (2, id), (3, id)]) {
            let group = json!({"id": id, "members": [1, 2, 3], "consensus_protocol": "raft", "service": "sqlite"});
            until("the group", || {
                admin::send(nodes.endpoint(node), "POST", "/v1/groups", &group).ok()
            });
        }
        for node in 1..=3 {
            until("a leader", || nodes.group(node, tenants)?["leader"].as_u64());
        }
        nodes
    }

    pub(crate) fn path(&self, node: u32, extension: &str) -> PathBuf {
        self.folder.path().join(format!("n{node}.{extension}"))
    }

    pub(crate) fn endpoint(&self, node: u32) -> &str {
        &self.endpoints[node as usize - 1]
    }

    pub(crate) fn launch(&mut self, node: u32) {
        let mut command = Command::new(env!("CARGO_BIN_EXE_sqlite-tenants"));
        let log = fs::File::options().create(true).append(true).open(self.path(node, "log"));
        command.arg("node").arg(self.path(node, "toml")).stderr(log.unwrap());
        self.running.insert(node, command.spawn().unwrap());
    }

    /// With SIGKILL.
    pub(crate) fn kill(&mut self, node: u32) {
        let mut child = self.running.remove(&node).unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    pub(crate) fn group(&self, node: u32, tenant: i32) -> Option<Json> {
        admin::get(self.endpoint(node), &format!("/v1/groups/{tenant}")).ok()
    }

    pub(crate) fn post(&self, node: u32, tenant: i32, verb: &str, body: &Json) -> Option<Json> {
        admin::send(self.endpoint(node), "POST", &format!("/v1/groups/{tenant}/{verb}"), body).ok()
    }

    /// Compacts the logs, so that node 4 needs a snapshot, and has it take the place of node 3.
    pub(crate) fn begin_replacement(&self, tenant: i32) {
        for node in 1..=3 {
            until("a compacted log", || {
                self.post(node, tenant, "snapshot", &json!({}))?;
                (self.group(node, tenant)?["first"].as_u64()? > 1).then_some(())
            });
        }
        until("the change", || {
            self.post(1, tenant, "members", &json!({"on": 0, "voters": [1, 2, 4]}))
        });
    }

    pub(crate) fn is_replaced(&self, tenant: i32) -> bool {
        self.group(4, tenant)
            .is_some_and(|it| it["members"] == json!([1, 2, 4]) && it["state"] == "running")
    }

    pub(crate) fn client(&self) -> Client {
        let options = ClientOptions::of(self.endpoints.iter().map(String::as_str));
        Client::new(ClientOptions { timeout: Duration::from_secs(60), ..options })
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for node in 1..=4 {
                eprintln!("{}", fs::read_to_string(self.path(node, "log")).unwrap_or_default());
            }
        }
        Vec::from_iter(self.running.keys().copied()).into_iter().for_each(|node| self.kill(node));
    }
}

pub(crate) fn tenant(client: &Client, id: i32) -> GroupClient {
    client.group(GroupId::new(id).unwrap())
}

/// A transaction that must be acknowledged.
pub(crate) async fn sql(
    tenant: &GroupClient,
    sql: &str,
    parameters: Vec<Value>,
) -> Vec<Vec<Value>> {
    match tenant.write(encode(&vec![(sql, parameters)])).await {
        Outcome::Committed { answer, .. } => decode::<Answer>(&answer).unwrap().unwrap(),
        other => panic!("{sql}: {other:?}"),
    }
}
