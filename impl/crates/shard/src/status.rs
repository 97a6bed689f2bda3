//! What a shard reports about its groups and its node, for operators and for the rest of the node.

use crate::{
    comparisons::Comparisons,
    context::{Context, Counters, Latencies},
    groups::Groups,
    halt::Halt,
    member::Extent,
    pace::LOOKS_MAX,
    pbft::epochs::{NotApproved, own_key},
    raft::membership::NotChanged,
    slot::{Phase, Running, Slot},
    summary::{Size, Summary},
};
use roadstead_api::types::{
    Alarm, Approvals, GroupCounts, GroupState, GroupStatus, Queues, Role, TransferStatus,
};
use roadstead_spec::{GroupId, Index, NodeId, cluster::health::TenantData, priority::Priorities};
use roadstead_store::{OpenedGroup, Protocol, Write, entry::Entry};
use std::sync::Arc;

/// Reads a shard without changing it. See [`crate::Shard::reports`].
#[derive(Clone, Copy)]
pub struct Reporter<'a> {
    pub(crate) ctx: &'a Context,
    pub(crate) groups: &'a Groups,
    pub(crate) comparisons: &'a Comparisons,
}

impl<'a> Reporter<'a> {
    /// The groups of this shard, ascending.
    pub fn groups(self) -> impl Iterator<Item = GroupId> {
        self.groups.registry.groups().map(|(group, ..)| group)
    }

    /// One group.
    pub fn status(self, group: GroupId) -> Option<GroupStatus> {
        Some(self.slot_status(self.groups.slot(group)?))
    }

    /// Every group, ascending.
    pub fn statuses(self) -> Vec<GroupStatus> {
        let slots =
            self.groups.registry.groups().filter_map(|(_, _, local)| self.groups.slot_at(*local));
        slots.filter(|slot| slot.is_listed()).map(|slot| self.slot_status(slot)).collect()
    }

    /// The groups of a service that this node leads, each with a mark that changes when its data
    /// does. It takes a small part of the time of [`Self::statuses`].
    pub fn led_groups(self, service: &str) -> Vec<(GroupId, [u64; 2])> {
        let slots = self.groups.iter();
        slots
            .filter(|it| it.leader() == Some(self.ctx.options.node) && it.record.service == service)
            .map(|it| (it.record.group, [it.key.local.0.into(), it.jobs_done]))
            .collect()
    }

