//! Lets the etcd API use [`roadstead_shard`]'s relay (requests via peers) and gates (on groups).

use super::{
    allowance::Charge,
    event_loop::EventLoop,
    handle::{Command, Handle},
};
use roadstead_base::response::{Rejection, Response};
use roadstead_shard::{Operation, ReplyTo, Request};
use roadstead_spec::{GroupId, NodeId, wire::body::RelayKind};
use std::{collections::BTreeMap, time::Duration};
use tokio::sync::oneshot;

/// See the methods of [`Handle`] below.
pub(crate) enum RelayCommand {
    Request {
        via: Option<(NodeId, RelayKind)>,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
        charge: Charge,
        reply: oneshot::Sender<Response>,
    },
    PeersMet(oneshot::Sender<BTreeMap<NodeId, bool>>),
    CanRelay(oneshot::Sender<bool>),
    Tls(oneshot::Sender<Option<roadstead_net::tls::NodeTls>>),
    Route(Vec<GroupId>),
    OpenGate(GroupId, u64, oneshot::Sender<()>),
}

impl Handle {
    /// Hands a request to a peer's member of a group, or to this node's, whose gate lets it pass.
    #[doc(hidden)]
    pub async fn request_as_node(
        &self,
        via: Option<NodeId>,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
    ) -> Response {
        self.relay(via.map(|peer| (peer, RelayKind::Own)), group, operation, timeout).await
    }

    /// Hands a request of any kind to a peer.
    #[doc(hidden)]
    pub async fn ask_peer(
        &self,
        peer: NodeId,
        kind: RelayKind,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
    ) -> Response {
        self.relay(Some((peer, kind)), group, operation, timeout).await
    }

    async fn relay(
        &self,
        via: Option<(NodeId, RelayKind)>,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
    ) -> Response {
        let ended = match operation {
            Operation::Query { .. } => Response::Rejected(Rejection::ShuttingDown),
            _ => Response::Unknown { why: "the node has ended".into() },
        };
        let charge = self.allowance.charge();
        let _held = charge.clone();
        let request =
            |reply| RelayCommand::Request { via, group, operation, timeout, charge, reply };
        self.ask(|reply| Command::Relay(request(reply))).await.unwrap_or(ended)
    }

    /// The peers that were met since the start, and whether each shares users as this release does.
    #[doc(hidden)]
    pub async fn peers_met(&self) -> BTreeMap<NodeId, bool> {
        self.ask(|reply| Command::Relay(RelayCommand::PeersMet(reply))).await.unwrap_or_default()
    }

    /// Whether a request can be relayed to some peer.
    #[doc(hidden)]
    pub async fn can_relay(&self) -> bool {
        self.ask(|reply| Command::Relay(RelayCommand::CanRelay(reply))).await.unwrap_or_default()
    }

    /// Names the routed groups, the one that decides about users first. If there are several,
    /// clients are kept out of them. To be called before the event loop runs: then the queue of
    /// commands has room, and no request is ahead of this one.
    #[doc(hidden)]
    pub fn route(&self, groups: Vec<GroupId>) {
        self.conditions.route(groups.clone());
        let _ = self.commands.try_send(Command::Relay(RelayCommand::Route(groups)));
    }

    /// Lets clients into one generation of a group.
    #[doc(hidden)]
    pub async fn open_gate(&self, group: GroupId, generation: u64) {
        self.ask(|reply| Command::Relay(RelayCommand::OpenGate(group, generation, reply))).await;
    }
}

impl EventLoop {
    pub(super) fn relay(&mut self, command: RelayCommand) {
        match command {
            RelayCommand::Request { via, group, operation, timeout, charge, reply } => {
                self.next_number += 1;
                self.local.insert(self.next_number, (reply, charge));
                let (now, reply) = (self.now(), ReplyTo::Local(self.next_number));
                let deadline = now.plus(timeout.as_millis().try_into().unwrap_or(u64::MAX));
                let request = Request { operation, deadline, reply };
                self.parts.shard.request_as_node(now, via, group, request);
            }
            RelayCommand::PeersMet(reply) => drop(reply.send(self.parts.shard.peers_met())),
            RelayCommand::CanRelay(reply) => _ = reply.send(self.parts.shard.can_relay()),
            RelayCommand::Tls(reply) => {
                let first = self.parts.surveyed.certificates.first();
                let _ = reply.send(first.filter(|_| self.parts.options.tls.is_some()).cloned());
            }
            RelayCommand::Route(groups) => {
                let shard = &mut self.parts.shard;
                groups.first().into_iter().for_each(|first| shard.set_users_group(*first));
                if groups.len() > 1 {
                    groups.into_iter().for_each(|group| shard.set_gate(group, None));
                }
            }
            RelayCommand::OpenGate(group, generation, reply) => {
                self.parts.shard.set_gate(group, Some(generation));
                let _ = reply.send(());
            }
        }
    }
}
