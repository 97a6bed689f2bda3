//! Schedules what replicas need to catch up, for all groups and both protocols.
//!
//! All transfers to a peer share one [window]. A group asks before each frame. If it must
//! wait, the shard calls it again when its turn has come. Groups nearest to losing their quorum go
//! first; among equals the shortest log goes first, then snapshots in the order of their arrival.
//! So transfers finish one after another, and each finished one releases the log that it
//! [retained](retention).

pub(crate) mod retention;
mod status;
pub(crate) mod stream;
#[cfg(test)]
mod tests;
mod window;

use crate::{
    context::{Context, Network},
    options::ShardOptions,
    timers::Millis,
};
use roadstead_applier::VIEWS_MAX;
use roadstead_spec::NodeId;
use roadstead_store::prefix::Local;
use std::collections::{BTreeMap, BTreeSet};
use window::Window;

/// Snapshots that are read for one peer at a time. So many transfers may also have a frame in flight
/// while the window is full, so that a replica that does not respond blocks no other.
const PARALLEL: usize = 4;
/// Election timeouts without progress after which a transfer is abandoned.
pub(crate) const STALLED_TIMEOUTS: u64 = 60;
/// Election timeouts after which unacknowledged entries no longer count against the window, and a
/// PBFT member gives up on a silent peer.
pub(crate) const SILENT_TIMEOUTS: u64 = 10;
/// With more transfers, the heartbeats of waiting groups would take much of a slow link.
const MANY: usize = 32;

/// How long a log is retained for a silent replica. A short transfer is not worth keeping for a node
/// that may be dead.
pub(crate) fn grace_ms(timeout: u64, is_connected: bool, ran_ms: u64) -> u64 {
    (STALLED_TIMEOUTS * timeout).min(if is_connected { u64::MAX } else { ran_ms })
}

/// A group's transfer to a peer. With this node as the peer: what a PBFT group fetches.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Id {
    pub(crate) peer: NodeId,
    pub(crate) local: Local,
}

/// How many more voters a group can lose without this replica; negative if it has no quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Margin(isize);

impl Margin {
    /// Of a replica that no quorum needs.
    pub(crate) const LEARNER: Self = Self(isize::MAX);

    pub(crate) const fn new(healthy: usize, quorum: usize) -> Self {
        Self(healthy as isize - quorum as isize)
    }

    pub(crate) const fn has_quorum(self) -> bool {
        self.0 >= 0
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Size {
    Log { entries: u64 },
    Snapshot { ticket: u64 },
}

/// The lowest goes first.
type Rank = (Margin, Size, Local);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Snapshot,
    Log,
    Queued,
}

#[derive(Debug)]
struct Transfer {
    phase: Phase,
    rank: Rank,
    started: Millis,
    /// When it last made progress, or waited for its turn.
    active: Millis,
    /// Acknowledged bytes of its snapshot.
    snapshot_bytes: u64,
    /// The size of the state when the snapshot began, if its machine reports that.
    estimate: Option<u64>,
    /// Bytes of the log that remain to be sent, once known.
    log_bytes: Option<u64>,
}

#[derive(Debug, Default)]
struct Peer {
    transfers: BTreeMap<Local, Transfer>,
    window: Window,
    /// Snapshots that have not begun.
    queued: BTreeSet<Rank>,
    /// Snapshots that have begun, and whose last chunk has not left.
    reading: BTreeSet<Rank>,
    /// Transfers that wait for the window.
    waiting: BTreeSet<Rank>,
    trend: status::Trend,
}

impl Peer {
    /// Creates or changes a transfer, and takes it out of all queues.
    fn set(&mut self, now: Millis, phase: Phase, rank: Rank) -> &mut Transfer {
        self.dequeue(rank.2);
        let (started, active) = (now, now);
        let new = Transfer {
            phase,
            rank,
            started,
            active,
            snapshot_bytes: 0,
            estimate: None,
            log_bytes: None,
        };
        let transfer = self.transfers.entry(rank.2).or_insert(new);
        (transfer.phase, transfer.rank) = (phase, rank);
        transfer
    }

    fn dequeue(&mut self, local: Local) {
        let Some(Transfer { rank, .. }) = self.transfers.get(&local) else { return };
        for queue in [&mut self.queued, &mut self.reading, &mut self.waiting] {
            queue.remove(rank);
        }
    }

    fn end(&mut self, local: Local) {
        self.dequeue(local);
        self.window.release(local, usize::MAX);
        self.transfers.remove(&local);
    }

