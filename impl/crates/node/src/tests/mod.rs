//! Fixtures: nodes that run, event loops that a test steps, and handles with scripted responses.

mod catalog;
#[path = "../../../cluster/src/tests/clock.rs"]
mod clock;
mod cluster;
mod executor;
mod groups;
mod logs;
mod machines;
mod peers;
#[path = "../../../cluster/src/tests/records.rs"]
mod records;
mod retries;
mod single;
mod surveys;
mod tenants;

pub(crate) use clock::Clock;
pub(crate) use logs::logged;
pub(crate) use machines::{Journal, Text};
pub(crate) use peers::reserved;
pub(crate) use records::*;

use crate::{
    Data, Group, GroupOptions, Handle, NodeOptions, Services, StartError,
    command::{Command, RelayCommand},
    event_loop::EventLoop,
    local_node::LocalNode,
    nuraft::NuRaft,
};
use bytes::Bytes;
use roadstead_applier::database::DatabaseMachine;
use roadstead_base::{
    keys::{Keyring, SecretKey},
    outcome::Outcome,
    response::Response,
};
use roadstead_config::{HeaderPolicy, Protocol};
use roadstead_shard::{Condition, Hop, Operation, Trouble};
use roadstead_spec::{GroupId, Index, NodeId, Term};
use std::{
    num::NonZero,
    path::Path,
    sync::{Arc, LazyLock},
    time::Duration,
};
use tokio::{
    runtime::Builder,
    sync::mpsc,
    task::{LocalSet, spawn_local},
    time::{sleep, timeout},
};

pub(crate) const DEADLINE: Duration = Duration::from_secs(60);
pub(crate) const ANY_PORT: &str = "127.0.0.1:0";
static UNREACHABLE: LazyLock<(tokio::net::TcpSocket, String)> = LazyLock::new(reserved);

pub(crate) fn run(test: impl Future<Output = ()>) {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let test = Box::pin(test);
    LocalSet::new().block_on(&runtime, async { timeout(2 * DEADLINE, test).await }).unwrap();
}

/// [`run`] has the deadline.
pub(crate) async fn until(mut holds: impl AsyncFnMut() -> bool) {
    while !holds().await {
        sleep(Duration::from_millis(2)).await;
    }
}

pub(crate) async fn is_pending(future: impl Future) -> bool {
    timeout(Duration::ZERO, future).await.is_err()
}

#[track_caller]
pub(crate) fn assert_says(text: impl ToString, part: &str) {
    let text = text.to_string();
    assert!(text.contains(part), "{text:?} lacks {part:?}");
}

pub(crate) fn id(group: i32) -> GroupId {
    GroupId::new(group).unwrap()
}

pub(crate) fn raft(group: i32, service: &str, members: &[u32]) -> GroupOptions {
    GroupOptions::raft(id(group), service, &Vec::from_iter(members.iter().copied().map(NodeId)))
}

pub(crate) fn pbft(group: i32) -> GroupOptions {
    GroupOptions { protocol: Protocol::Pbft, ..raft(group, "text", &[1, 2, 3, 4]) }
}

pub(crate) fn keys(own: u32) -> Arc<Keyring> {
    let key = |node| SecretKey::from_bytes([node as u8; 32]);
    Arc::new(Keyring::new(0, key(own), (1..=5).map(|it| (NodeId(it), key(it).public())).collect()))
}

