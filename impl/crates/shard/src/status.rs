//! The status of groups, for operators: the part that both protocols share.

use super::{
    Extent, Shard,
    slot::{Phase, Slot},
};
use roadstead_base::api_types::{GroupCounts, GroupState, GroupStatus, Queues, Role};
use roadstead_spec::{GroupId, Index, cluster::CATALOG};
use roadstead_store::entry::Entry;

impl Slot {
    /// Whether it counts among the user's groups.
    pub(super) fn is_listed(&self) -> bool {
        !self.is_removed() && self.record.service != CATALOG
    }
}

impl Shard {
    /// The groups of this shard, ascending.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> {
        self.registry.groups().map(|(group, ..)| group)
    }

    /// One group.
    pub fn status(&self, group: GroupId) -> Option<GroupStatus> {
        Some(self.slot_status(self.slot(group)?))
    }

    /// Every group, ascending.
    pub fn statuses(&self) -> Vec<GroupStatus> {
        let slots = self
            .registry
            .groups()
            .filter_map(|(_, _, local)| self.slots.get(local.0 as usize)?.as_ref());
        slots.filter(|slot| slot.is_listed()).map(|slot| self.slot_status(slot)).collect()
    }

    /// The groups of a service that this node leads, each with a mark that changes when its data
    /// does. It takes a small part of the time of [`Shard::statuses`].
    pub fn led_groups(&self, service: &str) -> Vec<(GroupId, [u64; 2])> {
        let slots = self.slots.iter().flatten();
        slots
            .filter(|it| it.leader() == Some(self.ctx.options.node) && it.record.service == service)
            .map(|it| (it.record.group, [it.key.local.0.into(), it.jobs_done]))
            .collect()
    }

    /// How many groups are in which state.
    pub fn counts(&self) -> GroupCounts {
        let mut counts = GroupCounts::default();
        for slot in self.slots.iter().flatten().filter(|slot| slot.is_listed()) {
            counts.total += 1;
            match &slot.phase {
                Phase::Running(running) => {
                    counts.leading += u64::from(running.member().leads());
                    counts.leaderless += u64::from(running.member().leader().is_none());
                }
                Phase::Failed(_) => counts.failed += 1,
                Phase::Opening(..) | Phase::Removing => counts.leaderless += 1,
            }
        }
        counts
    }

    /// How far a group's log reaches, to page through it.
    pub fn log_extent(&self, group: GroupId) -> Option<(roadstead_applier::GroupKey, Extent)> {
        let slot = self.slot(group)?;
        let Phase::Running(running) = &slot.phase else { return None };
        Some((slot.key, running.member().extent()))
    }

    /// The end of `first..=last`, as far back as it is in memory. The disk may still lack these
    /// entries, or have the ones that they replace.
    pub fn cached_entries(&self, group: GroupId, first: Index, last: Index) -> Vec<Entry> {
        match self.slot(group).map(|slot| &slot.phase) {
            Some(Phase::Running(it)) => it.member().tail().suffix(first, last).cloned().collect(),
            _ => Vec::new(),
        }
    }

    /// The applier's name of a group, if its state machine has a database of its own.
    pub fn with_database(&self, group: GroupId) -> Option<roadstead_applier::GroupKey> {
        self.slot(group).filter(|slot| slot.has_database).map(|slot| slot.key)
    }

    /// Why a group is closed to clients. Its condition shows that only if it has no other trouble.
    pub fn closure(&self, group: GroupId) -> Option<crate::Trouble> {
        self.slot(group)?.closure.map(Into::into)
    }

    fn slot_status(&self, slot: &Slot) -> GroupStatus {
        let record = &slot.record;
        let idle_ms = self
            .registry
            .last_activity(record.group)
            .map_or(0, |at| self.ctx.now.0.saturating_sub(at));
        let mut status = GroupStatus {
            id: record.group.get(),
            generation: record.generation,
            incarnation: format!("{:016x}", record.incarnation.0),
            service: record.service.clone(),
            consensus_protocol: record.protocol.name().to_owned(),
            members: record.members.iter().map(|member| member.0).collect(),
            state: GroupState::Recovering,
            role: Role::None,
            leader: None,
            epoch: 0,
            first: 0,
            last: 0,
            last_epoch: 0,
            configuration: None,
            commit: 0,
            applied: 0,
            snapshot: 0,
            stored_bytes: slot.stored_bytes(),
            progress: Vec::new(),
            queues: Queues::default(),
            idle_seconds: idle_ms as f64 / 1000.0,
            unavailable: None,
            equivocations: Vec::new(),
        };
        match &slot.phase {
            Phase::Opening(..) => {
                status.unavailable =
                    Some("the group is still loading its data; retry shortly".into())
            }
            Phase::Removing => status.state = GroupState::Removing,
            Phase::Failed(reason) => {
                status.state = GroupState::Failed { reason: reason.to_string() };
                status.unavailable = Some(reason.to_string());
            }
            Phase::Running(running) => running.member().fill(&mut status, &self.ctx),
        }
        if status.unavailable.is_none() {
            status.unavailable = self.ctx.peers.held.get(&slot.record.group).cloned();
        }
        if let Some(closure) = slot.closure
            && status.state == GroupState::Running
        {
            status.unavailable = Some(closure.reason().to_owned());
        }
        status
    }
}
