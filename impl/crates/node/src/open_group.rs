//! Opens a group in the same way at every start: creates it, reopens it, or waits to be added.

use super::{
    Group,
    event_loop::EventLoop,
    handle::{Command, Handle},
    options::{Factory, GroupError, GroupOptions},
    plan,
    router::Retry,
    survey::Question,
};
use roadstead_base::api_types::GroupState;
use roadstead_rt::time::Instant;
use roadstead_spec::{
    GroupId, Incarnation, NodeId,
    census::{Founded, Report},
};
use std::{collections::BTreeSet, time::Duration};
use tokio::sync::oneshot;

/// How often a node logs the peers that it is waiting for.
const WARN_INTERVAL: Duration = Duration::from_secs(5);

/// The result of `Launcher::open_group`: this node's membership, as far as the node knows.
#[derive(Clone, Debug)]
#[non_exhaustive]
#[must_use = "this node may not be a member of the group; match on this, or call `into_group()?`"]
pub enum Opened {
    /// This node has a replica, which may still have to catch up or recover. A node that was
    /// removed while it was down finds out later; see [`Group::watch`].
    Member(Group),
    /// This node has no replica yet. It creates one when the members add it; see [`Group::joined`].
    Joining(Group),
    /// This node was removed from the group. The members can add it again.
    Removed(Group),
    /// The group was permanently deleted from this node, as by [`Handle::remove_group`].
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
                "this node was removed from the group; to add it again, keep it running and call \
                 `Group::change_members` (PBFT: `Handle::approve_members`) on the members",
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
    /// Peers that do not stand in the way of creating the group.
    cleared: BTreeSet<NodeId>,
}

/// How far an attempt got.
pub(crate) enum Step {
    Open,
    Joining,
    Removed,
    Deleted,
    /// Another caller or an invitation is opening the group.
    Busy,
    Opening(oneshot::Receiver<Result<Incarnation, GroupError>>),
    /// These peers must be asked first. The flag says whether the peer has to respond.
    Ask {
        node: NodeId,
        founded: Founded,
        peers: Vec<(NodeId, bool)>,
    },
}

impl Handle {
    /// Implements `Launcher::open_group`. `timeout` is that of the group's requests.
    #[doc(hidden)]
    pub async fn open_group(
        &self,
        options: GroupOptions,
        mut factory: Option<Factory>,
        timeout: Duration,
    ) -> Result<Opened, GroupError> {
        let id = options.group;
        let group = Group::of(self.clone(), id, timeout);
        let (mut retry, mut warned) = (Retry::within(Duration::MAX), Instant::now());
        let mut cleared = BTreeSet::new();
        loop {
            let attempt = Box::new(Attempt {
                options: options.clone(),
                factory: factory.take(),
                cleared: cleared.clone(),
            });
            let step = self.ask(|reply| Command::Open { attempt, reply }).await;
            match step.ok_or(GroupError::ShuttingDown)?? {
                Step::Open => return Ok(Opened::Member(group)),
                Step::Joining => return Ok(Opened::Joining(group)),
                Step::Removed => return Ok(Opened::Removed(group)),
                Step::Deleted => return Ok(Opened::Deleted(id)),
                Step::Busy => _ = retry.pause().await,
                Step::Opening(done) => _ = done.await.map_err(|_| GroupError::ShuttingDown)??,
                Step::Ask { node, founded, peers } => {
                    let mut silent = Vec::new();
                    for (peer, is_required) in peers {
                        if self.check_peer(peer, node, founded).await? || !is_required {
                            cleared.insert(peer);
                        } else {
                            silent.push(peer.0);
                        }
                    }
                    if silent.is_empty() {
                        continue;
                    }
                    if warned.elapsed() >= WARN_INTERVAL {
                        warned = Instant::now();
                        tracing::warn!(
                            group = %id, peers = ?silent,
                            "waiting for these peers before creating the group, to rule out that \
                             this node has lost its data; start them"
                        );
                    }
                    retry.pause().await;
                }
            }
        }
    }

