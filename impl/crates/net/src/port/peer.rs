//! The port's state for one peer: its links and the last error.

use super::{
    ConnId,
    connection::{Connection, Traffic},
    event::{PeerIdentity, Via},
    options::PeerOptions,
    status::{LinkState, PeerStatus},
};
use roadstead_base::close::CloseReason;
use roadstead_spec::{
    NodeId,
    wire::{
        Lane, Start, StoreId, Version,
        negotiation::{Known, Refusal, RefusalCode},
    },
};
use std::{
    cell::{Cell, RefCell},
    rc::Rc,
};
use tokio::sync::Notify;

/// The two links of a lane.
#[derive(Debug)]
pub(crate) struct Links {
    /// Of the link that we dial.
    pub(crate) state: Cell<LinkState>,
    /// The link that we dialled; `Some` while frames can be sent.
    pub(crate) dialled: RefCell<Option<Rc<Connection>>>,
    /// The link that the peer dialled.
    pub(crate) accepted: RefCell<Option<(ConnId, Rc<Connection>)>>,
    /// Ends the wait before the next attempt: the peer was just heard of.
    pub(crate) nudge: Notify,
    /// The last attempt found that the peer refuses TLS.
    pub(crate) refused_tls: Cell<bool>,
    last_error: RefCell<Option<CloseReason>>,
}

impl Links {
    fn new() -> Self {
        Self {
            state: Cell::new(LinkState::Connecting),
            dialled: RefCell::new(None),
            accepted: RefCell::new(None),
            nudge: Notify::new(),
            refused_tls: Cell::new(false),
            last_error: RefCell::new(None),
        }
    }

    /// Why the last link or attempt ended. Returns whether that is news: the same failure again is
    /// not worth a log line.
    pub(crate) fn note_error(&self, reason: &CloseReason) -> bool {
        self.last_error.replace(Some(reason.clone())).as_ref() != Some(reason)
    }

    pub(crate) const fn is_connected(&self) -> bool {
        matches!(self.state.get(), LinkState::Connected { .. })
    }

    /// Whether the peer has refused the last attempt because this node is not among its peers.
    pub(crate) fn is_rejected(&self) -> bool {
        let unknown = CloseReason::Refused(Refusal::ByPeer(RefusalCode::UnknownNode));
        self.state.get() == LinkState::Refused && *self.last_error.borrow() == Some(unknown)
    }

    fn open(&self) -> Vec<Rc<Connection>> {
        let (dialled, accepted) = (self.dialled.borrow(), self.accepted.borrow());
        dialled.iter().chain(accepted.iter().map(|(_, link)| link)).cloned().collect()
    }
}

/// One peer: its links, two for each lane, and what is remembered of it.
#[derive(Debug)]
pub(crate) struct Peer {
    pub(crate) node: NodeId,
    pub(crate) address: String,
    pub(crate) store: Cell<Option<StoreId>>,
    pub(crate) start: Cell<Option<Start>>,
    control: Links,
    bulk: Links,
    /// No longer configured: its dialer ends.
    pub(crate) removed: Cell<bool>,
    identity: Cell<Option<PeerIdentity>>,
    links: Cell<u64>,
    past: Cell<Traffic>,
}

impl Peer {
    pub(crate) fn new(options: PeerOptions) -> Self {
        Self {
            node: options.node,
            address: options.address,
            store: Cell::new(options.store),
            start: Cell::new(options.start),
            control: Links::new(),
            bulk: Links::new(),
            removed: Cell::new(false),
            identity: Cell::new(None),
            links: Cell::new(0),
            past: Cell::new(Traffic::default()),
        }
    }

    /// What it must introduce itself as.
    pub(crate) fn known(&self) -> Known {
        Known::Peer { store: self.store.get(), start: self.start.get() }
    }

    /// Its links for this.
    pub(crate) const fn on(&self, lane: Lane) -> &Links {
        match lane {
            Lane::Control => &self.control,
            Lane::Bulk => &self.bulk,
        }
    }

    /// The links that take bulk data: a peer without a lane for it gets everything on the control
    /// lane.
    pub(crate) fn bulk_links(&self) -> &Links {
        self.on(if self.takes_bulk() { Lane::Bulk } else { Lane::Control })
    }

    fn takes_bulk(&self) -> bool {
        // The legacy header has no hello, so the identity is that of an earlier connection.
        self.control.state.get() != (LinkState::Connected { version: Version::Legacy })
            && self.identity.get().is_some()
    }

    /// Waits until this lane is to be dialled: the one for bulk data only while the other one
    /// stands, and the peer has one.
    pub(crate) async fn wants(&self, lane: Lane) {
        let stands = || self.control.is_connected() && self.takes_bulk();
        while lane == Lane::Bulk && !stands() && !self.removed.get() {
            self.bulk.nudge.notified().await;
        }
    }

    /// A link with it was negotiated. The first data folder seen is remembered, so that another one
    /// is refused from now on; so is the newest start.
    pub(crate) fn on_up(&self, lane: Lane, via: Via, identity: Option<PeerIdentity>) {
        if lane == Lane::Bulk {
            return; // the control lane has told who it is
        }
        self.links.set(self.links.get() + 1);
        self.bulk.nudge.notify_one();
        if via != Via::Dialled {
            // The peer is up: skip the rest of the backoff.
            self.control.nudge.notify_one();
        }
        if let Some(identity) = identity {
            self.identity.set(Some(identity));
            // The node may have named another folder during the handshake.
            if self.store.get().is_none_or(|store| store == identity.store) {
                self.store.set(Some(identity.store));
                self.start.set(Some(identity.start));
            }
        }
    }

    /// A link ended; its traffic is kept in the sums.
    pub(crate) fn on_link_over(&self, link: &Connection) {
        let mut past = self.past.get();
        past.add(&link.traffic.get());
        self.past.set(past);
    }

    /// All links are closed and it is not dialled again.
    pub(crate) fn remove(&self) {
        self.removed.set(true);
        self.close(&CloseReason::Removed);
        Lane::ALL.iter().for_each(|lane| self.on(*lane).nudge.notify_one());
    }

    /// Closes all links.
    pub(crate) fn close(&self, reason: &CloseReason) {
        self.open().iter().for_each(|link| link.close(reason.clone()));
    }

    /// The link of this name.
    pub(crate) fn find(&self, conn: ConnId) -> Option<Rc<Connection>> {
        self.open().into_iter().find(|link| link.id == conn)
    }

    fn open(&self) -> Vec<Rc<Connection>> {
        Lane::ALL.into_iter().flat_map(|lane| self.on(lane).open()).collect()
    }

    /// Bytes that wait to be written to it.
    pub(crate) fn queued_bytes(&self) -> usize {
        let queued =
            |lane| self.on(lane).dialled.borrow().as_ref().map_or(0, |link| link.queued_bytes());
        Lane::ALL.into_iter().map(queued).sum()
    }

    pub(crate) fn status(&self) -> PeerStatus {
        let mut traffic = self.past.get();
        self.open().iter().for_each(|link| traffic.add(&link.traffic.get()));
        PeerStatus {
            node: self.node,
            address: self.address.clone(),
            state: self.control.state.get(),
            accepted: self.control.accepted.borrow().is_some(),
            identity: self.identity.get(),
            last_error: self.control.last_error.borrow().as_ref().map(ToString::to_string),
            links: self.links.get(),
            traffic,
            queued_bytes: self.queued_bytes(),
        }
    }
}
