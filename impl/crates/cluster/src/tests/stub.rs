//! Node 1, without an event loop. It responds as a stopped node, apart from what a test gives it.

use crate::{
    ClusterHandle, Node, NodeError,
    catalog::{Cursor, Inventory, LocalCatalog},
    machine::Machine,
};
use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use roadstead_api::types::{GroupStatus, NodeStatus, Queues};
use roadstead_applier::testing::StateMachineHarness;
use roadstead_base::response::{Rejection, Response};
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId, Term,
    cluster::{Action, CATALOG},
};
use serde_json::json;
use std::{cell::RefCell, collections::BTreeSet, fmt, sync::Arc, time::Duration};

thread_local! {
    /// The catalog's group. A harness cannot leave its thread.
    static STORE: RefCell<Option<StateMachineHarness>> = const { RefCell::new(None) };
}

type Peer = Box<dyn FnMut(&[u8]) -> Response + Send>;

pub(crate) struct Stub {
    pub(crate) catalog: LocalCatalog,
    pub(crate) replica: Option<GroupStatus>,
    pub(crate) inventory: Option<fn() -> Box<Inventory>>,
    pub(crate) peer: Mutex<Peer>,
    pub(crate) writes: Arc<Mutex<usize>>,
}

impl Stub {
    pub(crate) fn new() -> Self {
        Self::with_peer(|_| Response::Rejected(Rejection::ShuttingDown))
    }

    pub(crate) fn with_peer(peer: impl FnMut(&[u8]) -> Response + Send + 'static) -> Self {
        let catalog = LocalCatalog { node: NodeId(1), ..LocalCatalog::default() };
        let peer = Mutex::new(Box::new(peer) as Peer);
        Self { catalog, replica: None, inventory: None, peer, writes: Arc::default() }
    }

    /// A node whose only group is an empty catalog.
    pub(crate) fn store(entry_bytes_max: usize) -> Self {
        STORE.set(Some(StateMachineHarness::new(|| Machine).unwrap()));
        let mut stub = Self { replica: Some(replica(CATALOG)), ..Self::new() };
        stub.catalog.entry_bytes_max = entry_bytes_max;
        stub
    }

    pub(crate) fn handle(self) -> ClusterHandle {
        ClusterHandle::new(Arc::new(self), Arc::default())
    }
}

impl fmt::Debug for Stub {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.catalog.fmt(f)
    }
}

pub(crate) fn answered(answer: impl Into<Bytes>) -> Response {
    Response::Answered { applied: Index(9), term: Term(1), answer: answer.into() }
}

pub(crate) fn replica(service: &str) -> GroupStatus {
    let status = json!({
        "id": 1, "generation": 1, "incarnation": "7", "service": service, "state": "running",
        "consensus_protocol": "raft", "members": [1], "role": "leader", "epoch": 1, "first": 1,
        "last": 1, "last_epoch": 1, "commit": 1, "applied": 1, "snapshot": 0, "idle_seconds": 0,
        "queues": Queues::default(),
    });
    serde_json::from_value(status).unwrap()
}

fn stored(call: impl FnOnce(&mut StateMachineHarness) -> Bytes) -> Response {
    let answer = STORE.with_borrow_mut(|it| it.as_mut().map(call));
    answer.map_or(Response::Rejected(Rejection::ShuttingDown), answered)
}

#[async_trait]
impl Node for Stub {
    fn catalog(&self) -> &LocalCatalog {
        &self.catalog
    }
    async fn status(&self) -> Option<NodeStatus> {
        None
    }
    async fn group(&self, _: GroupId) -> Option<GroupStatus> {
        self.replica.clone()
    }
    async fn inventory(&self, _: Cursor) -> Option<Box<Inventory>> {
        self.inventory.map(|it| it())
    }
    async fn write(&self, _: GroupId, command: Bytes, _: Duration) -> Response {
        *self.writes.lock() += 1;
        stored(|it| it.apply([command]).unwrap().remove(0))
    }
    async fn read(&self, _: GroupId, query: Bytes, _: Duration) -> Response {
        stored(|it| it.query(query).unwrap())
    }
    fn is_connected_to(&self, _: NodeId) -> bool {
        false
    }
    fn relays_to(&self, _: NodeId) -> Vec<NodeId> {
        Vec::new()
    }
    async fn call_peer(&self, _: NodeId, message: &[u8], _: Duration) -> Response {
        (*self.peer.lock())(message)
    }
    async fn add_peers(&self, _: Vec<NodeId>) {}
    async fn forget_peer(&self, _: NodeId) {}
    async fn remove_address(&self, _: NodeId) {}
    async fn check_group(&self, _: GroupId, _: &str, _: &str) -> Option<NodeError> {
        None
    }
    async fn act(&self, _: &Action) -> Option<NodeError> {
        None
    }
    async fn remove_group(&self, _: GroupId) {}
    fn catalog_incarnation(&self, _: GroupId, _: &[NodeId]) -> Incarnation {
        Incarnation(7)
    }
    async fn found_catalog(
        &self,
        _: GroupId,
        _: &[NodeId],
        _: Option<BTreeSet<NodeId>>,
    ) -> Option<Result<Incarnation, NodeError>> {
        None
    }
}
