//! Opens a group in the same way at every start, as [`roadstead_spec::opening`] decides.

use super::{
    Group,
    event_loop::EventLoop,
    handle::Command,
    open,
    options::{Factory, GroupError, GroupOptions, NodeOptions},
    plan,
    router::Retry,
    status::StatusView,
    survey::Question,
};
use crate::Internal;
use roadstead_base::api_types::GroupState;
use roadstead_rt::time::Instant;
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId,
    opening::{Decision, Facts, Holding, Identity, Peer, View},
};
use roadstead_store::{GroupRecord, Protocol};
use std::{
    collections::BTreeMap,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::sync::oneshot;

/// How often a node logs the peers that it is waiting for.
pub(crate) const WARN_INTERVAL: Duration = Duration::from_secs(5);
/// How long after its start a node waits for responses that safety does not need.
const CONNECT_TIME: Duration = Duration::from_secs(2);

/// The result of `Launcher::open_group`: this node's membership, as far as the node knows.
#[derive(Clone, Debug)]
#[non_exhaustive]
#[must_use = "this node may not be a member of the group; match on this, or call `into_group()?`"]
pub enum Opened {
    /// This node has a replica, which may still have to catch up or recover. A node that was
    /// removed while it was down finds out later; see [`Group::watch`].
    Member(Group),
    /// This node is waiting for the members to add it; see [`Group::joined`].
    Joining(Group),
    /// This node was removed from the group. The members can add it again.
    Removed(Group),
    /// The group was permanently deleted from this node, as by [`crate::Handle::remove_group`].
    Deleted(GroupId),
}

impl Opened {
    /// Returns the group if this node is a member or is waiting to become one.
    ///
    /// # Errors
    /// Fails if this node was removed from the group, or the group was deleted.
    pub fn into_group(self) -> Result<Group, GroupError> {
        let (group, reason) = match self {
            Self::Member(group) | Self::Joining(group) => return Ok(group),
            Self::Removed(group) => (
                group.id(),
                "this node was removed from the group; to add it again, match on \
                 `Opened::Removed` and keep running, then call `Group::change_members` (PBFT: \
                 `Handle::approve_members`) on the members",
            ),
            Self::Deleted(group) => (
                group,
                "the group was permanently deleted from this node; to reuse its id, increase \
                 `GroupOptions::generation` on all members",
            ),
        };
        Err(GroupError::Members { group, reason: reason.to_owned() })
    }
}

/// One attempt to open a group.
pub(crate) struct Attempt {
    options: GroupOptions,
    factory: Option<Factory>,
    round: Option<Round>,
}

/// One query to each peer, and the responses.
pub(crate) struct Round {
    /// The event loop has a weak reference, so the claim also ends if the call is cancelled.
    claim: Arc<Identity>,
    had_replica: bool,
    responses: BTreeMap<NodeId, Option<Holding>>,
}

/// How far an attempt got.
pub(crate) enum Step {
    Open,
    Joining,
    Removed,
    Deleted,
    /// Another caller or an invitation is opening the group. An unused factory comes back.
    Busy(Option<Factory>),
    Opening(oneshot::Receiver<Result<Incarnation, GroupError>>),
    /// The next round, and the required peers that did not respond in the previous one.
    Ask(Round, Vec<NodeId>),
}

impl Internal<'_> {
    /// Implements `Launcher::open_group`. `timeout` is that of the group's requests.
    pub async fn open_group(
        self,
        options: GroupOptions,
        mut factory: Option<Factory>,
        timeout: Duration,
    ) -> Result<Opened, GroupError> {
        let id = options.group;
        let group = Group::of(self.0.clone(), id, timeout);
        let (mut retry, mut warned) = (Retry::within(Duration::MAX), Instant::now());
        let mut round = None;
        loop {
            let attempt = Box::new(Attempt {
                options: options.clone(),
                factory: factory.take(),
                round: round.take(),
            });
            let step = self.0.ask(|reply| Command::Open { attempt, reply }).await;
            match step.ok_or(GroupError::ShuttingDown)?? {
                Step::Open => return Ok(Opened::Member(group)),
                Step::Joining => return Ok(Opened::Joining(group)),
                Step::Removed => return Ok(Opened::Removed(group)),
                Step::Deleted => return Ok(Opened::Deleted(id)),
                Step::Busy(unused) => {
                    factory = unused;
                    retry.pause().await;
                }
                Step::Opening(done) => _ = done.await.map_err(|_| GroupError::ShuttingDown)??,
                Step::Ask(next, silent) => {
                    if !silent.is_empty() {
                        warn_about(id, &silent, &mut warned);
                        retry.pause().await;
                    }
                    for (&peer, response) in &mut round.insert(next).responses {
                        *response =
                            self.0.survey(Some(peer), Question::Holding(id.get())).await.ok();
                    }
                }
            }
        }
    }
}

