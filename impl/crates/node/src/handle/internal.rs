//! [`Internal`]: what the server's own crates need from a node.

use super::Handle;
use crate::{
    Call, Remembered,
    backup::Backups,
    command::{Command, Observation, RelayCommand},
    readers::BUSY,
    router::{Router, Target},
    survey::Surveys,
};
use bytes::Bytes;
use roadstead_base::{flow::Account, memory::ClientQuotas, outcome::Outcome, response::Rejection};
use roadstead_cluster::{
    ClusterHandle,
    usage::{Allowance, Memory, Tenants},
};
use roadstead_shard::Operation;
use roadstead_spec::{
    GroupId,
    priority::Priorities,
    tenant::{Policy, TenantId, TenantName},
};
use std::{io, sync::Arc, time::Duration};
use tokio::sync::oneshot;

/// The calls of a [`Handle`] that the server's own crates need. The library does not export them.
#[derive(Clone, Copy, Debug)]
pub struct Internal<'a>(pub(crate) &'a Handle);

impl<'a> Internal<'a> {
    /// What clients may make the node hold.
    pub fn quotas(self) -> &'a ClientQuotas {
        &self.0.quotas
    }

    /// Takes requests to a replica.
    pub const fn router(self) -> &'a Router {
        &self.0.router
    }

    /// Asks nodes how they are.
    pub const fn surveys(self) -> Surveys<'a> {
        Surveys(self.0.node())
    }

    /// Changes and reads the catalog.
    pub fn cluster(self) -> ClusterHandle {
        ClusterHandle::new(Arc::new(self.0.router.clone()), Arc::clone(&self.0.cluster))
    }

    /// Saves groups, and writes the archive.
    pub fn backups(self) -> Backups {
        Backups {
            router: self.0.router.clone(),
            cluster: self.cluster(),
            shared: Arc::clone(&self.0.backups),
        }
    }

    /// What tenants use on this node.
    pub fn tenants(self) -> &'a Tenants {
        &self.0.tenants
    }

    /// A tenant's allowance. If it has none, `memory` opens its accounts.
    pub fn allowance_of(self, policy: &Policy, memory: impl FnOnce() -> Memory) -> Arc<Allowance> {
        self.0.tenants.allowance_of(policy, self.0.catalog(), memory)
    }

    /// See [`Router::send`].
    pub fn send(self, target: Target, operation: Operation) -> impl Future<Output = Outcome> {
        self.router().send(target, operation)
    }

    /// A handle whose answers are charged to an account until their caller has them.
    #[must_use]
    pub fn charging(self, account: Option<&Account>) -> Handle {
        let mut handle = self.0.clone();
        handle.router.node.allowance.account = account.cloned();
        handle
    }

    /// A call has been accepted.
    pub fn begin_call(self) -> Call {
        self.0.calls.begin()
    }

    /// Whether a request can be relayed to some peer.
    pub async fn can_relay(self) -> bool {
        let command = |reply| Command::Relay(RelayCommand::CanRelay(reply));
        self.0.node().ask(command).await.unwrap_or_default()
    }

    /// Names the group that serves etcd's clients. To be called before the event loop runs: then the
    /// queue of commands has room, and no request is ahead of this one.
    pub fn set_default_group(self, group: GroupId) {
        self.0.node().conditions.set_default_group(group);
        let _ = self.0.node().commands.try_send(Command::Relay(RelayCommand::SetDefault(group)));
    }

    /// This node's priorities; `None` once it has ended.
    pub async fn priorities(self) -> Option<Priorities> {
        self.0.node().ask(|reply| Command::Priorities { reply }).await
    }

    /// What the data folder holds about nodes; `None` once the node has ended.
    pub async fn remembered(self) -> Option<Remembered> {
        self.0.node().ask(|reply| Command::Remembered { reply }).await
    }

    /// See [`roadstead_shard::Reporter::led_groups`].
    pub async fn led_groups(self, service: &'static str) -> Vec<(GroupId, [u64; 2])> {
        self.0.node().ask(|reply| Command::LedGroups { service, reply }).await.unwrap_or_default()
    }

    /// [`Handle::observe`] with only these groups.
    pub async fn observe_some(self, groups: Vec<GroupId>) -> Option<Observation> {
        self.0.node().ask(|reply| Command::Observe { groups: Some(groups), reply }).await
    }

    /// Approves, as this node's owner, the purge of a PBFT tenant from a Unix time in seconds.
    /// Returns `true` once that is durable, `false` if the node has no such replica, and `None` if
    /// the node has stopped.
    pub async fn approve_purge(
        self,
        name: TenantName,
        id: TenantId,
        not_before: u64,
    ) -> Option<bool> {
        self.0.node().ask(|reply| Command::ApprovePurge { name, id, not_before, reply }).await
    }

    /// The answer to a query about users. [`Rejection::GroupFailed`]: the state cannot be read.
    pub async fn stored_users(self, group: GroupId, query: Bytes) -> Result<Bytes, Rejection> {
        let command = |reply| Command::StoredUsers { group, query, reply };
        self.0.node().ask(command).await.unwrap_or(Err(BUSY))
    }

    /// Whether a transaction that is sent again to this generation of a group gets an error.
    pub fn refuses_duplicates(self, group: GroupId, generation: u64) -> bool {
        self.0.duplicates.refuses((group, generation))
    }

    /// Changes that, durably.
    pub async fn set_refuses_duplicates(
        self,
        group: GroupId,
        generation: u64,
        refuses: bool,
    ) -> io::Result<()> {
        Arc::clone(&self.0.duplicates).set_refuses((group, generation), refuses).await
    }

    /// Tells the node to end, without waiting for it.
    pub fn shutdown_soon(self, deadline: Duration) {
        let (reply, _) = oneshot::channel();
        let _ = self.0.node().commands.try_send(Command::Shutdown { deadline, reply });
    }
}
