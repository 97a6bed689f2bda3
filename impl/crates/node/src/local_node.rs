//! [`LocalNode`]: how the node's own tasks reach its event loop, from any thread. Commands go over a
//! bounded channel, and responses come back.

mod batches;
mod relay;

use crate::{
    allowance::Allowance,
    command::Command,
    conditions::Published,
    options::{GroupError, GroupOptions},
    reply,
};
use roadstead_api::types::{GroupStatus, NodeStatus};
use roadstead_applier::Export;
use roadstead_base::{
    flow::Account, outcome::Outcome, response::Rejection, state_machine::StateMachine,
};
use roadstead_cluster::catalog::LocalCatalog;
use roadstead_shard::{Condition, Operation};
use roadstead_spec::{GroupId, Incarnation, Index};
use std::{sync::Arc, time::Duration};
use tokio::sync::{mpsc, oneshot, watch};

/// The channel to the event loop, and what the loop publishes.
#[derive(Clone, Debug)]
pub(crate) struct LocalNode {
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) conditions: Published,
    pub(crate) catalog: Arc<LocalCatalog>,
    pub(crate) allowance: Allowance,
}

impl LocalNode {
    pub(crate) fn new(commands: mpsc::Sender<Command>, catalog: Arc<LocalCatalog>) -> Self {
        Self {
            commands,
            conditions: Published::default(),
            catalog,
            allowance: Allowance::default(),
        }
    }

    pub(crate) async fn ask<T>(
        &self,
        command: impl FnOnce(oneshot::Sender<T>) -> Command,
    ) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.commands.send(command(reply)).await.ok()?;
        answer.await.ok()
    }

    pub(crate) async fn submit(
        &self,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
    ) -> Outcome {
        let Allowance { bytes_max, account } = &self.allowance;
        self.submit_charged(group, operation, timeout, account.as_ref(), *bytes_max).await
    }

    pub(crate) async fn submit_charged(
        &self,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
        account: Option<&Account>,
        answer_bytes_max: Option<usize>,
    ) -> Outcome {
        let batching = self.batching();
        // Reserving first keeps the command, which is large, out of this future.
        let Ok(place) = batching.as_ref().unwrap_or(&self.commands).reserve().await else {
            return Rejection::ShuttingDown.into();
        };
        let answer_bytes_max =
            answer_bytes_max.filter(|_| matches!(operation, Operation::Query { .. }));
        let (reply, in_flight) = reply::channel(&operation, account);
        place.send(Command::Request { group, operation, timeout, answer_bytes_max, reply });
        in_flight.outcome().await
    }

    pub(crate) async fn add_group(
        &self,
        options: GroupOptions,
        machine: Option<Box<dyn StateMachine>>,
    ) -> Result<Incarnation, GroupError> {
        let answer = self.ask(|reply| Command::Add { options, machine, reply }).await;
        answer.unwrap_or(Err(GroupError::ShuttingDown))
    }

    pub(crate) async fn remove_group(&self, group: GroupId) -> Result<Incarnation, GroupError> {
        let answer = self.ask(|reply| Command::Remove { group, reply }).await;
        answer.unwrap_or(Err(GroupError::ShuttingDown))
    }

    pub(crate) async fn group(&self, group: GroupId) -> Option<GroupStatus> {
        self.ask(|reply| Command::Group { group, reply }).await.flatten()
    }

    pub(crate) async fn status(&self) -> Option<NodeStatus> {
        self.ask(|reply| Command::Status { reply }).await
    }

    pub(crate) async fn follow(&self, group: GroupId) -> Option<watch::Receiver<Index>> {
        self.ask(|reply| Command::Follow { group, reply }).await
    }

    /// Syncs a group's own database, and takes a snapshot of it. `None` for any other group.
    pub(crate) async fn export(&self, group: GroupId) -> Result<Option<Export>, GroupError> {
        self.ask(|reply| Command::Export { group, reply }).await.unwrap_or(Err(GroupError::Busy))
    }

    /// The condition of this node's member of a group, at least as new as any answer of it.
    pub(crate) fn condition(&self, group: GroupId) -> Option<Condition> {
        self.conditions.of(group)
    }

    /// Whether the node has no replica, because it was taken out of its groups or of the cluster.
    pub(crate) fn has_left(&self) -> bool {
        let (is_empty, had_member) = {
            let conditions = self.conditions.lock();
            (conditions.has_no_member(), !conditions.is_empty())
        };
        is_empty && if self.has_spares() { self.catalog.is_leaving() } else { had_member }
    }

    /// Whether a node belongs to the cluster without being a member of any group.
    pub(crate) fn has_spares(&self) -> bool {
        self.catalog.exists() && !self.catalog.follows_group()
    }
}