fn warn_about(group: GroupId, silent: &[NodeId], warned: &mut Instant) {
    if warned.elapsed() >= WARN_INTERVAL {
        *warned = Instant::now();
        tracing::warn!(
            %group, peers = ?Vec::from_iter(silent.iter().map(|it| it.0)),
            "waiting for these peers before creating the group, to check that they have no other \
             group with this id and that this node has not lost its data; make sure that they are \
             running"
        );
    }
}

pub(super) fn identity(options: &NodeOptions, record: &GroupRecord) -> Identity {
    let first = open::first_incarnation(options, record);
    Identity::new(first, record.service.clone(), record.protocol == Protocol::Pbft)
}

impl StatusView<'_> {
    /// What this node has under a group id.
    pub(super) fn holding(&self, group: GroupId) -> Holding {
        let Some(record) = self.registry.group(group) else {
            let claim = self.waiting.claims.get(&group).and_then(Weak::upgrade);
            return claim.map_or(Holding::Nothing, |it| Holding::Claim(Identity::clone(&it)));
        };
        let identity = identity(self.options, record);
        if self.shard.is_held(group) {
            let claims = self.waiting.founding.claims.contains(&group);
            return if claims { Holding::Claim(identity) } else { Holding::Nothing };
        }
        let view = self.shard.summary(group).map(|it| {
            let members = it.voters.into_iter().chain(it.learners).map(NodeId).collect();
            View::new(record.incarnation, Index(it.commit), members)
        });
        let is_durable = !self.waiting.added.contains_key(&group);
        let has_lost_data = self.registry.boots().may_have_held(record.protocol);
        Holding::of_replica(identity, view, is_durable, has_lost_data)
    }
}

impl EventLoop {
    pub(super) fn try_open(&mut self, attempt: Attempt) -> Result<Step, GroupError> {
        let Attempt { options, factory, round } = attempt;
        let (group, node) = (options.group, self.options.node);
        let claims = &mut self.waiting.claims;
        if round.is_none() && claims.get(&group).is_some_and(|it| it.strong_count() > 0) {
            return Ok(Step::Busy(factory));
        }
        // If the call goes on, a renewed claim or the registry's record takes over in this turn.
        claims.remove(&group);
        if let Some(record) = self.registry.group(group) {
            plan::compare(&options, record)?;
        }
        if let Some(factory) = factory {
            self.options.services.set_for(group, &options.service, factory);
        }
        self.group_handler().check_service(group, &options.service)?;
        if self.waiting.opening.contains(&group) || self.waiting.added.contains_key(&group) {
            return Ok(Step::Busy(None));
        }
        if self.unclaimed.contains_key(&group) {
            return Ok(self.begin_opening(GroupOptions { is_new: false, ..options }));
        }
        let new = plan::new_group(&options, self.options.cluster);
        let is_pbft = new.protocol == Protocol::Pbft;
        let identity = Identity::new(new.incarnation, new.service, is_pbft);
        let (facts, registry) = (self.facts(new.protocol, round.as_ref()), &self.registry);
        let decision = if let Some(record) = registry.group(group) {
            let Some(status) = self.shard.status(group) else { return Ok(Step::Removed) };
            match status.state {
                GroupState::Running | GroupState::Recovering => {}
                GroupState::Failed { reason } => return Err(GroupError::Failed { group, reason }),
                GroupState::Removing => return Ok(Step::Removed),
            }
            // A pending change of a PBFT group may never get its quorum of approvals.
            let settled = status.configuration.filter(|it| !(is_pbft && it.changing));
            let unlisted = settled.filter(|it| it.index > 0 && !it.names(node.0));
            let Some(configuration) = unlisted else { return Ok(Step::Open) };
            let position = (record.incarnation, Index(configuration.index));
            facts.with_unlisted_replica(node, &new.members, position, is_pbft)
        } else if registry.is_removed(group, new.incarnation) {
            let is_deleted =
                registry.was_deleted(group) && !registry.has_left(group, new.incarnation);
            return Ok(if is_deleted { Step::Deleted } else { Step::Removed });
        } else {
            plan::check_member_list(&options)?;
            if facts.creates(node, &new.members) {
                plan::check_members(&self.options, &options)?;
                if !facts.has_lost_data {
                    options.check_new_genesis()?;
                }
            }
            facts.without_replica(node, &new.members, &identity)
        };
        // Responses from before an invitation may not show this node as a member yet.
        match round.filter(|it| it.had_replica == registry.group(group).is_some()) {
            Some(round) => self.carry_out_opening(decision, options, round.claim),
            None => Ok(self.next_round(group, Arc::new(identity), Vec::new())),
        }
    }

