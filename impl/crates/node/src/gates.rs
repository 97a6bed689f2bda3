//! Closes the gates of unrouted `kv` groups whenever the cluster's users or its public groups
//! change. The etcd API prepares the groups, and so opens them again.

use crate::{
    Handle, Internal,
    backup::{Reservations, Reserved},
    event_loop::EventLoop,
    handle::Command,
    relay::RelayCommand,
};
use futures_util::future::join_all;
use roadstead_base::catalog::Catalog;
use roadstead_kv::UsersVersion;
use roadstead_shard::GateTicket;
use roadstead_spec::{GroupId, NodeId, cluster::GroupState};
use serde::{Deserialize, Serialize};
use std::{
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::sync::{mpsc, watch};

const GOSSIP_TIMEOUT: Duration = Duration::from_millis(500);

/// What a node of a cluster with a catalog knows about the default group's users.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct KnownUsers {
    /// Whether the node has checked for changes since it started.
    pub is_checked: bool,
    /// `None` if authentication has never been enabled.
    pub version: Option<UsersVersion>,
    /// Grows when the node learns of a restore, which may be about to enable authentication.
    pub restores: u64,
}

impl KnownUsers {
    /// Accepts a version that is a successor of the known one. A default group that was recreated or
    /// rolled back has none, so it cannot open the other groups.
    pub fn advance(&mut self, new: UsersVersion) -> bool {
        let is_successor = self.version.is_none_or(|old| {
            old.revision < new.revision && (old.origin().is_none() || old.origin() == new.origin())
        });
        if is_successor {
            self.version = Some(new);
        }
        is_successor
    }
}

/// A message to a peer. The response is the same variant, with what the peer knows.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Gossip {
    Users(Option<UsersVersion>),
    Deleted(GroupId, bool),
}

#[derive(Debug, Default)]
pub(crate) struct Gates {
    users: watch::Sender<KnownUsers>,
    /// `None` without the etcd API.
    driver: Mutex<Option<Driver>>,
    pub(crate) reservations: Reservations,
    /// Tracks which reservations the shard has.
    reserved: Mutex<Option<watch::Receiver<Reserved>>>,
}

#[derive(Debug)]
struct Driver {
    users: watch::Receiver<KnownUsers>,
    catalog: watch::Receiver<Option<Catalog>>,
    /// The users and the public groups that the open gates rely on. `None`: there are no gates.
    basis: Option<(KnownUsers, Vec<GroupId>)>,
    /// Has at most one ticket per replica.
    tickets: mpsc::UnboundedSender<GateTicket>,
}

impl Gates {
    /// The reservations, if they have changed since the last call.
    fn changed_reservations(&self) -> Option<Reserved> {
        let mut seen = self.reserved.lock().unwrap_or_else(PoisonError::into_inner);
        let has_changed = seen.as_ref().is_none_or(|it| it.has_changed().unwrap_or(false));
        let seen = seen.get_or_insert_with(|| self.reservations.current.subscribe());
        has_changed.then(|| seen.borrow_and_update().clone())
    }

    fn driver(&self) -> MutexGuard<'_, Option<Driver>> {
        self.driver.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Handle {
    async fn gossip(&self, message: Gossip) -> Vec<Option<Gossip>> {
        let peers = self.status().await.map(|it| it.peers).unwrap_or_default();
        join_all(peers.iter().map(|it| self.send_gossip(NodeId(it.id), message, GOSSIP_TIMEOUT)))
            .await
    }

    pub(crate) async fn hear(&self, message: Gossip) -> Gossip {
        match message {
            Gossip::Users(version) => {
                self.gates
                    .users
                    .send_if_modified(|known| version.is_some_and(|it| known.advance(it)));
                Gossip::Users(self.gates.users.borrow().version)
            }
            Gossip::Deleted(group, _) => {
                let asked =
                    self.ask(|reply| Command::Relay(RelayCommand::WasDeleted(group, reply)));
                Gossip::Deleted(group, asked.await.unwrap_or(false))
            }
        }
    }
}

impl<'a> Internal<'a> {
    /// Enables the gates. The caller must [release](Self::release_gate) every ticket.
    pub fn gate_tickets(self) -> mpsc::UnboundedReceiver<GateTicket> {
        let (tickets, receiver) = mpsc::unbounded_channel();
        let (mut users, catalog) = (self.0.gates.users.subscribe(), self.watch_catalog());
        users.mark_changed();
        *self.0.gates.driver() = Some(Driver { users, catalog, basis: None, tickets });
        receiver
    }

