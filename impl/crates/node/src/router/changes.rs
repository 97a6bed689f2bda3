//! Streams a key-value group's changes from a replica to a node that serves watches without one.
//!
//! The replica keeps the cursor, and sends changes as it applies them. Each message is the response
//! to a credit, of which the receiver keeps [`WINDOW`] outstanding. A slow receiver thus stops the
//! cursor, and nothing is queued. Any failure ends the stream, and the receiver opens another.

use super::{Router, directory::Link};
use crate::reply::InFlight;
use bytes::Bytes;
use roadstead_base::{
    outcome::Outcome,
    response::{Rejection, Response},
};
use roadstead_env::rt::time::{Instant, timeout, timeout_at};
use roadstead_kv::{ChangesRequest, ChangesResponse, KvError, NodeRequest};
use roadstead_shard::{Hop, Operation, PeerCall};
use roadstead_spec::{
    GroupId, Index, NodeId,
    wire::body::{Consistency, Purpose, RelayKind},
};
use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};
use tokio::sync::{mpsc, watch};

/// Messages in flight. Each is one page of changes.
pub(super) const WINDOW: usize = 4;
/// An idle stream sends an empty page this often, so that each end notices the loss of the other.
const HEARTBEAT: Duration = Duration::from_secs(1);
/// On an idle stream, a credit waits for the heartbeats of those before it.
const TIMEOUT: Duration = HEARTBEAT.saturating_mul(2 * WINDOW as u32);

/// The receiving end.
#[derive(Debug)]
pub struct ChangeStream {
    router: Router,
    peer: NodeId,
    group: GroupId,
    id: u64,
    /// The first revision, and whether to include previous values.
    arguments: Bytes,
    granted: u64,
    credits: VecDeque<InFlight>,
}

impl Router {
    /// Streams changes from the peer that served the group last; `None` unless it is connected.
    pub fn stream_changes(&self, group: GroupId, from: i64, prev_kv: bool) -> Option<ChangeStream> {
        let mut state = self.directory.lock();
        let peer = state.hosts.get(&group).filter(|it| state.link(it.peer) == Link::Up)?.peer;
        state.streams += 1;
        Some(ChangeStream {
            router: self.clone(),
            peer,
            group,
            id: state.streams,
            arguments: postcard::to_allocvec(&(from, prev_kv)).ok()?.into(),
            granted: 0,
            credits: VecDeque::new(),
        })
    }
}

impl ChangeStream {
    /// The next page, as the answer to a [`NodeRequest::Changes`]. Drop the stream after `None`, or
    /// after cancelling this call.
    pub async fn next(&mut self) -> Option<Outcome> {
        while self.credits.len() < WINDOW {
            let credit = Purpose::Changes { stream: self.id, sequence: self.granted };
            let hop = Hop::new(self.peer, RelayKind::Own).with(credit);
            let query = stale(self.arguments.clone());
            self.credits
                .push_back(self.router.node.relay(Some(hop), self.group, query, TIMEOUT).await);
            self.granted += 1;
        }
        Some(self.credits.pop_front()?.outcome().await).filter(Outcome::is_done)
    }
}

/// The sending ends: at most one per peer and local replica.
#[derive(Debug, Default)]
pub(super) struct Senders(BTreeMap<(NodeId, GroupId), Sender>);

#[derive(Debug)]
struct Sender {
    /// The stream's id, and the sequence number of its next credit.
    expected: (u64, u64),
    credits: mpsc::Sender<PeerCall>,
}

