//! Follows one group to its intent, and executes the actions that no other controller does.

use super::{Job, approval, numbers};
use crate::{
    failure::Failure,
    group::transfer,
    members::{JOIN, REPORT, Seen, batch::Batch, is_transient, pause},
};
use futures_util::TryFutureExt;
use roadstead_base::api_types::{GroupState, MembersChange};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{Intent, Operation, Record, Replica, Request, Task, Wait},
};
use std::time::Duration;
use tokio::time::Instant;

pub(super) const RECORDED: &str = "the request is recorded in the catalog, and the cluster will \
    complete it when possible; check its progress with `roadstead group show GROUP`";

impl Job<'_> {
    /// Waits until the request is done or blocked in a group. Returns the group as it is then.
    pub(crate) async fn follow(&self, id: GroupId, batch: &Batch) -> Result<Seen, Failure> {
        let record = self.intent.groups().get(&id);
        let is_moving = record.is_some_and(|it| it.target.is_some() || it.genesis.is_some());
        let mut intent = Intent::from_iter(record.map(|it| Record::Group(id, it.clone())));
        let (mut since, mut has_changed, mut said) = (Instant::now(), false, String::new());
        loop {
            let (mut task, mut waited) = (None, since.elapsed());
            if let Some(catalog) = &self.catalog {
                // The controller moves too, and its election may outlast one request.
                let mut progress = catalog.progress(id).or_else(|_| catalog.progress(id)).await?;
                task = progress.tasks.remove(&id);
                let started = task.as_ref().and_then(|it| it.started_ms).unwrap_or(u64::MAX);
                waited = Duration::from_millis(progress.now_ms.saturating_sub(started));
            }
            let views = self.nodes.views(id.get()).await;
            if self.catalog.is_none() {
                task = self.step(id, &mut intent, &views);
            }
            let (task, mut seen) = match (task, Seen::newest(views.iter().cloned())) {
                (None, None) => return self.nodes.group(id.get()).await,
                (None, Some(seen)) => return Ok(seen),
                (Some(task), Some(seen)) if self.is_done(&task, &seen) => return Ok(seen),
                (Some(task), seen) => (task, seen),
            };
            let is_ours = self.catalog.is_none() || task.wait == Wait::Approval;
            match (task.actions.first().map(|it| &it.operation), seen.take_if(|_| is_ours)) {
                (Some(Operation::Lead(to)), Some(mut seen)) => {
                    match transfer(self.nodes, &seen, to.0).await {
                        // The members may still be catching up with a leader that is new.
                        Err(Failure::Failed(why))
                            if is_moving && is_transient(why.code) && waited < JOIN => {}
                        led => {
                            seen.status.leader = Some(led?.leader);
                            return Ok(seen);
                        }
                    }
                }
                (operation, Some(seen))
                    if !has_changed
                        && (matches!(operation, Some(Operation::Change { .. }))
                            || task.wait == Wait::Moving) =>
                {
                    self.change(id, &seen, operation, batch).await?;
                    (since, has_changed) = (Instant::now(), true);
                    continue;
                }
                _ => {
                    self.check(&task, &views, if has_changed { since.elapsed() } else { waited })?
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

    /// Steps this process's controller until it has nothing to record.
    fn step(&self, id: GroupId, intent: &mut Intent, views: &[Seen]) -> Option<Task> {
        let mut controller = self.controller.clone();
        for Seen { node, status } in views {
            controller.set_replica(id, NodeId(*node), Some(status.into()));
        }
        loop {
            let records = controller.step(0, intent).records;
            if records.is_empty() {
                return controller.tasks().get(&id).cloned();
            }
            controller.recording(intent, &records);
            intent.extend(records);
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
            Wait::Moving if self.catalog.is_some() && task.error.is_none() => return Ok(()),
            Wait::NoLeader if !has_quorum && !is_new => (Wait::NoQuorum, REPORT),
            // The catalog's controller cancels a hopeless transfer after `JOIN`.
            wait if wait.is_progress() => (wait, JOIN + 2 * REPORT),
            wait @ (Wait::NoLeader | Wait::Approval) => (wait, JOIN.max(self.nodes.timeout)),
            wait => (wait, REPORT),
        };
        let error = task.error.clone().unwrap_or_else(|| wait.to_string());
        let hint = if self.catalog.is_some() {
            RECORDED
        } else {
            "fix the cause, and run the command again"
        };
        if waited < limit { Ok(()) } else { Err(Failure::unavailable(error, hint)) }
    }

    /// Executes a membership change, or without one finishes the change in progress.
    async fn change(
        &self,
        id: GroupId,
        seen: &Seen,
        operation: Option<&Operation>,
        batch: &Batch,
    ) -> Result<Seen, Failure> {
        let (mut change, now) = (seen.configuration()?.unchanged(), &seen.status.members);
        if let Some(Operation::Change { on, goal }) = operation {
            let (voters, learners) = (numbers(&goal.voters), numbers(&goal.learners));
            change = MembersChange { on: on.0, voters, learners };
        }
        let is_trusted = self.catalog.is_none() && seen.is_raft();
        let is_expected = self.own_plan.as_ref().is_none_or(|plan| {
            plan.groups().get(&id).is_some_and(|it| numbers(&it.planned().voters) == change.voters)
        });
        let follows = is_expected && approval::follows(&self.request, id, now, &change.voters);
        if !is_trusted && !follows {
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
        self.nodes.change(seen, &change, &|line| batch.note(line)).await
    }
}
