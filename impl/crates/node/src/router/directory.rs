//! What the router knows about peers and groups. All handles of a node share it.

use super::Router;
use parking_lot::{Mutex, MutexGuard};
use roadstead_env::{random, rt::time::Instant};
use roadstead_shard::Hop;
use roadstead_spec::{
    GroupId, NodeId,
    wire::body::{Purpose, RelayKind},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// How long a node takes after its start to reach the peers that run.
const DIALLING: Duration = Duration::from_secs(2);

/// The connections with a peer. A request needs the outgoing one, and its response the incoming one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Link {
    Down,
    OnlyIncoming,
    OnlyOutgoing,
    /// It carries group 0, and no relayed requests.
    Legacy,
    Up,
}

/// A peer that serves a group for this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Host {
    pub(super) peer: NodeId,
    pub(super) path: Path,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Path {
    Direct,
    /// The peer forwards writes, since this node has no connection to the leader.
    Forwarded,
    /// The same for a local replica, confirmed by a probe.
    Detour,
}

impl Host {
    pub(super) fn hop(self, kind: RelayKind) -> Hop {
        let hop = Hop::new(self.peer, kind);
        if self.path == Path::Direct { hop } else { hop.with(Purpose::Forward) }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Directory {
    state: Mutex<State>,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// This node, once its event loop has run.
    pub(super) node: Option<NodeId>,
    /// When its event loop first ran.
    pub(super) started: Option<Instant>,
    pub(super) links: Arc<BTreeMap<NodeId, Link>>,
    /// The peer that served each group last. Only groups that exist get an entry.
    pub(super) hosts: BTreeMap<GroupId, Host>,
    /// The peer that let a request time out last. Searches begin behind it.
    pub(super) slow: Option<NodeId>,
    /// When each local replica may probe for a detour again.
    pub(super) next_probe: BTreeMap<GroupId, Instant>,
    /// The id of the last change stream that this node has opened.
    pub(super) streams: u64,
}

impl Directory {
    pub(super) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    pub(super) fn link(&self, peer: NodeId) -> Link {
        self.links.get(&peer).copied().unwrap_or(Link::Down)
    }

    fn is_dialling(&self) -> bool {
        self.started.is_none_or(|at| at.elapsed() < DIALLING)
    }

    /// Whether some peer is likely to be up in a moment.
    pub(super) fn is_connecting(&self) -> bool {
        self.links.values().any(|link| match link {
            Link::OnlyIncoming | Link::OnlyOutgoing => true,
            Link::Down => self.is_dialling(),
            Link::Legacy | Link::Up => false,
        })
    }

    /// The connected peers, in the order in which to try them for a group.
    pub(super) fn candidates(&self, group: GroupId) -> Vec<Host> {
        let cached = self.hosts.get(&group).copied();
        let up = self.links.iter().filter(|(_, link)| matches!(link, Link::Up));
        let host =
            |peer| cached.filter(|it| it.peer == peer).unwrap_or(Host { peer, path: Path::Direct });
        let mut hosts = Vec::from_iter(up.map(|(peer, _)| host(*peer)));
        hosts.sort_by_key(|it| (Some(*it) != cached, Some(it.peer) <= self.slow));
        hosts
    }

    pub(super) fn forget(&mut self, group: GroupId, host: Host) {
        if self.hosts.get(&group) == Some(&host) {
            self.hosts.remove(&group);
        }
    }

    /// The host has not responded before the deadline, or before the caller gave up.
    pub(super) fn avoid(&mut self, group: GroupId, host: Host) {
        self.forget(group, host);
        self.slow = Some(host.peer);
    }
}

impl Router {
    /// Whether a request can reach the peer, and its response come back.
    pub(crate) fn is_connected_to(&self, peer: NodeId) -> bool {
        matches!(self.directory.lock().link(peer), Link::Up)
    }

    /// The peers through which to reach a node; none if it can be reached directly. The first one
    /// is random, so that a slow peer does not hold up every attempt.
    pub(crate) fn relays_to(&self, to: NodeId) -> Vec<NodeId> {
        let state = self.directory.lock();
        if state.links.get(&to).is_none_or(|it| matches!(it, Link::Up | Link::Legacy)) {
            return Vec::new();
        }
        let mut relays =
            Vec::from_iter(state.links.iter().filter(|it| *it.1 == Link::Up).map(|it| *it.0));
        let first = random::seed() as usize % relays.len().max(1);
        relays.rotate_left(first);
        relays
    }
}