    /// Begins the first queued snapshot, if there is capacity. Less urgent ones do not hold it up.
    fn admit(&mut self, has_room: bool, has_view: bool) -> Option<Local> {
        let &rank = self.queued.first()?;
        let ahead = self.reading.iter().filter(|other| other.0 <= rank.0).count();
        let is_free = ahead < PARALLEL && (has_view || self.reading.is_empty());
        let is_first = self.waiting.first().is_some_and(|first| rank.0 < first.0) && ahead == 0;
        if !is_free || !(has_room || is_first || self.window.senders() < PARALLEL) {
            return None;
        }
        self.queued.remove(&rank);
        self.reading.insert(rank);
        self.transfers.get_mut(&rank.2)?.phase = Phase::Snapshot;
        Some(rank.2)
    }
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Transfers {
    peers: BTreeMap<NodeId, Peer>,
    tickets: u64,
    /// When a PBFT group of this node last received a chunk, or a part of a large response.
    pub(crate) received: Millis,
}

impl Transfers {
    fn get(&self, id: Id) -> Option<&Transfer> {
        self.peers.get(&id.peer)?.transfers.get(&id.local)
    }

    pub(crate) fn contains(&self, id: Id) -> bool {
        self.get(id).is_some()
    }

    pub(crate) fn are_many(&self) -> bool {
        self.peers.values().any(|peer| peer.transfers.len() > MANY)
    }

    /// Queues a snapshot. One that is queued already keeps its place among equally urgent ones.
    pub(crate) fn queue_snapshot(&mut self, now: Millis, id: Id, margin: Margin) {
        self.tickets += 1;
        let queued = self.get(id).filter(|it| it.phase == Phase::Queued);
        let size = queued.map_or(Size::Snapshot { ticket: self.tickets }, |it| it.rank.1);
        let (peer, rank) = (self.peers.entry(id.peer).or_default(), (margin, size, id.local));
        let transfer = peer.set(now, Phase::Queued, rank);
        (transfer.snapshot_bytes, transfer.estimate, transfer.log_bytes) = (0, None, None);
        peer.window.release(id.local, usize::MAX);
        peer.queued.insert(rank);
    }

    /// Whether a queued snapshot may begin.
    pub(crate) fn is_admitted(&self, id: Id) -> bool {
        self.get(id).is_some_and(|it| it.phase == Phase::Snapshot)
    }

    /// The last chunk of a snapshot has left, so the next snapshot may be read.
    fn all_sent(&mut self, id: Id) {
        self.peers.entry(id.peer).and_modify(|peer| peer.dequeue(id.local));
    }

    /// The replica lacks so many committed entries, which the log has.
    pub(crate) fn follow_log(&mut self, now: Millis, id: Id, margin: Margin, entries: u64) {
        let rank = (margin, Size::Log { entries }, id.local);
        self.peers.entry(id.peer).or_default().set(now, Phase::Log, rank);
    }

    pub(crate) fn sends_log(&self, id: Id) -> bool {
        self.get(id).is_some_and(|it| it.phase == Phase::Log)
    }

    pub(crate) fn sent(&mut self, id: Id, bytes: usize) {
        if self.contains(id) {
            self.peers.entry(id.peer).and_modify(|peer| peer.window.charge(id.local, bytes));
        }
    }

    /// Up to so many bytes were lost, or never sent.
    pub(crate) fn release(&mut self, id: Id, bytes: usize) {
        self.peers.entry(id.peer).and_modify(|peer| peer.window.release(id.local, bytes));
    }

    pub(crate) fn acknowledged(&mut self, now: Millis, id: Id, bytes: usize) {
        let Some(peer) = self.peers.get_mut(&id.peer) else { return };
        let Some(transfer) = peer.transfers.get_mut(&id.local) else { return };
        transfer.active = now;
        peer.window.acknowledge(id.local, bytes);
        if transfer.phase == Phase::Snapshot {
            transfer.snapshot_bytes += bytes as u64;
            peer.trend.growth -= bytes as i64;
        }
    }

    pub(crate) fn in_flight(&self, peer: NodeId) -> usize {
        self.peers.get(&peer).map_or(0, |peer| peer.window.in_flight())
    }

    pub(crate) fn snapshot_bytes(&self, id: Id) -> u64 {
        self.get(id).map_or(0, |it| it.snapshot_bytes)
    }

