//! Records the data directories and the addresses of peers.

use crate::{
    introductions::Introductions,
    options::NodeOptions,
    waiting::{Change, Waiting},
    workers::Workers,
};
use roadstead_base::settings::HostPort;
use roadstead_cluster::catalog::LocalCatalog;
use roadstead_net::port::{PeerOptions, Port};
use roadstead_shard::Shard;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::NodeState,
    wire::{StoreId, body::Address},
};
use roadstead_store::{Met, OpenedGroup, Protocol, Registry};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::oneshot;

/// Most peers that are taken because they have found this node.
const FOUND_MAX: usize = 256;

/// What the node knows about its peers besides what the registry stores.
#[derive(Debug, Default)]
pub(crate) struct Peers {
    pub(crate) introductions: Introductions,
    /// Peers that came with another folder last. What they have sent may still be in the inboxes.
    pub(crate) refused: BTreeSet<NodeId>,
    /// Peers whose address only they have given. They give it again after a restart.
    found: BTreeSet<NodeId>,
}

/// Keeps the registry, the port and the shard in agreement about peers.
pub(crate) struct PeerHandler<'a> {
    pub(crate) shard: &'a mut Shard,
    pub(crate) registry: &'a mut Registry,
    pub(crate) workers: &'a mut Workers,
    pub(crate) port: &'a Port,
    pub(crate) options: &'a mut NodeOptions,
    pub(crate) waiting: &'a mut Waiting,
    pub(crate) peers: &'a mut Peers,
    pub(crate) unclaimed: &'a BTreeMap<GroupId, OpenedGroup>,
}

