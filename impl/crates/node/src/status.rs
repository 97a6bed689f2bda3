//! Reports the node's status, for the API and for metrics.

mod answers;
mod diagnostics;
mod inventory;
mod surveyed;
mod tenants;

pub(crate) use surveyed::Surveyed;

use crate::{
    NodeOptions,
    command::{Observation, Remembered},
    conditions::NotApplying,
    data_dir::DataDir,
    flushes::FlushWatch,
    hooks::Hooks,
    introductions::Introductions,
    nuraft_link::{self, Link},
    peers::Peers,
    workers::Workers,
};
use roadstead_api::types::{Alarm, NodeStatus, PeerState, PeerStatus, StorageStatus};
use roadstead_cluster::catalog::LocalCatalog;
use roadstead_env::rt::time::Instant;
use roadstead_net::port::{LinkState, Port, PortStatus};
use roadstead_shard::Shard;
use roadstead_spec::{
    GroupId, NodeId, priority,
    version::{self, Release},
    wire::Version,
};
use roadstead_store::{Registry, format::FORMAT, space::SpaceWatch};
use std::sync::Arc;

/// A read-only view of the node, for status, alarms and surveys.
pub(crate) struct StatusView<'a> {
    pub(crate) started: Instant,
    pub(crate) catalog: &'a LocalCatalog,
    pub(crate) hooks: &'a dyn Hooks,
    pub(crate) shard: &'a Shard,
    pub(crate) registry: &'a Registry,
    pub(crate) workers: &'a Workers,
    pub(crate) port: &'a Port,
    pub(crate) options: &'a NodeOptions,
    pub(crate) data_dir: &'a DataDir,
    pub(crate) surveyed: &'a Surveyed,
    pub(crate) waiting: &'a crate::waiting::Waiting,
    pub(crate) peers: &'a Peers,
    pub(crate) not_applying: &'a NotApplying,
    pub(crate) nuraft: Option<&'a Link>,
}

impl StatusView<'_> {
    pub(super) fn port_status(&self) -> PortStatus {
        nuraft_link::port_status(self.port, self.nuraft)
    }

    /// The catalog's, or else the lowest that this node and its peers have announced.
    fn cluster_version(&self) -> Release {
        if self.catalog.exists() {
            return self.catalog.version();
        }
        let limit =
            |peer: &NodeId| Some(Release::announced(self.registry.peer(*peer)?.features)?.1);
        let peers = self.options.peers.keys().filter(|it| **it != self.options.node).map(limit);
        version::lowest(peers.chain([Some(self.options.max_cluster_version)]))
    }

    pub(super) fn status(&self) -> NodeStatus {
        let port = self.port_status();
        let stats = self.workers.durability.stats();
        let space = self.data_dir.space.as_ref();
        let disk = space.map(SpaceWatch::disk);
        let priorities = self.shard.reports().priorities();
        // The commands of release 0.4 reject a status with any other kind in `alarms`.
        let (alarms, named_alarms) =
            self.alarms().into_iter().partition(|it| it.kind == Alarm::NO_SPACE);
        NodeStatus {
            node: self.options.node.0,
            cluster: format!("0x{:032x}", self.options.cluster),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            pid: std::process::id(),
            uptime_seconds: self.started.elapsed().as_secs_f64(),
            listen: port.local_addr.to_string(),
            peers: port.peers.iter().map(|it| peer_status(it, &self.peers.introductions)).collect(),
            storage: StorageStatus {
                sync_seconds_p50: stats.syncs.quantile(0.5),
                sync_seconds_p99: stats.syncs.quantile(0.99),
                rounds: stats.rounds.load(std::sync::atomic::Ordering::Relaxed),
                disk_bytes: disk.map_or(0, |disk| disk.total),
                disk_free_bytes: disk.map_or(0, |disk| disk.free),
                reserve_bytes: space.map_or(0, |watch| watch.reserve().bytes()),
            },
            groups: self.shard.reports().counts(),
            alarms,
            named_alarms,
            data_format: Some(FORMAT),
            cluster_version: Some(self.cluster_version()),
            max_cluster_version: Some(self.options.max_cluster_version),
            zone: self.options.zone.clone(),
            priority: Some(priorities.node).filter(|it| *it != priority::DEFAULT),
            group_priorities: priorities.groups.iter().map(|(id, it)| (id.get(), *it)).collect(),
            transfers: self.shard.reports().transfers(),
        }
    }

    pub(super) fn observe(&self, groups: Option<Vec<GroupId>>) -> Observation {
        let shard = self.shard;
        let some =
            |ids: Vec<_>| ids.into_iter().filter_map(|id| shard.reports().status(id)).collect();
        Observation {
            status: self.status(),
            groups: groups.map_or_else(|| shard.reports().statuses(), some),
            counters: self.shard.reports().counters(),
            latencies: Arc::clone(self.shard.reports().latencies()),
            port: self.port_status(),
            storage: Arc::clone(self.workers.durability.stats()),
        }
    }

    pub(super) fn remembered(&self) -> Remembered {
        let (registry, options) = (self.registry, self.options);
        let met = options.peers.keys().filter(|peer| registry.peer(**peer).is_some());
        let founders = registry.groups().flat_map(|group| &group.members);
        let own = registry.addresses().get(&options.node);
        Remembered {
            highest: registry.highest_node(),
            taken: met.chain(founders).copied().collect(),
            stores: registry.stores().map(|(node, store)| (node, store.0)).collect(),
            own_address: own.and_then(|address| address.host_port.clone()),
        }
    }

    pub(crate) fn alarms(&self) -> Vec<Alarm> {
        let flushes = self.data_dir.flushes.as_ref().and_then(FlushWatch::alarm);
        let set_aside = self.data_dir.set_aside.list(self.options.node);
        let not_applying = self.not_applying.alarm(self.options.node);
        self.data_dir
            .alarm(self.options.node)
            .into_iter()
            .chain(flushes)
            .chain(set_aside)
            .chain(not_applying)
            .chain(self.shard.reports().corruptions())
            .chain(self.shard.reports().falling_behind())
            .collect()
    }
}

fn peer_status(
    peer: &roadstead_net::port::PeerStatus,
    introductions: &Introductions,
) -> PeerStatus {
    let is_connected = matches!(peer.state, LinkState::Connected { .. });
    let mut reason = peer.last_error.clone().filter(|_| !is_connected);
    let (state, header_version) = match peer.state {
        LinkState::Connected { version: Version::Extended } if !introductions.is_up(peer.node) => {
            reason = Some(
                "waiting for this node's disk to record that the peer has started; if this \
                 persists, check the disk"
                    .to_owned(),
            );
            (PeerState::Connecting, None)
        }
        LinkState::Connected { version: Version::Extended } => (PeerState::Connected, Some(1)),
        LinkState::Connected { version: Version::Legacy } => (PeerState::Connected, Some(0)),
        LinkState::Connecting | LinkState::Waiting => (PeerState::Connecting, None),
        LinkState::Refused => (PeerState::Refused, None),
    };
    PeerStatus { id: peer.node.0, addr: peer.address.clone(), state, header_version, reason }
}

#[cfg(test)]
mod tests;
