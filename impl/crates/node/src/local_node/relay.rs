//! Sends requests and [calls](crate::rpc) to peers, through [`roadstead_shard`]'s relay.

use super::LocalNode;
use crate::{
    command::{Command, RelayCommand},
    reply::{self, InFlight},
    rpc::{Method, NoReport, encode},
};
use bytes::Bytes;
use roadstead_base::response::{Rejection, Response};
use roadstead_shard::{Hop, Operation, PeerCall, ReplyTo};
use roadstead_spec::{
    GroupId, NodeId,
    wire::body::{Consistency, Relay, RelayKind},
};
use serde::de::DeserializeOwned;
use std::time::Duration;

/// How long a peer may take to answer.
const TIMEOUT: Duration = Duration::from_secs(2);

impl LocalNode {
    /// Submits a request to a peer, or to this node's replica, without waiting for the outcome.
    /// Requests leave in the order of these calls.
    pub(crate) async fn relay(
        &self,
        via: Option<Hop>,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
    ) -> InFlight {
        let (reply, in_flight) = reply::channel(&operation, self.allowance.account.as_ref());
        let request = RelayCommand::Request { via, group, operation, timeout, reply };
        // A failure drops `reply`, which the receiver notices.
        let _ = self.commands.send(Command::Relay(request)).await;
        in_flight
    }

    pub(crate) async fn respond(&self, call: PeerCall, response: Response) {
        let _ = self.commands.send(Command::Relay(RelayCommand::Respond(call, response))).await;
    }

    /// [`Self::relay`], and waits for the outcome.
    pub(crate) async fn request_as_node(
        &self,
        via: Option<Hop>,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
    ) -> Response {
        self.relay(via, group, operation, timeout).await.outcome().await.into()
    }

    /// The peers that this node has a connection to.
    pub(crate) async fn connected_peers(&self) -> Vec<NodeId> {
        self.ask(|reply| Command::Relay(RelayCommand::Connected(reply))).await.unwrap_or_default()
    }

    /// Calls a peer, or with `None` this node, and decodes the response.
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        peer: Option<NodeId>,
        method: Method,
    ) -> Result<T, NoReport> {
        let answer = match peer {
            None => self.ask(|reply| Command::Rpc { method, reply }).await.flatten(),
            Some(peer) => {
                match self.call_peer(peer, encode(&method).unwrap_or_default(), TIMEOUT).await {
                    Response::Answered { answer, .. } => Some(answer),
                    Response::Rejected(Rejection::NoSuchGroup) => return Err(NoReport::NotAsked),
                    _ => None,
                }
            }
        };
        answer.and_then(|it| postcard::from_bytes(&it).ok()).ok_or(NoReport::Unanswered)
    }

    /// Sends a call once. `bytes` begin with its [`Method`].
    pub(crate) async fn call_peer(
        &self,
        peer: NodeId,
        bytes: Bytes,
        timeout: Duration,
    ) -> Response {
        let query = Operation::Query { bytes, consistency: Consistency::Stale };
        let hop = Hop::new(peer, RelayKind::Survey);
        self.request_as_node(Some(hop), Relay::USERS, query, timeout).await
    }

    /// Responds to a peer's call that the event loop has left to a task.
    pub(crate) async fn respond_to_call(&self, to: ReplyTo, response: Bytes) {
        let _ = self.commands.send(Command::RpcResponse(to, response)).await;
    }
}
