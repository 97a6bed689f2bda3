//! Membership changes on this node: it joins and leaves groups, recovers them after the loss of a
//! quorum, and keeps the addresses of nodes.

use super::{
    control::{Added, Change},
    event_loop::EventLoop,
    open,
    options::GroupError,
};
use roadstead_applier::GroupKey;
use roadstead_base::api_types::{Approval, Approvals};
use roadstead_shard::{Joining, NotApproved, NotPassedOn};
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    raft::HardState,
    wire::{
        StoreId,
        body::{Address, Founding, Invitation},
    },
};
use roadstead_store::{GroupRecord, NewGroup, Protocol};
use std::collections::BTreeSet;
use tokio::sync::oneshot;

/// What the data folder holds about nodes.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Remembered {
    /// The highest id of a node that was ever met, named by an invitation, or given an address.
    pub highest: Option<NodeId>,
    /// Founders, and peers whose data folder is known: under these ids an empty folder is refused.
    pub taken: BTreeSet<NodeId>,
    /// This node's address, if that was set at run time.
    pub own_address: Option<String>,
}

impl EventLoop {
    pub(super) fn remembered(&self) -> Remembered {
        let (registry, options) = (&self.parts.registry, &self.parts.options);
        let met = options.peers.keys().filter(|peer| registry.peer(**peer).is_some());
        let founders = registry.groups().flat_map(|group| &group.members);
        let own = registry.addresses().get(&options.node);
        Remembered {
            highest: registry.highest_node(),
            taken: met.chain(founders).copied().collect(),
            own_address: own.and_then(|address| address.host_port.clone()),
        }
    }

    /// See [`crate::Handle::set_priority`].
    pub(super) fn set_priority(
        &mut self,
        group: Option<GroupId>,
        priority: u8,
    ) -> Result<(), GroupError> {
        if let Some(group) = group {
            let record = self.parts.registry.group(group).ok_or(GroupError::NoSuchGroup(group))?;
            if record.protocol != Protocol::Raft {
                return Err(GroupError::NotPassedOn { group, why: NotPassedOn::TakeTurns });
            }
        }
        tracing::info!(group = group.map(GroupId::get), priority, "the priority is set");
        self.parts.shard.set_priority(group, priority);
        Ok(())
    }

    /// A leader says that this node is a member. It says so again until the group is here.
    pub(super) fn invited(
        &mut self,
        group: GroupId,
        incarnation: Incarnation,
        invitation: Invitation,
    ) {
        if invitation.is_for_founder() && !self.may_have_lost(group, incarnation, &invitation) {
            return;
        }
        if let Some(here) = self.parts.registry.group(group) {
            if here.incarnation != incarnation && self.parts.shard.is_superseded(group) {
                self.remove(group, oneshot::channel().0);
            } else {
                warn_if_in_the_way(here, incarnation, invitation.generation);
            }
        } else if let Err(error) = self.join(group, incarnation, invitation) {
            tracing::warn!(%error, "this node is invited, and cannot join");
        }
    }

    /// Whether this founder may lack a group because it lost data. A program that brings its own
    /// state machine adds the group itself.
    fn may_have_lost(&self, group: GroupId, incarnation: Incarnation, it: &Invitation) -> bool {
        let registry = &self.parts.registry;
        registry.boots().may_have_held(Protocol::Raft)
            && !registry.has_census()
            && registry.group(group).is_none()
            && !registry.is_removed(group, incarnation)
            && self.parts.options.services.has(&it.service)
    }

