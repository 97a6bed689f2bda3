//! Paces `reconcile`: which groups to look at, how many actions run at once, and when to repeat
//! one. Safety depends on none of this state, and a new controller starts without it.

use super::{
    Action, CATALOG, Group, GroupState, Intent, NodeReport, Observed, Operation, Plan, Presence,
    Production, Record, Replica, ReplicaState, Wait, has_too_many_down, leaders, rebalance,
    reconcile,
};
use crate::{GroupId, NodeId};
use alloc::{
    collections::{BTreeMap, BTreeSet},
    string::String,
    vec::Vec,
};
use core::mem::take;
use serde::{Deserialize, Serialize};

/// As many snapshots as one leader sends at once.
const MOVES: u16 = 8;
/// A catalog starts at most `moves` moves in this time. Small groups move within milliseconds, so
/// the limit on concurrent moves alone would let a repair take all CPU time.
const PACE_MS: u64 = 320;
/// Groups that are created or deleted at once. They share the nodes' fsyncs.
const CREATIONS: usize = 64;
/// Each transfer stops its group's writes for some milliseconds.
const TRANSFERS: usize = 16;
/// A transfer that begins and fails can cost its group an election.
const TRANSFER_ATTEMPTS: u8 = 2;
const RETRY_MIN_MS: u64 = 1_000;
const RETRY_MAX_MS: u64 = 4_000;
/// How long a node may take to create its replica, or to take over as the leader.
const GIVE_UP_MS: u64 = 15_000;
/// A longer move no longer holds up others.
const SLOT_MS: u64 = 60_000;
/// How long a node that came back must stay up before replicas are balanced onto it.
const STABLE_MS: u64 = 30_000;
/// Balancing waits for so much calm, so that nodes that join together cause one round of moves.
const CALM_MS: u64 = 3_000;
/// How long a nearly full node has to free the space of a deleted replica, before more move away.
const RECLAIM_MS: u64 = 60_000;

/// The controller's pending work for a group that differs from its desired state in the catalog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Task {
    /// What the group is waiting for.
    pub wait: Wait,
    /// When the wait began, in milliseconds on the controller's clock.
    pub since_ms: u64,
    /// When the task started, on the same clock, or `None` while it is queued behind other groups.
    pub started_ms: Option<u64>,
    /// The next actions.
    pub actions: Vec<Action>,
    /// Why the last action failed.
    pub error: Option<String>,
    #[serde(skip)]
    retry_ms: u64,
}

/// See the [module](super). Times are milliseconds of a monotonic clock.
#[derive(Clone, Debug, Default)]
pub struct Controller {
    /// Unless the settings override it.
    replace_after_ms: u64,
    observed: Observed,
    tasks: BTreeMap<GroupId, Task>,
    /// Groups to look at in the next step.
    due: BTreeSet<GroupId>,
    are_all_due: bool,
    down_since: BTreeMap<NodeId, u64>,
    /// The nodes that this controller has seen alive.
    seen: BTreeSet<NodeId>,
    back_since: BTreeMap<NodeId, u64>,
    refused_since: BTreeMap<(GroupId, NodeId), u64>,
    /// Transfers that each group has begun. Unlike its task, this outlasts an election.
    transfers: BTreeMap<GroupId, u8>,
    /// A token bucket for [`PACE_MS`]: the time at which it is full again.
    paced_until_ms: u64,
    /// When to balance next.
    balance_ms: Option<u64>,
    /// Raft leaders are balanced only after moves. Otherwise the controller would undo what an
    /// operator has chosen, or what a leader with a slow disk has handed over.
    has_moved: bool,
    /// Free space, a size or the copies in flight have changed since [`Self::watch_disks`] looked.
    have_disks_changed: bool,
    /// When it may look again.
    disks_ms: u64,
    /// See [`Observed::reclaiming`]. The next step sets the time.
    reclaiming_since: BTreeMap<NodeId, Option<u64>>,
}

impl Controller {
    /// It reports actions that need [approval](Wait::Approval) in its tasks, and never emits them.
    pub fn of_catalog(replace_after_ms: u64) -> Self {
        Self { replace_after_ms, ..Self::default() }
    }

    /// What it has been told.
    pub const fn observed(&self) -> &Observed {
        &self.observed
    }

