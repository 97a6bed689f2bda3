//! Limits on accepted connections, by class: unidentified, native client, HTTP, probe, peer.

use super::entrances::Terms;
use roadstead_base::sync::{Arc, AtomicUsize, Relaxed};
// Not `roadstead_base::sync`'s: loom has no weak references, and nothing is shared through this one.
use std::{
    net::IpAddr,
    sync::{Arc as Token, Weak},
};

/// What an accepted connection is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Class {
    /// Has not introduced itself yet.
    Unidentified,
    /// A native client.
    Client,
    /// HTTP: API, metrics, dashboard.
    Http,
    /// One `GET` for which there was no other slot.
    Probe,
    /// A peer; bounded by the configuration, one connection of each lane.
    Peer,
}

/// Extra slots for unidentified and HTTP connections, reserved for this machine: its operator sees
/// the node's status however many clients there are.
const LOCAL_SLOTS: usize = 8;

/// Extra slots reserved for one `GET` each, from anywhere: an orchestrator whose health check
/// is refused would restart a node that is only busy.
const PROBE_SLOTS: usize = 8;

/// Counts connections. A quarter of the slots is reserved for unidentified ones: however many
/// clients there are, a peer can introduce itself.
///
/// Only the port's thread takes slots, so checking for a free one and taking it cannot race. Any
/// thread releases them.
#[derive(Debug)]
pub(crate) struct Slots {
    taken: [AtomicUsize; 5],
    max: usize,
}

/// A connection's slot; it is free again when this is dropped. `Send`, since the API may serve its
/// connections elsewhere.
#[derive(Debug)]
pub struct ConnectionSlot {
    slots: Arc<Slots>,
    class: Class,
    /// Whether the other end is on this machine.
    local: bool,
    /// Of the address that the connection came to.
    pub(super) terms: Terms,
    /// Lives as long as this slot is held.
    held: Token<()>,
}

impl Slots {
    pub(crate) fn new(max: usize) -> Arc<Self> {
        Arc::new(Self { taken: Default::default(), max })
    }

    /// A slot for a connection that was just accepted, if one is free.
    pub(crate) fn unidentified(self: &Arc<Self>, remote: IpAddr) -> Option<ConnectionSlot> {
        let local = remote.to_canonical().is_loopback();
        let max = self.unidentified_max() + if local { LOCAL_SLOTS } else { 0 };
        (self.count(Class::Unidentified) < max).then(|| self.take(Class::Unidentified, local))
    }

    pub(crate) fn count(&self, class: Class) -> usize {
        self.of(class).load(Relaxed)
    }

    /// The slots that clients can still get, less a reserve of an eighth for tenants that have few.
    pub(crate) fn spare(&self) -> usize {
        let shared = self.clients_max();
        (shared - shared / 8).saturating_sub(self.clients())
    }

    fn clients(&self) -> usize {
        self.count(Class::Client) + self.count(Class::Http)
    }

    fn clients_max(&self) -> usize {
        self.max.saturating_sub(self.unidentified_max())
    }

    fn take(self: &Arc<Self>, class: Class, local: bool) -> ConnectionSlot {
        self.of(class).fetch_add(1, Relaxed);
        ConnectionSlot {
            slots: Arc::clone(self),
            class,
            local,
            terms: Terms::default(),
            held: Default::default(),
        }
    }

    fn unidentified_max(&self) -> usize {
        (self.max / 4).max(1)
    }

    const fn of(&self, class: Class) -> &AtomicUsize {
        let [unidentified, clients, http, probes, peers] = &self.taken;
        match class {
            Class::Unidentified => unidentified,
            Class::Client => clients,
            Class::Http => http,
            Class::Probe => probes,
            Class::Peer => peers,
        }
    }
}

impl ConnectionSlot {
    /// The connection introduced itself; `None` if there is no room for one more of its class.
    pub(crate) fn promote(self, class: Class) -> Option<Self> {
        let mut slot = self.fits(class).then(|| self.slots.take(class, self.local))?;
        slot.terms = self.terms;
        Some(slot)
    }

    /// What the address asks that the connection came to.
    pub const fn terms(&self) -> Terms {
        self.terms
    }

    /// The connection has begun a `GET`.
    pub(crate) fn promote_get(self) -> Option<Self> {
        let class = if self.fits(Class::Http) { Class::Http } else { Class::Probe };
        self.promote(class)
    }

    /// Can be upgraded until this slot is released, or exchanged for one of another class.
    pub(crate) fn watch(&self) -> Weak<()> {
        Token::downgrade(&self.held)
    }

    /// Whether the connection may make one request only, and must be closed soon.
    pub fn is_probe(&self) -> bool {
        self.class == Class::Probe
    }

    fn fits(&self, class: Class) -> bool {
        let (others, shared) = (self.slots.clients(), self.slots.clients_max());
        match class {
            Class::Peer => true,
            Class::Probe => self.slots.count(class) < PROBE_SLOTS,
            Class::Http if self.local => others < shared + LOCAL_SLOTS,
            Class::Http | Class::Client | Class::Unidentified => others < shared,
        }
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.slots.of(self.class).fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::Ipv4Addr;

    const FAR: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));
    const HERE: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

    /// As many as get in.
    fn fill(slots: &Arc<Slots>, from: IpAddr, class: Class) -> Vec<ConnectionSlot> {
        std::iter::from_fn(|| slots.unidentified(from)?.promote(class)).collect()
    }

    #[test]
    fn clients_and_unidentified_connections_leave_slots_for_each_other() {
        let slots = Slots::new(8);
        let clients = fill(&slots, FAR, Class::Client);
        assert_eq!((clients.len(), slots.count(Class::Unidentified)), (6, 0));
        let unidentified =
            [slots.unidentified(FAR), slots.unidentified(FAR), slots.unidentified(FAR)];
        assert_eq!(unidentified.iter().flatten().count(), 2);
        let [first, ..] = unidentified;
        let peer = first.and_then(|slot| slot.promote(Class::Peer));
        assert!(peer.is_some(), "peers always get in");
        drop(clients);
        assert_eq!(slots.count(Class::Client), 0);
    }

    /// Goal: the operator on the machine sees the status, whoever else fills the node. Method:
    /// unidentified connections and clients take all they get, from near and far.
    #[test]
    fn http_from_this_machine_has_reserved_slots() {
        let slots = Slots::new(8);
        let _clients = [fill(&slots, FAR, Class::Http), fill(&slots, HERE, Class::Client)];
        let _unidentified: Vec<_> = std::iter::from_fn(|| slots.unidentified(FAR)).collect();
        assert!(slots.unidentified(FAR).is_none());
        assert_eq!(fill(&slots, HERE, Class::Http).len(), LOCAL_SLOTS);
    }

    #[test]
    fn a_remote_get_has_a_slot_when_clients_have_all_others() {
        let slots = Slots::new(8);
        let gets: Vec<_> = std::iter::from_fn(|| slots.unidentified(FAR)?.promote_get()).collect();
        let probes = gets.iter().filter(|slot| slot.is_probe()).count();
        assert_eq!((gets.len() - probes, probes), (6, PROBE_SLOTS));
    }
}
