//! What nodes say to each other about the catalog. Messages travel as
//! [calls](crate::Node::call_peer), in JSON, so that later releases can add fields.

use super::{ClusterHandle, agent};
use crate::catalog::{Cursor, Inventory};
use roadstead_api::{
    catalog::{Applied, Head, Progress},
    tenants::TenantResponse,
    types::{ErrorBody, ErrorCode},
};
use roadstead_base::response::{Rejection, Response};
use roadstead_env::rt::retry::Retry;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{Action, Intent, Refusal, Request, TenantRefusal, TenantRequest},
    tenant::{TenantId, TenantName},
};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Message {
    /// Asks for an [`Inventory`], which is held back briefly if nothing has changed.
    Poll { from: Option<Controller>, since: Cursor },
    /// The node first catches up with the sender's catalog.
    Act { from: Controller, actions: Vec<Action>, forget: Vec<NodeId> },
    /// Create a replica of a new catalog.
    Found { group: GroupId, founders: Vec<NodeId> },
    /// Create a new catalog from your copy.
    Rebuild { caller: String },
    /// For the controller.
    Call(Call),
    /// For a node that the sender has no connection with.
    Forward { to: NodeId, message: Box<Self>, timeout: Duration },
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Controller {
    pub(super) node: NodeId,
    pub(super) head: Head,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Call {
    /// Without a request it only extends the audit log.
    Change {
        caller: String,
        change: String,
        request: Option<Request>,
    },
    Tenant(Box<TenantCall>),
    Progress {
        first: GroupId,
        last: GroupId,
    },
}

/// A call is sent again if no reply comes, so a duplicate can arrive after later calls. `seen` and
/// `new_id` keep it from undoing those.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct TenantCall {
    pub(super) caller: String,
    pub(super) change: String,
    pub(super) request: TenantRequest,
    /// The call changes nothing unless the tenant is still at this version.
    pub(super) seen: Option<TenantVersion>,
    /// The id of the tenant, if the call creates one.
    pub(super) new_id: TenantId,
}

/// Differs whenever a request has changed a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TenantVersion {
    pub(super) id: TenantId,
    policy: u64,
    purge_at: Option<u64>,
    replicas: usize,
}

impl TenantVersion {
    pub(super) fn of(intent: &Intent, request: &TenantRequest) -> Option<Self> {
        let (group, it) = intent.find_tenant(request.name.as_str(), request.id)?;
        let replicas = intent.groups().get(&group)?.replicas;
        Some(Self { id: it.policy.id, policy: it.policy.version, purge_at: it.purge_at, replicas })
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Reply {
    Inventory(Box<Inventory>),
    /// The actions that failed, and why.
    Acted(Vec<(Action, String)>),
    Applied(Applied),
    Tenant(Box<TenantResponse>),
    Progress(Progress),
    NoController,
    Failed(ErrorBody),
    /// The message was not sent.
    NotConnected,
    /// No reply has come.
    Silence,
}

pub(super) fn failure(code: ErrorCode, error: impl ToString, hint: Option<&str>) -> ErrorBody {
    ErrorBody { code, error: error.to_string(), hint: hint.map(str::to_owned) }
}

pub(super) fn unavailable(error: impl ToString) -> ErrorBody {
    failure(ErrorCode::Unavailable, error, None)
}

pub(super) fn refused(refusal: &Refusal) -> ErrorBody {
    use TenantRefusal::{Deleted, Exists, IdUsed, NotFound};
    let code = match refusal {
        Refusal::Exists { .. } | Refusal::NodeExists(..) | Refusal::Tenant(Exists(_)) => {
            ErrorCode::AlreadyRegistered
        }
        Refusal::Deleted { .. } | Refusal::Tenant(Deleted | IdUsed) => ErrorCode::Removed,
        Refusal::NoSuchGroup => ErrorCode::NoSuchGroup,
        Refusal::NoSuchNode(_) | Refusal::Tenant(NotFound) => ErrorCode::NotFound,
        _ if refusal.is_about_availability() => ErrorCode::Unavailable,
        _ => ErrorCode::BadRequest,
    };
    failure(code, refusal, None)
}

pub(super) fn refused_tenant(name: &TenantName, refusal: &Refusal) -> ErrorBody {
    ErrorBody { error: format!("tenant {name}: {refusal}"), ..refused(refusal) }
}

/// Sends a message to a peer or to this node, through another peer if the direct link is down.
pub(super) async fn send(
    handle: &ClusterHandle,
    to: NodeId,
    message: Message,
    timeout: Duration,
) -> Reply {
    let retry = Retry::within(timeout);
    for relay in handle.node.relays_to(to) {
        let timeout = retry.left();
        let forward = Message::Forward { to, message: Box::new(message.clone()), timeout };
        match send_directly(handle, relay, forward, timeout).await {
            Reply::NotConnected => {}
            reply => return reply,
        }
    }
    send_directly(handle, to, message, retry.left()).await
}

pub(super) async fn send_directly(
    handle: &ClusterHandle,
    to: NodeId,
    message: Message,
    timeout: Duration,
) -> Reply {
    if to == handle.catalog().node {
        let reply = roadstead_env::rt::time::timeout(timeout, agent::reply(handle, message));
        return reply.await.unwrap_or(Reply::Silence);
    }
    let (bytes, mut retry) =
        (serde_json::to_vec(&message).unwrap_or_default(), Retry::within(timeout));
    loop {
        return match handle.node.call_peer(to, &bytes, retry.left()).await {
            Response::Answered { answer, .. } => {
                serde_json::from_slice(&answer).unwrap_or(Reply::Silence)
            }
            Response::Rejected(Rejection::Busy(_)) if retry.pause().await => continue,
            Response::Rejected(Rejection::NoSuchGroup) => Reply::NotConnected,
            _ => Reply::Silence,
        };
    }
}
