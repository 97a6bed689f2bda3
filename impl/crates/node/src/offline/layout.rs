//! Decides where the groups of a backup go, and the id of the restored cluster.
//!
//! Each node decides by itself, and they must agree. The cluster id is therefore a hash of the data
//! and of the decision: nodes that disagree refuse each other in the handshake.

use super::{Error, RestoreOptions};
use crate::{
    GroupError, GroupOptions, NodeOptions,
    offline::restored::{self, Placed},
    plan,
};
use roadstead_api::catalog::Catalog;
use roadstead_backup::{Part, Plan};
use roadstead_base::settings::ClusterId;
use roadstead_config::{HeaderPolicy, Protocol};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{CATALOG, NodeState},
    pbft, raft,
};
use std::collections::{BTreeMap, BTreeSet};
use xxhash_rust::xxh3::Xxh3;

pub(super) struct Layout {
    pub(super) cluster: u128,
    /// For each part of the plan. `None` if only the files of other nodes describe the group.
    pub(super) parts: Vec<Option<Placed>>,
    pub(super) catalog: Option<(Placed, Catalog)>,
}

impl Layout {
    pub(super) fn new(
        node: &NodeOptions,
        plan: &Plan,
        asked: &RestoreOptions,
    ) -> Result<Self, Error> {
        if node.header == HeaderPolicy::Legacy {
            return refuse(
                "cannot restore with the legacy frame header, which does not distinguish restored \
                 nodes from those of the old cluster; set `header = \"auto\"`",
            );
        }
        let source = plan.source();
        let is_part = plan.parts().iter().any(|it| it.service() == CATALOG);
        let saved = source.catalog.as_ref().filter(|_| !source.is_selection && !is_part);
        let tables = BTreeMap::from_iter(node.groups.iter().map(|it| (it.group.get(), it)));
        let (mut parts, mut hash) = (BTreeMap::new(), Xxh3::new());
        hash.update(&encode(&(&asked.token, asked.members.as_ref().map(BTreeSet::from_iter))));
        // By id, so that the order of several files does not matter.
        let by_id = plan.parts().iter().enumerate().map(|(at, it)| (it.group, at));
        for (id, at) in BTreeSet::from_iter(by_id) {
            let part = &plan.parts()[at];
            let placed = place(node, tables.get(&id).copied(), part, asked, saved.is_some())?;
            hash.update(&encode(&(id, plan.begin(at).id())));
            // Otherwise only its members know the placement, and its incarnation guards that.
            if let Some(Placed { options: it, voters }) = &placed
                && part.saved.is_some()
            {
                hash.update(&encode(&(it.incarnation(0), it.protocol.name(), voters)));
            }
            parts.insert(at, placed);
        }
        let parts = Vec::from_iter(parts.into_values());
        hash.update(&encode(&saved.map(|it| it.head)));
        let cluster = ClusterId(node.cluster).restored(hash.digest()).0;
        let catalog = saved.map(|saved| {
            let members = asked.members.as_deref();
            let own = Placed::from(restored::group(saved, source.cluster, members));
            let catalog = restored::rewrite(
                saved,
                cluster,
                &own,
                parts.iter().flatten(),
                members,
                source.is_archive,
            );
            (own, catalog)
        });
        let layout = Self { cluster, parts, catalog };
        layout.check(node, asked).map(|()| layout)
    }

    pub(super) fn groups(&self) -> impl Iterator<Item = &Placed> {
        self.parts.iter().flatten().chain(self.catalog.as_ref().map(|it| &it.0))
    }

    /// The nodes in the catalog. Those that joined at run time are in no configuration file.
    pub(super) fn addresses(&self) -> impl Iterator<Item = (NodeId, &str)> {
        let nodes = self.catalog.iter().flat_map(|it| it.1.intent.nodes());
        let nodes =
            nodes.filter(|(_, it)| it.state != NodeState::Removed && !it.address.is_empty());
        nodes.map(|(id, it)| (*id, it.address.as_str()))
    }

