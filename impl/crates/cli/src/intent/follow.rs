//! Follows one group to its intent, and collects the approvals that a PBFT group needs on the way.

use super::{Job, approval, numbers};
use crate::{
    failure::Failure,
    members::{JOIN, REPORT, Seen, batch::Batch, pause},
};
use futures_util::TryFutureExt;
use roadstead_api::types::{GroupState, MembersChange};
use roadstead_spec::{
    GroupId,
    cluster::{Operation, Replica, Request, Task, Wait},
};
use std::time::Duration;
use tokio::time::Instant;

const RECORDED: &str = "the request is recorded in the catalog, and the cluster will \
    complete it when possible; check its progress with `roadstead group show GROUP`";

impl Job<'_> {
    /// Waits until the request is done or blocked in a group. Returns the group as it is then.
    pub(crate) async fn follow(&self, id: GroupId, batch: &Batch) -> Result<Seen, Failure> {
        let (mut since, mut has_approved, mut said) = (Instant::now(), false, String::new());
        loop {
            // The controller moves too, and its election may outlast one request.
            let progress = || self.catalog.progress(id);
            let mut progress = progress().or_else(|_| progress()).await?;
            let Some(task) = progress.tasks.remove(&id) else {
                return self.nodes.group(id.get()).await;
            };
            let started = task.started_ms.unwrap_or(u64::MAX);
            let waited = Duration::from_millis(progress.now_ms.saturating_sub(started));
            let views = self.nodes.views(id.get()).await;
            let seen = Seen::newest(views.iter().cloned());
            match (&seen, task.actions.first().map(|it| &it.operation)) {
                (Some(seen), _) if self.is_done(&task, seen) => return Ok(seen.clone()),
                (Some(seen), Some(Operation::Change { on, goal }))
                    if task.wait == Wait::Approval && !has_approved =>
                {
                    let (voters, learners) = (numbers(&goal.voters), numbers(&goal.learners));
                    self.approve(id, seen, &MembersChange { on: on.0, voters, learners }, batch)
                        .await?;
                    (since, has_approved) = (Instant::now(), true);
                    continue;
                }
                _ => {
                    self.check(&task, &views, if has_approved { since.elapsed() } else { waited })?
                }
            }
            if let Some(line) = seen.map(|it| it.progress()).filter(|it| *it != said)
                && task.wait == Wait::Moving
                && waited >= REPORT
            {
                batch.note(&line);
                said = line;
            }
            pause(since).await;
        }
    }

    /// Whether what blocks a group has nothing to do with the request.
    fn is_done(&self, task: &Task, seen: &Seen) -> bool {
        let is_blocked = !task.wait.is_progress() && task.actions.is_empty();
        match self.request {
            _ if !is_blocked || task.wait == Wait::NoLeader => false,
            Request::AddGroups(_) => true,
            Request::RemoveNode { node, .. } => !seen.status.everybody().contains(&node.0),
            Request::SetGroups { replicas, .. } => replicas == Some(seen.status.members.len()),
            _ => matches!(task.wait, Wait::NoNode | Wait::TooManyDown | Wait::Approval),
        }
    }

    /// Fails if waiting is of no use.
    fn check(&self, task: &Task, views: &[Seen], waited: Duration) -> Result<(), Failure> {
        let running = views.iter().filter(|it| it.status.state == GroupState::Running).count();
        let quorum = |it: &Seen| Replica::from(&it.status).quorum(it.status.members.len());
        let has_quorum = views.iter().any(|it| running >= quorum(it));
        let is_new = matches!(self.request, Request::AddGroups(_));
        let (wait, limit) = match task.wait {
            Wait::Moving if task.error.is_none() => return Ok(()),
            Wait::NoLeader if !has_quorum && !is_new => (Wait::NoQuorum, REPORT),
            // The catalog's controller cancels a hopeless transfer after `JOIN`.
            wait if wait.is_progress() => (wait, JOIN + 2 * REPORT),
            wait @ (Wait::NoLeader | Wait::Approval) => (wait, JOIN.max(self.nodes.timeout)),
            wait => (wait, REPORT),
        };
        let error = task.error.clone().unwrap_or_else(|| wait.to_string());
        if waited < limit { Ok(()) } else { Err(Failure::unavailable(error, RECORDED)) }
    }

    /// Has the members approve the controller's change, if it follows from the request.
    async fn approve(
        &self,
        id: GroupId,
        seen: &Seen,
        change: &MembersChange,
        batch: &Batch,
    ) -> Result<Seen, Failure> {
        let now = &seen.status.members;
        let is_expected = self.own_plan.as_ref().is_none_or(|plan| {
            plan.groups().get(&id).is_some_and(|it| numbers(&it.planned().voters) == change.voters)
        });
        if !is_expected || !approval::follows(&self.request, id, now, &change.voters) {
            return Err(Failure::refused(format!(
                "refusing to approve the proposed membership change to voters {}, because it does \
                 not match what this command requested; change the members directly with \
                 `roadstead group members {id} add NODE` or `remove NODE`",
                crate::output::list(&change.voters)
            )));
        }
        // A move to a node that has died since would wait for it.
        let joins = |node| change.voters.contains(node) && !now.contains(node);
        for (_, address) in self.nodes.addresses.iter().filter(|it| joins(it.0)) {
            self.nodes.admin.get::<serde::de::IgnoredAny>(address, "/v1/status").await?;
        }
        self.nodes.change(seen, change, &|line| batch.note(line)).await
    }
}
