//! Finds a replica of a group that this node does not host.

use super::{
    Retry, Router,
    directory::{Host, Link, Path},
    is_about_the_replica,
};
use crate::{MemberReport, rpc::NoReport, survey::Surveys};
use roadstead_base::{
    outcome::Outcome,
    response::{Rejection, Response},
};
use roadstead_env::rt::Wait;
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, wire::body::RelayKind};
use std::collections::VecDeque;

impl Router {
    /// Tries one peer after another while they reject the request. Also returns whether the outcome
    /// is provisional: a peer is still connecting, or the leader has just changed.
    pub(super) async fn search(
        &self,
        kind: RelayKind,
        group: GroupId,
        operation: &Operation,
        retry: &Retry,
    ) -> (Outcome, bool) {
        let (mut queue, links, is_connecting) = {
            let state = self.directory.lock();
            (VecDeque::from(state.candidates(group)), state.links.clone(), state.is_connecting())
        };
        let mut best = Outcome::from(Rejection::NoSuchGroup);
        while let Some(host) = queue.pop_front() {
            if retry.left().is_zero() {
                return (Rejection::DeadlineExceeded.into(), false);
            }
            let outcome = self.ask_host(host, kind, group, operation.clone(), retry).await;
            match outcome.rejection() {
                Some(&Rejection::NotLeader { leader: Some(leader) }) => {
                    if let Some(at) = queue.iter().position(|it| it.peer == leader) {
                        queue.swap(0, at);
                    } else if host.path == Path::Direct
                        && !matches!(links.get(&leader), Some(Link::Up))
                    {
                        queue.push_front(Host { path: Path::Forwarded, ..host });
                    }
                }
                // Any PBFT member with space can take the write.
                Some(&Rejection::NoSpace { node }) if node == host.peer => {}
                _ if is_about_the_replica(&outcome) => {}
                _ => {
                    if outcome.is_done() {
                        self.directory.lock().hosts.insert(group, host);
                    }
                    return (outcome, false);
                }
            }
            best = std::cmp::max_by_key(best, outcome, significance);
        }
        match best.rejection() {
            // Status shows such a peer as connected, so callers would conclude that it lacks the group.
            Some(Rejection::NoSuchGroup) if links.values().any(|it| *it == Link::OnlyOutgoing) => {
                (Rejection::DeadlineExceeded.into(), true)
            }
            Some(Rejection::NoSuchGroup) => (best, is_connecting),
            Some(Rejection::NotLeader { leader: Some(_) }) => (best, true),
            _ => (best, false),
        }
    }

    /// One request to one peer. A peer that fails is no longer the group's host.
    pub(super) async fn ask_host(
        &self,
        host: Host,
        kind: RelayKind,
        group: GroupId,
        operation: Operation,
        retry: &Retry,
    ) -> Outcome {
        let is_renewal = roadstead_kv::tenant::is_renewal(operation.payload());
        let hop = host.hop(kind).renewing(is_renewal);
        let wait = Wait::begin(|| self.directory.lock().avoid(group, host));
        let outcome =
            self.node.relay(Some(hop), group, operation, retry.left()).await.outcome().await;
        wait.end();
        let is_slow = matches!(
            outcome,
            Outcome::Plain(
                Response::Unknown { .. } | Response::Rejected(Rejection::DeadlineExceeded)
            )
        );
        if is_slow {
            self.directory.lock().avoid(group, host);
        } else if is_about_the_replica(&outcome) {
            self.directory.lock().forget(group, host);
        }
        outcome
    }

    /// The report of the first peer that has a replica of the group.
    pub async fn remote_member(&self, group: GroupId) -> Option<MemberReport> {
        let hosts = self.directory.lock().candidates(group);
        for host in hosts {
            let avoid = || self.directory.lock().avoid(group, host);
            let wait = Wait::begin(avoid);
            let report = Surveys(&self.node).member_report(Some(host.peer), group).await;
            wait.end();
            match report {
                Ok(Some(report)) => return Some(report),
                Err(NoReport::Unanswered) => avoid(),
                Ok(None) | Err(NoReport::NotAsked) => {}
            }
        }
        None
    }
}

/// Of several rejections, the caller gets the one that says most about the group as a whole.
fn significance(outcome: &Outcome) -> u8 {
    match outcome.rejection() {
        Some(Rejection::NoSuchGroup) => 0,
        Some(Rejection::NotLeader { leader: None }) => 2,
        Some(Rejection::NotLeader { leader: Some(_) }) => 3,
        Some(Rejection::Busy(_)) => 4,
        Some(Rejection::NoSpace { .. }) => 5,
        _ => 1,
    }
}
