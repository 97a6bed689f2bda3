//! The one port of a node: peers, native clients and HTTP on one listener, and two outgoing
//! connections per peer for all groups: a control lane (votes, heartbeats) and a bulk lane.
//!
//! It carries bytes and decides nothing about groups: it settles who is at the other end and which
//! header they speak, checks that frames are whole, undamaged and meant for this node, and hands
//! them over, all frames of one socket read as one [`PortEvent`]. The idea of telling protocols
//! apart by a peeked byte is old (sslh, cmux); the negotiation is
//! `roadstead_spec::wire::negotiation`.
//!
//! Everything lives on the node's current-thread runtime. [`session`] is the protocol without
//! sockets; the other files wrap it in tasks.
//!
//! With [`PortOptions::tls`] all of it may come encrypted, and who is at the other end is proven by
//! certificates ([`crate::tls`]).
//!
//! Bounds, and what happens at them: see [`PortLimits`] and [`PortTimers`].

mod address;
mod backoff;
mod clients;
mod connection;
mod dialer;
mod entrances;
mod error;
mod event;
mod evidence;
mod inner;
mod link;
mod listener;
mod options;
mod peer;
mod pieces;
mod queue;
mod rollback;
pub mod session;
mod silence;
mod slots;
mod status;
mod stream;
mod tenants;
mod throttle;
mod unidentified;
mod uploads;

pub use address::Address;
pub use backoff::Backoff;
pub use clients::{ClientGuard, LoginHandler, NO_PASSWORDS};
pub use connection::Traffic;
pub use entrances::{BindAddress, Entrances, Listener, Listeners, Terms};
pub use error::{BindError, NotSent};
pub use event::{Outlets, PeerIdentity, PortEvent, Via};
pub use evidence::of_refusal;
pub use link::{TLS_ALERT, tune};
pub use listener::TLS_REQUIRED_HEADER;
pub use options::{PeerOptions, PortLimits, PortOptions, PortTimers};
pub use roadstead_base::{
    close::CloseReason,
    frame::{ConnId, Frame},
};
pub use slots::ConnectionSlot;
pub use status::{ConnectionCounts, LinkState, PeerStatus, PortStatus};
#[cfg(feature = "tls")]
pub(crate) use stream::Leaving;
pub use stream::Stream;
pub use stream::{Cipher, ReadHalf, WriteHalf};
pub use tenants::{SpareConnections, Tenants};

use crate::tls::{NodeTls, Proof, Selectors};
use bytes::Bytes;
use connection::Connection;
use entrances::Entrance;
use inner::{Inner, Parts};
use peer::Peer;
use rand::{SeedableRng, rngs::StdRng};
use roadstead_env::rt::{tcp::TcpListener, time::timeout};
use roadstead_spec::{
    GroupId, NodeId,
    version::Release,
    wire::{Lane, Starts, StoreId, Version, negotiation::Local},
};
use slots::Class;
use std::{cell::RefCell, fmt, net::SocketAddr, rc::Rc, sync::Arc, time::Duration};
use tokio::sync::watch;

/// Serves HTTP connections: limits of headers and bodies are its own.
pub type HttpHandler = Box<dyn Fn(HttpConnection)>;

/// What serves HTTP connections, logins and tenants.
pub type Handlers = (HttpHandler, LoginHandler, Arc<dyn Tenants>);

/// An accepted connection whose first byte, inside TLS if it has that, is a letter.
#[derive(Debug)]
pub struct HttpConnection {
    /// The connection; nothing is read from it yet.
    pub stream: Stream,
    /// Who is at the other end.
    pub remote: SocketAddr,
    /// What the other end has proven. Whether that suffices depends on what it asks for, so the
    /// handler decides.
    pub proof: Proof,
    /// Which tenant it asks for, if any.
    pub selectors: Selectors,
    /// Its connection slot; to be kept until it is closed.
    pub slot: ConnectionSlot,
    /// True once the node is about to stop: finish what has begun, and close.
    pub leaving: watch::Receiver<bool>,
}