    fn facts(&self, protocol: Protocol, round: Option<&Round>) -> Facts {
        let mut facts = Facts::default();
        facts.has_lost_data = self.registry.boots().may_have_held(protocol);
        facts.has_census = self.registry.has_census();
        facts.is_empty = self.registry.groups().next().is_none();
        facts.is_connecting = self.started.elapsed() < CONNECT_TIME;
        for &id in self.options.peers.keys() {
            let mut peer = Peer::default();
            peer.holding = round.and_then(|it| it.responses.get(&id)?.clone());
            peer.was_met = self.registry.peer(id).is_some();
            peer.other_store = self.told.other_stores.get(&id).copied();
            facts.peers.insert(id, peer);
        }
        facts
    }

    fn carry_out_opening(
        &mut self,
        decision: Decision,
        options: GroupOptions,
        claim: Arc<Identity>,
    ) -> Result<Step, GroupError> {
        let group = options.group;
        let refuse = |reason| Err(GroupError::Members { group, reason });
        match decision {
            Decision::Wait(silent) => Ok(self.next_round(group, claim, silent)),
            Decision::Conflict(peer, difference) => refuse(format!(
                "node {peer} already has a group with this id, or is opening one, but with \
                 {difference}; either node may be wrong, so pass the same `GroupOptions` on all \
                 nodes, including nodes that join later"
            )),
            Decision::WrongStore(peer, store) => refuse(format!(
                "this node had a different data directory when node {peer} last saw it; restore \
                 that directory, or if it is lost, stop this node, move the current directory \
                 away, and start with `LauncherBuilder::replaces(0x{store})`"
            )),
            // The caller's `is_new` cannot be true at every start.
            Decision::Create { is_new } => {
                Ok(self.begin_opening(GroupOptions { is_new, ..options }))
            }
            Decision::Member => Ok(Step::Open),
            Decision::Joining => Ok(Step::Joining),
            _ => Ok(Step::Removed),
        }
    }

    fn next_round(&mut self, group: GroupId, claim: Arc<Identity>, silent: Vec<NodeId>) -> Step {
        self.waiting.claims.insert(group, Arc::downgrade(&claim));
        let responses = self.options.peers.keys().map(|&peer| (peer, None)).collect();
        let had_replica = self.registry.group(group).is_some();
        Step::Ask(Round { claim, had_replica, responses }, silent)
    }

    fn begin_opening(&mut self, options: GroupOptions) -> Step {
        let (reply, done) = oneshot::channel();
        self.group_handler().add(options, None, reply);
        Step::Opening(done)
    }
}