    /// Returns whether the peer responded, which it does only if it accepts this data directory.
    /// Fails if the peer runs another group with the same id.
    async fn check_peer(
        &self,
        peer: NodeId,
        founder: NodeId,
        founded: Founded,
    ) -> Result<bool, GroupError> {
        let group = founded.0;
        match self.member_report(Some(peer), group).await {
            Ok(Some(_)) => {}
            other => return Ok(other.is_ok()),
        }
        let question = Question::Census { founder, from: group.get() };
        match self.survey::<(Report, Option<i32>)>(Some(peer), question).await {
            Ok((report, _)) if report.groups.iter().all(|it| it.0 != founded) => {
                let reason = format!(
                    "node {peer} already has a group with this id, but with different initial \
                     members, generation or genesis; pass the same `GroupOptions` on all nodes, \
                     including nodes that join later"
                );
                Err(GroupError::Members { group, reason })
            }
            other => Ok(other.is_ok()),
        }
    }
}

impl EventLoop {
    pub(super) fn try_open(&mut self, attempt: Attempt) -> Result<Step, GroupError> {
        let Attempt { options, factory, cleared } = attempt;
        let group = options.group;
        if let Some(record) = self.registry.group(group) {
            plan::compare(&options, record)?;
        }
        if let Some(factory) = factory {
            self.options.services.set_for(group, &options.service, factory);
        }
        self.group_handler().check_service(group, &options.service)?;
        if self.waiting.opening.contains(&group) || self.waiting.added.contains_key(&group) {
            return Ok(Step::Busy);
        }
        if self.unclaimed.contains_key(&group) {
            return Ok(self.begin_opening(GroupOptions { is_new: false, ..options }));
        }
        if self.registry.group(group).is_none() {
            return self.open_absent(options, &cleared);
        }
        match self.shard.status(group).map(|it| it.state) {
            Some(GroupState::Running | GroupState::Recovering) => Ok(Step::Open),
            Some(GroupState::Failed { reason }) => Err(GroupError::Failed { group, reason }),
            Some(GroupState::Removing) | None => Ok(Step::Removed),
        }
    }

    /// The data directory does not hold the group.
    fn open_absent(
        &mut self,
        options: GroupOptions,
        cleared: &BTreeSet<NodeId>,
    ) -> Result<Step, GroupError> {
        let (registry, node, peers) = (&self.registry, self.options.node, &self.options.peers);
        let new = plan::new_group(&options, self.options.cluster);
        let (group, incarnation) = (new.group, new.incarnation);
        if registry.is_removed(group, incarnation) {
            let is_deleted = registry.was_deleted(group) && !registry.has_left(group, incarnation);
            return Ok(if is_deleted { Step::Deleted } else { Step::Removed });
        }
        plan::check_member_list(&options)?;
        // The replica then starts fenced, so there is no need to wait for peers.
        let has_lost_data = registry.boots().may_have_held(new.protocol);
        let has_retired_founder =
            new.members.iter().any(|it| *it != node && !peers.contains_key(it));
        if !new.members.contains(&node) || (has_lost_data && has_retired_founder) {
            return Ok(Step::Joining);
        }
        plan::check_members(&self.options, &options)?;
        if !has_lost_data {
            options.check_new_genesis()?;
        }
        // Only its peers can tell a new directory from a wiped one.
        let is_empty = registry.groups().next().is_none();
        let is_required = |peer| !has_lost_data && (is_empty || registry.peer(peer).is_none());
        let unasked = peers.keys().filter(|it| !cleared.contains(it));
        let peers = Vec::from_iter(unasked.map(|&peer| (peer, is_required(peer))));
        if !peers.is_empty() {
            return Ok(Step::Ask { node, founded: (group, incarnation), peers });
        }
        // The caller's `is_new` cannot be true at every start. A census cannot vouch for a group
        // that only this node held.
        let is_new = registry.has_census() && new.members.len() > 1;
        Ok(self.begin_opening(GroupOptions { is_new, ..options }))
    }

    fn begin_opening(&mut self, options: GroupOptions) -> Step {
        let (reply, done) = oneshot::channel();
        self.group_handler().add(options, None, reply);
        Step::Opening(done)
    }
}