    /// What remains to be done, as of the last step.
    pub const fn tasks(&self) -> &BTreeMap<GroupId, Task> {
        &self.tasks
    }

    /// Whether moves wait for their turn. Frequent steps then start them evenly.
    pub fn has_queued_moves(&self) -> bool {
        self.tasks.values().any(|it| it.wait == Wait::Moving && it.started_ms.is_none())
    }

    /// See [`Observed::set_node`].
    pub fn set_node(&mut self, node: NodeId, report: Option<NodeReport>) {
        // Free space changes often, and matters to few groups.
        let space = self.observed.space(node);
        self.have_disks_changed |= report.as_ref().is_some_and(|it| it.space != space);
        let rest = report.clone().map(|it| NodeReport { space, ..it });
        self.are_all_due |= self.observed.nodes().get(&node) != rest.as_ref();
        self.observed.set_node(node, report);
    }

    /// See [`Observed::set_replica`].
    pub fn set_replica(&mut self, group: GroupId, node: NodeId, replica: Option<Replica>) {
        let before = self.observed.replica(group, node);
        // A group that was not whole at the last round of balancing may be so now.
        if let Some((before, now)) = before.zip(replica.as_ref())
            && before.state != now.state
            && !self.tasks.contains_key(&group)
        {
            self.balance_ms.get_or_insert(0);
        }
        let bytes = |it: Option<&Replica>| it.map_or(0, |it| it.bytes);
        self.have_disks_changed |= bytes(before) != bytes(replica.as_ref());
        if before.is_some() && replica.is_none() && self.observed.is_nearly_full(node) {
            self.reclaiming_since.entry(node).or_default();
        }
        self.due.insert(group);
        self.observed.set_replica(group, node, replica);
    }

    /// To be called with all records before they are applied to `intent`.
    pub fn recording(&mut self, intent: &Intent, records: &[Record]) {
        for record in records {
            match record {
                Record::Group(id, group) => {
                    self.due.insert(*id);
                    self.are_all_due |= self.observed.followed() == Some(*id);
                    self.transfers.remove(id);
                    let before = intent.groups().get(id).filter(|it| it.is_listed());
                    self.have_disks_changed |= before.is_some_and(|it| it.target.is_some());
                    if before
                        .is_some_and(|it| !group.is_pinned && (it.is_pinned || it.target.is_some()))
                    {
                        self.has_moved = true;
                        self.balance_ms.get_or_insert(0);
                    }
                }
                Record::Settings(_) | Record::Node(..) => self.are_all_due = true,
                Record::Operator(..) | Record::Audit(_) => {}
            }
        }
    }

    /// Notes why an action has failed. It is repeated later.
    pub fn failed(&mut self, action: &Action, error: String) {
        if let Some(task) =
            self.tasks.get_mut(&action.group).filter(|it| it.actions.contains(action))
        {
            task.error = Some(error);
            self.transfers.entry(action.group).and_modify(|it| *it = it.saturating_sub(1));
        }
    }

    /// Notes why a tenant's group has not confirmed its policy.
    pub fn policy_failed(&mut self, group: GroupId, error: String) {
        if let Some(task) = self.tasks.get_mut(&group).filter(|it| it.wait == Wait::Policy) {
            task.error = Some(error);
        }
    }

    /// What to do now. The driver calls this after any change, and a few times a second while there
    /// are tasks.
    pub fn step(&mut self, now: u64, intent: &Intent) -> Plan {
        self.watch_nodes(now, intent);
        self.watch_disks(now);
        let abandoned = self.give_up(now, intent);
        if !abandoned.is_empty() {
            return Plan { records: abandoned, ..Plan::default() };
        }
        let mut due = take(&mut self.due);
        if take(&mut self.are_all_due) {
            due.extend(intent.groups().keys().chain(self.tasks.keys()));
            due.extend(self.observed.groups());
            self.balance_ms = Some(now + CALM_MS);
        }
        let mut plan = reconcile::<Production>(intent, &self.observed, due.iter().copied());
        let mut actions = take(&mut plan.actions).into_iter().peekable();
        for id in due {
            let own = core::iter::from_fn(|| actions.next_if(|it| it.group == id)).collect();
            self.update_task(now, id, plan.waits.get(&id).copied(), own);
            plan.actions.extend(self.first_campaign(id, intent));
        }
        plan.actions.extend(self.start_actions(now, intent));
        if plan.records.is_empty() {
            plan.records = self.balance(now, intent);
        }
        plan
    }