    fn join(
        &mut self,
        group: GroupId,
        incarnation: Incarnation,
        invitation: Invitation,
    ) -> Result<(), GroupError> {
        let Invitation { generation, founders: members, service, genesis, floor, mut stores } =
            invitation;
        stores.retain(|(node, _)| *node != self.parts.options.node);
        self.check_room(group, &service)?;
        let protocol = Protocol::Raft;
        let new = NewGroup { group, generation, incarnation, service, protocol, members, genesis };
        let planned = self.parts.registry.plan_join(new, floor, &stores);
        let (record, hard, changes) =
            planned.map_err(|reason| GroupError::Registry { group, reason })?;
        tracing::info!(%group, "this node joins the group");
        self.waiting.opening.insert(group);
        stores.iter().for_each(|(node, _)| self.use_store(*node));
        // Changes of the registry are small, so they keep their order: the group is the last.
        let mut ticket = 0;
        for change in changes {
            ticket = self.submit_change(change);
        }
        self.waiting.changes.insert(ticket, Change::Open(Box::new(open::empty(record, hard))));
        Ok(())
    }

    /// A quorum of a PBFT group says that this node is a member, or is to become one.
    pub(super) fn join_epoch(&mut self, joining: Joining) {
        let &Founding { group, generation, incarnation, ref service, .. } = joining.founding();
        if let Some(here) = self.parts.registry.group(group) {
            return warn_if_in_the_way(here, incarnation, generation);
        }
        let planned = self.check_room(group, service).and_then(|()| {
            joining
                .plan(&mut self.parts.registry)
                .map_err(|reason| GroupError::Registry { group, reason })
        });
        match planned {
            Ok((change, opened)) => {
                tracing::info!(%group, "this node joins the group");
                self.waiting.opening.insert(group);
                let ticket = self.submit_change(change);
                self.waiting.changes.insert(ticket, Change::Open(Box::new(opened)));
            }
            Err(error) => tracing::warn!(%error, "this node is invited, and cannot join"),
        }
    }

    /// See [`crate::Handle::approve_members`].
    pub(super) fn approvals(
        &mut self,
        group: GroupId,
        asked: Option<&Approval>,
    ) -> Result<Approvals, NotApproved> {
        let now = self.now();
        asked.map_or(Ok(()), |asked| self.parts.shard.approve(now, group, asked))?;
        self.parts.shard.approvals(group, self.parts.registry.boots().has_lost_data())
    }

    fn check_room(&self, group: GroupId, service: &str) -> Result<(), GroupError> {
        self.check_service(group, service)?;
        let limit = self.parts.options.limits.max_groups;
        (self.parts.registry.groups().len() < limit)
            .then_some(())
            .ok_or(GroupError::TooMany { group, limit })
    }

    /// Remembers the data folders of nodes of which none is known yet.
    pub(super) fn learn_stores(&mut self, stores: &[(NodeId, StoreId)]) {
        let own = self.parts.options.node;
        for &(node, store) in stores.iter().filter(|(node, _)| *node != own) {
            if let Some(change) = self.parts.registry.plan_told(node, store) {
                self.submit_change(change);
                self.use_store(node);
            }
        }
    }

    /// The port refuses any other data folder than the one that is remembered of a node, and
    /// invitations name it.
    pub(super) fn use_store(&mut self, node: NodeId) {
        if let Some(met) = self.parts.registry.peer(node) {
            self.parts.port.remember_store(node, StoreId(met.store));
            self.parts.shard.set_store(node, StoreId(met.store));
        }
    }

    /// The shard has closed a group of which this node is no member any more.
    pub(super) fn left(&mut self, group: GroupId, hard: HardState) {
        if let Ok((record, change)) = self.parts.registry.plan_leave(group, hard) {
            self.snapshot_over(group, &Err(GroupError::NoSuchGroup(group)));
            let key = GroupKey { local: record.local, incarnation: record.incarnation };
            let ticket = self.submit_change(change);
            self.waiting
                .changes
                .insert(ticket, Change::Remove { key, reply: oneshot::channel().0 });
        }
    }

    /// Begins a new incarnation of a group, with all that this member holds and nobody else.
    pub(super) fn recover(&mut self, group: GroupId, reply: Added) {
        match self.begin_alone(group) {
            Ok(incarnation) => drop(self.waiting.added.insert(group, (incarnation, reply))),
            Err(error) => drop(reply.send(Err(error))),
        }
    }