impl Senders {
    /// Passes a credit to its stream, or returns it if there is none.
    pub(super) fn credit(&mut self, router: &Router, call: PeerCall) -> Result<(), PeerCall> {
        let Purpose::Changes { stream, sequence } = call.purpose else { return Err(call) };
        let key = (call.peer, call.group);
        if sequence == 0 && router.node.condition(call.group).is_some() {
            let (credits, receiver) = mpsc::channel(WINDOW);
            self.0.retain(|_, sender| !sender.credits.is_closed());
            self.0.insert(key, Sender { expected: (stream, 0), credits });
            roadstead_env::rt::spawn(send(
                router.clone(),
                call.group,
                call.bytes.clone(),
                receiver,
            ));
        }
        // After a lost credit, pages would arrive in the wrong positions.
        let Some(sender) = self.0.get_mut(&key).filter(|it| it.expected == (stream, sequence))
        else {
            return Err(call);
        };
        sender.credits.try_send(call).map_err(|error| error.into_inner())?;
        sender.expected.1 += 1;
        Ok(())
    }
}

async fn send(
    router: Router,
    group: GroupId,
    arguments: Bytes,
    mut credits: mpsc::Receiver<PeerCall>,
) {
    let mut cursor = Cursor::open(&router, group, &arguments).await;
    while let Ok(Some(credit)) = timeout(TIMEOUT, credits.recv()).await {
        let page = match &mut cursor {
            Some(cursor) if !credits.is_closed() => cursor.next(&router).await,
            _ => None,
        };
        if page.is_none() {
            credits.close();
        }
        let response = page.unwrap_or(Response::Rejected(Rejection::NoSuchGroup));
        router.node.respond(credit, response).await;
    }
}

struct Cursor {
    group: GroupId,
    lineage: u64,
    /// Closed when the replica stops or is replaced.
    applied: watch::Receiver<Index>,
    from: i64,
    prev_kv: bool,
    /// The stamp of the users in the last page.
    users: Option<u64>,
    is_behind: bool,
}

impl Cursor {
    async fn open(router: &Router, group: GroupId, arguments: &[u8]) -> Option<Self> {
        let (from, prev_kv) = postcard::from_bytes(arguments).ok()?;
        let (applied, lineage) =
            (router.node.follow(group).await?, router.node.condition(group)?.lineage);
        Some(Self { group, lineage, applied, from, prev_kv, users: None, is_behind: true })
    }

    /// Waits for a change or the next heartbeat. `None` if another replica should take over.
    async fn next(&mut self, router: &Router) -> Option<Response> {
        let heartbeat = Instant::now() + HEARTBEAT;
        loop {
            if !self.is_behind {
                let _ = timeout_at(heartbeat, self.applied.changed()).await;
            }
            let before = (self.from, self.users);
            let page = self.read(router).await.filter(|_| self.is_current(router))?;
            if before != (self.from, self.users) || heartbeat <= Instant::now() {
                return Some(page);
            }
        }
    }

    async fn read(&mut self, router: &Router) -> Option<Response> {
        let from = self.from;
        let request = ChangesRequest::following(from, self.prev_kv);
        let query = stale(NodeRequest::Changes(request).encode());
        let response = router.node.request_as_node(None, self.group, query, TIMEOUT).await;
        let Response::Answered { answer, .. } = &response else { return None };
        let decoded: Result<(u64, ChangesResponse<&[u8]>), KvError> =
            roadstead_kv::decode(answer).ok()?;
        // A replica that is behind the receiver has older users than the receiver's events.
        let (users, page) = decoded.ok().filter(|(_, it)| it.revision >= from.saturating_sub(1))?;
        let through = if page.compact_revision > 0 { page.revision } else { page.through };
        (self.from, self.users, self.is_behind) =
            (through.saturating_add(1), Some(users), through < page.revision);
        Some(response)
    }

    fn is_current(&self, router: &Router) -> bool {
        let Some(condition) = router.node.condition(self.group) else { return false };
        self.applied.has_changed().is_ok()
            && condition.lineage == self.lineage
            && condition.trouble.is_none()
            && condition.leader.is_some()
            && !router.is_cut_off(self.group)
    }
}

const fn stale(bytes: Bytes) -> Operation {
    Operation::Query { bytes, consistency: Consistency::Stale }
}

#[cfg(test)]
mod tests;
