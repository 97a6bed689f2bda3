//! The network. Like TCP, a connection keeps its order and loses nothing while it lasts. The network
//! can delay bytes, split them anywhere, hold them back, and break a connection with or without
//! notice. Messages that are lost, duplicated or reordered one by one are left to the models.

use super::{Pid, World};
use crate::sim::plan::{MILLI, Micros, SECOND};
use bytes::Bytes;
use roadstead_spec::NodeId;
use std::{
    collections::{BTreeMap, VecDeque},
    net::SocketAddr,
    task::Waker,
};

const PORT: u16 = 2379;
/// A throttled link delivers a large write gradually, in packets of this size.
const PACKET_BYTES: usize = 4 << 10;

/// The two ends of a connection differ in the lowest bit.
pub(in crate::sim) type EndId = u64;

/// Bytes on their way to an end. An empty segment ends the stream.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) arrives: Micros,
    pub(super) bytes: Bytes,
}

/// One end of a connection, with what is on its way there.
#[derive(Debug, Default)]
pub(super) struct End {
    pub(super) machine: NodeId,
    pub(super) pid: Pid,
    pub(super) remote: NodeId,
    pub(super) incoming: VecDeque<Segment>,
    /// Offsets in the incoming stream.
    pub(super) sent: usize,
    pub(super) read: usize,
    pub(super) reader: Option<Waker>,
    /// Tasks of the other end that wait for the window to open.
    pub(super) writers: Vec<Waker>,
    /// Nothing further arrives.
    pub(super) is_cut: bool,
    /// Nothing arrives before then.
    pub(super) held_until: Micros,
}

impl End {
    fn cut(&mut self, reset: bool) {
        self.is_cut = true;
        self.incoming.clear();
        self.incoming.extend(reset.then_some(Segment { arrives: 0, bytes: Bytes::new() }));
        self.writers.drain(..).chain(self.reader.take()).for_each(Waker::wake);
    }
}

#[derive(Debug, Default)]
pub(super) struct Listener {
    pub(super) pid: Pid,
    pub(super) backlog: VecDeque<(EndId, SocketAddr)>,
    pub(super) waker: Option<Waker>,
}

/// Sees the bytes of all connections, by their receiving end and the offset at which they end.
pub(in crate::sim) trait Wiretap {
    fn sent(&self, to: EndId, offset: usize, bytes: &mut [u8]);
    fn read(&self, end: EndId, offset: usize);
}

#[derive(Default)]
pub(in crate::sim) struct Network {
    /// The longest usual delay.
    pub(in crate::sim) delay_max: Micros,
    /// Unread bytes at which a sender must wait; `None` for no limit.
    pub(in crate::sim) window: Option<usize>,
    /// The longest additional delay to and from a machine.
    pub(in crate::sim) slow: BTreeMap<NodeId, Micros>,
    /// Bytes per second that reach a machine, and until when its link is busy.
    pub(in crate::sim) throttled: BTreeMap<NodeId, (u64, Micros)>,
    /// Where the first machine gets to, if anywhere, when it dials the second.
    pub(in crate::sim) diverted: BTreeMap<(NodeId, NodeId), Option<NodeId>>,
    pub(in crate::sim) wiretap: Option<&'static dyn Wiretap>,
    pub(super) ends: BTreeMap<EndId, End>,
    pub(super) listeners: BTreeMap<NodeId, Listener>,
    /// How many faults hold back what the first machine sends to the second.
    blocked: BTreeMap<(NodeId, NodeId), usize>,
    /// How often each machine has changed its address.
    moves: BTreeMap<NodeId, u8>,
}

/// The `HOST:PORT` under which a machine is found.
pub(in crate::sim) fn name_of(machine: NodeId) -> String {
    format!("node-{machine}:{PORT}")
}

/// One of its further names.
pub(in crate::sim) fn alias_of(machine: NodeId, number: u32) -> String {
    format!("node-{machine}.alias-{number}:{PORT}")
}

impl Network {
    pub(in crate::sim) fn address_of(&self, machine: NodeId) -> SocketAddr {
        let moves = self.moves.get(&machine).copied().unwrap_or_default();
        ([10, 0, moves, machine.0 as u8], PORT).into()
    }

    /// Gives a machine another address. Its name follows, and the old address is silent.
    pub(in crate::sim) fn change_address(&mut self, machine: NodeId) {
        *self.moves.entry(machine).or_default() += 1;
    }

    pub(super) fn resolve(&self, name: &str) -> Option<SocketAddr> {
        let (id, _) = name.strip_prefix("node-")?.split_once(['.', ':'])?;
        Some(self.address_of(NodeId(id.parse().ok()?)))
    }

    pub(super) fn machine_at(&self, address: SocketAddr) -> Option<NodeId> {
        let SocketAddr::V4(v4) = address else { return None };
        Some(NodeId(v4.ip().octets()[3].into())).filter(|it| self.address_of(*it) == address)
    }

    pub(in crate::sim) fn block(&mut self, from: NodeId, to: NodeId) {
        *self.blocked.entry((from, to)).or_default() += 1;
    }

