//! Exports the groups of a stopped node.

use super::{
    Error,
    replay::{Replay, first_incarnation, without_index},
};
use crate::{Services, backup::read_reserved};
use roadstead_api::catalog::Catalog;
use roadstead_applier::{StateEpoch, data_end, standing};
use roadstead_backup::{
    Export,
    file::{Header, Provenance},
};
use roadstead_base::restore::{CLOSED, Origin};
use roadstead_cluster::catalog::read_copy;
use roadstead_env::{
    clock::unix_time,
    engine::{Engine, Space},
};
use roadstead_shard::pbft;
use roadstead_spec::{EntryId, GroupId, Index, NodeId, raft::HardState};
use roadstead_store::{OpenedGroup, Protocol, Recovered, offline::ReadOnly, prefix};
use std::{collections::BTreeMap, ops::ControlFlow, path::Path, sync::Arc};

/// The locked data directory of a stopped node. Its contents do not change.
#[derive(Debug)]
pub struct Stopped {
    /// The cluster's id.
    pub cluster: u128,
    /// The node's id.
    pub node: u32,
    /// The other nodes that it knows.
    pub peers: Vec<u32>,
    /// Its copy of the catalog.
    pub catalog: Option<Catalog>,
    /// The id, current incarnation and service of each replica, in ascending order.
    pub groups: Vec<(i32, u64, String)>,
    /// The generations of groups that were created for an online restore.
    reserved: BTreeMap<GroupId, u64>,
    store: Arc<ReadOnly>,
    services: Services,
}

impl Stopped {
    /// None of the `services` may have a database of its own, which an export would write to.
    pub fn open(dir: &Path, services: Services) -> Result<Self, Error> {
        let mut store = ReadOnly::open(dir)?;
        store.groups.sort_by_key(|it| it.record.group);
        let records = store.groups.iter().map(|it| &it.record);
        Ok(Self {
            cluster: store.identity.cluster,
            node: store.identity.node.0,
            peers: store.peers.iter().map(|it| it.0).collect(),
            catalog: read_copy(dir),
            groups: records
                .map(|it| (it.group.get(), it.incarnation.0, it.service.clone()))
                .collect(),
            reserved: read_reserved(dir).unwrap_or_default(),
            store: Arc::new(store),
            services,
        })
    }

    fn replica(&self, group: i32) -> Option<&OpenedGroup> {
        let all = &self.store.groups;
        all.binary_search_by_key(&group, |it| it.record.group.get()).ok().map(|at| &all[at])
    }

    /// A group's data after the last entry of this node's log. The commit index is not stored, and
    /// any entry may have been acknowledged, so all of them count.
    pub fn export(&self, group: i32) -> Result<Export, String> {
        let replica = self.replica(group).ok_or("the group is not in this data directory")?;
        let (record, epoch) = (&replica.record, StateEpoch(replica.state_epoch));
        let log = replica.log.as_ref().map_err(|damage| damage.why.to_string())?;
        let members = voters(replica, log);
        if is_catching_up(log) || (log.last == Index(0) && !members.contains(&NodeId(self.node))) {
            return Err(
                "this replica had not caught up; use another node's data directory".to_owned()
            );
        }
        let state = self.replay(replica, log)?;
        let standing = standing(&*state, record.local, epoch).map_err(|it| it.to_string())?;
        let is_reserved = self.reserved.get(&record.group) == Some(&record.generation);
        if standing.is_closed || (is_reserved && !standing.has_begun) {
            return Err(CLOSED.to_owned());
        }
        let incarnation = first_incarnation(self.cluster, record).0;
        let header = Header {
            group,
            generation: record.generation,
            service: record.service.clone(),
            protocol: record.protocol.name().to_owned(),
            members: members.iter().map(|it| it.0).collect(),
            origin: standing
                .origin
                .unwrap_or(Origin { incarnation, genesis: record.genesis.clone() }),
            node: self.node,
            applied: standing.applied.0,
            saved_at: unix_time().as_secs(),
        };
        let (prefix, store) = (prefix::state_data(record.local, epoch.0), Arc::clone(&self.store));
        let mut provenance = Provenance::new(self.cluster, record.incarnation.0, true);
        provenance.founders = record.members.iter().map(|it| it.0).collect();
        let export = Export::new(header, move |visit| {
            let (_locked, mut visited) = (store, Ok(()));
            let end = data_end(prefix);
            let read = state.scan(Space::State, prefix.as_slice()..&end, &mut |key, value| {
                visited = visit(prefix.strip(key).unwrap_or(key), &value);
                if visited.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
            });
            visited.map(|()| read.map_err(|it| it.to_string()))
        });
        Ok(export.with_provenance(Some(provenance)))
    }

    fn replay(&self, replica: &OpenedGroup, log: &Recovered) -> Result<Arc<dyn Engine>, String> {
        let (record, epoch) = (replica.record.clone(), StateEpoch(replica.state_epoch));
        let (state, local, base) = (self.store.state(), record.local, log.base.index);
        let applied = standing(&*state, local, epoch).map_err(|it| it.to_string())?.applied;
        let loader = Some(without_index())
            .filter(|it| applied == log.last && it.has(record.group, &record.service));
        let services = loader.as_ref().unwrap_or(&self.services);
        let mut replay =
            Replay::open(Arc::clone(&state), services, self.cluster, record, epoch, base)
                .map_err(|it| it.to_string())?;
        if applied < log.last {
            // In one job, which must not end within a bundle of PBFT.
            let count = usize::try_from(log.last.0 - applied.0).unwrap_or(usize::MAX);
            let entries = self.store.reader.read(local, applied.next(), count, usize::MAX);
            replay.apply(entries.map_err(|it| it.to_string())?).map_err(|it| it.to_string())?;
        }
        if replay.applied.index != log.last {
            return Err("the replica's log and applied state do not match; run `roadstead check`"
                .to_owned());
        }
        Ok(state)
    }
}

/// Whether a new or wiped replica has yet to receive the group's data.
pub(super) fn is_catching_up(log: &Recovered) -> bool {
    let held = log.hard.held;
    if held == HardState::UNKNOWN {
        return log.last == Index(0);
    }
    let term = log.runs.last().map_or(log.base.term, |run| run.term);
    EntryId { term, index: log.last } < held
}

fn voters(OpenedGroup { record, .. }: &OpenedGroup, log: &Recovered) -> Vec<NodeId> {
    let changed = match record.protocol {
        Protocol::Raft => log.configs.newest().map(|(_, it)| it.in_the_end().voters().collect()),
        Protocol::Pbft => pbft::restored::members(&log.kept),
    };
    changed.unwrap_or_else(|| record.members.clone())
}
