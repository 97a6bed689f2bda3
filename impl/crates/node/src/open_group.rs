//! Opens a group in the same way at every start: creates it, reopens it, or waits to be added.

use super::{
    Group,
    event_loop::EventLoop,
    handle::{Command, Handle},
    options::{Factory, GroupError, GroupOptions},
    plan,
    router::Retry,
    survey::{NoReport, Question},
};
use roadstead_base::api_types::GroupState;
use roadstead_config::Protocol;
use roadstead_rt::time::Instant;
use roadstead_spec::{GroupId, Incarnation, NodeId, census::Report};
use std::{collections::BTreeSet, time::Duration};
use tokio::sync::oneshot;

/// How often a node logs the peers that it is waiting for.
pub(crate) const WARN_INTERVAL: Duration = Duration::from_secs(5);
/// How long a node waits for responses that improve its result, but that safety does not need.
const GRACE: Duration = Duration::from_secs(2);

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
    responses: Responses,
    waited: Duration,
}

/// The result of asking all peers once. None of them reported a conflicting group.
#[derive(Default)]
struct Responses {
    were_requested: bool,
    from: BTreeSet<NodeId>,
    /// A peer has this very group, so this node does not found it.
    exists: bool,
}

/// What a node asks its peers about.
pub(crate) struct Inquiry {
    node: NodeId,
    incarnation: Incarnation,
    peers: Vec<NodeId>,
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
    /// The replica's configuration, at this index, does not name this node.
    Unlisted(Inquiry, u64),
    /// The group cannot be created until these peers respond.
    Ask(Inquiry, Vec<u32>),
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
        let (started, mut responses, mut asked) = (Instant::now(), Responses::default(), None);
        loop {
            let attempt = Box::new(Attempt {
                options: options.clone(),
                factory: factory.take(),
                responses: std::mem::take(&mut responses),
                waited: started.elapsed(),
            });
            let step = self.ask(|reply| Command::Open { attempt, reply }).await;
            match step.ok_or(GroupError::ShuttingDown)?? {
                Step::Open => {
                    // Of two nodes that create conflicting groups at once, at least one sees it now.
                    if let Some(inquiry) = &asked {
                        self.check_peers(inquiry, &options).await?;
                    }
                    return Ok(Opened::Member(group));
                }
                Step::Unlisted(inquiry, index) => match self.is_listed(&inquiry, id, index).await {
                    Some(true) => return Ok(Opened::Member(group)),
                    None if started.elapsed() < GRACE => _ = retry.pause().await,
                    _ => return Ok(Opened::Removed(group)),
                },
                Step::Joining => return Ok(Opened::Joining(group)),
                Step::Removed => return Ok(Opened::Removed(group)),
                Step::Deleted => return Ok(Opened::Deleted(id)),
                Step::Busy => _ = retry.pause().await,
                Step::Opening(done) => _ = done.await.map_err(|_| GroupError::ShuttingDown)??,
                Step::Ask(inquiry, silent) => {
                    if warned.elapsed() >= WARN_INTERVAL {
                        warned = Instant::now();
                        tracing::warn!(
                            group = %id, peers = ?silent,
                            "waiting for these peers before creating the group, to rule out that \
                             they have a different group with this id, or that this node has lost \
                             its data; start them"
                        );
                    }
                    if asked.is_some() {
                        retry.pause().await;
                    }
                    responses = self.check_peers(asked.insert(inquiry), &options).await?;
                }
            }
        }
    }

    /// Whether the most advanced peer counts this node as a member, if any has committed `index`.
    /// A new member that is catching up also passes through configurations that do not name it.
    async fn is_listed(&self, inquiry: &Inquiry, group: GroupId, index: u64) -> Option<bool> {
        let (node, mut newest) = (inquiry.node.0, None);
        for &peer in &inquiry.peers {
            let Ok(Some(report)) = self.member_report(Some(peer), group).await else { continue };
            let it = report.summary;
            if it.incarnation == inquiry.incarnation.0 && it.commit >= index {
                let is_listed = it.voters.contains(&node) || it.learners.contains(&node);
                newest = newest.max(Some((it.commit, is_listed)));
            }
        }
        newest.map(|it| it.1)
    }

    /// Fails if a peer has another group with the same id. A peer responds only if it accepts this
    /// data directory.
    async fn check_peers(
        &self,
        inquiry: &Inquiry,
        options: &GroupOptions,
    ) -> Result<Responses, GroupError> {
        let group = options.group;
        let mut responses = Responses { were_requested: true, ..Responses::default() };
        for &peer in &inquiry.peers {
            let Ok(report) = self.member_report(Some(peer), group).await else { continue };
            let Ok(recorded) = self.recorded_at(peer, inquiry, group).await else { continue };
            let is_same = recorded == Some(inquiry.incarnation);
            let difference = match report {
                Some(it) if it.service != options.service => {
                    format!("the service {:?} instead of {:?}", it.service, options.service)
                }
                Some(it) if it.summary.is_pbft != (options.protocol == Protocol::Pbft) => {
                    "a different protocol".to_owned()
                }
                _ if !is_same && (report.is_some() || recorded.is_some()) => {
                    "different initial members, generation or genesis".to_owned()
                }
                _ => {
                    responses.from.insert(peer);
                    responses.exists |= is_same;
                    continue;
                }
            };
            let reason = format!(
                "node {peer} already has a group with this id, but with {difference}; pass the \
                 same `GroupOptions` on all nodes, including nodes that join later"
            );
            return Err(GroupError::Members { group, reason });
        }
        Ok(responses)
    }

    /// The group's first incarnation in a peer's data directory, even if the peer has not opened
    /// the group yet. A census lists only the groups of one founder, so this tries each node.
    async fn recorded_at(
        &self,
        peer: NodeId,
        inquiry: &Inquiry,
        group: GroupId,
    ) -> Result<Option<Incarnation>, NoReport> {
        for &founder in std::iter::once(&inquiry.node).chain(&inquiry.peers) {
            let question = Question::Census { founder, from: group.get() };
            let (report, _): (Report, Option<i32>) = self.survey(Some(peer), question).await?;
            if let Some(&((id, incarnation), _)) = report.groups.first()
                && id == group
            {
                return Ok(Some(incarnation));
            }
        }
        Ok(None)
    }
}

