//! Restores a backup into a data directory.
//!
//! The applier executes the same commands as in an online restore, but they are never logged. Each
//! replica ends up as if it had installed a snapshot of them. Any quorum can therefore elect a
//! leader, and a member without the data can only catch up by a snapshot.

use super::{
    Error, group_write,
    layout::Layout,
    registry_write,
    replay::{Replay, without_index},
};
use crate::{
    GroupError, NodeOptions, cluster::configured_catalog, offline::restored::Placed,
    plan::new_group,
};
use bytes::Bytes;
use roadstead_applier::StateEpoch;
use roadstead_backup::Plan;
use roadstead_base::{
    memory::Databases,
    restore::{Message, Order, Progress},
};
use roadstead_cluster::catalog::write_copy;
use roadstead_config::Protocol;
use roadstead_shard::pbft;
use roadstead_spec::{
    GroupId, Index, NodeId, Term,
    history::History,
    pbft::{ChainDigest, Position},
    raft::{Configs, HardState, Limits, Params},
    wire::body::Address,
};
use roadstead_store::{
    Change, Entry, EntryKind, Expected, Store, Submission, Write,
    offline::Reservation,
    registry::FIRST_EPOCH,
    space::{Disk, Reserve},
};
use std::{
    collections::{BTreeMap, BTreeSet, btree_map},
    path::Path,
    sync::Arc,
};

/// The term, or view, of the commands that load a group.
const TERM: Term = Term(1);
/// Installing a snapshot raises the epoch.
const EPOCH: StateEpoch = StateEpoch(FIRST_EPOCH + 1);
/// Stands for those commands in a PBFT group's hash chain. The cluster id covers their content.
const DIGEST: ChainDigest = ChainDigest(*b"roadstead: restored from backup.");

/// The options of [`restore`]. The first four must be the same on all nodes.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RestoreOptions {
    /// The members of all groups, instead of the saved ones.
    pub members: Option<Vec<NodeId>>,
    /// Their protocol.
    pub protocol: Option<Protocol>,
    /// Their generation.
    pub generation: Option<u64>,
    /// Distinguishes this restore from an earlier one of the same backup.
    pub token: String,
    /// Configured groups that the backup lacks start empty.
    pub allow_incomplete: bool,
    /// The store id, if the configuration assigns one.
    pub store: Option<u128>,
    /// `[catalog] founders`.
    pub catalog_founders: Vec<NodeId>,
    /// The node gets its peers and their keys from the cluster when it starts.
    pub has_joined: bool,
}

/// The result of [`restore`].
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Restored {
    /// The new cluster id.
    pub cluster: u128,
    /// The groups on this node, with their numbers of items.
    pub groups: Vec<(i32, u64)>,
    /// The consensus protocol of each group, by group id.
    pub protocols: BTreeMap<i32, Protocol>,
    /// The other nodes that have replicas.
    pub others: BTreeSet<NodeId>,
}

/// Writes this node's replicas. After an error or a crash, reserve the directory and call it again.
pub fn restore(
    mut dir: Reservation,
    node: &NodeOptions,
    plan: &Plan,
    options: &RestoreOptions,
) -> Result<Restored, Error> {
    let layout = Layout::new(node, plan, options)?;
    let cluster = layout.cluster;
    // The data is written once and read once, in order, so caches would only take memory.
    let mut engines = node.engines.clone();
    engines.set_sizes(Databases { state_memtable: 8 << 20, state_cache: 1 << 20 });
    let store = dir.create(Expected { cluster, node: node.node }, options.store, &engines);
    let store = store.map_err(Error::of_write)?;
    let mut builder = Builder { dir: dir.path(), node, cluster, store, writes: Vec::new() };
    let groups = builder.load(plan, &layout)?;
    builder.load_catalog(&layout)?;
    builder.record_cluster(&layout, &options.catalog_founders);
    let Builder { mut store, mut writes, .. } = builder;
    store.storage.turn(&mut writes)?;
    dir.finish(store).map_err(Error::of_write)?;
    let placed = layout.parts.iter().flatten();
    let protocols = placed.map(|it| (it.options.group.get(), it.options.protocol)).collect();
    let others = layout.groups().flat_map(|it| &it.voters).filter(|it| **it != node.node);
    Ok(Restored { cluster, groups, protocols, others: others.copied().collect() })
}

struct Builder<'a> {
    dir: &'a Path,
    node: &'a NodeOptions,
    cluster: u128,
    store: Store,
    /// All groups share one round of the log database.
    writes: Vec<Submission>,
}