    pub(crate) fn end(&mut self, id: Id) {
        self.peers.entry(id.peer).and_modify(|peer| peer.end(id.local));
    }

    pub(crate) fn end_group(&mut self, local: Local) {
        self.peers.values_mut().for_each(|peer| peer.end(local));
    }

    /// Notes the size of a group's state, unless its transfer has an estimate already.
    pub(crate) fn estimate(&mut self, id: Id, size: Option<u64>) {
        let peer = self.peers.get_mut(&id.peer);
        if let Some(transfer) = peer.and_then(|it| it.transfers.get_mut(&id.local)) {
            transfer.estimate = transfer.estimate.or(size);
        }
    }

    /// Whether a transfer may send a frame now. If not, [`Self::next`] names it later.
    pub(crate) fn may_send(&mut self, options: &ShardOptions, net: &Network, id: Id) -> bool {
        let queue_room = net.bulk_room_left(id.peer);
        let Some(peer) = self.peers.get_mut(&id.peer) else { return false };
        let Some(&Transfer { phase, rank, .. }) = peer.transfers.get(&id.local) else {
            return false;
        };
        let is_next = peer.window.has_room(&options.limits, queue_room)
            && peer.waiting.first().is_none_or(|first| rank <= *first);
        // A snapshot that has begun keeps moving, or its view and its receiver would time out.
        let is_guaranteed = !peer.window.has_sender(id.local)
            && (phase == Phase::Snapshot || peer.window.senders() < PARALLEL);
        let may_send = queue_room > 0 && (is_next || is_guaranteed);
        if may_send {
            peer.waiting.remove(&rank);
        } else {
            peer.waiting.insert(rank);
        }
        may_send
    }

    /// A transfer whose turn has come: to send, or to open its snapshot.
    pub(crate) fn next(&mut self, options: &ShardOptions, net: &Network) -> Option<Id> {
        let peers = &self.peers;
        let has_view = peers.values().map(|peer| peer.reading.len()).sum::<usize>() < VIEWS_MAX;
        let writable = Vec::from_iter(peers.keys().copied().filter(|it| net.has_bulk_room(*it)));
        writable.into_iter().find_map(|node| {
            let queue_room = net.bulk_room_left(node);
            let peer = self.peers.get_mut(&node)?;
            let has_room = peer.window.has_room(&options.limits, queue_room);
            let resumed = has_room.then(|| peer.waiting.pop_first()).flatten().map(|rank| rank.2);
            let local = resumed.or_else(|| peer.admit(has_room, has_view))?;
            Some(Id { peer: node, local })
        })
    }

    /// Expires transfers of logs, since their groups may sleep. A snapshot keeps its group awake.
    pub(crate) fn tick(&mut self, now: Millis, options: &ShardOptions, net: &Network) {
        let timeout = options.election_ms();
        for (node, peer) in &mut self.peers {
            let is_connected = net.links.contains(node)
                || net.legacy.speaks_legacy(*node)
                || *node == options.node;
            let mut stalled = Vec::new();
            for (local, it) in peer.transfers.iter_mut().filter(|(_, it)| it.phase == Phase::Log) {
                let waits = peer.waiting.contains(&it.rank) && !peer.window.has_sender(*local);
                if waits && is_connected {
                    it.active = now;
                } else if now.since(it.active)
                    > grace_ms(timeout, is_connected, it.active.since(it.started))
                {
                    stalled.push(*local);
                } else if now.since(it.active) > SILENT_TIMEOUTS * timeout {
                    peer.window.release(*local, usize::MAX);
                }
            }
            stalled.into_iter().for_each(|local| peer.end(local));
            peer.window.tick();
            peer.trend.tick(now, timeout, *node, is_connected && !peer.transfers.is_empty());
        }
        self.peers.retain(|_, peer| !peer.transfers.is_empty());
    }
}

/// Whether a PBFT member has waited too long for data. While any group receives some, the link
/// may be the cause. A faulty source could hide behind that, so the wait is bounded: by
/// [`STALLED_TIMEOUTS`], plus the timeouts that the source has `earned`.
pub(crate) fn is_overdue(ctx: &Context, since: Millis, earned: u64, doublings: u32) -> bool {
    let timeout = ctx.election_ms() << doublings;
    ctx.now.since(since.max(ctx.transfers.received)) >= SILENT_TIMEOUTS * timeout
        || ctx.now.since(since) >= (STALLED_TIMEOUTS + earned) * timeout
}