    /// The new incarnation is written first. After a crash between the two writes the group still
    /// has no quorum, and is recovered again.
    fn begin_alone(&mut self, group: GroupId) -> Result<Incarnation, GroupError> {
        let alone = self.parts.shard.alone(group);
        let (write, mut opened) = alone.map_err(|why| GroupError::NotChanged { group, why })?;
        self.check_service(group, &opened.record.service)?;
        let (now, incarnation) = (self.now(), Incarnation(open::seed()));
        let planned = self.parts.registry.plan_incarnation(group, incarnation);
        self.submit_change(planned.map_err(|reason| GroupError::Registry { group, reason })?);
        tracing::warn!(%group, "the group is recovered from this member alone");
        self.parts.shard.remove(now, group);
        self.parts.shard.supersede(group, opened.record.incarnation);
        self.followed.remove(&group);
        self.waiting.opening.insert(group);
        opened.record.incarnation = incarnation;
        let ticket = self.submit(opened.record.local, incarnation, write);
        self.waiting.changes.insert(ticket, Change::Open(Box::new(opened)));
        Ok(incarnation)
    }

    fn check_service(&self, group: GroupId, service: &str) -> Result<(), GroupError> {
        let services = &self.parts.options.services;
        let unknown =
            || GroupError::Service { group, service: service.to_owned(), known: services.names() };
        services.has(service).then_some(()).ok_or_else(unknown)
    }

    /// An operator says where a node is. `reply` gets whether that is durable.
    pub(super) fn set_address(
        &mut self,
        node: NodeId,
        host_port: Option<String>,
        reply: oneshot::Sender<bool>,
    ) {
        let known = self.parts.registry.addresses().get(&node);
        let version = known.map_or(1, |address| address.version.saturating_add(1));
        match self.learn_addresses(vec![(node, Address { version, host_port })]) {
            Some(ticket) => drop(self.waiting.changes.insert(ticket, Change::Address(reply))),
            None => drop(reply.send(false)),
        }
    }

    /// Takes those that are newer than what is known, and passes them on. The ticket of their
    /// write.
    pub(super) fn learn_addresses(&mut self, addresses: Vec<(NodeId, Address)>) -> Option<u64> {
        let change = self.parts.registry.plan_addresses(addresses)?;
        self.use_addresses();
        Some(self.submit_change(change))
    }

    /// Addresses that were set at run time count before those of the configuration. One of version
    /// 0 comes from another member's file: it only fills a gap, and is not announced.
    pub(super) fn use_addresses(&mut self) {
        let parts = &mut self.parts;
        let mut addresses = Vec::from_iter(parts.registry.addresses().clone());
        addresses.retain(|(node, it)| it.version > 0 || !parts.options.peers.contains_key(node));
        for (node, address @ Address { host_port, .. }) in &addresses {
            if *node == parts.options.node {
                parts.port.set_address(address.clone());
            }
            parts.shard.set_address(*node, host_port.clone());
            if *node == parts.options.node || parts.options.peers.get(node) == host_port.as_ref() {
                continue;
            }
            tracing::info!(
                peer = %node,
                address = ?host_port,
                "the peer's address was set at run time"
            );
            if let Some(address) = host_port {
                parts.options.peers.insert(*node, address.clone());
                parts.port.add_peer(open::peer_options(&parts.registry, *node, address));
            } else {
                parts.options.peers.remove(node);
                parts.port.remove_peer(*node);
            }
        }
        addresses.retain(|(_, it)| it.version > 0);
        parts.shard.share_addresses(addresses);
    }
}

/// Whoever invites to an older generation has missed its removal, and the group here is the good one.
fn warn_if_in_the_way(here: &GroupRecord, invited: Incarnation, generation: u64) {
    if here.incarnation != invited && here.generation <= generation {
        tracing::warn!(
            group = %here.group,
            "this node is invited, and has another group with this id; if `roadstead status` shows \
             that this is the old one, `roadstead group remove ID --only-on NODE` deletes it"
        );
    }
}