/// The port. Clones are the same port. Not `Send`: it belongs to the node's runtime.
#[derive(Clone)]
pub struct Port {
    inner: Rc<Inner>,
    /// Until they accept.
    listeners: Rc<RefCell<Vec<(TcpListener, Entrance)>>>,
}

impl Port {
    /// Listens, and neither accepts nor dials before [`Self::start`]: a node opens everything else
    /// in between.
    ///
    /// Without an `http` handler HTTP connections are closed by name. `events` are bounded by the
    /// caller; while one is full, what belongs there is not read and TCP pushes back. Must be
    /// called within a tokio runtime.
    pub fn bind(
        options: PortOptions,
        events: impl Into<Outlets>,
        http: Option<HttpHandler>,
    ) -> Result<Self, BindError> {
        Self::bind_all(options, Entrances::default(), events, http)
    }

    /// The same, with further addresses.
    pub fn bind_all(
        options: PortOptions,
        entrances: Entrances,
        events: impl Into<Outlets>,
        http: Option<HttpHandler>,
    ) -> Result<Self, BindError> {
        let listener =
            listener::listen(&entrances.own.unwrap_or(BindAddress::Tcp(options.listen)))?;
        let local_addr = listener
            .local_addr()
            .map_err(|source| BindError::Io { address: options.listen, source })?;
        let demands = options.tls.as_ref().map(NodeTls::demands).unwrap_or_default();
        let terms = entrances.terms.unwrap_or(Terms { demands, ..Terms::default() });
        let mut listeners = vec![(listener, Entrance { tls: options.tls.clone(), terms })];
        for (address, entrance) in entrances.further {
            listeners.push((listener::listen(&address)?, entrance));
        }
        let rng = StdRng::seed_from_u64(options.seed);
        let has_unix_peers = entrances.has_unix_peers;
        let parts = Parts { local_addr, has_unix_peers, events: events.into(), http };
        let inner = Rc::new(Inner::new(parts, &options, rng));
        let peers =
            options.peers.into_iter().map(|peer| (peer.node, Rc::new(Peer::new(peer)))).collect();
        inner.peers.replace(peers);
        Ok(Self { inner, listeners: Rc::new(RefCell::new(listeners)) })
    }

    /// Accepts and dials from now on. Must be called within a `LocalSet` (or a local runtime); a
    /// second call does nothing.
    pub fn start(&self) {
        let listeners = self.listeners.take();
        if listeners.is_empty() {
            return;
        }
        self.inner.spawn(listener::accept(Rc::clone(&self.inner), listeners));
        for peer in self.inner.peers.borrow().values() {
            self.inner.dial(peer);
        }
    }

    /// From now on, handshakes refuse peers of a release before this cluster version.
    pub fn set_version(&self, version: Release) {
        self.inner.local.set(Local { version, ..self.inner.local.get() });
    }

    /// Where the port listens.
    pub fn local_addr(&self) -> SocketAddr {
        self.inner.local_addr
    }

    /// Sends whole version 1 frames to a peer: all of them or none, never blocking. Frames that are
    /// not sent are lost, as a network may lose them.
    ///
    /// The frames have this node as `src` and the peer as `dst`. A link that speaks version 0 takes
    /// none. Batches belong on the control lane.
    pub fn send_peer(&self, peer: NodeId, lane: Lane, frames: Bytes) -> Result<(), NotSent> {
        let peers = self.inner.peers.borrow();
        let peer = peers.get(&peer).ok_or(NotSent::Unknown)?;
        let links = if lane == Lane::Bulk { peer.bulk_links() } else { peer.on(lane) };
        if links.state.get() != (LinkState::Connected { version: Version::Extended }) {
            return Err(NotSent::Down);
        }
        let link = links.dialled.borrow();
        link.as_ref().ok_or(NotSent::Down)?.send(frames)
    }

    /// Sends whole version 0 requests to a peer on this very connection, which we dialled
    /// ([`PortEvent::PeerUp::conn`]): requests meant for an earlier one would get answers that
    /// nobody waits for. If the queue is full the connection is closed: the requests count as sent.
    pub fn ask_legacy(&self, peer: NodeId, conn: ConnId, frames: Bytes) -> Result<(), NotSent> {
        let peers = self.inner.peers.borrow();
        let peer = peers.get(&peer).ok_or(NotSent::Unknown)?;
        let dialled = peer.on(Lane::Control).dialled.borrow();
        send_or_close(dialled.as_ref().filter(|link| link.id == conn).ok_or(NotSent::Down)?, frames)
    }

