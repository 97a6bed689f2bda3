//! Opens, adds and removes this node's groups, and runs an operator's commands on them.

pub(crate) mod members;
mod opening;
mod placement;

use crate::{
    callers::Callers,
    clock::millis,
    command::Added,
    fence::Told,
    nuraft_link::{self, Link},
    options::{GroupError, GroupOptions, NodeOptions, first_incarnation},
    plan,
    waiting::{Change, Waiting},
    workers::Workers,
};
use roadstead_applier::GroupKey;
use roadstead_base::{response::Rejection, state_machine::StateMachine};
use roadstead_config::{HeaderPolicy, Protocol};
use roadstead_env::rt::time::Instant;
use roadstead_net::port::{LinkState, Port};
use roadstead_shard::Shard;
use roadstead_spec::{GroupId, Index, NodeId, wire::Version};
use roadstead_store as store;
use roadstead_store::{GroupRecord, OpenedGroup, Registry};
use std::{collections::BTreeMap, time::Duration};
use tokio::sync::oneshot;

/// Opens, adds and removes groups, and changes this node's membership in them.
pub(crate) struct GroupHandler<'a> {
    pub(crate) started: Instant,
    pub(crate) shard: &'a mut Shard,
    pub(crate) registry: &'a mut Registry,
    pub(crate) workers: &'a mut Workers,
    pub(crate) port: &'a Port,
    pub(crate) options: &'a NodeOptions,
    pub(crate) waiting: &'a mut Waiting,
    pub(crate) unclaimed: &'a mut BTreeMap<GroupId, OpenedGroup>,
    pub(crate) callers: &'a mut Callers,
    pub(crate) told: &'a Told,
    pub(crate) nuraft: Option<&'a Link>,
}

