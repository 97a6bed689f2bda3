//! The request router: takes a request to a replica that can serve it, and retries until the
//! caller's deadline.
//!
//! Each attempt begins at the local replica. If there is none, the router searches the peers. If the
//! replica is cut off from its leader, the router takes a detour through another member. A write is
//! sent again only after a rejection, which guarantees that it has had no effect.

mod changes;
mod detour;
mod directory;
mod early;
mod leader;
mod search;
mod server;
#[cfg(test)]
mod tests;

pub use changes::ChangeStream;

pub(crate) use server::Server;

use crate::{allowance::Allowance, local_node::LocalNode};
use directory::Directory;
use roadstead_base::{
    flow::Account,
    outcome::{Outcome, Reason},
    response::{Rejection, Response},
    restore::Message,
};
use roadstead_env::rt::retry::Retry;
use roadstead_shard::{Condition, Operation, Trouble};
use roadstead_spec::{
    GroupId,
    wire::body::{Consistency, RelayKind},
};
use std::{sync::Arc, time::Duration};

/// Which replicas may serve a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Scope {
    /// The local replica, which may forward to its leader.
    Replica,
    /// Also other members, while the local replica is cut off from its leader.
    Members,
    /// Also any peer, if there is no local replica.
    Proxy,
    /// The same, but a stale read stays stale. Peers also
    /// stand in for a new local replica that cannot serve yet.
    Relay,
}

/// Where a request goes, and how long it may take.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Target {
    /// The group.
    pub group: GroupId,
    /// For all attempts together.
    pub timeout: Duration,
    /// Which replicas may serve it.
    pub scope: Scope,
    /// Whether it is the node's own: a stale read is about the local
    /// replica itself.
    pub as_node: bool,
    /// Whether to retry while the group has no leader.
    pub waits_for_leader: bool,
}

impl Target {
    /// A client's request to a group of this node.
    pub const fn new(group: GroupId, timeout: Duration) -> Self {
        Self { group, timeout, scope: Scope::Members, as_node: false, waits_for_leader: true }
    }

    /// The same, failing at once while there is no leader.
    #[must_use]
    pub const fn without_waiting(self) -> Self {
        Self { waits_for_leader: false, ..self }
    }

    /// Whether the node asks for the state of its own replica, which no other one can tell.
    const fn is_about_itself(&self, operation: &Operation) -> bool {
        self.as_node
            && matches!(operation, Operation::Query { consistency: Consistency::Stale, .. })
    }

    /// Whether another attempt is safe, and may end differently.
    fn retries(&self, operation: &Operation, outcome: &Outcome) -> bool {
        match outcome {
            Outcome::Plain(Response::Rejected(Rejection::NotLeader { leader })) => {
                // A replica that begins to lag returns its reads, so that they go to the leader.
                self.waits_for_leader || (leader.is_some() && is_query(operation))
            }
            // The connection had no capacity for the response.
            Outcome::Plain(Response::Unknown { .. }) => is_query(operation),
            _ => false,
        }
    }
}

/// Takes requests to a replica; see the [module](self).
#[derive(Clone, Debug)]
pub struct Router {
    pub(crate) node: LocalNode,
    directory: Arc<Directory>,
}

impl Router {
    pub(crate) fn new(node: LocalNode) -> Self {
        Self { node, directory: Arc::default() }
    }

    /// The same router with another [`Allowance`].
    fn charged(&self, account: Option<&Account>, bytes_max: Option<usize>) -> Self {
        let mut router = self.clone();
        router.node.allowance = Allowance { bytes_max, account: account.cloned() };
        router
    }

