//! Watermarks and the roll call, connected as in `impl/crates/{net,node}`, and an oracle for I-Y4.
//!
//! The oracle reads no watermark. It counts bytes: a peer *knows better* than a live copy once it
//! has read frames that the node sent after a write which the copy lacks. Such a peer must not
//! accept the copy.

use super::{
    cluster::{Cluster, Event},
    life::{Life, SILENCE},
    network::{ConnNumber, Side},
    plan::{MILLI, Micros},
};
use roadstead::{port::session::Remote, shard::Input, store::Submission};
use roadstead_spec::{
    NodeId,
    wire::{Lane, Version, encode_watermark},
};
use std::collections::{BTreeMap, BTreeSet};

/// How long the disk is idle before watermarks get a round of their own.
const IDLE: Micros = 100 * MILLI;

/// Who knows better than a copy that is not restored yet.
#[derive(Debug, Default)]
pub(super) struct Knowledge {
    /// Control connections that were open at a later write, and where the next frames on each end.
    offsets: BTreeMap<ConnNumber, Option<usize>>,
    /// The lives of peers that have read that far.
    pub(super) lives: BTreeSet<u64>,
}

impl Life {
    /// Tells the shard of connections that wait neither for the disk nor for the roll call.
    pub(super) fn release_peers(&mut self) {
        if self.roll_call.is_complete() || self.is_twin {
            let ready = self.held_up.extract_if(.., |peer| !self.unsettled.contains_key(peer));
            self.inbox.extend(ready.map(Input::PeerUp));
        }
    }

    /// Before each turn.
    pub(super) fn poll_rollback_timers(&mut self, now: Micros) {
        if now >= self.roll_call_ends {
            self.roll_call.time_out();
        }
        self.release_peers();
        let is_busy = !self.round.is_empty() || !self.waiting.is_empty();
        if is_busy || self.storage.watermarks().lock().unsaved().is_none() {
            self.idle_since = now;
        } else if now >= self.idle_since + IDLE {
            self.waiting.push(Submission::of_nobody());
        }
    }
}

impl Cluster {
    /// A peer has accepted a node's control connection.
    pub(super) fn accepted_by(&mut self, id: NodeId, life: u64, peer: NodeId, features: u64) {
        let (now, mut peers) = (self.now, self.plan.members());
        peers.retain(|other| *other != id);
        let Some(current) = self.life(id, life) else { return };
        current.storage.watermarks().lock().connect(peer, features);
        if current.roll_call.connect(peer, peers.clone()) {
            current.roll_call_ends = now + SILENCE.as_micros() as Micros;
            for peer in peers {
                self.at(now, Event::Dial { node: id, life, peer, lane: Lane::Control });
            }
        }
    }

    /// Sends the shard's frames, on the control lane behind the node's watermark.
    pub(super) fn send_to_peer(
        &mut self,
        id: NodeId,
        life: u64,
        (peer, lane): (NodeId, Lane),
        frames: Vec<u8>,
    ) {
        let Some(current) = self.life(id, life) else { return };
        let Some(&conn) = current.dialled.get(&(peer, lane)) else { return };
        let (report, mut bytes) = (current.storage.watermarks().lock().report(peer), Vec::new());
        if let Some(watermark) = report.filter(|_| lane == Lane::Control && !current.is_twin) {
            encode_watermark(id, peer, watermark, &mut bytes).expect("the ids are valid");
        }
        bytes.extend(frames);
        self.send_bytes(conn, Side::Dialer, bytes);
        let Some(ends) = self.network.conns.get_mut(&conn) else { return };
        for offset in self.losses.knowledge.values_mut().filter_map(|it| it.offsets.get_mut(&conn))
        {
            offset.get_or_insert(ends.end(Side::Dialer).bytes_sent);
        }
    }

    /// A node has synced a write, which the copies of this life lack.
    pub(super) fn outdate_copies(&mut self, id: NodeId, life: u64) {
        for (_, knowledge) in self.losses.knowledge.range_mut((life, 0)..(life + 1, 0)) {
            for (conn, ends) in &mut self.network.conns {
                let end = ends.end(Side::Dialer);
                if (end.node, end.life, end.closed) == (id, life, false)
                    && let Some(Remote::Node {
                        lane: Lane::Control,
                        version: Version::Extended,
                        ..
                    }) = end.remote
                {
                    knowledge.offsets.entry(*conn).or_default();
                }
            }
        }
    }

    /// The accepting end of a connection may have read more.
    pub(super) fn note_read(&mut self, conn: ConnNumber) {
        let Some(ends) = self.network.conns.get_mut(&conn) else { return };
        let end = ends.end(Side::Acceptor);
        for Knowledge { offsets, lives } in self.losses.knowledge.values_mut() {
            let offset = offsets.get(&conn).copied().flatten();
            if !end.closed && offset.is_some_and(|offset| offset <= end.bytes_read) {
                lives.insert(end.life);
            }
        }
    }
}
