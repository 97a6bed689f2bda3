//! Serves requests through another member while the local Raft replica is cut off from its leader.
//!
//! To the replica, this looks like an election. A write that went to another member then could be
//! forwarded to the dead leader, and its outcome would be unknown. So a member is used only after a
//! probe, a linearizable read, has shown that it reaches a leader with a quorum.

use super::{
    Retry, Router, Target,
    directory::{Host, Link, Path},
    is_about_the_replica, linearizable, neutral_query,
};
use roadstead_base::outcome::Outcome;
use roadstead_env::rt::time::Instant;
use roadstead_shard::{Operation, Trouble};
use roadstead_spec::{
    GroupId, NodeId,
    wire::body::{Consistency, RelayKind},
};
use std::time::Duration;

const PROBE_TIMEOUT: Duration = Duration::from_secs(1);
/// Time between two probes for one group, however many requests wait.
const PROBE_INTERVAL: Duration = Duration::from_millis(250);

impl Router {
    fn detour_host(&self, group: GroupId) -> Option<Host> {
        self.directory.lock().hosts.get(&group).copied().filter(|it| it.path == Path::Detour)
    }

    /// `None` if no other member has taken the request.
    pub(super) async fn detour(
        &self,
        target: &Target,
        operation: &Operation,
        retry: &Retry,
    ) -> Option<Outcome> {
        if target.is_about_itself(operation)
            || !self.is_cut_off(target.group)
            || retry.left().is_zero()
        {
            return None;
        }
        let Some(host) = self.detour_host(target.group) else {
            self.begin_probe(target.group);
            return None;
        };
        let kind = if target.as_node { RelayKind::Own } else { RelayKind::Proxy };
        let outcome = self.ask_host(host, kind, target.group, linearizable(operation), retry).await;
        (!is_about_the_replica(&outcome)).then_some(outcome)
    }

    /// In the background, so that a silent member delays no request after an ordinary election.
    fn begin_probe(&self, group: GroupId) {
        let (now, mut state) = (Instant::now(), self.directory.lock());
        if state.next_probe.get(&group).is_none_or(|due| *due <= now) {
            state.next_probe.insert(group, now + PROBE_INTERVAL);
            drop(state);
            roadstead_env::rt::spawn(
                self.charged(None, self.node.allowance.bytes_max).probe(group),
            );
        }
    }

    async fn probe(self, group: GroupId) {
        let Some(status) = self.node.group(group).await else { return };
        for peer in status.everybody().into_iter().map(NodeId) {
            if self.directory.lock().link(peer) != Link::Up {
                continue;
            }
            let query = neutral_query(Consistency::Linearizable);
            let (host, retry) = (Host { peer, path: Path::Detour }, Retry::within(PROBE_TIMEOUT));
            let outcome = self.ask_host(host, RelayKind::Own, group, query, &retry).await;
            if !self.is_cut_off(group) {
                return;
            }
            if outcome.is_done() {
                self.directory.lock().hosts.insert(group, host);
                return;
            }
        }
    }

    /// Whether the local replica lacks only a connection to a leader. This is never so for a PBFT
    /// replica, which must not believe a single other member.
    pub fn is_cut_off(&self, group: GroupId) -> bool {
        let Some(condition) = self.node.condition(group) else { return false };
        let state = self.directory.lock();
        let is_reached = |leader| {
            state.node == Some(leader) || matches!(state.link(leader), Link::Up | Link::Legacy)
        };
        condition.forwards
            && condition.trouble.is_none_or(Trouble::is_lag)
            && !condition.leader.is_some_and(is_reached)
    }

    /// Whether other members serve the group in place of the local replica.
    pub fn has_detour(&self, group: GroupId) -> bool {
        self.detour_host(group).is_some()
    }
}
