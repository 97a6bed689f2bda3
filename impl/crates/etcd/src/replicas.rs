//! What this node knows about the replicas of a group, here or on its peers.

use super::{asked::Asked, error};
use roadstead_api::types::GroupStatus;
use roadstead_base::response::{Rejection, Response};
use roadstead_node::Handle;
use roadstead_shard::{Condition, Summary, Trouble};
use roadstead_spec::GroupId;
use tonic::Status;

/// What etcd's API reports of a group, wherever it is.
#[derive(Debug)]
pub(super) struct Standing {
    pub(super) id: GroupId,
    pub(super) leader: Option<u32>,
    pub(super) term: u64,
    pub(super) commit: u64,
    pub(super) applied: u64,
    pub(super) voters: Vec<u32>,
    /// Learners that are to vote once they have caught up.
    pub(super) joining: Vec<u32>,
    pub(super) learners: Vec<u32>,
}

impl Standing {
    fn here(id: GroupId, status: GroupStatus) -> Self {
        let (learners, mut joining): (_, Vec<_>) =
            status.everybody().into_iter().partition(|it| status.is_learner(*it));
        joining.retain(|it| !status.members.contains(it));
        let GroupStatus { leader, epoch: term, commit, applied, members: voters, .. } = status;
        Self { id, leader, term, commit, applied, voters, joining, learners }
    }

    /// Voters and others, ascending.
    pub(super) fn everybody(&self) -> Vec<u32> {
        let mut all = [&self.voters[..], &self.joining, &self.learners].concat();
        all.sort_unstable();
        all.dedup();
        all
    }

    fn elsewhere(id: GroupId, summary: Summary) -> Self {
        let Summary { leader, epoch: term, commit, applied, voters, learners, .. } = summary;
        Self { id, leader, term, commit, applied, voters, joining: Vec::new(), learners }
    }
}

/// The replicas as one client may see them. It reads their state, and sends them no requests.
#[derive(Clone, Copy)]
pub(super) struct Replicas<'a> {
    handle: &'a Handle,
    is_tenant: bool,
}

impl<'a> Replicas<'a> {
    pub(super) const fn new(handle: &'a Handle, is_tenant: bool) -> Self {
        Self { handle, is_tenant }
    }

    /// The condition of this node's replica of a group.
    pub(super) fn condition(self, group: GroupId) -> Option<Condition> {
        self.handle.internal().condition(group)
    }

    /// The condition of this node's member of a group. One that was removed is no member.
    pub(super) fn member(self, group: GroupId) -> Option<Condition> {
        self.condition(group).filter(|it| it.trouble != Some(Trouble::Removed))
    }

    /// How a group stands here, or else on the first peer that has it.
    pub(super) async fn standing(self, group: GroupId) -> Result<Standing, Status> {
        if let Some(status) = self.handle.group(group).await {
            return Ok(Standing::here(group, status));
        }
        if self.handle.internal().has_left() {
            return Err(self.trouble(group, Trouble::Removed));
        }
        let report = self.handle.internal().router().remote_member(group).await;
        let report = report.ok_or_else(|| self.redact(error::nowhere(group)))?;
        Ok(Standing::elsewhere(group, report.summary))
    }

    /// How the group stands on this node.
    pub(super) async fn status(self, group: GroupId) -> Result<GroupStatus, Status> {
        let status = self.handle.group(group).await;
        status.ok_or_else(|| error::of_group(group, &Response::Rejected(Rejection::NoSuchGroup)))
    }

    /// The error for a client of a member that has trouble.
    pub(super) fn trouble(self, group: GroupId, trouble: Trouble) -> Status {
        self.redact(error::of_trouble(group, trouble))
    }

    /// Refuses a client's request at once that would only wait here.
    pub(super) fn admit(self, asked: &Asked, group: GroupId) -> Result<(), Status> {
        let Some(condition) = self.member(group) else { return Ok(()) };
        if asked.require_leader {
            self.check_rejection(group)?;
        }
        match condition.trouble {
            Some(trouble) if trouble.is_lag() && !condition.forwards => {
                Err(self.trouble(group, trouble))
            }
            None if asked.require_leader && condition.leader.is_none() => Err(error::no_leader()),
            _ => Ok(()),
        }
    }

    /// A node that has missed its removal will never find a leader. It must not say "no leader",
    /// after which etcd's clients give up a watch instead of resuming it elsewhere.
    pub(super) fn check_rejection(self, group: GroupId) -> Result<(), Status> {
        if self.handle.internal().is_rejected(Some(group)) {
            Err(error::rejected_by_peers())
        } else {
            Ok(())
        }
    }

    /// Refuses a new stream that this member would end at its next look because it lags.
    pub(super) fn reject_if_lagging(self, group: GroupId) -> Result<(), Status> {
        let lag = self.member(group).and_then(|it| it.trouble).filter(|it| it.is_lag());
        lag.map_or(Ok(()), |lag| Err(self.trouble(group, lag)))
    }

    /// Refuses what only this member's own state can answer, if that is not up to date.
    pub(super) fn applies(self, group: GroupId) -> Result<(), Status> {
        let trouble = self.member(group).and_then(|condition| condition.trouble);
        trouble.map_or(Ok(()), |trouble| Err(self.trouble(group, trouble)))
    }

    /// An error about a group or a node, as this client may see it.
    pub(super) fn redact(self, status: Status) -> Status {
        if self.is_tenant { error::redact(status) } else { status }
    }
}
