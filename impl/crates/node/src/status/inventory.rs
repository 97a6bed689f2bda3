//! Reports this node and its replicas to the catalog's controller.

use super::StatusView;
use roadstead_cluster::catalog::{Cursor, Inventory};
use roadstead_env::clock::unix_time;
use roadstead_net::port::LinkState;
use roadstead_spec::{
    GroupId,
    cluster::{CATALOG, CatalogState, DiskSpace, NodeReport, Replica, ReplicaState},
    priority,
};

impl StatusView<'_> {
    pub(crate) fn replica(&self, group: GroupId) -> Option<Replica> {
        let mut replica = Replica::from(&self.shard.reports().status(group)?);
        // The journal follows the condition, so the state must not depend on anything else.
        if replica.state != ReplicaState::Failed {
            let runs =
                self.shard.reports().summary(group)?.trouble.is_none_or(|it| it.is_closure());
            replica.state = if runs { ReplicaState::Running } else { ReplicaState::Recovering };
        }
        Some(replica)
    }

    pub(crate) fn node_report(&self) -> NodeReport {
        let (catalog, options, priorities) =
            (self.catalog, self.options, self.shard.reports().priorities());
        let mut configured = catalog.configured.lock();
        catalog.read(|it| configured.retain(|id| !it.intent.groups().contains_key(id)));
        let peers = self.port_status().peers.into_iter();
        let connected = peers.filter(|it| matches!(it.state, LinkState::Connected { .. }));

        let mut node = NodeReport::default();
        node.zone.clone_from(&self.surveyed.zone);
        node.peers.clone_from(&options.peers);
        node.max_version = Some(options.max_cluster_version);
        node.settings.clone_from(&catalog.settings);
        node.connected = connected.map(|it| it.node).collect();
        node.has_bad_disk =
            self.data_dir.short_since.is_some() || self.shard.reports().has_slow_disk();
        let watch = self.data_dir.space.as_ref().filter(|it| it.disk().total > 0);
        node.space = watch.map(|it| DiskSpace::new(it.disk().free, it.reserve().bytes()));
        node.is_full = self.registry.groups().len() >= options.limits.max_groups;
        node.awaits_census = self.registry.boots().has_lost_data() && !self.registry.has_census();
        node.signers = options.keys.iter().flat_map(|it| it.nodes.keys().copied()).collect();
        node.priority = Some(priorities.node).filter(|it| *it != priority::DEFAULT);
        node.group_priorities.clone_from(&priorities.groups);
        node.configured.clone_from(&configured);
        node.reserved.clone_from(&catalog.reserved.lock());
        node.leftovers.extend(self.registry.unerased().values());
        node.leftovers.extend(self.data_dir.copies.groups());
        node.catalog_follows = catalog.options.follows;
        node.catalog = if catalog.exists() {
            CatalogState::Exists
        } else if !catalog.options.adopts {
            CatalogState::Unwanted
        } else if self.registry.groups().any(|it| it.service == CATALOG) {
            CatalogState::Begun
        } else {
            CatalogState::Wanted
        };
        node
    }

    pub(crate) fn inventory(&self, since: Cursor) -> Inventory {
        let (catalog, node) = (self.catalog, self.node_report());
        let (groups, cursor, has_more) = catalog.journal.page(since);
        let replicas = groups.into_iter().map(|it| (it, self.replica(it))).collect();
        let time = unix_time().as_secs();
        Inventory { head: catalog.copy.head(), time, cursor, has_more, node, replicas }
    }
}
