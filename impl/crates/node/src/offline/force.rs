//! etcd's `--force-new-cluster`: a forced recovery of all groups, before the node starts.

use super::{Error, group_write, registry_write, stopped::is_catching_up};
use crate::{Data, GroupError, NodeOptions, lifecycle::members::after_lost_writes};
use roadstead_env::random;
use roadstead_spec::{
    Incarnation, Index, NodeId,
    cluster::CATALOG,
    raft::{self, Limits, LogShape, Params},
    wire::body::Address,
};
use roadstead_store::{Expected, GroupRecord, OpenedGroup, Protocol, Store, Write};
use std::collections::BTreeSet;

/// Makes the node the only member of its groups, and has it forget its peers, in one atomic write.
/// Writes that only other members had are lost. Returns whether any group had other members.
pub fn force_new_cluster(options: &NodeOptions) -> Result<bool, Error> {
    let Data::Folder(dir) = &options.data else { return Ok(false) };
    let expected = Expected { cluster: options.cluster, node: options.node };
    let mut store = Store::open_through(dir, expected, &options.engines)?;
    if store.groups.is_empty() && !options.peers.is_empty() {
        return Err(Error::Refused(NO_DATA.to_owned()));
    }
    let mut writes = Vec::new();
    for replica in &store.groups {
        let (group, incarnation) = (replica.record.group, Incarnation(random::seed()));
        let write = match alone(options.node, replica) {
            // The node rebuilds it from its copy.
            Err(_) if replica.record.service == CATALOG => None,
            write => write.map_err(Error::Refused)?,
        };
        let Some(write) = write else { continue };
        let change = store.registry.plan_incarnation(group, incarnation);
        writes
            .push(registry_write(change.map_err(|reason| GroupError::Registry { group, reason })?));
        writes.push(group_write(&GroupRecord { incarnation, ..replica.record.clone() }, write));
    }
    let has_changed = !writes.is_empty();

    // The directory may be an old copy, and a former peer that noticed would fence this node.
    let known = store.registry.addresses();
    let peers = BTreeSet::from_iter(options.peers.keys().chain(known.keys()).copied());
    let forgotten = peers.into_iter().filter(|it| *it != options.node).map(|node| {
        let version = known.get(&node).map_or(1, |it| it.version.saturating_add(1));
        (node, Address { version, host_port: None })
    });
    let forgotten = forgotten.collect();
    writes.extend(store.registry.plan_addresses(forgotten).map(registry_write));
    store.storage.turn(&mut writes)?;
    Ok(has_changed)
}

const NO_DATA: &str =
    "this member has not received the cluster's data; use another member, or restore a snapshot";

/// The entries to append, unless the node is alone already.
fn alone(
    node: NodeId,
    OpenedGroup { record, log, .. }: &OpenedGroup,
) -> Result<Option<Write>, String> {
    let log = log.as_ref().map_err(ToString::to_string)?;
    if record.protocol != Protocol::Raft {
        return Err(format!(
            "group {} runs PBFT, so it cannot be reduced to a single member",
            record.group
        ));
    }
    let params = Params::new(&record.members, Limits::default()).map_err(|it| it.to_string())?;
    let shape = LogShape::from_runs(log.base, log.runs.clone(), log.last);
    let shape = shape.map_err(|it| it.to_string())?.with_configs(log.configs.clone());
    if params.config(&shape).members().eq([node]) {
        return Ok(None);
    } else if log.last == Index(0) || is_catching_up(log) {
        return Err(NO_DATA.to_owned());
    }
    let state =
        raft::recover(node, log.hard, shape, log.base.index).map_err(|it| it.to_string())?;
    let (write, ..) = roadstead_shard::forced_recovery(&params, &state, after_lost_writes(record));
    Ok(Some(write))
}