    fn check(&self, node: &NodeOptions, asked: &RestoreOptions) -> Result<(), Error> {
        let mut known = BTreeSet::from_iter(self.addresses().map(|it| it.0));
        if !known.contains(&node.node)
            && node.peers.is_empty()
            && self.groups().all(|it| !it.voters.contains(&node.node))
        {
            return refuse(format!(
                "node {} is not a member of any group in the backup; correct the node's id, or \
                 pass --members",
                node.node
            ));
        }
        known.extend(node.peers.keys().chain([&node.node]));
        for Placed { options, voters } in self.groups() {
            let group = options.group;
            let invalid = match options.protocol {
                Protocol::Raft => {
                    raft::Params::new(voters, Default::default()).err().map(|it| it.to_string())
                }
                Protocol::Pbft => {
                    pbft::Params::new(voters, Default::default()).err().map(|it| it.to_string())
                }
            };
            if let Some(reason) = invalid {
                return Err(GroupError::Members { group, reason }.into());
            } else if asked.has_joined {
                continue;
            } else if let Some(unknown) = voters.iter().find(|it| !known.contains(it)) {
                return refuse(format!(
                    "group {group} includes node {unknown}, which has no address; add a [[peer]] \
                     for that node, or choose other nodes with --members"
                ));
            } else if options.protocol == Protocol::Pbft && voters.contains(&node.node) {
                plan::check_signers(node, options)?;
            }
        }
        let restored = BTreeSet::from_iter(self.groups().map(|it| it.options.group));
        match node.groups.iter().find(|it| !restored.contains(&it.group)) {
            Some(empty) if !asked.allow_incomplete => refuse(format!(
                "group {} is in the configuration but not in the backup; add --allow-incomplete \
                 to start that group empty",
                empty.group
            )),
            _ => Ok(()),
        }
    }
}

fn refuse<T>(why: impl Into<String>) -> Result<T, Error> {
    Err(Error::Refused(why.into()))
}

fn encode(value: &impl serde::Serialize) -> Vec<u8> {
    // Numbers and text always encode.
    postcard::to_extend(value, Vec::new()).unwrap_or_default()
}

fn place(
    node: &NodeOptions,
    table: Option<&GroupOptions>,
    part: &Part,
    asked: &RestoreOptions,
    has_catalog: bool,
) -> Result<Option<Placed>, Error> {
    let id = part.group;
    let Some(group) = GroupId::new(id) else { return refuse(format!("{id} is not a group id")) };
    // A file that an earlier release has set aside does not name its service.
    let saved = as_saved(group, part, asked).filter(|_| !part.service().is_empty());
    let Some(table) = table.cloned().map(Placed::from) else {
        if saved.is_none() && node.groups.is_empty() {
            return refuse(format!(
                "the backup does not list the members of group {id}; add a [[group]] to the \
                 configuration, or pass --members"
            ));
        }
        return Ok(saved);
    };
    let fits = |service| {
        if part.service().is_empty() {
            service != roadstead_services::DEFAULT
        } else {
            service == part.service()
        }
    };
    if !fits(table.options.service.as_str()) {
        return refuse(format!(
            "group {id} has the service {:?} in the configuration, but {:?} in the backup",
            table.options.service,
            part.service()
        ));
    }
    let Some(saved) = saved else { return Ok(Some(table)) };
    if saved.options == (GroupOptions { is_new: false, ..table.options.clone() }) {
        return Ok(Some(saved));
    }
    // Every node has such a table, so all come to the same result. A catalog may list more nodes.
    let names_all = node.peers.keys().all(|it| table.voters.contains(it));
    if names_all
        && if asked.members.is_some() { saved.voters == table.voters } else { !has_catalog }
    {
        return Ok(Some(table));
    }
    let GroupOptions { generation, protocol, members, .. } = saved.options;
    refuse(format!(
        "group {id} would be restored with members = {:?}, generation = {generation}, \
         consensus_protocol = {:?} and the backup's genesis, but its [[group]] differs; correct \
         or delete that table in every node's configuration, or pass --members",
        Vec::from_iter(members.iter().map(|it| it.0)),
        protocol.name()
    ))
}

/// The group as the backup and the options describe it.
fn as_saved(group: GroupId, part: &Part, asked: &RestoreOptions) -> Option<Placed> {
    let nodes = |ids: &[u32]| Vec::from_iter(ids.iter().copied().map(NodeId));
    let header = part.saved.as_ref().map(|it| &it.0);
    let voters = asked.members.clone().or_else(|| Some(nodes(&header?.members)))?;
    let is_pbft = header.is_some_and(|it| it.protocol == Protocol::Pbft.name());
    let mut placed = Placed::from(GroupOptions {
        generation: asked.generation.or(header.map(|it| it.generation)).unwrap_or(1),
        protocol: asked.protocol.unwrap_or(if is_pbft { Protocol::Pbft } else { Protocol::Raft }),
        genesis: part.genesis(),
        ..GroupOptions::raft(group, part.service(), &voters)
    });
    // The voters of a PBFT group differ from its founders only by signed changes.
    if let Some(provenance) = part.provenance.as_ref().filter(|it| !it.founders.is_empty())
        && asked.members.is_none()
        && placed.options.protocol == Protocol::Raft
    {
        placed.options.members = nodes(&provenance.founders);
    }
    Some(placed)
}