    /// Once all founders have a new group, the one that should lead it need not wait for a timeout.
    fn first_campaign(&self, group: GroupId, intent: &Intent) -> Option<Action> {
        let record = intent.groups().get(&group).filter(|it| it.state == GroupState::Creating)?;
        let is_ready = |node| self.observed.replica(group, node).is_some_and(|it| it.term.0 == 0);
        if record.is_pbft || !record.members.voters.iter().all(is_ready) {
            return None;
        }
        let preferred =
            || leaders::candidates(&self.observed, group, record, None).first().copied();
        let node = record.next_leader.or_else(preferred)?;
        Some(Action {
            node,
            group,
            incarnation: record.incarnation,
            operation: Operation::Campaign,
        })
    }

    fn watch_nodes(&mut self, now: u64, intent: &Intent) {
        let replace_after = intent.settings().replace_after_ms.unwrap_or(self.replace_after_ms);
        for &node in intent.nodes().keys() {
            if self.observed.presence(node) == Presence::Down {
                self.down_since.entry(node).or_insert(now);
                continue;
            }
            if self.down_since.remove(&node).is_some() && self.has_served(intent, node) {
                self.back_since.insert(node, now);
            }
            self.seen.insert(node);
        }
        self.back_since.retain(|_, since| now - *since < STABLE_MS.min(replace_after));
        self.refused_since.retain(|_, since| now - *since < replace_after.max(GIVE_UP_MS));
        let observed = &mut self.observed;
        self.are_all_due |= observed.unstable.len() != self.back_since.len();
        self.due.extend(
            observed
                .refused
                .extract_if(.., |it| !self.refused_since.contains_key(it))
                .map(|it| it.0),
        );
        observed.unstable = self.back_since.keys().copied().collect();
        let overdue = self.down_since.iter().filter(|(_, since)| now - **since >= replace_after);
        observed.overdue = overdue.map(|(node, _)| *node).collect();
    }

    /// Looks again at what depends on free space: groups for which no node was found, moves that
    /// have not started, and nearly full nodes.
    fn watch_disks(&mut self, now: u64) {
        self.reclaiming_since.retain(|_, since| now - *since.get_or_insert(now) < RECLAIM_MS);
        self.have_disks_changed |= self.observed.reclaiming.len() != self.reclaiming_since.len();
        self.observed.reclaiming = self.reclaiming_since.keys().copied().collect();
        if now < self.disks_ms || !take(&mut self.have_disks_changed) {
            return;
        }
        self.disks_ms = now + CALM_MS;
        let waiting = self.tasks.iter().filter(|(_, it)| {
            it.wait == Wait::NoNode || (it.wait == Wait::Moving && it.started_ms.is_none())
        });
        self.due.extend(waiting.map(|it| *it.0));
        if self.observed.nodes_to_relieve().next().is_some() {
            self.balance_ms.get_or_insert(0);
        }
    }

    /// A node that joins is recorded before it starts, which is no sign of flapping.
    fn has_served(&self, intent: &Intent, node: NodeId) -> bool {
        intent.load.of(node) > 0
            || intent.nodes().get(&node).is_some_and(|it| it.is_dead)
            || self.seen.contains(&node)
    }

    /// Bars nodes that do not join, and returns the records that cancel hopeless transfers.
    fn give_up(&mut self, now: u64, intent: &Intent) -> Vec<Record> {
        let mut records = Vec::new();
        for (&id, task) in &self.tasks {
            let is_exhausted = task.wait == Wait::Transferring
                && task.retry_ms <= now
                && self.transfers.get(&id) == Some(&TRANSFER_ATTEMPTS);
            let is_late = is_exhausted || task.started_ms.is_some_and(|it| now - it >= GIVE_UP_MS);
            let Some(group) = is_late.then(|| intent.groups().get(&id)).flatten() else { continue };
            if task.wait == Wait::Transferring && group.next_leader.is_some() {
                records.push(Record::Group(id, Group { next_leader: None, ..group.clone() }));
            }
            for node in group.target.iter().flat_map(|it| it.voters.iter()) {
                let replica = self.observed.replica(id, node);
                if task.wait == Wait::Moving
                    && !group.members.voters.contains(node)
                    && replica.is_none_or(|it| {
                        it.incarnation != group.incarnation || it.state == ReplicaState::Failed
                    })
                    && self.observed.refused.insert((id, node))
                {
                    self.refused_since.insert((id, node), now);
                    self.due.insert(id);
                }
            }
        }
        records
    }

