//! Replies to the [messages](Message) that reach this node.

use super::{
    ClusterHandle, adopt,
    controller::Event,
    message::{Call, Controller, Message, Reply, send_directly, unavailable},
};
use crate::{
    GroupError, GroupOptions,
    command::{ClusterCommand, Command},
};
use futures_util::future::{BoxFuture, join_all};
use roadstead_base::{api_types::ErrorBody, catalog::Head};
use roadstead_rt::time::timeout;
use roadstead_shard::ReplyTo;
use roadstead_spec::{
    NodeId,
    cluster::{Action, CATALOG},
};
use roadstead_store::RegistryError;
use std::time::Duration;
use tokio::sync::oneshot;

/// How long a poll waits for a change.
pub(super) const HOLD: Duration = Duration::from_secs(1);
const FORWARD_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// Begins to serve a peer's message. False if it is malformed.
pub(crate) fn serve(handle: &ClusterHandle, to: ReplyTo, message: &[u8]) -> bool {
    let (handle, Ok(message)) = (handle.clone(), serde_json::from_slice(message)) else {
        return false;
    };
    roadstead_rt::spawn(async move {
        let reply = serde_json::to_vec(&reply(&handle, message).await).unwrap_or_default();
        handle.node().respond_to_call(to, reply.into()).await;
    });
    true
}

/// Boxed, since a rebuild sends messages to this node too.
pub(super) fn reply(handle: &ClusterHandle, message: Message) -> BoxFuture<'_, Reply> {
    Box::pin(async move {
        let reply = match message {
            Message::Poll { from, since } => {
                if let Some(from) = from {
                    let handle = handle.clone();
                    roadstead_rt::spawn(async move { follow(&handle, from).await });
                }
                let _ = timeout(HOLD, handle.catalog().journal.changed(since)).await;
                let inventory =
                    handle.node().ask(|it| Command::Cluster(ClusterCommand::Inventory(since, it)));
                Ok(inventory.await.map_or(Reply::Silence, Reply::Inventory))
            }
            Message::Act { from, actions, forget } => act(handle, from, actions, forget).await,
            Message::Found { group, founders } => {
                let options = GroupOptions::raft(group, CATALOG, &founders);
                let founded =
                    handle.node().ask(|it| Command::Cluster(ClusterCommand::Found(options, it)));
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
                if !is_first_hop || !handle.router.is_connected_to(to) {
                    return Reply::NotConnected;
                }
                Ok(send_directly(handle, to, *message, timeout.min(FORWARD_TIMEOUT_MAX)).await)
            }
        };
        reply.unwrap_or_else(Reply::Failed)
    })
}

async fn tell(handle: &ClusterHandle, command: ClusterCommand) {
    let _ = handle.node().commands.send(Command::Cluster(command)).await;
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
    tell(handle, ClusterCommand::AddPeers { returned }).await;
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
        tell(handle, ClusterCommand::Forget(node)).await;
    }
    let failures = join_all(actions.into_iter().map(|action| async move {
        let done =
            handle.node().ask(|it| Command::Cluster(ClusterCommand::Act(action.clone(), it))).await;
        let why = explain(&action, &done?.err()?);
        Some((action, why))
    }));
    Ok(Reply::Acted(failures.await.into_iter().flatten().collect()))
}

/// Why an action has failed, for the operator.
fn explain(Action { node, group, .. }: &Action, error: &GroupError) -> String {
    match error {
        // Only a node that reports no replica is asked to create one.
        GroupError::Registry { reason: RegistryError::Exists(_), .. } => format!(
            "node {node} has left group {group} but still stores its old replica; `roadstead group \
             remove {group} --only-on {node} --yes` deletes the replica"
        ),
        _ => error.to_string(),
    }
}

async fn call(handle: &ClusterHandle, call: Call) -> Option<Reply> {
    let controller = handle.shared.controller.lock().clone()?;
    let (sender, reply) = oneshot::channel();
    controller.send(Event::Call(call, sender)).await.ok()?;
    Some(reply.await.unwrap_or(Reply::Silence))
}