    /// How many groups are in which state.
    pub fn counts(self) -> GroupCounts {
        let mut counts = GroupCounts::default();
        for slot in self.groups.iter().filter(|slot| slot.is_listed()) {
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
    pub fn log_extent(self, group: GroupId) -> Option<(roadstead_applier::GroupKey, Extent)> {
        let slot = self.groups.slot(group)?;
        let Phase::Running(running) = &slot.phase else { return None };
        Some((slot.key, running.member().extent()))
    }

    /// The end of `first..=last`, as far back as it is in memory. The disk may still lack these
    /// entries, or have the ones that they replace.
    pub fn cached_entries(self, group: GroupId, first: Index, last: Index) -> Vec<Entry> {
        match self.groups.slot(group).map(|slot| &slot.phase) {
            Some(Phase::Running(it)) => it.member().tail().suffix(first, last).cloned().collect(),
            _ => Vec::new(),
        }
    }

    /// The applier's name of a group, if its state machine has a database of its own.
    pub fn with_database(self, group: GroupId) -> Option<roadstead_applier::GroupKey> {
        self.groups.slot(group).filter(|slot| slot.has_database).map(|slot| slot.key)
    }

    /// Why a group is closed to clients. Its condition shows that only if it has no other trouble.
    pub fn closure(self, group: GroupId) -> Option<crate::Trouble> {
        self.groups.slot(group)?.closure.map(Into::into)
    }

    /// One member.
    pub fn summary(self, group: GroupId) -> Option<Summary> {
        self.summarize(self.groups.slot(group)?)
    }

    /// The members from this group on, as many as one turn has time for; and the group with which
    /// the next page begins.
    pub fn summaries(self, from: GroupId) -> (Vec<Summary>, Option<GroupId>) {
        let mut groups = self.groups.registry.groups_from(from);
        let slots =
            groups.by_ref().take(LOOKS_MAX).filter_map(|(_, local)| self.groups.slot_at(*local));
        let page =
            slots.filter(|it| it.is_listed()).filter_map(|slot| self.summarize(slot)).collect();
        (page, groups.next().map(|(group, _)| group))
    }

    /// What a tenant's replica stores, if it runs. This does not wake it.
    pub fn tenant_data(self, group: GroupId) -> Option<TenantData> {
        let slot = self.groups.slot(group).filter(|it| matches!(it.phase, Phase::Running(_)))?;
        let (size, mut data) = (slot.size.as_ref()?, TenantData::default());
        (data.keys, data.bytes) = (size.keys(), size.bytes());
        data.history_bytes = Some(size.history_bytes().min(data.bytes));
        (data.leases, data.no_space) = (size.leases(), size.is_out_of_space());
        Some(data)
    }

    /// The members of a PBFT group. Without the group, the key with which this node would join it:
    /// that depends on whether its folder `has_lost_data`.
    ///
    /// # Errors
    /// When the node has no key, or has a group with this id that is Raft's or does not run.
    pub fn approvals(self, group: GroupId, has_lost_data: bool) -> Result<Approvals, NotApproved> {
        let node = self.ctx.options.node;
        match (self.groups.pbft(group), self.groups.slot(group)) {
            (Some(replica), _) => return Ok(replica.reconfiguration().approvals()),
            (None, Some(it)) if it.record.protocol == Protocol::Raft => {
                return Err(NotApproved::Raft);
            }
            (None, Some(_)) => return Err(NotApproved::NotHere),
            (None, None) => {}
        }
        let keys = self.ctx.options.keys.as_ref().ok_or(NotApproved::NoKey(node))?;
        let key = own_key(keys, has_lost_data.then_some(self.ctx.salt)).public();
        let mut approvals = Approvals::default();
        (approvals.node, approvals.key) = (node.0, key.to_string());
        approvals.configured = keys.nodes.iter().map(|(it, key)| (it.0, key.to_string())).collect();
        Ok(approvals)
    }

    /// A group that has lost its quorum, as it would go on with this member alone: what to write to
    /// its log, and what to open it with afterwards. It applies `command` before any new one.
    /// Nothing changes yet.
    ///
    /// # Errors
    /// When it has a quorum, or writes are under way.
    pub fn alone(
        self,
        group: GroupId,
        command: Option<bytes::Bytes>,
    ) -> Result<(Write, OpenedGroup), NotChanged> {
        let slot = self.groups.slot(group).ok_or(NotChanged::NotHere)?;
        match &slot.phase {
            Phase::Running(Running::Raft(replica)) => {
                replica.alone(&self.ctx.net, &slot.record, command)
            }
            Phase::Running(Running::Pbft(_)) => Err(NotChanged::Fixed),
            _ => Err(NotChanged::NotHere),
        }
    }

    /// Whether a replica is [held](crate::Shard::hold_replica).
    pub fn is_held(self, group: GroupId) -> bool {
        self.ctx.net.held.contains_key(&group)
    }

    /// Whether a group has stopped here because another incarnation of it has begun.
    pub fn is_superseded(self, group: GroupId) -> bool {
        self.groups
            .slot(group)
            .is_some_and(|it| matches!(&it.phase, Phase::Failed(Halt::Superseded)))
    }

    /// The alarms of states that differ.
    pub fn corruptions(self) -> Vec<Alarm> {
        self.comparisons.alarms(self.ctx.now, self.groups)
    }

    /// What this node sends to replicas that are catching up, running transfers first.
    pub fn transfers(self) -> Vec<TransferStatus> {
        let replica = |local| {
            let slot = self.groups.slot_at(local)?;
            Some((slot.record.group, slot.size.as_ref().map(|it| it.bytes())))
        };
        self.ctx.transfers.statuses(self.ctx.now, &self.ctx.options, replica)
    }

    /// An alarm for each peer that receives more slowly than its groups take writes.
    pub fn falling_behind(self) -> impl Iterator<Item = Alarm> {
        self.ctx.transfers.alarms(self.ctx.now)
    }

    /// This node's priorities.
    pub const fn priorities(self) -> &'a Priorities {
        &self.ctx.leadership.priorities.own
    }

    /// Whether the disk is slow or stalled.
    pub const fn has_slow_disk(self) -> bool {
        self.ctx.disk.is_slow()
    }

    /// Whether frames can be sent to a peer.
    pub fn is_connected_to(self, peer: NodeId) -> bool {
        self.ctx.net.links.contains(&peer)
    }

    /// Whether a request can be relayed to some peer. That comes later than its connection.
    pub fn can_relay(self) -> bool {
        !self.ctx.net.links.is_empty()
    }

    /// Until when large writes pause, because they have delayed other groups.
    pub const fn large_writes_resume(self) -> crate::Millis {
        self.ctx.quotas.large.pause_ends()
    }

    /// The last two groups that had something to do, if that is not long ago.
    pub fn busy_groups(self) -> [Option<GroupId>; 2] {
        let group = |local| Some(self.groups.slot_at(local)?.record.group);
        self.ctx.quotas.large.busy(self.ctx.now).map(|busy| group(busy?.0))
    }

    /// Counters since the start.
    pub fn counters(self) -> Counters {
        Counters { messages_sent: self.ctx.net.messages_sent, ..self.ctx.reports.counters }
    }

    /// How long requests took since the start.
    pub fn latencies(self) -> &'a Arc<Latencies> {
        &self.ctx.reports.latencies
    }

    fn slot_status(self, slot: &Slot) -> GroupStatus {
        let record = &slot.record;
        let idle_ms = self
            .groups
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
            Phase::Running(running) => running.member().fill(&mut status, self.ctx),
        }
        if status.unavailable.is_none() {
            status.unavailable = self.ctx.net.held.get(&slot.record.group).cloned();
        }
        if let Some(closure) = slot.closure
            && status.state == GroupState::Running
        {
            status.unavailable = Some(closure.reason().to_owned());
        }
        status
    }

    fn summarize(self, slot: &Slot) -> Option<Summary> {
        let (record, condition) = (&slot.record, slot.reported.filter(|_| !slot.is_removed())?);
        let mut summary = Summary {
            id: record.group.get(),
            generation: record.generation,
            incarnation: record.incarnation.0,
            is_pbft: record.protocol == Protocol::Pbft,
            leader: condition.leader.map(|leader| leader.0),
            trouble: condition.trouble,
            size: slot.size.as_ref().map(|it| Size { keys: it.keys(), bytes: it.bytes() }),
            ..Summary::default()
        };
        if let Phase::Running(running) = &slot.phase {
            summary.commit = running.member().extent().commit.0;
            running.member().summarize(&mut summary, self.ctx);
        }
        if summary.voters.is_empty() {
            summary.voters = record.members.iter().map(|member| member.0).collect();
        }
        Some(summary)
    }
}
