//! Clusters whose groups run a counter.

use bytes::Bytes;
use roadstead::{
    api::types::GroupState,
    config::{HeaderPolicy, Limits, Protocol},
    launcher::Group,
    node::{Data, GroupOptions, NodeOptions, Services},
    state_machine::{Command, StateMachine, StateMachineError, StateRead, StateWrite},
};
use roadstead_harness::{embedded::Nodes, protocols};
use roadstead_spec::{GroupId, NodeId};
use std::{
    collections::BTreeMap,
    ops::{Deref, DerefMut},
};

pub(crate) use roadstead_harness::embedded::{DEADLINE, until};

/// Entries after which a log is compacted: few, so that a test sees it.
pub(crate) const SNAPSHOT_ENTRIES: u64 = 100;

/// A number in the store: `add N` adds and answers the sum, `get` answers it. `say N`, as a command
/// or a query, is answered by as many bytes; `keep N` stores them.
#[derive(Default)]
pub(crate) struct Counter;

impl StateMachine for Counter {
    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for command in commands {
            if let Some(said) = said(&command.payload, "say ") {
                answers.push(said);
                continue;
            }
            if let Some(kept) = said(&command.payload, "keep ") {
                state.put(command.payload.clone(), kept);
                answers.push(Bytes::new());
                continue;
            }
            let text = String::from_utf8_lossy(&command.payload);
            let Some(amount) =
                text.strip_prefix("add ").and_then(|number| number.parse::<u64>().ok())
            else {
                answers.push(Bytes::from_static(b"add NUMBER"));
                continue;
            };
            let sum = read(state)? + amount;
            let text = Bytes::from(sum.to_string());
            state.put(Bytes::from_static(b"sum"), text.clone());
            answers.push(text);
        }
        Ok(())
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        match said(query, "say ") {
            Some(said) => Ok(said),
            None => Ok(Bytes::from(read(state)?.to_string())),
        }
    }
}

/// The bytes that a request like `say 3` means.
fn said(request: &[u8], word: &str) -> Option<Bytes> {
    let count = std::str::from_utf8(request).ok()?.strip_prefix(word)?.parse().ok()?;
    Some(Bytes::from(vec![b'x'; count]))
}

fn read(state: &dyn StateRead) -> Result<u64, StateMachineError> {
    let stored = state.get(b"sum")?;
    Ok(stored.and_then(|bytes| String::from_utf8_lossy(&bytes).parse().ok()).unwrap_or(0))
}

/// Nodes, and what they start with.
pub(crate) struct Cluster {
    nodes: Nodes,
    groups: Vec<GroupOptions>,
    headers: BTreeMap<NodeId, HeaderPolicy>,
    limits: BTreeMap<NodeId, Limits>,
    adjust: Box<dyn Fn(&mut NodeOptions)>,
}

impl Cluster {
    pub(crate) async fn start(nodes: u32, groups: &[i32]) -> Self {
        Self::start_with(nodes, groups, HeaderPolicy::Auto).await
    }

    /// As many nodes as the protocol needs.
    pub(crate) async fn of(protocol: Protocol, groups: &[i32]) -> Self {
        let mut cluster = Self::prepare_of(protocol, groups);
        cluster.start_all().await;
        cluster
    }

    /// One node with Raft; PBFT needs four.
    pub(crate) async fn smallest(protocol: Protocol, groups: &[i32]) -> Self {
        match protocol {
            Protocol::Raft => Self::start(1, groups).await,
            Protocol::Pbft => Self::of(protocol, groups).await,
        }
    }

    /// As [`Cluster::of`], not started yet.
    pub(crate) fn prepare_of(protocol: Protocol, groups: &[i32]) -> Self {
        let nodes = protocols::nodes(protocol);
        let groups = groups.iter().map(|id| protocols::group(protocol, *id, "counter", &nodes));
        Self {
            groups: groups.collect(),
            ..Self::prepare(nodes.len() as u32, &[], HeaderPolicy::Auto)
        }
    }

    /// Nodes that forget everything with their end.
    pub(crate) async fn start_in_memory(protocol: Protocol, groups: &[i32]) -> Self {
        let mut cluster = Self::prepare_of(protocol, groups);
        cluster.adjust(|options| options.data = Data::Memory);
        cluster.start_all().await;
        cluster
    }

    /// All nodes under one policy; [`Cluster::set_header`] changes one of them.
    pub(crate) async fn start_with(nodes: u32, groups: &[i32], header: HeaderPolicy) -> Self {
        let mut cluster = Self::prepare(nodes, groups, header);
        cluster.start_all().await;
        cluster
    }

    pub(crate) async fn start_all(&mut self) {
        for id in self.ids() {
            self.start_node(id).await;
        }
    }

    /// Nodes that are not started yet.
    pub(crate) fn prepare(nodes: u32, groups: &[i32], header: HeaderPolicy) -> Self {
        let nodes = Nodes::new(nodes as usize);
        let ids = nodes.ids();
        let groups = groups
            .iter()
            .map(|id| GroupOptions::raft(GroupId::new(*id).unwrap(), "counter", &ids))
            .collect();
        let headers = ids.iter().map(|id| (*id, header)).collect();
        Self { nodes, groups, headers, limits: BTreeMap::new(), adjust: Box::new(|_| ()) }
    }

    pub(crate) async fn start_node(&mut self, id: NodeId) {
        let options = self.options_of(id);
        self.launch(options).await;
    }

    pub(crate) fn options_of(&self, id: NodeId) -> NodeOptions {
        let mut options = NodeOptions {
            header: self.headers[&id],
            limits: Limits {
                snapshot_entries: SNAPSHOT_ENTRIES,
                snapshot_keep_entries: 0,
                ..self.limits.get(&id).copied().unwrap_or_default()
            },
            groups: self.groups.clone(),
            services: Services::default().with("counter", || Box::new(Counter)),
            ..self.options(id)
        };
        (self.adjust)(&mut options);
        options
    }

    /// The header that the node speaks with its peers from its next start on.
    pub(crate) fn set_header(&mut self, id: NodeId, header: HeaderPolicy) {
        self.headers.insert(id, header);
    }

    /// Changes the options of the nodes that start from now on.
    pub(crate) fn adjust(&mut self, adjust: impl Fn(&mut NodeOptions) + 'static) {
        self.adjust = Box::new(adjust);
    }

    /// What the node is limited to from its next start on.
    pub(crate) fn set_limits(&mut self, id: NodeId, limits: Limits) {
        self.limits.insert(id, limits);
    }

    pub(crate) async fn shutdown(self) {
        self.nodes.shutdown().await;
    }
}

impl Deref for Cluster {
    type Target = Nodes;

    fn deref(&self) -> &Nodes {
        &self.nodes
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut Nodes {
        &mut self.nodes
    }
}

/// Waits until a group has stopped for good.
pub(crate) async fn until_group_failed(group: &Group) {
    until("the group to fail", || async {
        group.status().await.filter(|status| matches!(status.state, GroupState::Failed { .. }))
    })
    .await;
}
