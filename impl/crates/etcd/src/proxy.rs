//! Passes a client's request on to a peer if this node has no member of its group. The request
//! names the client, and the member admits it as one of its own clients'.

use super::{
    asked::Asked,
    error,
    reach::{PAUSE, left},
    shared::Shared,
};
use roadstead_base::{
    api_types::GroupStatus,
    response::{Rejection, Response},
};
use roadstead_node::Handle;
use roadstead_rt::time::{Instant, sleep};
use roadstead_shard::{Condition, Operation, Summary, Trouble};
use roadstead_spec::{
    GroupId, NodeId,
    wire::body::{Consistency, RelayKind},
};
use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, PoisonError},
};
use tonic::Status;

/// The peer that has answered last, for each group elsewhere that exists.
#[derive(Debug, Default)]
pub(super) struct Hosts(Mutex<BTreeMap<GroupId, NodeId>>);

impl Hosts {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<GroupId, NodeId>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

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
        self.handle.condition(group).filter(|it| it.trouble != Some(Trouble::Removed))
    }

    /// A node that was taken out of all its groups is about to be stopped. It passes nothing on, so
    /// that its clients go to another one.
    pub(super) fn may_proxy(&self, asked: &Asked) -> bool {
        asked.anywhere && !self.handle.has_left()
    }

    /// How a group stands here, or else on the first peer that has it.
    pub(super) async fn standing(&self, group: GroupId) -> Result<Standing, Status> {
        if let Some(status) = self.handle.group(group).await {
            return Ok(Standing::here(group, status));
        }
        if self.handle.has_left() {
            return Err(error::of_trouble(group, Trouble::Removed));
        }
        for peer in self.peers_to_ask(group).await {
            if let Ok(Some(report)) = self.handle.member_report(Some(peer), group).await {
                return Ok(Standing::elsewhere(group, report.summary));
            }
        }
        Err(error::nowhere(group))
    }

    /// Asks one peer after the other as long as they refuse, since then nothing has happened. Waits
    /// for a leader while there is none, unless `asked` does not want to.
    ///
    /// Every read is linearizable. The next request may go to another member, and a stale read
    /// there could miss what the client has written or seen.
    pub(super) async fn proxy(&self, asked: &Asked, group: GroupId, what: Operation) -> Response {
        let what = match what {
            Operation::Query { bytes, .. } => {
                Operation::Query { bytes, consistency: Consistency::Linearizable }
            }
            write => write,
        };
        let (handle, deadline) = (self.handle_for(asked), Instant::now() + asked.timeout);
        loop {
            let response = self.proxy_once(&handle, group, &what, deadline).await;
            let waits = match &response {
                Response::Rejected(Rejection::NotLeader { leader }) => {
                    !asked.require_leader || leader.is_some()
                }
                Response::Rejected(Rejection::NoSuchGroup) => self.reach.is_dialling(),
                _ => false,
            };
            if !waits || left(deadline) <= PAUSE {
                return response;
            }
            sleep(PAUSE).await;
        }
    }

    async fn proxy_once(
        &self,
        handle: &Handle,
        group: GroupId,
        what: &Operation,
        deadline: Instant,
    ) -> Response {
        let (mut next, mut asked) = (self.hosts.lock().get(&group).copied(), Vec::new());
        let (mut peers, mut refusal) = (None, Rejection::NoSuchGroup);
        loop {
            if next.is_none() && peers.is_none() {
                peers = Some(self.handle.peers_met().await.into_keys());
            }
            let unasked = || peers.as_mut()?.find(|peer| !asked.contains(peer));
            let Some(peer) = next.take().or_else(unasked) else {
                return Response::Rejected(refusal);
            };
            asked.push(peer);
            let asking = self.ask_host(handle, peer, group, what.clone(), deadline);
            match asking.await {
                Response::Rejected(Rejection::NoSuchGroup) => {}
                Response::Rejected(why @ Rejection::NotLeader { leader }) => {
                    (next, refusal) = (leader.filter(|leader| !asked.contains(leader)), why);
                }
                // About the request itself, or its group as a whole.
                Response::Rejected(why) if !is_about_the_member(&why) => {
                    return Response::Rejected(why);
                }
                Response::Rejected(why) => refusal = why,
                response => return response,
            }
        }
    }

    async fn ask_host(
        &self,
        handle: &Handle,
        peer: NodeId,
        group: GroupId,
        what: Operation,
        deadline: Instant,
    ) -> Response {
        if u64::from(peer.0) == self.member_id {
            // The group has come here meanwhile, and this node leads it.
            return handle.request(group, what, left(deadline)).await;
        }
        let response = handle.ask_peer(peer, RelayKind::Proxy, group, what, left(deadline)).await;
        match response {
            Response::Committed { .. } | Response::Answered { .. } => {
                self.hosts.lock().insert(group, peer)
            }
            _ => self.hosts.lock().remove(&group),
        };
        response
    }
}

/// Whether another member may well serve what this one has refused.
fn is_about_the_member(rejection: &Rejection) -> bool {
    matches!(rejection, Rejection::ShuttingDown | Rejection::GroupFailed(_))
        || rejection.is_not_ready()
}
