//! The state that the port's tasks share; all of them run on one thread.

use super::{
    ConnId, HttpHandler,
    connection::{Connection, Traffic},
    dialer,
    event::Outlets,
    options::{PortLimits, PortTimers},
    peer::{Links, Peer},
    session::SessionLimits,
    silence::Inbound,
    slots::Slots,
    throttle::Throttle,
    uploads::Uploads,
};
use crate::tls::NodeTls;
use rand::rngs::StdRng;
use roadstead_base::close::CloseReason;
use roadstead_env::rt::{
    task::{AbortHandle, JoinSet},
    time::Instant,
};
use roadstead_spec::{
    NodeId,
    wire::{
        Lane, Starts,
        body::Address,
        negotiation::{Greeting, Known, Local},
    },
};
use std::{
    cell::{Cell, OnceCell, RefCell},
    collections::BTreeMap,
    net::SocketAddr,
    rc::Rc,
    sync::Arc,
    time::Duration,
};
use tokio::sync::watch;

/// State of the port. Its cells are borrowed for the length of a statement and never across an
/// `await`.
pub(crate) struct Inner {
    pub(crate) local_addr: SocketAddr,
    pub(crate) has_unix_peers: bool,
    pub(crate) local: Cell<Local>,
    /// Peers that are told other starts, see [`super::Port::begin_again_with`].
    pub(crate) told: RefCell<BTreeMap<NodeId, (u64, Starts)>>,
    pub(crate) detector: OnceCell<super::rollback::Detector>,
    /// Where peers that have forgotten this node find it.
    pub(crate) address: RefCell<Address>,
    pub(crate) timers: PortTimers,
    pub(crate) limits: PortLimits,
    pub(crate) tls: Option<NodeTls>,
    /// Zero of the sessions' clock.
    pub(crate) origin: Instant,
    pub(crate) events: Outlets,
    pub(crate) http: Option<HttpHandler>,
    pub(crate) login: OnceCell<super::LoginHandler>,
    pub(crate) guard: OnceCell<Box<dyn super::ClientGuard>>,
    pub(crate) tenants: OnceCell<Arc<dyn super::Tenants>>,
    pub(crate) slots: Arc<Slots>,
    pub(crate) peers: RefCell<BTreeMap<NodeId, Rc<Peer>>>,
    pub(crate) clients: RefCell<BTreeMap<ConnId, Rc<Connection>>>,
    pub(crate) uploads: Uploads,
    pub(crate) inbound: RefCell<Inbound>,
    pub(crate) stopping: watch::Sender<bool>,
    /// Nobody is let in any more.
    pub(crate) leaving: watch::Sender<bool>,
    /// See [`super::Port::report_rejection`].
    pub(crate) is_rejected: OnceCell<watch::Sender<bool>>,
    pub(crate) rng: RefCell<StdRng>,
    pub(crate) throttle: RefCell<Throttle>,
    pub(crate) closed: RefCell<BTreeMap<&'static str, u64>>,
    /// Traffic of clients that are gone.
    pub(crate) client_traffic: Cell<Traffic>,
    pub(crate) conns: Cell<u64>,
    tasks: RefCell<JoinSet<()>>,
}

/// What [`Inner::new`] cannot make up itself.
pub(crate) struct Parts {
    pub(crate) local_addr: SocketAddr,
    pub(crate) has_unix_peers: bool,
    pub(crate) events: Outlets,
    pub(crate) http: Option<HttpHandler>,
}