impl GroupHandler<'_> {
    /// Opens a group that the data folder holds.
    pub(crate) fn open_recovered(&mut self, group: OpenedGroup) {
        if self.options.services.has(group.record.group, &group.record.service) {
            self.open_group(group, None);
        } else {
            let (id, service) = (group.record.group, &group.record.service);
            roadstead_base::group_info!(
                group = %id,
                %service,
                "the group stays closed until the program supplies its state machine with \
                 `Launcher::open_group`"
            );
            self.unclaimed.insert(id, group);
        }
    }

    pub(super) fn open_group(
        &mut self,
        group: OpenedGroup,
        machine: Option<Box<dyn StateMachine>>,
    ) {
        let id = group.record.group;
        let first = first_incarnation(self.options, &group.record);
        if first != group.record.incarnation {
            self.shard.supersede(id, first);
        }
        let opening = plan::opening(self.options, group, machine);
        self.waiting.opening.insert(id);
        let now = millis(self.started);
        if let Err(error) = self.shard.open(now, opening) {
            // The registry of the store and that of the shard hold the same groups.
            tracing::error!(
                group = %id,
                %error,
                "failed to register the group; this is a bug in Roadstead, please report it"
            );
            self.waiting.opening.remove(&id);
        }
    }

    pub(super) fn add(
        &mut self,
        mut options: GroupOptions,
        machine: Option<Box<dyn StateMachine>>,
        reply: Added,
    ) {
        if options.is_new
            && let Err(error) = options.check_new_genesis()
        {
            return drop(reply.send(Err(error)));
        }
        options.is_new &= options.protocol == Protocol::Pbft || self.can_know_that_a_group_is_new();
        let machine =
            machine.or_else(|| self.options.services.make_for(options.group, &options.service));
        let Some(mut machine) = machine else {
            let unknown = self.options.services.unknown(options.group, &options.service);
            return drop(reply.send(Err(unknown)));
        };
        if let Err(error) = options.check_genesis(self.options.cluster, &mut *machine) {
            return drop(reply.send(Err(error)));
        }
        let machine = Some(machine);
        if let Some(unclaimed) = self.unclaimed.remove(&options.group) {
            return self.claim(unclaimed, &options, machine, reply);
        }
        if let Some(who) = self.legacy_member(&options) {
            return drop(reply.send(Err(GroupError::PeerIsLegacy {
                group: options.group,
                who: format!("switch node {who} to `header = \"auto\"`"),
            })));
        }
        match plan::plan_group(self.options, self.registry, &options) {
            Err(error) => drop(reply.send(Err(error))),
            Ok((record, change)) => {
                self.waiting.added.insert(record.group, (record.incarnation, reply));
                self.create(record, change, machine, options.is_new);
            }
        }
    }

    /// Whether whoever says that a Raft group is new can know it. A folder that has lost data may
    /// have had the group, which may have moved to any node; so all of them must be there to be
    /// asked, and a node without peers may have forgotten them.
    pub(super) fn can_know_that_a_group_is_new(&self) -> bool {
        let peers = nuraft_link::port_status(self.port, self.nuraft).peers;
        let is_there = |state| matches!(state, LinkState::Connected { .. });
        !peers.is_empty() && peers.iter().all(|peer| is_there(peer.state))
    }

    /// A group opens when its record is durable: what a node has shown, its folder holds.
    pub(super) fn create(
        &mut self,
        record: GroupRecord,
        change: store::Change,
        machine: Option<Box<dyn StateMachine>>,
        is_new: bool,
    ) {
        let ticket = self.workers.submit_change(change);
        self.waiting.changes.insert(ticket, Change::Add { record, machine, is_new });
    }

    /// A member with the legacy header that could take the new group for an older one.
    fn legacy_member(&self, options: &GroupOptions) -> Option<NodeId> {
        // A node that is itself set to it gets that error from `plan_group`.
        let is_theirs = self.options.header != HeaderPolicy::Legacy;
        let speaks_legacy =
            |member: &NodeId| is_theirs && self.port.peer_version(*member) == Some(Version::Legacy);
        plan::may_meet_an_older_incarnation(options)
            .then(|| options.members.iter().copied().find(speaks_legacy))
            .flatten()
    }

    /// A group that the data folder holds gets its state machine.
    fn claim(
        &mut self,
        group: OpenedGroup,
        options: &GroupOptions,
        machine: Option<Box<dyn StateMachine>>,
        reply: Added,
    ) {
        let incarnation = group.record.incarnation;
        if let Err(error) = plan::compare(options, &group.record) {
            self.unclaimed.insert(group.record.group, group);
            return drop(reply.send(Err(error)));
        }
        self.waiting.added.insert(group.record.group, (incarnation, reply));
        self.open_group(group, machine);
    }

    /// The shard lets go of the group before the tombstone is on its way, so that nothing is
    /// written behind it.
    pub(super) fn remove(&mut self, group: GroupId, reply: Added) {
        if self.waiting.opening.contains(&group) || self.waiting.added.contains_key(&group) {
            let reason = "the group is still being opened; try again".to_owned();
            return drop(reply.send(Err(GroupError::Failed { group, reason })));
        }
        match self.registry.plan_remove(group) {
            Err(_) => drop(reply.send(Err(GroupError::NoSuchGroup(group)))),
            Ok((record, change)) => {
                let now = millis(self.started);
                self.unclaimed.remove(&group);
                self.callers.unfollow(group);
                self.shard.remove(now, group);
                self.waiting.snapshot_over(group, &Err(GroupError::NoSuchGroup(group)));
                let ticket = self.workers.submit_change(change);
                let key = GroupKey { local: record.local, incarnation: record.incarnation };
                self.waiting.changes.insert(ticket, Change::Remove { key, reply });
            }
        }
    }

    /// The transfer target has an election timeout to take over, and news of it comes a little later.
    pub(super) fn lead(&mut self, group: GroupId, to: NodeId) -> Result<Duration, GroupError> {
        let now = millis(self.started);
        if self.shard.reports().status(group).is_none() {
            return Err(GroupError::NoSuchGroup(group));
        }
        let begun = self.shard.pass_on(now, group, to);
        begun.map_err(|why| GroupError::NotPassedOn { group, why })?;
        Ok(self.options.timers.election_timeout * 2)
    }

    pub(super) fn snapshot(
        &mut self,
        group: GroupId,
        reply: oneshot::Sender<Result<Index, GroupError>>,
    ) {
        match self.shard.take_snapshot(group) {
            Ok(()) => self.waiting.snapshots.push((group, reply)),
            Err(Rejection::NoSuchGroup) => drop(reply.send(Err(GroupError::NoSuchGroup(group)))),
            Err(Rejection::GroupFailed(reason)) => {
                drop(reply.send(Err(GroupError::Failed { group, reason })))
            }
            Err(other) => {
                drop(reply.send(Err(GroupError::Failed { group, reason: other.to_string() })))
            }
        }
    }
}
