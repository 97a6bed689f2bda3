//! Replies to the [messages](Message) that reach this node.

use super::{
    ClusterHandle, adopt,
    controller::Event,
    message::{Call, Controller, Message, Reply, send_directly, unavailable},
};
use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use roadstead_api::{catalog::Head, types::ErrorBody};
use roadstead_env::rt::time::timeout;
use roadstead_spec::{NodeId, cluster::Action};
use std::time::Duration;
use tokio::sync::oneshot;

/// How long a poll waits for a change.
pub(super) const HOLD: Duration = Duration::from_secs(1);
const FORWARD_TIMEOUT_MAX: Duration = Duration::from_secs(60);

impl ClusterHandle {
    /// The reply to a peer's message. `None` if the message is malformed.
    pub fn respond(&self, message: &[u8]) -> Option<impl Future<Output = Bytes> + use<>> {
        let (handle, message) = (self.clone(), serde_json::from_slice(message).ok()?);
        Some(async move {
            serde_json::to_vec(&reply(&handle, message).await).unwrap_or_default().into()
        })
    }
}

/// Boxed, since a rebuild sends messages to this node too.
pub(super) fn reply(handle: &ClusterHandle, message: Message) -> BoxFuture<'_, Reply> {
    Box::pin(async move {
        let reply = match message {
            Message::Poll { from, since } => {
                if let Some(from) = from {
                    let handle = handle.clone();
                    roadstead_env::rt::spawn(async move { follow(&handle, from).await });
                }
                let _ = timeout(HOLD, handle.catalog().journal.changed(since)).await;
                Ok(handle.node.inventory(since).await.map_or(Reply::Silence, Reply::Inventory))
            }
            Message::Act { from, actions, forget } => act(handle, from, actions, forget).await,
            Message::Found { group, founders } => {
                let founded = handle.node.found_catalog(group, &founders, None);
                founded.await.map_or(Ok(Reply::Silence), |it| {
                    it.map(|_| Reply::Acted(Vec::new())).map_err(unavailable)
                })
            }
            Message::Rebuild { caller } => {
                adopt::found(handle, caller, true).await.map(Reply::Applied)
            }
            Message::Call(it) => Ok(call(handle, it).await.unwrap_or(Reply::NoController)),
            Message::Forward { to, message, timeout } => {
                let is_first_hop = !matches!(*message, Message::Forward { .. });
                if !is_first_hop || !handle.node.is_connected_to(to) {
                    return Reply::NotConnected;
                }
                Ok(send_directly(handle, to, *message, timeout.min(FORWARD_TIMEOUT_MAX)).await)
            }
        };
        reply.unwrap_or_else(Reply::Failed)
    })
}

/// Brings the copy up to the controller's version.
async fn follow(handle: &ClusterHandle, from: Controller) -> Result<(), ErrorBody> {
    let (catalog, known) = (handle.catalog(), handle.catalog().copy.head());
    let check_lineage = || {
        let is_current = from.head.lineage >= catalog.copy.head().lineage;
        is_current.then_some(()).ok_or_else(|| {
            unavailable(
                "the request came from an outdated cluster controller, whose catalog has been \
                 replaced",
            )
        })
    };
    check_lineage()?;
    *handle.shared.leader.lock() = Some(from.node);
    if from.head > known {
        catch_up(handle, from.head).await?;
    }
    check_lineage()
}

/// Brings the copy up to `wanted`, or as far as the catalog goes.
pub(super) async fn catch_up(handle: &ClusterHandle, wanted: Head) -> Result<(), ErrorBody> {
    let returned = handle.sync_copy(wanted).await?;
    handle.node.add_peers(returned).await;
    Ok(())
}

async fn act(
    handle: &ClusterHandle,
    from: Controller,
    actions: Vec<Action>,
    forget: Vec<NodeId>,
) -> Result<Reply, ErrorBody> {
    follow(handle, from).await?;
    for node in forget {
        handle.node.forget_peer(node).await;
    }
    let failures = join_all(actions.into_iter().map(|action| async move {
        let why = handle.node.act(&action).await?.to_string();
        Some((action, why))
    }));
    Ok(Reply::Acted(failures.await.into_iter().flatten().collect()))
}

async fn call(handle: &ClusterHandle, call: Call) -> Option<Reply> {
    let controller = handle.shared.controller.lock().clone()?;
    let (sender, reply) = oneshot::channel();
    controller.send(Event::Call(call, sender)).await.ok()?;
    Some(reply.await.unwrap_or(Reply::Silence))
}
