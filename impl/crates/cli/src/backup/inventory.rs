//! Finds all nodes of a cluster from its endpoints, and which groups they have.

use crate::{
    admin::Admin,
    copies::{ask_each, ask_responsive, newest},
    endpoints::Endpoints,
    failure::Failure,
    nodes::addresses,
};
use roadstead_api::types::{GroupList, GroupState, GroupStatus, NodeStatus, StorageStatus};
use roadstead_base::settings::HostPort;
use roadstead_command::{catalog::Catalog, ids::Ids};
use std::collections::BTreeMap;

pub(crate) struct Inventory {
    pub(super) nodes: BTreeMap<u32, HostPort>,
    /// Nodes that have not said which groups they have.
    pub(super) silent: Vec<u32>,
    /// Of the nodes that store their data on a disk.
    pub(super) disks: BTreeMap<u32, StorageStatus>,
    pub(crate) groups: BTreeMap<i32, Found>,
    pub(crate) catalog: Option<Catalog>,
}

/// The group that commands mean by an id.
pub(crate) struct Found {
    /// As its newest copy says.
    pub(crate) status: GroupStatus,
    /// The nodes that have it. Those come first that the user has named, and so trusts.
    pub(super) holders: Vec<(u32, HostPort)>,
}

impl Found {
    pub(super) fn addresses(&self) -> Vec<HostPort> {
        self.holders.iter().map(|it| it.1.clone()).collect()
    }
}

impl Inventory {
    pub(super) fn is_closed(&self) -> bool {
        self.catalog.as_ref().is_some_and(|it| it.intent.settings().is_closed)
    }

    /// The addresses of the nodes that have a group.
    pub(crate) fn holders(&self, group: i32) -> Vec<HostPort> {
        self.groups.get(&group).map(Found::addresses).unwrap_or_default()
    }

    /// Lists hide a catalog's group, so it is found only if its id is `named`.
    pub(super) async fn take(
        admin: &Admin,
        endpoints: &Endpoints,
        named: &[i32],
    ) -> Result<Self, Failure> {
        let mut nodes = addresses(admin, endpoints).await?;
        let (mut unasked, mut silent, mut disks) = (nodes.clone(), Vec::new(), BTreeMap::new());
        while !unasked.is_empty() {
            let answers = ask_responsive::<NodeStatus>(admin, &unasked, "/v1/status").await;
            silent.extend(answers.silent);
            let storage = answers.said.iter().map(|(node, status)| (*node, status.storage.clone()));
            disks.extend(storage.filter(|(_, it)| it.disk_bytes > 0));
            let peers = answers.said.into_values().flat_map(|status| status.peers);
            let unknown = peers.filter(|peer| !nodes.contains_key(&peer.id));
            unasked = unknown.filter_map(|peer| Some((peer.id, peer.addr.parse().ok()?))).collect();
            nodes.extend(unasked.clone());
        }
        let mut answering = nodes.clone();
        answering.retain(|node, _| !silent.contains(node));
        let lists = ask_each::<GroupList>(admin, &answering, "/v1/groups").await;
        silent.extend(lists.silent);
        let mut copies = BTreeMap::<i32, Vec<(u32, GroupStatus)>>::new();
        for (node, list) in lists.said {
            for group in list.groups.into_iter().filter(|it| it.state != GroupState::Removing) {
                copies.entry(group.id).or_default().push((node, group));
            }
        }
        for id in Vec::from_iter(named.iter().filter(|id| !copies.contains_key(id))) {
            let found = ask_each(admin, &answering, &format!("/v1/groups/{id}")).await.said;
            copies.insert(*id, Vec::from_iter(found));
        }
        let named = endpoints.nodes();
        let found = |(id, copies): (i32, Vec<(u32, GroupStatus)>)| {
            let status = newest(copies.iter().map(|(_, copy)| copy))?.clone();
            let current = copies.iter().filter(|(_, copy)| copy.incarnation == status.incarnation);
            let mut holders = Vec::from_iter(
                current.filter_map(|(node, _)| Some((*node, nodes.get(node)?.clone()))),
            );
            holders.sort_by_key(|(_, address)| {
                named.iter().position(|it| it == address).unwrap_or(usize::MAX)
            });
            Some((id, Found { status, holders }))
        };
        let groups = copies.into_iter().filter_map(found).collect();
        let catalog = Catalog::find(admin, &answering, Ids::ALL).await;
        Ok(Self { nodes, silent, disks, groups, catalog })
    }
}
