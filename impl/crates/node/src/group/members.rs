//! A Raft group's members, as a program reads and changes them.

use super::Group;
use crate::{GroupError, router::Retry};
use roadstead_base::api_types::MembersChange;
use roadstead_shard::NotChanged;
use roadstead_spec::{Index, NodeId, raft::Unchanged};
use std::time::Duration;

/// Who is a member, or will be when a change that is under way is over. Edit it, and give it to
/// [`Group::change_members`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Members(MembersChange);

impl Members {
    /// Who votes.
    pub fn voters(&self) -> Vec<NodeId> {
        self.0.voters.iter().copied().map(NodeId).collect()
    }

    /// Who only gets the log.
    pub fn learners(&self) -> Vec<NodeId> {
        self.0.learners.iter().copied().map(NodeId).collect()
    }

    /// The node is to vote. A new one gets the data first.
    #[must_use]
    pub fn with_voter(self, node: NodeId) -> Self {
        Self(self.0.with_voter(node.0))
    }

    /// The node is to get the log, and have no vote.
    #[must_use]
    pub fn with_learner(self, node: NodeId) -> Self {
        Self(self.0.with_learner(node.0))
    }

    /// The node is to be no member.
    #[must_use]
    pub fn without(self, node: NodeId) -> Self {
        Self(self.0.without(node.0))
    }
}

impl Group {
    /// The members, as this one knows them.
    ///
    /// # Errors
    /// When the group does not run here.
    pub async fn members(&self) -> Result<Members, GroupError> {
        let status = self.status().await.ok_or(GroupError::NoSuchGroup(self.id))?;
        let members = status.configuration.map(|it| Members(it.unchanged()));
        members.ok_or(GroupError::NotChanged { group: self.id, why: NotChanged::NotHere })
    }

    /// Changes the members, and waits, however long, until the change is over or this node is no
    /// member any more. Once it has begun, it goes on even if the future is dropped.
    ///
    /// # Errors
    /// [`GroupError::NotChanged`], also if somebody else has changed them since they were read.
    /// The members of a PBFT group each call [`crate::Handle::approve_members`] instead.
    pub async fn change_members(&self, members: Members) -> Result<(), GroupError> {
        let goal = members.0.goal();
        self.handle.change_members(self.id, Index(members.0.on), &goal).await?;
        let mut retry = Retry::within(Duration::MAX);
        while let Some(status) = self.status().await {
            let why = match &status.configuration {
                Some(now) if now.goal() != goal => Unchanged::Outdated(Index(now.index)).into(),
                Some(_) if status.is_settled() => return Ok(()),
                Some(_) => {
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
