//! A machine without a node, and a node with one group.

use crate::{admin, cluster::Cluster};
use bytes::Bytes;
use roadstead::{
    GroupId, GroupOptions, Launcher, NodeId, NodeOptions, StateMachine,
    applier::testing::StateMachineHarness, service::Call, state_machine::Genesis,
};
use roadstead_config::genesis_sha256;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::{fmt::Debug, fs};

pub(crate) const TOKEN: &str = include_str!("../../crates/bench/data/Token.json");

/// Whatever a test asks of it is also checked for determinism, at the test's end.
pub(crate) struct Machine {
    pub(crate) harness: StateMachineHarness,
    commands: Vec<Bytes>,
    queries: Vec<Bytes>,
    check: Box<Check>,
}

type Check = dyn Fn(&[Bytes], &[Bytes]);

impl Machine {
    pub(crate) fn new<M: StateMachine>(make: fn() -> M, genesis: String) -> Self {
        let make = move || {
            let mut machine = make();
            machine.genesis(&Genesis { text: &genesis, ..Genesis::default() }).unwrap();
            machine
        };
        let harness = StateMachineHarness::new(make.clone()).unwrap();
        let check = Box::new(move |commands: &[Bytes], queries: &[Bytes]| {
            StateMachineHarness::check_determinism(make.clone(), commands, queries).unwrap();
        });
        Self { harness, commands: Vec::new(), queries: Vec::new(), check }
    }

    pub(crate) fn apply(&mut self, command: Bytes) -> Bytes {
        self.commands.push(command.clone());
        self.harness.apply([command]).unwrap().remove(0)
    }

    pub(crate) fn call<T: DeserializeOwned, E: DeserializeOwned>(
        &mut self,
        call: Call<T, E>,
    ) -> Result<T, E> {
        let bytes = call.bytes.clone();
        if call.writes {
            return call.read(&self.apply(bytes)).unwrap();
        }
        self.queries.push(bytes.clone());
        call.read(&self.harness.query(bytes).unwrap()).unwrap()
    }

    /// A command that must be refused, and change nothing.
    #[track_caller]
    pub(crate) fn refuses<T: DeserializeOwned + Debug, E: DeserializeOwned>(
        &mut self,
        call: Call<T, E>,
    ) -> E {
        // The first command writes the genesis.
        self.apply(Bytes::new());
        let before = self.harness.items().unwrap();
        let refusal = self.call(call).unwrap_err();
        assert_eq!(self.harness.items().unwrap(), before);
        refusal
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            (self.check)(&self.commands, &self.queries);
        }
    }
}

/// In this process, and in memory.
pub(crate) struct Node {
    pub(crate) endpoint: String,
    _launcher: Launcher,
    _runtime: tokio::runtime::Runtime,
}

impl Node {
    pub(crate) fn start(service: &str, genesis: String) -> Self {
        let listen = roadstead_tools::free_address();
        let group = GroupOptions::raft(GroupId::new(1).unwrap(), service, &[NodeId(1)]);
        let groups = vec![GroupOptions { genesis, ..group }];
        let options = NodeOptions { groups, ..NodeOptions::in_memory(NodeId(1), listen) };
        let _runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let _launcher = _runtime.block_on(Launcher::bind(listen, options)).unwrap();
        Self { endpoint: listen.to_string(), _launcher, _runtime }
    }

    pub(crate) fn post(&self, interface: &str, body: &Value) -> std::io::Result<Value> {
        admin::send(&self.endpoint, "POST", &format!("/v1/groups/1/{interface}"), body)
    }
}

/// Gives all groups this service, and this genesis unless it is empty.
pub(crate) fn set_service(cluster: &Cluster, service: &str, genesis: &str) {
    for node in &cluster.nodes {
        let mut lines = format!("[[group]]\nservice = \"{service}\"");
        if !genesis.is_empty() {
            fs::write(node.folder.join("genesis.toml"), genesis).unwrap();
            lines += &format!(
                "\ngenesis = \"genesis.toml\"\ngenesis_sha256 = \"{}\"",
                genesis_sha256(genesis)
            );
        }
        let text = fs::read_to_string(node.config()).unwrap();
        fs::write(node.config(), text.replace("[[group]]", &lines)).unwrap();
    }
}

#[track_caller]
pub(crate) fn says(text: impl ToString, part: &str) {
    let text = text.to_string();
    assert!(text.contains(part), "no {part:?} in {text:.2000}");
}
