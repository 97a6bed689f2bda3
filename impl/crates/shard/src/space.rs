//! Free space on the disk of this node and, as far as they report it, of its peers.

use crate::{context::Network, options::ShardOptions, timers::Millis};
use roadstead_base::settings::Limits;
use roadstead_spec::{
    NodeId,
    wire::{Lane, body::NoSpace},
};
use roadstead_store::space::Room;
use std::collections::BTreeMap;

/// A peer's report holds for so many heartbeats; the peer repeats it at each.
const REPORT_HEARTBEATS: u64 = 5;
/// For so long after the state has shrunk, logs keep no more than it has: a snapshot is cheaper
/// then. It is long enough for the members of a PBFT group to agree on a checkpoint.
const SHRUNK_MS: u64 = 30_000;
/// Bytes that a log may keep however small the state is.
const SHRUNK_BYTES_MIN: u64 = 1 << 20;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Space {
    room: Room,
    since: Millis,
    /// The last report of each peer, and when it expires.
    reports: BTreeMap<NodeId, (NoSpace, Millis)>,
    /// Bytes that a log may keep since the state has shrunk, and until when.
    shrunk: Option<(u64, Millis)>,
    /// Appended to all logs since the last sync of the state began.
    pub(crate) unsynced_log_bytes: u64,
}

impl Space {
    pub(crate) fn set(&mut self, now: Millis, room: Room) {
        (self.room, self.since) = (room, now);
    }

    pub(crate) fn state_shrank(&mut self, now: Millis, bytes: u64) {
        self.shrunk = Some((bytes.max(SHRUNK_BYTES_MIN), now.plus(SHRUNK_MS)));
    }

    /// How much room there is on this node's disk.
    pub(crate) fn room(&self) -> Room {
        self.room
    }

    /// Whether this node's disk runs full.
    pub(crate) fn is_short(&self) -> bool {
        self.room < Room::Enough
    }

    /// Whether it has, with the same [`Room`], for at least `ms`.
    pub(crate) fn is_short_for(&self, now: Millis, ms: u64) -> bool {
        self.is_short() && now.since(self.since) >= ms
    }

    /// Whether any peer has ever reported.
    pub(crate) fn has_reports(&self) -> bool {
        !self.reports.is_empty()
    }

    /// Whether a peer's disk runs full.
    pub(crate) fn is_short_at(&self, peer: NodeId, now: Millis) -> bool {
        self.reports.get(&peer).is_some_and(|(_, until)| *until > now)
    }

    /// Whether a peer's disk is so full that it appends no commands.
    pub(crate) fn is_full_at(&self, peer: NodeId, now: Millis) -> bool {
        self.reports.get(&peer).is_some_and(|(report, until)| *until > now && !report.appends)
    }

    /// Bytes that a log keeps when it is compacted, while the disk has room.
    pub(crate) fn log_bytes_kept(&self, now: Millis, limits: &Limits) -> u64 {
        let shrunk = self.shrunk.filter(|(_, until)| *until > now);
        shrunk.map_or(u64::MAX, |(bytes, _)| bytes).min(limits.snapshot_bytes)
    }

    /// Once per tick, and for no group: PBFT backups do not report it, and may sleep.
    pub(crate) fn report_if_full(&self, net: &mut Network) {
        if self.room == Room::Full {
            for to in net.links.clone() {
                let route = net.route(to);
                net.send(to, Lane::Control, |out| NoSpace { appends: false }.encode(&route, out));
            }
        }
    }

    /// A peer reports that its disk runs full.
    pub(crate) fn on_report(
        &mut self,
        now: Millis,
        options: &ShardOptions,
        peer: NodeId,
        report: NoSpace,
    ) {
        let until = now.plus(REPORT_HEARTBEATS * options.heartbeat_ms());
        self.reports.insert(peer, (report, until));
    }
}
