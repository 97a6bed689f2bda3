//! Holds a peer's requests until this node can respond to them.
//!
//! A peer sends as soon as its own connection is up. This node may still be storing the peer's
//! identity, or dialling the connection for responses. Consensus messages are retransmitted, so they
//! can be dropped meanwhile. A forwarded request is not.

use roadstead_base::frame::{ConnId, Frame};
use roadstead_env::rt::time::Instant;
use roadstead_shard::Input;
use roadstead_spec::{
    NodeId,
    wire::{Header, MessageType, body::RelayKind},
};
use std::{collections::BTreeMap, time::Duration};

/// Per connection, and one frame more. Further requests are dropped, and time out at the peer.
const BYTES_MAX: usize = 4 << 20;
/// An older request is dropped, since its caller has most likely given up.
const AGE_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub(super) struct EarlyRequests(BTreeMap<(NodeId, ConnId), Held>);

#[derive(Debug, Default)]
struct Held {
    frames: Vec<(Instant, Frame)>,
    bytes: usize,
}

impl EarlyRequests {
    /// Takes the requests out of `frames`.
    pub(super) fn hold(&mut self, peer: NodeId, conn: ConnId, frames: &mut Vec<Frame>) {
        for Frame { header, body } in frames.extract_if(.., |frame| is_request(frame)) {
            let held = self.0.entry((peer, conn)).or_default();
            if held.bytes < BYTES_MAX {
                held.bytes += size_of::<Frame>() + body.len();
                // A copy, since the body would keep the whole read buffer.
                held.frames.push((Instant::now(), Frame { header, body: body.to_vec().into() }));
            }
        }
    }

    /// The peer abandons its requests when their connection closes.
    pub(super) fn discard(&mut self, peer: NodeId, conn: ConnId) {
        self.0.remove(&(peer, conn));
    }

    pub(super) fn release(&mut self, is_up: impl Fn(NodeId) -> bool, inbox: &mut Vec<Input>) {
        for ((peer, _), held) in self.0.extract_if(.., |(peer, _), _| is_up(*peer)) {
            let recent = held.frames.into_iter().filter(|(since, _)| since.elapsed() < AGE_MAX);
            inbox.push(Input::PeerFrames { peer, frames: recent.map(|(_, it)| it).collect() });
        }
    }
}

fn is_request(frame: &Frame) -> bool {
    let Header::Extended(header) = &frame.header else { return false };
    header.message_type == MessageType::Forward || RelayKind::of(header.message_type).is_some()
}