    /// Sends whole frames, `answers` in number, to a client: all of them or none, never blocking. A
    /// client that lets more than `client_queue_bytes` wait is closed.
    pub fn send_client(&self, conn: ConnId, frames: Bytes, answers: usize) -> Result<(), NotSent> {
        let clients = self.inner.clients.borrow();
        let client = clients.get(&conn).ok_or(NotSent::Unknown)?;
        client.answered(answers);
        send_or_close(client, frames)
    }

    /// Closes the client that lets most bytes wait: all clients together do.
    pub fn close_slowest_client(&self) {
        let clients = self.inner.clients.borrow();
        if let Some(client) = clients.values().max_by_key(|client| client.queued_bytes()) {
            client.close(CloseReason::SlowReader { queued: client.queued_bytes() });
        }
    }

    /// Answers a version 0 peer on the connection that its request came on ([`Via::Accepted`]): in
    /// the order of its requests, one answer each. If the queue is full the connection is closed,
    /// since a lost answer would shift all later ones.
    pub fn answer_legacy(&self, peer: NodeId, conn: ConnId, frames: Bytes) -> Result<(), NotSent> {
        let peers = self.inner.peers.borrow();
        let peer = peers.get(&peer).ok_or(NotSent::Unknown)?;
        let accepted = peer.on(Lane::Control).accepted.borrow();
        let (_, link) =
            accepted.as_ref().filter(|(current, _)| *current == conn).ok_or(NotSent::Down)?;
        send_or_close(link, frames)
    }

    /// Closes a connection of a peer or a client; one that is gone already stays gone.
    pub fn close(&self, conn: ConnId, reason: CloseReason) {
        if let Some(client) = self.inner.clients.borrow().get(&conn) {
            return client.close(reason);
        }
        if let Some(link) = self.inner.peers.borrow().values().find_map(|peer| peer.find(conn)) {
            link.close(reason);
        }
    }

    /// The header version of the link that we send on; `None` while it is down.
    pub fn peer_version(&self, peer: NodeId) -> Option<Version> {
        match self.inner.peers.borrow().get(&peer)?.on(Lane::Control).state.get() {
            LinkState::Connected { version } => Some(version),
            LinkState::Connecting | LinkState::Waiting | LinkState::Refused => None,
        }
    }

    /// Reports how many bytes of bulk data each peer would take now before they would only wait
    /// here; 0 while their link is down.
    pub fn bulk_room(&self, mut tell: impl FnMut(NodeId, usize)) {
        for (node, peer) in self.inner.peers.borrow().iter() {
            let dialled = peer.bulk_links().dialled.borrow();
            tell(
                *node,
                dialled.as_ref().map_or(0, |link| {
                    self.inner.limits.peer_queue_bytes.saturating_sub(link.queued_bytes())
                }),
            );
        }
    }

    /// Bytes that wait to be written to a peer; 0 while its link is down.
    pub fn peer_queued_bytes(&self, peer: NodeId) -> usize {
        self.inner.peers.borrow().get(&peer).map(|peer| peer.queued_bytes()).unwrap_or_default()
    }

    /// The last two groups that had something to do, if that is not long ago. Beside them, large
    /// requests for other groups are read one at a time, and not before `resume`.
    pub fn pace_uploads(&self, busy: [Option<GroupId>; 2], resume: roadstead_env::Instant) {
        self.inner.uploads.pace(busy, resume);
    }

    /// Whether a large request is being read, or was since the last call.
    pub fn is_uploading(&self) -> bool {
        self.inner.uploads.take_activity()
    }

    /// Adds a peer and dials it, or replaces its address: then its links are closed and negotiated
    /// anew.
    pub fn add_peer(&self, options: PeerOptions) {
        let peer = Rc::new(Peer::new(options));
        if let Some(older) = self.inner.peers.borrow_mut().insert(peer.node, Rc::clone(&peer)) {
            self.inner.retire(&older);
        }
        if self.listeners.borrow().is_empty() {
            self.inner.dial(&peer);
        }
    }