impl Inner {
    pub(crate) fn new(parts: Parts, options: &super::PortOptions, rng: StdRng) -> Self {
        Self {
            local_addr: parts.local_addr,
            has_unix_peers: parts.has_unix_peers,
            local: Cell::new(options.local),
            told: RefCell::default(),
            detector: OnceCell::new(),
            address: Address { version: 0, host_port: Some(parts.local_addr.to_string()) }.into(),
            timers: options.timers,
            limits: options.limits,
            tls: options.tls.clone(),
            origin: Instant::now(),
            events: parts.events,
            http: parts.http,
            login: OnceCell::new(),
            guard: OnceCell::new(),
            tenants: OnceCell::new(),
            slots: Slots::new(options.limits.connections_max),
            peers: RefCell::default(),
            clients: RefCell::default(),
            uploads: Uploads::default(),
            inbound: RefCell::default(),
            stopping: watch::Sender::new(false),
            leaving: watch::Sender::new(false),
            is_rejected: OnceCell::new(),
            rng: RefCell::new(rng),
            throttle: RefCell::default(),
            closed: RefCell::default(),
            client_traffic: Cell::default(),
            conns: Cell::new(0),
            tasks: RefCell::default(),
        }
    }

    /// Call this when a peer's outgoing link has changed, or the peer is gone.
    pub(crate) fn update_rejection(&self) {
        let peers = self.peers.borrow();
        let links = || peers.values().map(|peer| peer.on(Lane::Control));
        let is_rejected = !links().any(Links::is_connected) && links().any(Links::is_rejected);
        if let Some(flag) = self.is_rejected.get() {
            flag.send_if_modified(|it| std::mem::replace(it, is_rejected) != is_rejected);
        }
    }

    /// Time since the port was opened: the sessions' clock.
    pub(crate) fn now(&self) -> Duration {
        self.origin.elapsed()
    }

    pub(crate) const fn session_limits(&self) -> SessionLimits {
        SessionLimits {
            client_frames: self.limits.client_frames,
            handshake: self.timers.handshake,
            read: self.timers.read,
            silence: self.timers.silence,
        }
    }

    /// Who this node is, as it tells that node.
    pub(crate) fn local_for(&self, node: NodeId) -> Greeting {
        let watermarks = self.detector.get().map(|it| it.watermarks.lock().pair(node));
        Greeting::new(self.local.get(), watermarks, self.told.borrow().get(&node).copied())
    }

    /// Whether a node is a peer, and the data folder it had before.
    pub(crate) fn known(&self, node: NodeId) -> Known {
        self.peers.borrow().get(&node).map_or(Known::Stranger, |peer| peer.known())
    }

    pub(crate) fn next_conn(&self) -> ConnId {
        let number = self.conns.get();
        self.conns.set(number + 1);
        ConnId(number)
    }

    /// Keeps a link of each lane to a peer.
    pub(crate) fn dial(self: &Rc<Self>, peer: &Rc<Peer>) {
        for lane in Lane::ALL {
            self.spawn(dialer::dial(Rc::clone(self), Rc::clone(peer), lane));
        }
    }

    /// Runs a task until it ends or the port is shut down.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + 'static) -> AbortHandle {
        let mut tasks = self.tasks.borrow_mut();
        while tasks.try_join_next().is_some() {}
        tasks.insert(roadstead_env::rt::spawn_local(task))
    }

    /// All tasks, to be awaited or aborted.
    pub(crate) fn take_tasks(&self) -> JoinSet<()> {
        self.tasks.take()
    }

    pub(crate) fn count_closed(&self, reason: &CloseReason) {
        *self.closed.borrow_mut().entry(reason.label()).or_default() += 1;
    }

    pub(crate) fn note_client_traffic(&self, connection: &Connection) {
        let mut traffic = self.client_traffic.get();
        traffic.add(&connection.traffic.get());
        self.client_traffic.set(traffic);
    }

    /// An accepted connection ended: a line in the log if it is worth one, at most once per address
    /// and minute.
    pub(crate) fn log_accepted(&self, remote: SocketAddr, reason: &CloseReason) {
        if reason.is_ordinary() {
            tracing::debug!(%remote, %reason, "connection closed");
        } else if self.throttle.borrow_mut().admits(self.now(), remote.ip()) {
            tracing::warn!(
                %remote,
                reason = %super::evidence::explain(reason),
                "connection closed; suppressing this warning for this address for one minute"
            );
        }
    }
}