/// Node 1, in memory. The other members of its groups are unreachable peers, so the groups do not
/// wait for them to confirm that they are new.
pub(crate) fn options(groups: &[GroupOptions]) -> NodeOptions {
    let mut options = NodeOptions::in_memory(NodeId(1), ANY_PORT.parse().unwrap());
    let others = groups.iter().flat_map(|it| &it.members).filter(|it| it.0 != 1);
    options.peers = others.map(|it| (*it, UNREACHABLE.1.clone())).collect();
    options.groups = groups.iter().map(|it| GroupOptions { is_new: true, ..it.clone() }).collect();
    options.keys = groups.iter().any(|it| it.protocol == Protocol::Pbft).then(|| keys(1));
    options.services = Services::default()
        .with("text", || Box::new(Text))
        .with("journal", || Box::new(DatabaseMachine::new(Journal::new(true))));
    (options.threads, options.zone) = (Some(2), Some("west".to_owned()));
    options.copy_bytes_per_second = NonZero::new(1 << 30).unwrap();
    options.timers.heartbeat = Duration::from_millis(10);
    options.timers.election_timeout = Duration::from_millis(100);
    options.timers.removed_keep = Duration::from_millis(100);
    options.timers.reconnect_min = Duration::from_millis(5);
    options
}

pub(crate) fn on_disk(dir: &Path, groups: &[GroupOptions]) -> NodeOptions {
    NodeOptions { data: Data::Folder(dir.to_owned()), reserve_bytes: Some(4096), ..options(groups) }
}

pub(crate) async fn try_open(
    options: NodeOptions,
    nuraft: Option<NuRaft>,
) -> Result<(EventLoop, Handle), StartError> {
    Box::pin(crate::open(options, nuraft, |_, _| None)).await
}

/// A node that does only what the test calls.
pub(crate) async fn stepped(groups: &[GroupOptions]) -> EventLoop {
    try_open(options(groups), None).await.unwrap().0
}

pub(crate) async fn start(options: NodeOptions) -> Handle {
    let (node, handle) = try_open(options, None).await.unwrap();
    spawn_local(node.run());
    handle
}

pub(crate) fn member(node: &Handle, group: i32) -> Group {
    Group::of(node.clone(), id(group), DEADLINE)
}

/// A handle whose commands go to `respond`.
pub(crate) fn scripted(mut respond: impl FnMut(Command) + 'static) -> Handle {
    let (sender, mut commands) = mpsc::channel(16);
    spawn_local(async move {
        while let Some(command) = commands.recv().await {
            respond(command);
        }
    });
    Handle::new(LocalNode::new(sender, Arc::default()))
}

pub(crate) fn committed(answer: impl Into<Bytes>) -> Response {
    Response::Committed { index: Index(9), term: Term(1), answer: answer.into() }
}

pub(crate) fn answered(value: &impl serde::Serialize) -> Outcome {
    answered_with(postcard::to_allocvec(value).unwrap())
}

pub(crate) fn answered_with(answer: impl Into<Bytes>) -> Outcome {
    Response::Answered { applied: Index(9), term: Term(1), answer: answer.into() }.into()
}

/// A handle without an event loop.
pub(crate) fn detached() -> Handle {
    Handle::new(LocalNode::new(mpsc::channel(1).0, Arc::default()))
}

/// A handle whose requests, local or through a peer, go to `respond`.
pub(crate) fn responding(
    mut respond: impl FnMut(Option<Hop>, Operation) -> Outcome + 'static,
) -> Handle {
    scripted(move |command| match command {
        Command::Request { operation, reply, .. } => _ = reply.send(respond(None, operation)),
        Command::Relay(RelayCommand::Request { via, operation, reply, .. }) => {
            _ = reply.send(respond(via, operation))
        }
        _ => {}
    })
}

/// Two connected nodes, of which only the first has group 1.
pub(crate) async fn host_and_peer(service: &str) -> [Handle; 2] {
    let nodes = cluster::cluster(2, raft(1, service, &[1]), HeaderPolicy::Auto).await;
    until(async || {
        nodes[0].router.is_connected_to(NodeId(2)) && nodes[1].router.is_connected_to(NodeId(1))
    })
    .await;
    nodes.try_into().unwrap()
}

pub(crate) fn led_by(leader: Option<u32>, trouble: Option<Trouble>) -> Condition {
    Condition { leader: leader.map(NodeId), trouble, forwards: true, ..Condition::default() }
}