    /// The rest of an attempt that the local replica has not served. `None`: begin the next one.
    async fn reroute(
        &self,
        target: &Target,
        operation: &Operation,
        local: Outcome,
        retry: &mut Retry,
    ) -> Option<Outcome> {
        let (group, is_absent) = (target.group, local.rejection() == Some(&Rejection::NoSuchGroup));
        let is_leaderless = matches!(local.rejection(), Some(Rejection::NotLeader { .. }));
        let (outcome, is_provisional) = match target.scope {
            Scope::Replica => (local, false),
            // A node that has left all groups is about to stop, so its clients should move on.
            Scope::Proxy
                if (is_absent && !self.node.has_left())
                    || local.reason() == Some(Reason::Opening) =>
            {
                self.search(RelayKind::Proxy, group, &linearizable(operation), retry).await
            }
            Scope::Relay if is_absent => self.search(RelayKind::Own, group, operation, retry).await,
            // The group must not drop out of this node's reach when the node becomes a member.
            Scope::Relay
                if !target.is_about_itself(operation) && self.is_starting(group, &local) =>
            {
                let (found, _) = self.search(RelayKind::Own, group, operation, retry).await;
                (if is_about_the_replica(&found) { local } else { found }, false)
            }
            _ if is_leaderless => {
                (self.detour(target, operation, retry).await.unwrap_or(local), false)
            }
            _ => (local, false),
        };
        let retries = is_provisional || target.retries(operation, &outcome);
        if retries && retry.pause().await { None } else { Some(outcome) }
    }

    /// Whether the local replica has rejected a request because it is loading, or because it is a
    /// Raft replica that does not have the group's data yet.
    fn is_starting(&self, group: GroupId, local: &Outcome) -> bool {
        let is_new = |it: Condition| it.forwards && it.trouble == Some(Trouble::Recovering);
        let is_unready = local.reason() == Some(Reason::CatchingUp)
            || local.rejection() == Some(&Rejection::NotLeader { leader: None });
        local.reason() == Some(Reason::Opening)
            || (is_unready && self.node.condition(group).is_some_and(is_new))
    }

    /// Routes a request; see the [module](self).
    pub async fn send(&self, target: Target, operation: Operation) -> Outcome {
        let (account, bytes_max) =
            (self.node.allowance.account.as_ref(), self.node.allowance.bytes_max);
        self.send_charged(target, operation, account, bytes_max).await
    }

    /// [`Self::send`], with the account that the answer is charged to, and the limit of its size.
    pub async fn send_charged(
        &self,
        target: Target,
        operation: Operation,
        account: Option<&Account>,
        bytes_max: Option<usize>,
    ) -> Outcome {
        let (mut retry, mut left) = (Retry::within(target.timeout), target.timeout);
        let charged = || self.charged(account, bytes_max);
        // A future is as large as its largest branch, so the rare ones are boxed.
        loop {
            let local = if target.as_node {
                let relay = async {
                    charged().node.relay(None, target.group, operation.clone(), left).await
                };
                Box::pin(relay).await.outcome().await
            } else {
                self.node
                    .submit_charged(target.group, operation.clone(), left, account, bytes_max)
                    .await
            };
            if local.is_done() {
                return local;
            }
            let reroute = async { charged().reroute(&target, &operation, local, &mut retry).await };
            match Box::pin(reroute).await {
                Some(outcome) => return outcome,
                None => left = retry.left(),
            }
        }
    }
}

const fn is_query(operation: &Operation) -> bool {
    matches!(operation, Operation::Query { .. })
}

/// A query that the applier answers itself, for any service, with its progress in a restore.
pub(crate) fn neutral_query(consistency: Consistency) -> Operation {
    Operation::Query { bytes: Message::Ask { id: [0; 32] }.encode(), consistency }
}

/// A stale read on another node could miss what the client has written or seen.
fn linearizable(operation: &Operation) -> Operation {
    match operation.clone() {
        Operation::Query { bytes, .. } => {
            Operation::Query { bytes, consistency: Consistency::Linearizable }
        }
        write => write,
    }
}

/// Whether a replica has rejected a request that another one may serve.
fn is_about_the_replica(outcome: &Outcome) -> bool {
    use Rejection::{GroupFailed, NoSuchGroup, NotLeader, ShuttingDown};
    match outcome.reason() {
        Some(reason) => !matches!(reason, Reason::Restoring | Reason::FollowsNuRaft),
        None => matches!(
            outcome.rejection(),
            Some(NoSuchGroup | NotLeader { .. } | ShuttingDown | GroupFailed(_))
        ),
    }
}
