//! What a node does about invitations, refusals and other histories. The registry, the shard and
//! [`roadstead_spec::fence`] decide; here they are connected as in `impl/crates/node`.

use super::{
    life::{Life, empty},
    plan::Micros,
};
use roadstead::{
    applier::GroupKey,
    shard::Joining,
    store::{NewGroup, OpenedGroup, Protocol},
};
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    fence::Fence,
    raft::HardState,
    wire::{Starts, StoreId, body::Invitation},
};

/// What waits for a change of the registry.
pub(super) enum Awaited {
    /// A group that this node joins, or begins again without the data under `old`.
    Open { group: Box<OpenedGroup>, old: Option<GroupKey> },
    /// This node has left a group.
    Left(GroupKey),
    /// All peers are shown a new start.
    Forgot,
    /// This peer is shown this one.
    Fenced { peer: NodeId, boot: u64 },
}

impl Life {
    /// A leader says that this node is a member. If that is refused, it says so again.
    pub(super) fn join(&mut self, group: GroupId, incarnation: Incarnation, invited: Invitation) {
        if invited.is_for_founder() {
            return; // its configuration names the group
        }
        let Invitation { generation, founders: members, service, genesis, floor, mut stores } =
            invited;
        stores.retain(|(node, _)| *node != self.local.node);
        let protocol = Protocol::Raft;
        let new = NewGroup { group, generation, incarnation, service, protocol, members, genesis };
        let Ok((record, hard, changes)) = self.registry.plan_join(new, floor, &stores) else {
            return;
        };
        self.use_stores();
        for change in changes {
            self.submit_change(change);
        }
        let group = Box::new(empty(record, hard));
        self.awaited.insert(self.newest_ticket(), Awaited::Open { group, old: None });
    }

    /// A quorum of a PBFT group says the same.
    pub(super) fn join_epoch(&mut self, joining: Joining) {
        let Ok((change, group)) = joining.plan(&mut self.registry) else { return };
        let ticket = self.submit_change(change);
        self.awaited.insert(ticket, Awaited::Open { group: Box::new(group), old: None });
    }

    /// The shard has closed a group of which this node is no member any more.
    pub(super) fn leave(&mut self, group: GroupId, hard: HardState) {
        let Ok((record, change)) = self.registry.plan_leave(group, hard) else { return };
        let ticket = self.submit_change(change);
        let key = GroupKey { local: record.local, incarnation: record.incarnation };
        self.awaited.insert(ticket, Awaited::Left(key));
    }

    /// A leader names the data folders of its members.
    pub(super) fn learn_stores(&mut self, stores: &[(NodeId, StoreId)]) {
        for &(node, store) in stores {
            if node != self.local.node
                && let Some(change) = self.registry.plan_told(node, store)
            {
                self.submit_change(change);
            }
        }
        self.use_stores();
    }

    /// Invitations name the data folders that are remembered.
    pub(super) fn use_stores(&mut self) {
        self.registry.stores().for_each(|(node, store)| self.shard.set_store(node, store));
    }

    /// Stops groups because of a peer's word. `start` is random.
    pub(super) fn fence(&mut self, now: Micros, peer: NodeId, fence: Fence, start: u64) {
        for seat in self.registry.plan_forgotten_seats() {
            self.submit_change(seat);
        }
        let (change, then) = match fence {
            Fence::All { met } => (self.registry.plan_forgot(met, start), Some(Awaited::Forgot)),
            Fence::Raft { show } => {
                (self.registry.plan_fence(), show.map(|boot| Awaited::Fenced { peer, boot }))
            }
            Fence::Twin => (self.registry.plan_fence(), None),
        };
        let ticket = self.submit_change(change);
        self.awaited.extend(then.map(|then| (ticket, then)));
        let is_all = matches!(fence, Fence::All { .. });
        self.shard.fence(self.clock(now), |protocol| is_all || protocol == Protocol::Raft);
        for awaited in self.awaited.values_mut() {
            if let Awaited::Open { group, .. } = awaited {
                group.log.iter_mut().for_each(|log| log.hard = log.hard.forgotten());
            }
        }
    }

    /// The data of another history is set aside: the group begins again without it.
    pub(super) fn begin_without_data(&mut self, now: Micros, old: GroupKey) {
        let Some(group) = self.group_at(old.local) else { return };
        let Ok(change) = self.registry.plan_reset(group) else { return };
        let Some(record) = self.registry.group(group).cloned() else { return };
        self.yielding.remove(&group);
        self.shard.close(self.clock(now), group);
        let ticket = self.submit_change(change);
        let group = Box::new(empty(record, HardState::default().forgotten()));
        self.awaited.insert(ticket, Awaited::Open { group, old: Some(old) });
    }

    /// A change of the registry is durable.
    pub(super) fn change_durable(&mut self, now: Micros, ticket: u64) {
        let boots = *self.registry.boots();
        match self.awaited.remove(&ticket) {
            Some(Awaited::Open { group, old }) => {
                old.into_iter().for_each(|old| self.shard.destroy(old));
                self.open(self.clock(now), *group);
            }
            Some(Awaited::Left(key)) => self.shard.destroy(key),
            Some(Awaited::Forgot) => {
                (self.local.boot, self.local.starts) = (boots.boot, boots.starts);
                self.shown.clear();
            }
            Some(Awaited::Fenced { peer, boot }) => {
                self.shown.insert(peer, (boot, Starts::default().begin(boots.starts.back(0))));
            }
            None => {}
        }
    }
}
