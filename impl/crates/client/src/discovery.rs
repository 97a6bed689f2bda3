//! Learns the addresses of all nodes from one that cannot serve a group, so that one endpoint is enough.

use super::{
    link::{Link, Purpose, Reply},
    nodes::Nodes,
};
use roadstead_env::rt::time::{Instant, timeout};
use roadstead_spec::{
    GroupId, NodeId,
    wire::body::{ClientRequest, ClientResponse, Consistency, Operation},
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::sync::Mutex;

/// So long the addresses count as new, and so long a node may take to give them.
const INTERVAL: Duration = Duration::from_secs(1);

/// When a client last got the addresses. Locked while it asks, so that many requests ask once.
#[derive(Debug, Default)]
pub(super) struct Discovery {
    last: Mutex<Option<Instant>>,
    /// Whether to ask the next node that serves a request, too.
    is_requested: AtomicBool,
}

impl Nodes {
    pub(super) fn request_discovery(&self) {
        if let Some(discovery) = &self.discovery {
            discovery.is_requested.store(true, Ordering::Relaxed);
        }
    }

    pub(super) fn is_discovery_requested(&self) -> bool {
        self.discovery.as_ref().is_some_and(|it| it.is_requested.load(Ordering::Relaxed))
    }

    pub(super) async fn discover(&self, link: &Arc<Link>) {
        let Some(discovery) = &self.discovery else { return };
        discovery.is_requested.store(false, Ordering::Relaxed);
        let mut last = discovery.last.lock().await;
        if last.is_some_and(|at| at.elapsed() < INTERVAL) {
            return;
        }
        let Ok(Some(nodes)) = timeout(INTERVAL, addresses(link)).await else { return };
        *last = Some(Instant::now());
        for (node, address) in nodes {
            self.position_of(NodeId(node), &address);
        }
    }
}

/// `None` if the node does not tell, as one that uses NuRaft's header.
async fn addresses(link: &Arc<Link>) -> Option<Vec<(u32, String)>> {
    let operation = Operation::Query { bytes: &[], consistency: Consistency::Stale };
    let request = ClientRequest { timeout_ms: INTERVAL.as_millis() as u32, operation };
    let mut asked = link.begin(GroupId::DEFAULT, &request, Purpose::Discover).ok()?;
    let Reply::Answer(header, body) = asked.reply().await else { return None };
    match ClientResponse::decode(&header, &body).ok()? {
        ClientResponse::QueryResult { bytes, .. } => postcard::from_bytes(bytes).ok(),
        _ => None,
    }
}