impl PeerHandler<'_> {
    /// A peer's folder and start are remembered before any of its frames counts: with a forgotten
    /// one a wiped disk, or an older copy, under the same node id could vote again. False if the
    /// peer is refused.
    pub(super) fn remember(&mut self, peer: NodeId, met: Met) -> bool {
        match self.registry.plan_peer(peer, met) {
            Ok(None) => {}
            Ok(Some(change)) => {
                let ticket = self.workers.submit_change(change);
                self.peers.introductions.storing(peer, ticket);
                self.waiting.changes.insert(ticket, Change::Peer(peer));
                use_store(self.registry, self.port, self.shard, peer);
            }
            // The port refuses such a peer. This one was in its handshake when the port was told.
            Err(error) => {
                tracing::error!(%peer, %error, "rejected a peer whose data directory has changed since it last connected");
                self.peers.refused.insert(peer);
                return false;
            }
        }
        self.peers.refused.remove(&peer);
        true
    }

    /// Remembers the data folders of nodes of which none is known yet.
    pub(super) fn learn_stores(&mut self, stores: &[(NodeId, StoreId)]) {
        let own = self.options.node;
        for &(node, store) in stores.iter().filter(|(node, _)| *node != own) {
            if let Some(change) = self.registry.plan_told(node, store) {
                self.workers.submit_change(change);
                use_store(self.registry, self.port, self.shard, node);
            }
        }
    }

    /// An operator says where a node is. `reply` gets whether that is durable.
    pub(super) fn set_address(
        &mut self,
        node: NodeId,
        host_port: Option<String>,
        reply: oneshot::Sender<bool>,
    ) {
        let known = self.registry.addresses().get(&node);
        let version = known.map_or(1, |address| address.version.saturating_add(1));
        match self.learn_addresses(vec![(node, Address { version, host_port })]) {
            Some(ticket) => drop(self.waiting.changes.insert(ticket, Change::Address(reply))),
            None => drop(reply.send(false)),
        }
    }

    /// Takes those that are newer than what is known, and passes them on. The ticket of their
    /// write.
    pub(super) fn learn_addresses(&mut self, addresses: Vec<(NodeId, Address)>) -> Option<u64> {
        let change = self.registry.plan_addresses(addresses)?;
        self.use_addresses();
        Some(self.workers.submit_change(change))
    }

    /// Addresses that were set at run time count before those of the configuration. One of version
    /// 0 comes from another member's file: it only fills a gap, and is not announced.
    pub(super) fn use_addresses(&mut self) {
        let mut addresses = Vec::from_iter(self.registry.addresses().clone());
        addresses.retain(|(node, it)| it.version > 0 || !self.options.peers.contains_key(node));
        for (node, address @ Address { host_port, .. }) in &addresses {
            if *node == self.options.node {
                self.port.set_address(address.clone());
            }
            self.shard.set_address(*node, host_port.clone());
            if *node == self.options.node || self.options.peers.get(node) == host_port.as_ref() {
                continue;
            }
            tracing::info!(
                peer = %node,
                address = ?host_port,
                "the peer's address was set at run time"
            );
            if let Some(address) = host_port {
                self.options.peers.insert(*node, address.clone());
                self.port.add_peer(peer_options(self.registry, *node, address));
            } else {
                self.options.peers.remove(node);
                self.port.remove_peer(*node);
            }
        }
        addresses.retain(|(_, it)| it.version > 0);
        self.shard.share_addresses(addresses);
    }

    /// A node that remembers this one has dialled it. A folder that has lost data may have lost that
    /// node's address with it.
    pub(super) fn found(&mut self, peer: NodeId, address: Address, is_proven: bool) {
        let registry = &self.registry;
        let Some(host_port) = address.host_port.clone() else { return };
        if !registry.boots().may_have_held(Protocol::Raft)
            || host_port.parse::<HostPort>().is_err()
            || self.options.peers.get(&peer) == Some(&host_port)
        {
            return;
        }
        let is_unknown =
            !self.options.peers.contains_key(&peer) && !registry.addresses().contains_key(&peer);
        if !is_proven && !self.believes_plain_text() {
            if is_unknown && self.peers.found.len() < FOUND_MAX && self.peers.found.insert(peer) {
                tracing::warn!(
                    %peer,
                    "a node that is not a configured peer claims to have been connected to this \
                     node before; if it belongs to this cluster, run `roadstead node address \
                     {peer} {host_port}` on this node (library: `Handle::set_address`)"
                );
            }
        } else if address.version > 0 {
            self.learn_addresses(vec![(peer, address)]);
        } else if !registry.addresses().contains_key(&peer)
            && (self.peers.found.contains(&peer)
                || (is_unknown && self.peers.found.len() < FOUND_MAX))
        {
            tracing::info!(%peer, address = %host_port, "learned a peer's address from its incoming connection");
            self.peers.found.insert(peer);
            self.shard.set_address(peer, Some(host_port.clone()));
            self.port.add_peer(peer_options(self.registry, peer, &host_port));
            self.options.peers.insert(peer, host_port);
        }
    }

    /// Without a certificate anybody can pose as a peer. That opens nothing new to a node that has
    /// peers already, or no data. Members of a PBFT group do not trust each other so far.
    fn believes_plain_text(&self) -> bool {
        let (registry, options) = (&self.registry, &self.options);
        let has_peers = !options.peers.is_empty() || registry.stores().next().is_some();
        registry.groups().all(|it| it.protocol == Protocol::Raft)
            && (has_peers
                || (self.unclaimed.is_empty()
                    && self.shard.reports().statuses().iter().all(|group| group.last == 0)))
    }

    /// Adds the catalog's active nodes.
    /// Never changes an address, and leaves those of PBFT members to their signed changes.
    pub(crate) fn add_peers(&mut self, catalog: &LocalCatalog, returned: &[NodeId]) {
        for (id, node) in catalog.read(|it| it.intent.nodes().clone()).unwrap_or_default() {
            if node.state != NodeState::Active
                || node.address.is_empty()
                || id == self.options.node
                || self.options.peers.contains_key(&id)
                || self.registry.pbft_groups(id).is_some_and(|it| it.has_peer)
            {
                continue;
            }
            let host_port = Some(node.address);
            if returned.contains(&id) {
                self.set_address(id, host_port, oneshot::channel().0);
            } else {
                self.learn_addresses(vec![(id, Address { version: 0, host_port })]);
            }
        }
    }

    /// Forgets a node that the catalog has removed, unless a group here still names it.
    pub(crate) fn forget(&mut self, catalog: &LocalCatalog, node: NodeId) {
        let state = catalog.read(|it| Some(it.intent.nodes().get(&node)?.state));
        if state.flatten() == Some(NodeState::Removed)
            && self.options.peers.contains_key(&node)
            && self.shard.reports().statuses().iter().all(|it| !it.everybody().contains(&node.0))
        {
            self.set_address(node, None, oneshot::channel().0);
            catalog.journal.note(None);
        }
    }
}

/// The port refuses any other data folder than the one that is remembered of a node, and
/// invitations name it.
pub(super) fn use_store(registry: &Registry, port: &Port, shard: &mut Shard, node: NodeId) {
    if let Some(met) = registry.peer(node) {
        port.remember_store(node, StoreId(met.store));
        shard.set_store(node, StoreId(met.store));
    }
}

pub(crate) fn peer_options(registry: &Registry, node: NodeId, address: &str) -> PeerOptions {
    let met = registry.peer(node);
    let (store, start) = (met.map(|met| StoreId(met.store)), met.map(|met| met.start));
    PeerOptions { node, address: address.to_owned(), store, start }
}
