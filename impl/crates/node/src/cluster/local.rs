//! The event loop's part: reports replicas, and checks and executes each action in one step.

use super::{controller, journal::Cursor, lock, message::Inventory};
use crate::{
    GroupError, GroupOptions, Handle, event_loop::EventLoop, plan, status::StatusView,
    waiting::Added,
};
use bytes::Bytes;
use roadstead_base::env::clock::unix_time;
use roadstead_config::Protocol;
use roadstead_net::port::LinkState;
use roadstead_rt::worker::Executor;
use roadstead_shard::ReplyTo;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{
        Action, CATALOG, CatalogState, DiskSpace, Group, NodeReport, NodeState, Operation,
        Production, Replica, ReplicaState, Rules, may_adopt,
    },
    priority,
    wire::body::Address,
};
use std::collections::{BTreeMap, BTreeSet};
use tokio::sync::oneshot;

pub(crate) enum ClusterCommand {
    Inventory(Cursor, oneshot::Sender<Box<Inventory>>),
    /// The reply is dropped if the action is outdated.
    Act(Action, Added),
    Found(GroupOptions, Added),
    /// The same for the adopter, which has heard these nodes. The reply is dropped if it may not.
    Adopt(GroupOptions, BTreeSet<NodeId>, Added),
    /// Whether the service exists, and accepts the genesis.
    Check(GroupOptions, oneshot::Sender<Result<(), GroupError>>),
    /// Dial the catalog's active nodes. Of those that were forgotten, only the `returned` ones.
    AddPeers {
        returned: Vec<NodeId>,
    },
    Forget(NodeId),
    Reply(ReplyTo, Bytes),
}

/// A controller for each catalog that this node leads. It ends when its sender is dropped.
#[derive(Debug, Default)]
pub(crate) struct Controllers(BTreeMap<GroupId, oneshot::Sender<()>>);

impl Controllers {
    pub(crate) fn set(&mut self, handle: &Handle, group: GroupId, leads: bool) {
        if !leads {
            self.0.remove(&group);
        } else if !self.0.contains_key(&group) {
            let (handle, (running, stop)) = (handle.clone(), oneshot::channel());
            match Executor::new("controller").spawn(move || controller::run(handle, group, stop)) {
                Ok(_) => self.0.extend([(group, running)]),
                Err(error) => {
                    tracing::error!(%error, "failed to start the cluster controller's thread")
                }
            }
        }
    }
}

impl EventLoop {
    pub(crate) fn cluster_command(&mut self, command: ClusterCommand) {
        let handle = self.router.handle().clone();
        match command {
            ClusterCommand::Inventory(since, reply) => {
                // A poll follows each change of the catalog.
                self.port.set_version(handle.catalog_version());
                self.follow_purges();
                let _ = reply.send(Box::new(self.status_view().inventory(&handle, since)));
            }
            ClusterCommand::Act(action, reply) => {
                let record = handle
                    .internal()
                    .with_catalog(|it| it.intent.groups().get(&action.group).cloned());
                self.act(action, record.flatten(), reply);
            }
            ClusterCommand::Found(options, reply) => self.found(options, reply),
            ClusterCommand::Adopt(options, heard, reply) => {
                if may_adopt(&heard, &self.status_view().node_report(&handle)) {
                    self.found(options, reply);
                }
            }
            ClusterCommand::Check(options, reply) => _ = reply.send(self.check(&options)),
            ClusterCommand::AddPeers { returned } => self.add_peers(&handle, &returned),
            ClusterCommand::Forget(node) => {
                let state =
                    handle.internal().with_catalog(|it| Some(it.intent.nodes().get(&node)?.state));
                if state.flatten() == Some(NodeState::Removed)
                    && self.options.peers.contains_key(&node)
                    && self.shard.statuses().iter().all(|it| !it.everybody().contains(&node.0))
                {
                    self.peer_handler().set_address(node, None, oneshot::channel().0);
                    handle.cluster.journal.note(None);
                }
            }
            ClusterCommand::Reply(to, bytes) => self.shard.answer_survey(to, Some(bytes)),
        }
    }

    fn act(&mut self, action: Action, record: Option<Group>, reply: Added) {
        let (group, replica) = (action.group, self.status_view().replica(action.group));
        if !Production::accepts(record.as_ref(), replica.as_ref(), &action) {
            return;
        }
        let done = match (action.operation, record) {
            (Operation::Create, Some(record)) => {
                let options = GroupOptions {
                    generation: record.generation,
                    protocol: if record.is_pbft { Protocol::Pbft } else { Protocol::Raft },
                    genesis: record.genesis.unwrap_or_default(),
                    ..GroupOptions::raft(
                        group,
                        &record.service,
                        &Vec::from_iter(record.members.voters.iter()),
                    )
                };
                return self.found(options, reply);
            }
            (Operation::Delete, _) => return self.group_handler().remove(group, reply),
            (Operation::Change { on, goal }, _) => {
                let changed = self.shard.change(self.now(), group, on, goal);
                changed.map_err(|why| GroupError::NotChanged { group, why })
            }
            (Operation::Lead(to), _) => self.group_handler().lead(group, to).map(drop),
            (Operation::Campaign, _) => return self.shard.start_first_election(self.now(), group),
            _ => return,
        };
        let _ = reply.send(done.map(|()| action.incarnation));
    }