impl Builder<'_> {
    fn load(&mut self, plan: &Plan, layout: &Layout) -> Result<Vec<(i32, u64)>, Error> {
        let node = self.node.node;
        let own = |part: usize| layout.parts[part].as_ref().filter(|it| it.voters.contains(&node));
        let (mut loading, mut loaded) = (BTreeMap::new(), Vec::new());
        let mut step = |part, command| {
            let Some(placed) = own(part) else { return Ok(()) };
            let replay = match loading.entry(part) {
                btree_map::Entry::Occupied(it) => it.into_mut(),
                btree_map::Entry::Vacant(it) => {
                    let replay = it.insert(self.create(placed)?);
                    let order = Order::Begin(plan.begin(part).clone());
                    self.apply(replay, Message::Order { order, founding: None }.encode())?;
                    replay
                }
            };
            if Progress::decode(&self.apply(replay, command)?) == Some(Progress::Done) {
                self.install(placed, replay)?;
                loading.remove(&part);
                loaded.push((placed.options.group.get(), plan.items(part)));
            }
            Ok::<_, Error>(())
        };
        let mut failure = None::<Error>;
        let read = plan.commands(&mut |part, command| {
            let stop =
                |error: Error| roadstead_backup::Error::Unfit(failure.insert(error).to_string());
            step(part, command).map_err(stop)
        });
        read.map_err(|error| failure.unwrap_or(error.into()))?;
        // The applier ignores a piece whose hash is not the planned one.
        if loaded.len() != (0..layout.parts.len()).filter_map(own).count() {
            let why = "the backup file changed while it was being read".to_owned();
            return Err(roadstead_backup::Error::Damaged(why).into());
        }
        loaded.sort_unstable();
        Ok(loaded)
    }

    fn load_catalog(&mut self, layout: &Layout) -> Result<(), Error> {
        let Some((placed, catalog)) = &layout.catalog else { return Ok(()) };
        if placed.voters.contains(&self.node.node) {
            let mut replay = self.create(placed)?;
            self.apply(&mut replay, roadstead_cluster::first_write(catalog))?;
            self.install(placed, &replay)?;
        }
        // Access control needs it from the first request on.
        self.writes.extend(self.store.registry.plan_catalog().map(registry_write));
        write_copy(self.dir, catalog).map_err(Error::disk)
    }

    fn create(&mut self, Placed { options, .. }: &Placed) -> Result<Replay, Error> {
        let planned = self.store.registry.plan_create(new_group(options, self.cluster));
        let (record, change) =
            planned.map_err(|reason| GroupError::Registry { group: options.group, reason })?;
        self.writes.push(registry_write(change));
        let state = Arc::clone(&self.store.state);
        let loader = without_index();
        let services =
            if loader.has(record.group, &record.service) { &loader } else { &self.node.services };
        Replay::open(state, services, self.cluster, record, EPOCH, Index(0))
    }

    fn apply(&self, replay: &mut Replay, payload: Bytes) -> Result<Bytes, Error> {
        self.check_space()?;
        replay.apply(vec![Entry { term: TERM, kind: EntryKind::Command, payload }])
    }

    /// Below its reserve, the restored node would reject writes.
    fn check_space(&self) -> Result<(), Error> {
        let disk = Disk::of(self.dir).map_err(Error::disk)?;
        let reserve = Reserve::choose(self.node.reserve_bytes, disk);
        let reserve = reserve.map_err(|it| Error::Refused(it.to_string()))?.bytes();
        if disk.free < reserve {
            return Err(Error::Disk(format!(
                "the disk of {} is full: {} bytes are free, and a node reserves {reserve}",
                self.dir.display(),
                disk.free
            )));
        }
        Ok(())
    }

    fn install(
        &mut self,
        Placed { options, voters }: &Placed,
        replay: &Replay,
    ) -> Result<(), Error> {
        let (at, mut hard, mut configs) = (replay.applied, HardState::default(), Configs::NONE);
        let (mut history, state_epoch) = (History::default(), EPOCH.0);
        if options.protocol == Protocol::Pbft {
            let record = pbft::restored::first_record(Position { index: at.index, digest: DIGEST });
            self.writes.push(group_write(&replay.record, record));
        } else {
            hard = HardState::new(TERM, None);
            // The members of group 0 may not learn the nonce of its next leader.
            if options.group != GroupId::DEFAULT {
                history = History::restored();
            }
        }
        if *voters != options.members {
            let moved = Params::new(voters, Limits::default());
            let moved = moved.map_err(|it| Error::Refused(it.to_string()))?;
            configs = Configs::from_iter([(at.index, moved.founders().clone())]);
        }
        let install =
            Write::Install { hard, at, keep_suffix: false, configs, history, state_epoch };
        self.writes.push(group_write(&replay.record, install));
        Ok(())
    }

    /// Records the peers, and the groups that have moved away from this founder. It would create
    /// those again, empty, from its configuration.
    fn record_cluster(&mut self, layout: &Layout, catalog_founders: &[NodeId]) {
        let (node, registry) = (self.node, &mut self.store.registry);
        let catalog = layout.catalog.as_ref().map(|_| configured_catalog(catalog_founders));
        for founded in layout.groups().map(|it| &it.options).chain(&catalog) {
            let (group, incarnation) = (founded.group, founded.incarnation(self.cluster));
            if founded.members.contains(&node.node)
                && registry.group(group).is_none_or(|it| it.incarnation != incarnation)
            {
                let hard = HardState::default();
                self.writes.push(registry_write(Change::Seat { group, incarnation, hard }));
            }
        }
        // Version 0 yields to the configuration, so nodes can move to other addresses.
        let peers = layout.addresses().filter(|it| it.0 != node.node);
        let peers = peers.map(|(id, it)| (id, Address { version: 0, host_port: Some(it.into()) }));
        self.writes.extend(registry.plan_addresses(peers.collect()).map(registry_write));
    }
}