    pub(in crate::sim) fn unblock(&mut self, from: NodeId, to: NodeId) {
        self.blocked.entry((from, to)).and_modify(|count| *count -= 1);
        let held = self.ends.values_mut().filter(|it| (it.remote, it.machine) == (from, to));
        held.filter_map(|it| it.reader.take()).for_each(Waker::wake);
    }

    pub(in crate::sim) fn is_open(&self, from: NodeId, to: NodeId) -> bool {
        self.blocked.get(&(from, to)).is_none_or(|count| *count == 0)
    }

    /// Whether some connection holds back what is sent now.
    pub(in crate::sim) fn is_held(&self, from: NodeId, to: NodeId, now: Micros) -> bool {
        self.ends.values().any(|it| (it.remote, it.machine) == (from, to) && it.held_until > now)
    }

    /// Drops what is under way between two machines for which `is_hit`, in either order. A `reset`
    /// reaches both ends; without one the connections stay silent forever.
    pub(in crate::sim) fn cut(&mut self, reset: bool, is_hit: impl Fn(NodeId, NodeId) -> bool) {
        let ends = self.ends.values_mut();
        for end in ends.filter(|it| is_hit(it.machine, it.remote) || is_hit(it.remote, it.machine))
        {
            end.cut(reset);
        }
    }
}

impl World {
    /// Holds back some of a machine's connections in one direction, as a lost packet does.
    pub(in crate::sim) fn hold_some(&mut self, machine: NodeId, until: Micros) {
        for id in self.some_ends(machine) {
            self.network.ends.entry(id).and_modify(|it| it.held_until = until);
        }
    }

    /// Restores a link's full speed, also for the bytes that are still queued.
    pub(in crate::sim) fn unthrottle(&mut self, machine: NodeId) {
        let now = self.now();
        self.network.throttled.remove(&machine);
        for end in self.network.ends.values_mut().filter(|it| it.machine == machine) {
            let latest = now.max(end.held_until) + self.network.delay_max;
            end.incoming.iter_mut().for_each(|it| it.arrives = it.arrives.min(latest));
            end.reader.take().into_iter().for_each(Waker::wake);
        }
    }

    /// Resets some of a machine's connections.
    pub(in crate::sim) fn reset_some(&mut self, machine: NodeId) {
        for id in self.some_ends(machine).into_iter().flat_map(|it| [it, it ^ 1]) {
            self.network.ends.entry(id).and_modify(|it| it.cut(true));
        }
    }

    fn some_ends(&mut self, machine: NodeId) -> Vec<EndId> {
        let ends =
            self.network.ends.iter().filter(|(_, it)| [it.machine, it.remote].contains(&machine));
        let mut ends = Vec::from_iter(ends.map(|(id, _)| *id));
        ends.retain(|_| self.draw(1, 4) == 1);
        ends
    }

    pub(super) fn delay(&mut self, from: NodeId, to: NodeId) -> Micros {
        let slow = self.network.slow.get(&from).max(self.network.slow.get(&to));
        self.draw(0, self.network.delay_max + slow.unwrap_or(&0)) + MILLI / 20
    }

    /// Sends bytes, which leave `after` this time.
    pub(super) fn send(&mut self, to: EndId, mut bytes: Bytes, after: Micros) {
        let Network { ends, throttled, .. } = &self.network;
        let is_throttled = ends.get(&to).is_some_and(|it| throttled.contains_key(&it.machine));
        while is_throttled && bytes.len() > PACKET_BYTES {
            self.send_segment(to, bytes.split_to(PACKET_BYTES), after);
        }
        self.send_segment(to, bytes, after);
    }

    fn send_segment(&mut self, to: EndId, bytes: Bytes, after: Micros) {
        let Some(end) = self.network.ends.get(&to).filter(|it| !it.is_cut) else { return };
        let (from, machine, mut leaves) = (end.remote, end.machine, self.now() + after);
        if let Some((rate, busy_until)) = self.network.throttled.get_mut(&machine) {
            *busy_until = self.scheduler.now.max(*busy_until) + bytes.len() as u64 * SECOND / *rate;
            leaves = leaves.max(*busy_until);
        }
        let arrives = leaves.max(end.held_until) + self.delay(from, machine);
        let Some(end) = self.network.ends.get_mut(&to) else { return };
        if let Some(reader) = end.reader.clone().filter(|_| end.incoming.is_empty()) {
            self.scheduler.set_timer(arrives, reader);
        }
        (end.sent, end.is_cut) = (end.sent + bytes.len(), bytes.is_empty());
        end.incoming.push_back(Segment { arrives, bytes });
    }

    pub(super) fn close(&mut self, id: EndId, after: Micros) {
        if let Some(end) = self.network.ends.remove(&id) {
            end.writers.into_iter().for_each(Waker::wake);
            self.send(id ^ 1, Bytes::new(), after);
        }
    }

    /// Closes the sockets of a process. Each peer notices within `notice_max`.
    pub(in crate::sim) fn close_sockets(&mut self, pid: Pid, notice_max: Micros) {
        self.network.listeners.retain(|_, it| it.pid != pid);
        let own = self.network.ends.iter().filter(|(_, it)| it.pid == pid);
        for id in Vec::from_iter(own.map(|(id, _)| *id)) {
            let after = self.draw(0, notice_max);
            self.close(id, after);
        }
    }
}