    /// Closes the links of a peer and dials it no more.
    pub fn remove_peer(&self, peer: NodeId) {
        if let Some(peer) = self.inner.peers.borrow_mut().remove(&peer) {
            self.inner.retire(&peer);
        }
        self.inner.update_rejection();
    }

    /// Keeps a flag up to date: whether no peer is connected, and at least one says that this node
    /// is not among its peers. This is all that a node learns of a removal that it has missed.
    pub fn report_rejection(&self, flag: watch::Sender<bool>) {
        self.inner.is_rejected.get_or_init(|| flag);
    }

    /// From now on a peer with another data folder is refused; its links are closed and negotiated
    /// anew.
    pub fn remember_store(&self, peer: NodeId, store: StoreId) {
        if let Some(peer) = self.inner.peers.borrow().get(&peer)
            && peer.store.replace(Some(store)) != Some(store)
        {
            peer.start.set(None); // it was of the other folder
            peer.close(&CloseReason::Replaced);
        }
    }

    /// This node introduces itself as in another start of its data folder from now on.
    pub fn begin_again(&self, boot: u64, starts: Starts) {
        self.inner.local.set(Local { boot, starts, ..self.inner.local.get() });
        self.inner.told.borrow_mut().clear();
    }

    /// The same towards one peer.
    pub fn begin_again_with(&self, peer: NodeId, boot: u64, starts: Starts) {
        self.inner.told.borrow_mut().insert(peer, (boot, starts));
    }

    /// This node's own address was set at run time: peers that have forgotten it are told that one.
    pub fn set_address(&self, address: roadstead_spec::wire::body::Address) {
        self.inner.address.replace(address);
    }

    /// Everything that the port can report about itself.
    pub fn status(&self) -> PortStatus {
        let inner = &self.inner;
        let mut clients = inner.client_traffic.get();
        for client in inner.clients.borrow().values() {
            clients.add(&client.traffic.get());
        }
        let count = |class| inner.slots.count(class);
        PortStatus {
            local_addr: inner.local_addr,
            peers: inner.peers.borrow().values().map(|peer| peer.status()).collect(),
            connections: ConnectionCounts {
                strangers: count(Class::Unidentified),
                clients: count(Class::Client),
                http: count(Class::Http) + count(Class::Probe),
                peers: count(Class::Peer),
            },
            clients,
            closed: inner.closed.borrow().clone(),
        }
    }

    /// The node is about to stop: nobody is let in any more, and HTTP clients are told to go
    /// elsewhere. All other connections live on until [`Self::shutdown`].
    pub fn leave(&self) {
        self.inner.leaving.send_replace(true);
    }

    /// Stops accepting, dialling and reading, writes what is queued, and closes; what is not done
    /// by the deadline is dropped. The node may stop reading events before. HTTP connections are
    /// their handler's.
    pub async fn shutdown(&self, deadline: Duration) {
        self.listeners.take();
        self.inner.stopping.send_replace(true);
        let mut tasks = self.inner.take_tasks();
        let all = async { while tasks.join_next().await.is_some() {} };
        if timeout(deadline, all).await.is_err() {
            tracing::warn!(
                ?deadline,
                "shutdown deadline exceeded; closing connections that are still busy"
            );
            tasks.shutdown().await;
        }
        // A task that was cut off could not say goodbye to those who still hold its socket.
        self.inner.clients.take();
        self.inner.peers.take();
    }
}

/// Version 0 matches answers by order: frames that do not fit end the connection, or all later ones
/// would be taken for others.
fn send_or_close(link: &Connection, frames: Bytes) -> Result<(), NotSent> {
    let sent = link.send(frames);
    if sent == Err(NotSent::QueueFull) {
        link.close(CloseReason::SlowReader { queued: link.queued_bytes() });
    }
    sent
}

impl fmt::Debug for Port {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Port").field("local_addr", &self.inner.local_addr).finish_non_exhaustive()
    }
}
