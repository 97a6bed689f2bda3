//! The calls by which a program changes a group's members, a node's address or its priority.

use super::Handle;
use crate::{
    command::Command,
    options::GroupError,
    router::{Target, neutral_query},
};
use roadstead_api::types::{Approval, Approvals, Role};
use roadstead_base::{response::Response, settings::HostPort};
use roadstead_env::rt::retry::Retry;
use roadstead_shard::{NotApproved, NotChanged};
use roadstead_spec::{
    GroupId, Incarnation, Index, NodeId,
    raft::{Goal, Unchanged},
    wire::body::Consistency,
};
use std::time::Duration;

/// Longer than an election with the default timers, shorter than a client's default deadline.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(4);

impl Handle {
    /// Starts a membership change in a Raft group. It can be called on any member. `on` is the
    /// [index](roadstead_api::types::Configuration::index) of the configuration that the
    /// caller last saw. Returns once the target membership is committed; the group then completes
    /// the change in the background.
    ///
    /// # Errors
    /// Fails with [`GroupError::NotChanged`], or if the group is not on this node.
    pub async fn change_members(
        &self,
        group: GroupId,
        on: Index,
        goal: &Goal,
    ) -> Result<(), GroupError> {
        let refused = |why| Err(GroupError::NotChanged { group, why });
        let mut retry = Retry::within(CHANGE_TIMEOUT);
        let (mut is_asked, mut last, mut read_index) = (false, NotChanged::Unknown, None);
        let own = NodeId(self.status().await.ok_or(GroupError::ShuttingDown)?.node);
        let leaves = !goal.voters.contains(own) && !goal.learners.contains(own);
        loop {
            let Some(status) = self.group(group).await else {
                self.status().await.ok_or(GroupError::ShuttingDown)?;
                return if is_asked && leaves {
                    Ok(())
                } else {
                    Err(GroupError::NoSuchGroup(group))
                };
            };
            match status.configuration.filter(|it| it.index >= on.0) {
                Some(wanted) if wanted.goal() == *goal => {
                    // An earlier request may have made this entry, and a replica that lags has not
                    // seen what followed it. A node that leaves cannot read the group any more.
                    let is_current = wanted.index == on.0
                        || leaves
                        || (is_asked && status.role == Role::Leader)
                        || read_index.is_some_and(|it: Index| it.0 <= status.commit);
                    if wanted.index <= status.commit {
                        if is_current {
                            return Ok(());
                        } else if read_index.is_none() {
                            read_index = self.read_index(group, retry.left()).await;
                        }
                    }
                    last = NotChanged::Unknown;
                }
                Some(other) if other.index > on.0 => {
                    return refused(Unchanged::Outdated(Index(other.index)).into());
                }
                _ => match self.ask_for_members(group, on, goal.clone()).await {
                    Ok(()) => is_asked = true,
                    // A repetition may be refused for what the request itself has done since the
                    // last look, or while that is still on its way. Only the log can tell.
                    Err(why) if is_asked || may_pass(why, on) => last = why,
                    Err(why) => return refused(why),
                },
            }
            if !retry.pause().await {
                return refused(if is_asked { NotChanged::Unknown } else { last });
            }
        }
    }

    /// An index that covers all earlier commits, also in a group that is closed to clients.
    async fn read_index(&self, group: GroupId, timeout: Duration) -> Option<Index> {
        let target = Target { as_node: true, ..Target::new(group, timeout) };
        match self.internal().send(target, neutral_query(Consistency::Linearizable)).await.into() {
            Response::Answered { applied, .. } => Some(applied),
            _ => None,
        }
    }

    async fn ask_for_members(
        &self,
        group: GroupId,
        on: Index,
        goal: Goal,
    ) -> Result<(), NotChanged> {
        let answer = self.node().ask(|reply| Command::Change { group, on, goal, reply }).await;
        answer.unwrap_or(Err(NotChanged::NotHere))
    }

    /// Returns the members of a PBFT group and its pending membership changes. A node that does not
    /// host the group returns only the public key with which it would join.
    ///
    /// # Errors
    /// Fails if the node has no signing key, or if the group uses Raft or has stopped.
    pub async fn approvals(&self, group: GroupId) -> Result<Approvals, NotApproved> {
        let answer =
            self.node().ask(|reply| Command::Approvals { group, asked: None, reply }).await;
        answer.unwrap_or(Err(NotApproved::NotHere))
    }

    /// Approves a membership change of a PBFT group on behalf of this node. Returns once the
    /// approval is durable. The group makes the change automatically when a quorum of its members
    /// has approved it.
    ///
    /// # Errors
    /// Fails if this node rejects the change.
    pub async fn approve_members(
        &self,
        group: GroupId,
        approval: Approval,
    ) -> Result<Approvals, NotApproved> {
        let (mut retry, asked) = (Retry::within(CHANGE_TIMEOUT), Some(approval));
        let answer = self.node().ask(|reply| Command::Approvals { group, asked, reply }).await;
        let mut seen = answer.unwrap_or(Err(NotApproved::NotHere))?;
        while !seen.stored && retry.pause().await {
            seen = self.approvals(group).await?;
        }
        seen.stored.then_some(seen).ok_or(NotApproved::NotStored)
    }

    /// Makes this node the only member of a group that has lost its quorum. **Writes that only the
    /// lost members held are lost**, and those members must not be running.
    ///
    /// # Errors
    /// Fails if a quorum of the group is connected, or if the group is not a Raft group running on
    /// this node.
    pub async fn recover(&self, group: GroupId) -> Result<Incarnation, GroupError> {
        let answer = self.node().ask(|reply| Command::Recover { group, reply }).await;
        answer.unwrap_or(Err(GroupError::ShuttingDown))
    }

    /// Sets this node's leader priority in one Raft group, or in all groups without a priority of
    /// their own, until the node restarts. The default is 1. Leadership soon moves to the voter
    /// with the highest priority. A voter with priority 0 leads only while no other voter can.
    ///
    /// # Errors
    /// Fails if the group is not on this node, or uses PBFT.
    pub async fn set_priority(
        &self,
        group: Option<GroupId>,
        priority: u8,
    ) -> Result<(), GroupError> {
        let answer = self.node().ask(|reply| Command::SetPriority { group, priority, reply }).await;
        answer.unwrap_or(Err(GroupError::ShuttingDown))
    }

    /// Returns the highest node id known to this node. Give a new node a higher id.
    pub async fn highest_node(&self) -> Option<NodeId> {
        self.internal().remembered().await?.highest
    }

    /// Sets a peer's address, or removes the peer if `address` is `None`. The change is durable on
    /// this node when the call returns, and propagates to all nodes that host no PBFT group.
    /// Returns `false` if this node is shutting down or its address table is full.
    pub async fn set_address(&self, node: NodeId, address: Option<HostPort>) -> bool {
        let address = address.map(|address| address.to_string());
        Box::pin(self.internal().cluster().record_address(node, address.clone())).await;
        self.node().ask(|reply| Command::Address { node, address, reply }).await.unwrap_or(false)
    }
}

/// Whether the same request may be taken soon.
fn may_pass(why: NotChanged, on: Index) -> bool {
    match why {
        NotChanged::Core(Unchanged::Outdated(here)) => here < on,
        why => matches!(why, NotChanged::Core(Unchanged::NotNow) | NotChanged::NoLeader),
    }
}
