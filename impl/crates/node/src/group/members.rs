//! A Raft group's members, as a program reads and changes them.

use super::Group;
use crate::{GroupError, command::Command, founding::WARN_INTERVAL};
use roadstead_api::types::{GroupState, MembersChange};
use roadstead_env::rt::{retry::Retry, time::Instant};
use roadstead_shard::NotChanged;
use roadstead_spec::{Index, NodeId, raft::Unchanged};
use std::time::Duration;

/// A group's membership, or its target membership during a change. Edit it, and pass it to
/// [`Group::change_members`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members(MembersChange);

impl Members {
    /// Returns the voting members.
    pub fn voters(&self) -> Vec<NodeId> {
        self.0.voters.iter().copied().map(NodeId).collect()
    }

    /// Returns the learners, which replicate the log but do not vote.
    pub fn learners(&self) -> Vec<NodeId> {
        self.0.learners.iter().copied().map(NodeId).collect()
    }

    /// Adds a voter, or promotes a learner. A new member catches up before it votes.
    #[must_use]
    pub fn with_voter(self, node: NodeId) -> Self {
        Self(self.0.with_voter(node.0))
    }

    /// Adds a learner, or demotes a voter.
    #[must_use]
    pub fn with_learner(self, node: NodeId) -> Self {
        Self(self.0.with_learner(node.0))
    }

    /// Removes a member.
    #[must_use]
    pub fn without(self, node: NodeId) -> Self {
        Self(self.0.without(node.0))
    }
}

impl Group {
    /// Waits, without a timeout, until this node is a member with a running replica. The replica
    /// may still be a learner that is catching up.
    ///
    /// # Errors
    /// Fails if the replica has failed, or the node shuts down.
    pub async fn joined(&self) -> Result<(), GroupError> {
        let (group, mut retry) = (self.id, Retry::within(Duration::MAX));
        let node = self.handle.status().await.ok_or(GroupError::ShuttingDown)?.node;
        loop {
            let status = self.handle.node().ask(|reply| Command::Group { group, reply }).await;
            match status.ok_or(GroupError::ShuttingDown)?.map(|it| (it.state, it.configuration)) {
                // A removed node keeps its replica for a while.
                Some((GroupState::Running, Some(members))) if members.names(node) => return Ok(()),
                Some((GroupState::Failed { reason }, _)) => {
                    return Err(GroupError::Failed { group, reason });
                }
                _ => _ = retry.pause().await,
            }
        }
    }

    /// Returns the membership as this node knows it.
    ///
    /// # Errors
    /// Fails if the group is not running on this node.
    pub async fn members(&self) -> Result<Members, GroupError> {
        let status = self.status().await.ok_or(GroupError::NoSuchGroup(self.id))?;
        let members = status.configuration.map(|it| Members(it.unchanged()));
        members.ok_or(GroupError::NotChanged { group: self.id, why: NotChanged::NotHere })
    }

    /// Changes the membership, and waits without a timeout until the change is complete or this
    /// node has been removed. Dropping the future does not cancel a change that has started.
    ///
    /// # Errors
    /// Returns [`GroupError::NotChanged`], for example if the membership has changed since it was
    /// read. For PBFT, call [`crate::Handle::approve_members`] on each member instead.
    pub async fn change_members(&self, members: Members) -> Result<(), GroupError> {
        let goal = members.0.goal();
        self.handle.change_members(self.id, Index(members.0.on), &goal).await?;
        let (mut retry, mut warned) = (Retry::within(Duration::MAX), Instant::now());
        while let Some(status) = self.status().await {
            let why = match &status.configuration {
                Some(now) if now.goal() != goal => Unchanged::Outdated(Index(now.index)).into(),
                Some(_) if status.is_settled() => return Ok(()),
                Some(now) => {
                    if warned.elapsed() >= WARN_INTERVAL {
                        warned = Instant::now();
                        tracing::warn!(
                            group = %self.id, members = %now.text, service = %status.service,
                            reason = status.unavailable.as_deref(),
                            "still waiting for the membership change; each new member must be \
                             running, have this service, and catch up; check the new members' logs"
                        );
                    }
                    retry.pause().await;
                    continue;
                }
                None => NotChanged::NotHere,
            };
            return Err(GroupError::NotChanged { group: self.id, why });
        }
        self.handle.status().await.map(drop).ok_or(GroupError::ShuttingDown)
    }
}