    /// See [`roadstead_shard::Shard::release_gate`].
    pub async fn release_gate(self, ticket: GateTicket, is_prepared: bool) {
        let release = RelayCommand::ReleaseGate(ticket, is_prepared);
        let _ = self.0.commands.send(Command::Relay(release)).await;
    }

    /// A change applies to all requests that arrive after it.
    pub fn known_users(self) -> &'a watch::Sender<KnownUsers> {
        &self.0.gates.users
    }

    /// Whether the cluster has a catalog, and authentication is known to be enabled.
    pub fn is_auth_enabled(self) -> bool {
        self.0.gates.users.borrow().version.is_some_and(|it| it.enabled)
    }

    /// Exchanges the known version with all peers. Returns for each whether it has responded.
    pub async fn exchange_users(self) -> Vec<bool> {
        let version = self.0.gates.users.borrow().version;
        let responses = self.0.gossip(Gossip::Users(version)).await;
        for response in responses.iter().flatten() {
            self.0.hear(*response).await;
        }
        responses.iter().map(Option::is_some).collect()
    }

    /// For a group that cannot be found: whether it was deleted, rather than being out of reach.
    pub async fn was_deleted(self, group: GroupId) -> bool {
        let state = self.with_catalog(|it| Some(it.intent.groups().get(&group)?.state));
        if let Some(state) = state.flatten() {
            return state == GroupState::Deleted;
        }
        let question = Gossip::Deleted(group, false);
        let confirms = |it| matches!(it, Gossip::Deleted(_, true));
        confirms(self.0.hear(question).await)
            || self.0.gossip(question).await.into_iter().flatten().any(confirms)
    }

    /// The peers that this node has a connection to.
    pub async fn connected_peers(self) -> Vec<NodeId> {
        self.0.ask(|reply| Command::Relay(RelayCommand::Connected(reply))).await.unwrap_or_default()
    }
}

impl EventLoop {
    /// Runs before requests are admitted.
    pub(super) fn update_gates(&mut self) {
        let handle = self.router.handle();
        if let Some(reserved) = handle.gates.changed_reservations() {
            self.shard.set_reserved(reserved);
        }
        let Some(driver) = &mut *handle.gates.driver() else { return };
        if !driver.users.has_changed().unwrap_or(false)
            && !driver.catalog.has_changed().unwrap_or(false)
        {
            return;
        }
        driver.catalog.mark_unchanged();
        let users = *driver.users.borrow_and_update();
        let public = |catalog: &Catalog| {
            let groups = catalog.intent.groups().iter();
            groups.filter(|(_, it)| it.is_public && it.is_listed()).map(|(id, _)| *id).collect()
        };
        let has_gates = users.version.is_some()
            || (handle.has_catalog() && (!users.is_checked || users.restores > 0));
        let basis =
            has_gates.then(|| (users, handle.internal().with_catalog(public).unwrap_or_default()));
        if driver.basis != basis {
            driver.basis = basis;
            self.shard.reset_gates(has_gates.then_some(roadstead_services::DEFAULT));
        }
    }

    pub(super) fn send_gate_tickets(&mut self) {
        for ticket in self.shard.take_gate_tickets() {
            if let Some(driver) = &*self.router.handle().gates.driver() {
                // The receiver ends only with the node.
                let _ = driver.tickets.send(ticket);
            }
        }
    }
}