impl EventLoop {
    pub(super) fn try_open(&mut self, attempt: Attempt) -> Result<Step, GroupError> {
        let Attempt { options, factory, responses, waited } = attempt;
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
        let Some(record) = self.registry.group(group) else {
            return self.open_absent(options, &responses, waited);
        };
        let Some(status) = self.shard.status(group) else { return Ok(Step::Removed) };
        match status.state {
            GroupState::Running | GroupState::Recovering => {}
            GroupState::Failed { reason } => return Err(GroupError::Failed { group, reason }),
            GroupState::Removing => return Ok(Step::Removed),
        }
        let node = self.options.node;
        let unlisted = status.configuration.filter(|it| it.index > 0 && !it.names(node.0));
        // In PBFT, a joiner has a replica before any configuration names it, and a pending change
        // may never get its quorum of approvals.
        let (is_raft, is_founder) =
            (options.protocol == Protocol::Raft, record.members.contains(&node));
        Ok(match unlisted {
            Some(it) if is_raft || (is_founder && !it.changing) => {
                Step::Unlisted(self.inquiry(record.incarnation), it.index)
            }
            _ => Step::Open,
        })
    }

    fn inquiry(&self, incarnation: Incarnation) -> Inquiry {
        let peers = self.options.peers.keys().copied().collect();
        Inquiry { node: self.options.node, incarnation, peers }
    }

    /// The data directory does not hold the group.
    fn open_absent(
        &mut self,
        options: GroupOptions,
        responses: &Responses,
        waited: Duration,
    ) -> Result<Step, GroupError> {
        let (registry, node, peers) = (&self.registry, self.options.node, &self.options.peers);
        let new = plan::new_group(&options, self.options.cluster);
        let (group, incarnation) = (new.group, new.incarnation);
        if registry.is_removed(group, incarnation) {
            let is_deleted = registry.was_deleted(group) && !registry.has_left(group, incarnation);
            return Ok(if is_deleted { Step::Deleted } else { Step::Removed });
        }
        plan::check_member_list(&options)?;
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
        let silent = || peers.keys().copied().filter(|it| !responses.from.contains(it));
        let rejections = &self.told.other_stores;
        if responses.were_requested
            && let Some((peer, store)) =
                silent().find_map(|it| Some((it, (*rejections.get(&it)?)?)))
        {
            let reason = format!(
                "node {peer} knows this node by a different data directory; restore that \
                 directory, or if it is lost, stop this node, move the current directory away, \
                 and start with `LauncherBuilder::replaces(0x{store})`"
            );
            return Err(GroupError::Members { group, reason });
        }
        // A quorum of founders is not enough: a silent peer may run a group with this id alone.
        // A replica that starts fenced founds nothing.
        let may_found = !responses.exists && (!has_lost_data || registry.has_census());
        // Only its peers can tell a new directory from a wiped one.
        let is_empty = registry.groups().next().is_none();
        let is_required = |peer: &NodeId| {
            may_found
                || rejections.contains_key(peer)
                || (!has_lost_data && (is_empty || registry.peer(*peer).is_none()))
                || (!responses.exists && waited < GRACE)
        };
        let required = Vec::from_iter(silent().filter(is_required).map(|it| it.0));
        if !required.is_empty() {
            return Ok(Step::Ask(self.inquiry(incarnation), required));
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
