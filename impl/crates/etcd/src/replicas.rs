//! What this node knows about the replicas of a group, here or on its peers.

use super::{error, shared::Shared};
use roadstead_base::api_types::GroupStatus;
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

impl Shared {
    /// The condition of this node's member of a group. One that was removed is no member.
    pub(super) fn member(&self, group: GroupId) -> Option<Condition> {
        self.handle.internal().condition(group).filter(|it| it.trouble != Some(Trouble::Removed))
    }

    /// How a group stands here, or else on the first peer that has it.
    pub(super) async fn standing(&self, group: GroupId) -> Result<Standing, Status> {
        if let Some(status) = self.handle.group(group).await {
            return Ok(Standing::here(group, status));
        }
        if self.handle.internal().has_left() {
            return Err(self.trouble(group, Trouble::Removed));
        }
        let report = self.handle.internal().remote_member(group).await;
        let report = report.ok_or_else(|| self.redact(error::nowhere(group)))?;
        Ok(Standing::elsewhere(group, report.summary))
    }
}
