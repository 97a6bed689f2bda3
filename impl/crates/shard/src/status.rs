//! What a group looks like from outside.

use super::{
    Extent, Shard,
    replica::Replica,
    slot::{Phase, Slot},
};
use roadstead_base::api_types::{
    Configuration, Flow, GroupCounts, GroupState, GroupStatus, MemberProgress, Queues, Role,
};
use roadstead_spec::{GroupId, raft, wire::FEATURE_NUMBERS};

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
        slots.filter(|slot| !slot.is_removed()).map(|slot| self.slot_status(slot)).collect()
    }

    /// How many groups are in which state.
    pub fn counts(&self) -> GroupCounts {
        let mut counts = GroupCounts::default();
        for slot in self.slots.iter().flatten().filter(|slot| !slot.is_removed()) {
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
        match &slot.phase {
            Phase::Running(running) => Some((slot.key, running.member().extent())),
            Phase::Opening(..) | Phase::Failed(_) | Phase::Removing => None,
        }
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
            progress: Vec::new(),
            queues: Queues::default(),
            idle_seconds: idle_ms as f64 / 1000.0,
            unavailable: None,
            equivocations: Vec::new(),
        };
        match &slot.phase {
            Phase::Opening(..) => {
                status.unavailable = Some("the group opens its data; wait".into())
            }
            Phase::Removing => status.state = GroupState::Removing,
            Phase::Failed(reason) => {
                status.state = GroupState::Failed { reason: reason.clone() };
                status.unavailable = Some(reason.clone());
            }
            Phase::Running(running) => running.member().fill(&mut status, &self.ctx),
        }
        status
    }
}

impl Replica {
    pub(crate) fn fill(&self, status: &mut GroupStatus, ctx: &super::context::Context) {
        let state = &self.state;
        let installing = state.log.base().index > self.apply.applied.index;
        let is_disputed = self.disputed_by().is_some();
        let recovering =
            installing || is_disputed || matches!(state.role, raft::Role::Recovering(_));
        status.state = if recovering { GroupState::Recovering } else { GroupState::Running };
        status.role = match &state.role {
            _ if is_disputed => Role::None,
            raft::Role::Follower { .. } => Role::Follower,
            raft::Role::PreCandidate { .. } | raft::Role::Candidate { .. } => Role::Candidate,
            raft::Role::Leader(_) => Role::Leader,
            raft::Role::Recovering(_) => Role::None,
        };
        status.leader = state.leader().filter(|_| !is_disputed).map(|leader| leader.0);
        status.epoch = state.hard.term.0;
        status.first = state.log.base().index.next().0;
        status.last = state.log.last().0;
        status.last_epoch = state.log.last_id().term.0;
        status.members = self.config().voters().map(|id| id.0).collect();
        status.configuration = Some(Configuration::new(state.log.configured_at(), self.config()));
        status.commit = state.commit.0;
        status.applied = self.apply.applied.index.0;
        status.snapshot = self.snapshot.index.0;
        status.queues = Queues {
            mailbox: self.sends.len() as u64,
            persist: self.outbox.pending() as u64,
            apply: state.commit.0.saturating_sub(self.apply.applied.index.0),
            ..self.intake.queues(self.writes.len())
        };
        if let Some(leader) = state.as_leader() {
            status.progress = leader
                .peers
                .iter()
                .map(|(node, progress)| MemberProgress {
                    node: node.0,
                    matched: progress.matched.0,
                    behind: state.log.last().0.saturating_sub(progress.matched.0),
                    flow: match progress.flow {
                        raft::Flow::Probe { .. } => Flow::Probe,
                        raft::Flow::Replicate { .. } => Flow::Replicate,
                        raft::Flow::Snapshot { .. } => Flow::Snapshot,
                    },
                })
                .collect();
        }
        status.unavailable = self.unavailable(ctx);
    }

    /// Why the group takes no writes just now, and what to do.
    fn unavailable(&self, ctx: &super::context::Context) -> Option<String> {
        if let Some(peer) = self.disputed_by() {
            return Some(self.explain_dispute(peer));
        }
        if let raft::Role::Recovering(recovering) = &self.state.role {
            let silent = recovering.silent(&self.params, self.state.id);
            if silent.is_empty() {
                return Some(
                    "this node has lost data of a group in which it was alone; it waits for \
                     members that were added since, or if there are none for `roadstead group \
                     recover`"
                        .into(),
                );
            }
            let is_old = |voter| ctx.heirs.may_lack(voter, FEATURE_NUMBERS);
            let verb = if silent.iter().any(is_old) { "upgrade and start" } else { "start" };
            let silent: Vec<String> = silent.iter().map(|voter| voter.to_string()).collect();
            return Some(format!(
                "this node's data folder is an older copy of itself, or new; its member takes part \
                 again when all others have said how far it was: {verb} node {}; one that runs \
                 and waits itself, or refuses this node, cannot say it: see \"Lost and damaged disks\" in docs/operate.md",
                silent.join(", ")
            ));
        }
        if self.state.leader().is_some() {
            return self
                .leads()
                .then(|| self.lacks_space(ctx))?
                .map(|rejection| rejection.to_string());
        }
        if let Some(rejection) = self.cut_off(ctx) {
            return Some(rejection.to_string());
        }
        let lost = self.config().voters().filter(|id| !self.runs_at(ctx, *id));
        let quorum = self.config().voters().count() / 2 + 1;
        let lost: Vec<String> = lost
            .map(|peer| {
                if self.absent_at.contains(&peer) {
                    format!("{peer} (does not have the group)")
                } else if self.out_of_order.contains(&peer) {
                    format!("{peer} (takes no part: ask it why)")
                } else {
                    peer.to_string()
                }
            })
            .collect();
        Some(if !self.config().is_quorum(|id| self.runs_at(ctx, id)) {
            format!(
                "no leader: {quorum} of {} members are needed; not reachable: {}",
                self.config().voters().count(),
                lost.join(", ")
            )
        } else {
            "no leader: an election is under way".into()
        })
    }
}
