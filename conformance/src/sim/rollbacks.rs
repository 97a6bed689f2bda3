//! An oracle for I-Y4 that reads no watermark. It counts bytes: a peer *knows better* than a live
//! copy once it has read control frames that the node sent after a write which the copy lacks. Such
//! a peer must not accept the copy.

use super::{
    cluster::Cluster,
    world::{Pid, network::EndId},
};
use roadstead_shard::Outputs;
use roadstead_spec::{NodeId, wire::Lane};
use std::collections::{BTreeMap, BTreeSet};

/// Who knows better than a copy that is not restored yet.
#[derive(Debug, Default)]
pub(super) struct Knowledge {
    /// A round has begun since the copy, which may hold all of the round before.
    lacks_round: bool,
    is_outdated: bool,
    /// The control frames of the node's last turn, by which their connections are recognized.
    frames: Vec<Vec<u8>>,
    /// Where the first such frames end on each connection.
    offsets: BTreeMap<EndId, usize>,
    /// The lives of peers that have read that far.
    pub(super) lives: BTreeSet<Pid>,
}

impl Cluster {
    fn copies_of(&mut self, life: Pid) -> impl Iterator<Item = &mut Knowledge> {
        self.losses.knowledge.range_mut((life, 0)..(life + 1, 0)).map(|(_, it)| it)
    }

    pub(super) fn write_past_copies(&mut self, id: NodeId) {
        let life = self.running(id).number;
        self.copies_of(life).for_each(|it| it.lacks_round = true);
    }

    /// A node has synced a round.
    pub(super) fn outdate_copies(&mut self, id: NodeId) {
        let life = self.running(id).number;
        self.copies_of(life).for_each(|it| it.is_outdated = it.lacks_round);
    }

    pub(super) fn note_frames(&mut self, life: Pid, outputs: &Outputs) {
        for copy in self.copies_of(life).filter(|it| it.is_outdated) {
            let control = outputs.peers.iter().filter(|((_, lane), _)| *lane == Lane::Control);
            copy.frames = control.map(|(_, it)| it.clone()).filter(|it| !it.is_empty()).collect();
        }
    }

    pub(super) fn note_sent(&mut self, to: EndId, offset: usize, bytes: &[u8]) {
        for copy in self.losses.knowledge.values_mut() {
            if copy.frames.iter().any(|frames| bytes.ends_with(frames)) {
                copy.offsets.entry(to).or_insert(offset);
            }
        }
    }

    pub(super) fn note_read(&mut self, id: NodeId, end: EndId, offset: usize) {
        for copy in self.losses.knowledge.values_mut() {
            if copy.offsets.get(&end).is_some_and(|it| *it <= offset) {
                copy.lives.extend(self.nodes[id.0 as usize - 1].life.as_ref().map(|it| it.number));
            }
        }
    }
}
