//! Queries whose answer depends on the member's clock, so that only a Raft leader's is exact.

use super::{
    Retry, Router,
    directory::{Host, Path},
};
use roadstead_base::outcome::Outcome;
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, NodeId, wire::body::RelayKind};
use std::time::Duration;

impl Router {
    /// Sends this node's own query to the group's leader, once. Returns `None` if this node leads
    /// or has no connection to a leader, and for PBFT, whose primary is not trusted.
    pub async fn query_remote_leader(
        &self,
        group: GroupId,
        query: Operation,
        timeout: Duration,
    ) -> Option<Outcome> {
        let retry = Retry::within(timeout);
        let peer = if let Some(condition) = self.node.condition(group) {
            condition.leader.filter(|_| condition.forwards)?
        } else {
            let report = roadstead_env::rt::time::timeout(timeout, self.remote_member(group));
            let summary = report.await.ok()??.summary;
            NodeId(summary.leader.filter(|_| !summary.is_pbft)?)
        };
        if !self.is_connected_to(peer) {
            return None;
        }
        let host = Host { peer, path: Path::Direct };
        Some(self.ask_host(host, RelayKind::Own, group, query, &retry).await)
    }
}
