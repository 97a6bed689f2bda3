//! The router's access to [`roadstead_shard`]'s relay, which sends requests via peers.

use super::{
    event_loop::EventLoop,
    handle::{Command, Handle},
    reply::{self, InFlight, Reply},
};
use crate::Internal;
use roadstead_base::response::Response;
use roadstead_shard::{Hop, Operation, PeerCall, ReplyTo, Request};
use roadstead_spec::{GroupId, NodeId};
use std::time::Duration;
use tokio::sync::oneshot;

/// See the methods of [`Handle`] below.
pub(crate) enum RelayCommand {
    Request {
        via: Option<Hop>,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
        reply: Reply,
    },
    Respond(PeerCall, Response),
    Connected(oneshot::Sender<Vec<NodeId>>),
    CanRelay(oneshot::Sender<bool>),
    SetDefault(GroupId),
}

impl Handle {
    /// The same without waiting for the outcome. Requests leave in the order of these calls.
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
}

impl Internal<'_> {
    /// Submits a request to a peer, or to this node's replica.
    pub async fn request_as_node(
        self,
        via: Option<Hop>,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
    ) -> Response {
        self.0.relay(via, group, operation, timeout).await.outcome().await.into()
    }

    /// Whether a request can be relayed to some peer.
    pub async fn can_relay(self) -> bool {
        self.0.ask(|reply| Command::Relay(RelayCommand::CanRelay(reply))).await.unwrap_or_default()
    }

    /// The peers that this node has a connection to.
    pub(crate) async fn connected_peers(self) -> Vec<NodeId> {
        self.0.ask(|reply| Command::Relay(RelayCommand::Connected(reply))).await.unwrap_or_default()
    }

    /// Names the group that serves etcd's clients. To be called before the event loop runs: then the
    /// queue of commands has room, and no request is ahead of this one.
    pub fn set_default_group(self, group: GroupId) {
        self.0.conditions.set_default_group(group);
        let _ = self.0.commands.try_send(Command::Relay(RelayCommand::SetDefault(group)));
    }
}

impl EventLoop {
    /// Before each turn: tells the router about connections that have changed, and the shard
    /// about reservations and backups.
    pub(super) fn update_links(&mut self) {
        if let Some(reserved) = self.router.handle().reservations.take_change() {
            self.shard.set_reserved(reserved);
        }
        let has_backups =
            |it: &roadstead_base::catalog::Catalog| it.intent.settings().shared.backup.is_some();
        self.shard
            .date_journals(self.router.handle().internal().with_catalog(has_backups) == Some(true));
        if self.router.has_stale_links() {
            let (node, peers) = (self.options.node, self.status_view().port_status().peers);
            let is_up =
                |peer| self.peers.introductions.is_up(peer) && !self.peers.refused.contains(&peer);
            self.router.set_links(node, &peers, is_up, &mut self.inbox);
        }
    }

    pub(super) fn relay(&mut self, command: RelayCommand) {
        match command {
            RelayCommand::Request { via, group, operation, timeout, reply } => {
                let token = self.callers.register(reply, None);
                let (now, reply) = (self.now(), ReplyTo::Local(token));
                let deadline = now.plus(timeout.as_millis().try_into().unwrap_or(u64::MAX));
                let request = Request { operation, deadline, reply };
                self.shard.request_as_node(now, via, group, request);
            }
            RelayCommand::Respond(call, response) => self.shard.respond(call, response),
            RelayCommand::Connected(reply) => {
                let peers = self.options.peers.keys().copied();
                let _ =
                    reply.send(peers.filter(|it| self.peers.introductions.is_up(*it)).collect());
            }
            RelayCommand::CanRelay(reply) => _ = reply.send(self.shard.can_relay()),
            RelayCommand::SetDefault(group) => self.shard.set_default_group(group),
        }
    }
}