    fn check(&self, options: &GroupOptions) -> Result<(), GroupError> {
        let services = &self.options.services;
        let mut machine = services.make(&options.service).ok_or_else(|| GroupError::Service {
            group: options.group,
            service: options.service.clone(),
            known: services.names(),
        })?;
        options.check_genesis(self.options.cluster, &mut *machine)?;
        options.check_new_genesis()
    }

    /// The request may be arbitrarily old. So, as for a configured group, only a census shows that a
    /// node which has lost data never voted in this one.
    fn found(&mut self, mut options: GroupOptions, reply: Added) {
        let incarnation = options.incarnation(self.options.cluster);
        if self.registry.group(options.group).is_some_and(|it| it.incarnation == incarnation) {
            return drop(reply.send(Ok(incarnation)));
        }
        options.is_new = self.registry.has_census();
        let checked = self.check(&options);
        match checked.and_then(|()| plan::plan_group(&self.options, &mut self.registry, &options)) {
            Ok((record, change)) => {
                self.waiting.added.insert(record.group, (incarnation, reply));
                self.group_handler().create(record, change, None, options.is_new);
            }
            Err(error) => drop(reply.send(Err(error))),
        }
    }

    /// Never changes an address, and leaves those of PBFT members to their signed changes.
    fn add_peers(&mut self, handle: &Handle, returned: &[NodeId]) {
        for (id, node) in
            handle.internal().with_catalog(|it| it.intent.nodes().clone()).unwrap_or_default()
        {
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
                self.peer_handler().set_address(id, host_port, oneshot::channel().0);
            } else {
                self.peer_handler().learn_addresses(vec![(id, Address { version: 0, host_port })]);
            }
        }
    }
}

impl StatusView<'_> {
    fn replica(&self, group: GroupId) -> Option<Replica> {
        let mut replica = Replica::from(&self.shard.status(group)?);
        // The journal follows the condition, so the state must not depend on anything else.
        if replica.state != ReplicaState::Failed {
            let runs = self.shard.summary(group)?.trouble.is_none_or(|it| it.is_closure());
            replica.state = if runs { ReplicaState::Running } else { ReplicaState::Recovering };
        }
        Some(replica)
    }

    fn node_report(&self, handle: &Handle) -> NodeReport {
        let (shared, options, priorities) =
            (&handle.cluster, self.options, self.shard.priorities());
        let mut configured = lock(&shared.configured);
        handle
            .internal()
            .with_catalog(|it| configured.retain(|id| !it.intent.groups().contains_key(id)));
        let peers = self.port_status().peers.into_iter();
        let connected = peers.filter(|it| matches!(it.state, LinkState::Connected { .. }));

        let mut node = NodeReport::default();
        node.zone.clone_from(&self.surveyed.zone);
        node.peers.clone_from(&options.peers);
        node.max_version = Some(options.max_cluster_version);
        node.settings.clone_from(&shared.settings);
        node.connected = connected.map(|it| it.node).collect();
        node.has_bad_disk = self.data_dir.short_since.is_some() || self.shard.has_slow_disk();
        let watch = self.data_dir.space.as_ref().filter(|it| it.disk().total > 0);
        node.space = watch.map(|it| DiskSpace::new(it.disk().free, it.reserve().bytes()));
        node.is_full = self.registry.groups().len() >= options.limits.max_groups;
        node.awaits_census = self.registry.boots().has_lost_data() && !self.registry.has_census();
        node.signers = options.keys.iter().flat_map(|it| it.nodes.keys().copied()).collect();
        node.priority = Some(priorities.node).filter(|it| *it != priority::DEFAULT);
        node.group_priorities.clone_from(&priorities.groups);
        node.configured.clone_from(&configured);
        node.reserved.clone_from(&lock(&shared.reserved));
        node.leftovers.extend(self.registry.unerased().values());
        node.leftovers.extend(self.data_dir.copies.groups());
        node.catalog_follows = shared.options.follows;
        node.catalog = if handle.has_catalog() {
            CatalogState::Exists
        } else if !shared.options.adopts {
            CatalogState::Unwanted
        } else if self.registry.groups().any(|it| it.service == CATALOG) {
            CatalogState::Begun
        } else {
            CatalogState::Wanted
        };
        node
    }

    fn inventory(&self, handle: &Handle, since: Cursor) -> Inventory {
        let (shared, node) = (&handle.cluster, self.node_report(handle));
        let (groups, cursor, has_more) = shared.journal.page(since);
        let replicas = groups.into_iter().map(|it| (it, self.replica(it))).collect();
        let time = unix_time().as_secs();
        Inventory { head: shared.copy.head(), time, cursor, has_more, node, replicas }
    }
}
