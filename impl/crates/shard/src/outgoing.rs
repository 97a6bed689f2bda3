//! Collects the messages of all groups during a turn, in one buffer per peer and lane.

use roadstead_spec::{
    NodeId,
    wire::{BUFFER_BYTES_MIN, Frames, Lane, SMALL_BYTES_MAX, WireError},
};

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Outgoing {
    buffers: Vec<((NodeId, Lane), Frames)>,
    /// The mean size of the last turn's buffers. New ones start with this capacity.
    usual_bytes: usize,
}

impl Outgoing {
    /// The buffer for one more message. The control lane is batched for every peer: only the port
    /// knows which connection will carry it, and whether that takes batches.
    pub(crate) fn to(&mut self, peer: NodeId, lane: Lane) -> &mut Frames {
        let place = self.place(peer, lane).unwrap_or_else(|| {
            let mut frames = match lane {
                Lane::Control => Frames::batching(),
                Lane::Bulk => Frames::plain(),
            };
            frames.reserve(self.usual_bytes);
            self.buffers.push(((peer, lane), frames));
            self.buffers.len() - 1
        });
        &mut self.buffers[place].1
    }

    /// Bytes of bulk data for `peer` so far.
    pub(crate) fn bulk_bytes(&self, peer: NodeId) -> usize {
        self.place(peer, Lane::Bulk).map_or(0, |place| self.buffers[place].1.len())
    }

    /// Ends the turn.
    pub(crate) fn take(&mut self) -> Vec<((NodeId, Lane), Vec<u8>)> {
        let bytes = self.buffers.iter().map(|(_, it)| it.len().min(SMALL_BYTES_MAX)).sum::<usize>();
        self.usual_bytes = bytes.checked_div(self.buffers.len()).unwrap_or(self.usual_bytes);
        let finished = self.buffers.drain(..).map(|(to, frames)| {
            let mut bytes = frames.finish();
            // A connection's queue is bounded by length, so it must not hold much unused capacity.
            bytes.shrink_to(BUFFER_BYTES_MIN.max(4 * bytes.len()));
            (to, bytes)
        });
        finished.collect()
    }

    fn place(&self, peer: NodeId, lane: Lane) -> Option<usize> {
        self.buffers.iter().position(|(to, _)| *to == (peer, lane))
    }
}

/// What we encode ourselves can only fail by being too large, and sizes are checked before: those
/// of requests where they come in, those of answers by [`crate::Response::that_travels`], snapshots by the
/// store's own bounds. So this is a defect: the frame is left out, as a network may lose it, and
/// the log tells.
pub(crate) fn encoded(result: Result<(), WireError>) {
    if let Err(error) = result {
        tracing::error!(
            %error,
            "failed to encode a network message; this is a bug in Roadstead, please report it"
        );
    }
}
