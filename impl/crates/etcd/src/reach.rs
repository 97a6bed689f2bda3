//! Sends requests to a routed group, over a peer link if this node does not host it. Users and
//! leases need this, since they involve all routed groups.

use super::{
    asked::Asked,
    error,
    shared::{Answered, Shared, encode, goes_to_leader, query},
};
use roadstead_base::response::{Rejection, Response};
use roadstead_kv::{NodeRequest, Request};
use roadstead_rt::time::{Instant, sleep};
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, NodeId};
use serde::de::DeserializeOwned;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tonic::Status;

/// How long a request waits for a group that it can do without.
pub(super) const SHORT_WAIT: Duration = Duration::from_millis(500);
/// How long a node takes after its start to reach the peers that run.
const DIALLING: Duration = Duration::from_secs(2);
/// Between two attempts.
pub(super) const PAUSE: Duration = Duration::from_millis(20);

/// What a node knows of the routed groups.
#[derive(Debug)]
pub(super) struct Reach {
    started: Instant,
    /// The peer that is asked first, for groups that are not here.
    peers: Mutex<BTreeMap<GroupId, NodeId>>,
    /// Those here that serve nobody yet.
    closed: Mutex<BTreeSet<GroupId>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Default for Reach {
    fn default() -> Self {
        Self { started: Instant::now(), peers: Mutex::default(), closed: Mutex::default() }
    }
}

impl Reach {
    /// Whether a group that is not found may be on a peer that was not dialled yet.
    pub(super) fn is_dialling(&self) -> bool {
        self.started.elapsed() < DIALLING
    }

    pub(super) fn is_closed(&self, group: GroupId) -> bool {
        lock(&self.closed).contains(&group)
    }

    pub(super) fn set_closed(&self, group: GroupId, is_closed: bool) {
        let mut closed = lock(&self.closed);
        if is_closed {
            closed.insert(group)
        } else {
            closed.remove(&group)
        };
    }
}

impl Shared {
    /// Replicates a request in a group, wherever it is.
    pub(super) async fn write_anywhere(
        &self,
        asked: &Asked,
        group: GroupId,
        request: &Request,
    ) -> Result<Answered, Status> {
        self.ask_anywhere(asked, group, Operation::Write(encode(asked, request))).await
    }

    /// Asks a group, wherever it is.
    pub(super) async fn query_anywhere(
        &self,
        asked: &Asked,
        group: GroupId,
        request: &Request,
        serializable: bool,
    ) -> Result<Answered, Status> {
        self.ask_anywhere(asked, group, query(encode(asked, request), serializable)).await
    }

    /// A command that only nodes may give, to a group anywhere.
    pub(super) async fn node_write<T: DeserializeOwned>(
        &self,
        asked: &Asked,
        group: GroupId,
        request: &NodeRequest,
    ) -> Result<T, Status> {
        let write = Operation::Write(request.encode());
        self.ask_anywhere(&asked.by_node(), group, write).await?.decode()
    }

    /// The same for a query.
    pub(super) async fn node_query<T: DeserializeOwned>(
        &self,
        asked: &Asked,
        group: GroupId,
        request: &NodeRequest,
        serializable: bool,
    ) -> Result<T, Status> {
        let query = query(request.encode(), serializable);
        self.ask_anywhere(&asked.by_node(), group, query).await?.decode()
    }

    async fn ask_anywhere(
        &self,
        asked: &Asked,
        group: GroupId,
        operation: Operation,
    ) -> Result<Answered, Status> {
        // Clients may name any group. Only routed ones are asked past their gates.
        if !self.keyspace.groups().any(|routed| routed == group) {
            return self.ask(asked, group, operation).await;
        }
        let not_by_proxy = &Asked { anywhere: false, ..asked.clone() };
        let here = self.ask(not_by_proxy, group, operation.clone()).await;
        if !here.as_ref().is_err_and(error::is_absent) {
            return here;
        }
        match self.ask_members(asked, group, operation, true).await {
            Response::Rejected(Rejection::NoSuchGroup) => Err(error::nowhere(group)),
            response => self.answered(asked, group, response),
        }
    }

    /// Asks this node's member past its gate, or those of its peers. Waits for a leader while there
    /// is none, unless `asked` does not want to.
    pub(super) async fn ask_members(
        &self,
        asked: &Asked,
        group: GroupId,
        operation: Operation,
        of_peers: bool,
    ) -> Response {
        let deadline = Instant::now() + asked.timeout;
        loop {
            let response = if of_peers {
                self.ask_peers(group, &operation, deadline).await
            } else {
                self.handle.request_as_node(None, group, operation.clone(), left(deadline)).await
            };
            let has_no_leader = matches!(response, Response::Rejected(Rejection::NotLeader { .. }));
            let waits = has_no_leader && !asked.require_leader;
            if !(waits || (!of_peers && goes_to_leader(&operation, &response)))
                || left(deadline) <= PAUSE
            {
                return response;
            }
            sleep(PAUSE).await;
        }
    }

    /// All peers, from the one on that has answered last for a group.
    pub(super) async fn peers_to_ask(&self, group: GroupId) -> Vec<NodeId> {
        let mut peers = Vec::from_iter(self.handle.peers_met().await.into_keys());
        let first = lock(&self.reach.peers).get(&group).copied();
        let skipped = peers.partition_point(|peer| Some(*peer) < first);
        peers.rotate_left(skipped);
        peers
    }

    /// Asks one peer after the other, as long as they refuse: then nothing has happened.
    async fn ask_peers(
        &self,
        group: GroupId,
        operation: &Operation,
        deadline: Instant,
    ) -> Response {
        let mut refusal = Rejection::NoSuchGroup;
        for peer in self.peers_to_ask(group).await {
            // If this one keeps the request until the deadline, the next request begins behind it.
            lock(&self.reach.peers).insert(group, NodeId(peer.0.wrapping_add(1)));
            let timeout = left(deadline);
            match self.handle.request_as_node(Some(peer), group, operation.clone(), timeout).await {
                Response::Rejected(Rejection::NoSuchGroup) => {}
                Response::Rejected(why) if left(deadline) > Duration::ZERO => refusal = why,
                response @ (Response::Rejected(_) | Response::Unknown { .. }) => return response,
                response => {
                    lock(&self.reach.peers).insert(group, peer);
                    return response;
                }
            }
        }
        Response::Rejected(refusal)
    }

    /// Whether this node has a member of a group. To look for news, a stale read of that one will
    /// do, and unlike a linearizable one it adds no entry to the log of a PBFT group. A peer's
    /// member may be cut off from its group while others are not.
    pub(super) async fn is_here(&self, group: GroupId) -> bool {
        self.handle.group(group).await.is_some()
    }

    /// Whether a peer is known to run an earlier release.
    pub(super) async fn has_old_peers(&self) -> bool {
        self.handle.peers_met().await.into_values().any(|is_new| !is_new)
    }

    /// Whether a group, wherever it is, may get its first [`NodeRequest`] command: each member has
    /// said that it knows these, and no peer that it does not. Silence is not enough, since a
    /// member that is down will apply the log, too.
    pub(super) async fn is_upgraded(&self, group: GroupId) -> bool {
        let met = self.handle.peers_met().await;
        let is_met = |id: u32| u64::from(id) == self.member_id || met.contains_key(&NodeId(id));
        met.values().all(|is_new| *is_new)
            && self.standing(group).await.is_ok_and(|it| it.everybody().into_iter().all(is_met))
    }
}

/// The time until a deadline.
pub(super) fn left(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now())
}