    fn update_task(&mut self, now: u64, id: GroupId, wait: Option<Wait>, actions: Vec<Action>) {
        let before = self.tasks.remove(&id);
        let Some(wait) = wait else { return };
        let mut task = before.filter(|it| it.wait == wait).unwrap_or(Task {
            wait,
            since_ms: now,
            started_ms: None,
            actions: Vec::new(),
            error: None,
            retry_ms: 0,
        });
        if actions.is_empty() {
            (task.started_ms, task.error) = (task.started_ms.or(Some(now)), None);
        } else if actions.iter().any(|it| !task.actions.contains(it)) {
            task.retry_ms = 0;
        }
        self.tasks.insert(id, Task { actions, ..task });
    }

    fn start_actions(&mut self, now: u64, intent: &Intent) -> Vec<Action> {
        let moves = usize::from(intent.settings().moves.unwrap_or(MOVES));
        let limit = |wait| match wait {
            Wait::Moving => moves,
            Wait::Transferring => TRANSFERS,
            _ => CREATIONS,
        };
        let mut running = BTreeMap::<Wait, usize>::new();
        for task in self.tasks.values() {
            let time = if task.error.is_some() { RETRY_MAX_MS } else { SLOT_MS };
            let holds_slot = task.started_ms.is_some_and(|it| now - it < time);
            *running.entry(task.wait).or_default() += usize::from(holds_slot);
        }
        let observed = &self.observed;
        let mut ready = Vec::from_iter(self.tasks.iter_mut().filter(|(_, it)| {
            let has_room = running.get(&it.wait).is_none_or(|count| *count < limit(it.wait));
            !it.actions.is_empty()
                && it.retry_ms <= now
                && it.wait != Wait::Approval
                && (it.started_ms.is_some() || has_room)
        }));
        // The catalog comes first, and then the groups that lack a voter.
        ready.sort_by_cached_key(|(id, _)| {
            let group = intent.groups().get(id)?;
            let is_whole = group.members.voters.iter().all(|it| observed.nodes().contains_key(&it));
            Some((group.service != CATALOG, is_whole))
        });
        let mut actions = Vec::new();
        for (_, task) in ready {
            let running = running.entry(task.wait).or_default();
            if task.started_ms.is_none() && *running < limit(task.wait) {
                if task.wait == Wait::Moving {
                    let until = self.paced_until_ms.max(now) + PACE_MS / moves as u64;
                    if until > now + PACE_MS {
                        continue;
                    }
                    self.paced_until_ms = until;
                }
                (*running, task.started_ms) = (*running + 1, Some(now));
            }
            if let Some(started) = task.started_ms {
                if let Action { group, operation: Operation::Lead(_), .. } = task.actions[0] {
                    let attempts = self.transfers.entry(group).or_default();
                    if *attempts >= TRANSFER_ATTEMPTS {
                        continue;
                    }
                    *attempts += 1;
                }
                task.retry_ms = now + (now - started).clamp(RETRY_MIN_MS, RETRY_MAX_MS);
                actions.extend_from_slice(&task.actions);
            }
        }
        actions
    }

    fn balance(&mut self, now: u64, intent: &Intent) -> Vec<Record> {
        let is_busy =
            |it: &Task| it.wait.is_progress() && it.started_ms.is_none_or(|it| now - it < SLOT_MS);
        let Some(due) = &mut self.balance_ms else { return Vec::new() };
        if *due == 0 || self.tasks.values().any(is_busy) {
            *due = now + CALM_MS;
        }
        if now < *due || intent.settings().is_paused || has_too_many_down(intent, &self.observed) {
            return Vec::new();
        }
        let (has_moved, observed) = (take(&mut self.has_moved), &self.observed);
        self.balance_ms = None;
        rebalance::<Production>(
            intent,
            observed,
            |node| !observed.unstable.contains(&node),
            |it| !it.is_pinned && !it.is_pbft,
            // Unlike a Raft leader, a primary does not return to its node after a restart.
            |it| !it.is_pinned && (has_moved || (it.is_pbft && observed.unstable.is_empty())),
        )
    }
}
