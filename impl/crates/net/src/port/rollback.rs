//! The port's part in detecting a rolled-back disk: exchanges
//! [watermarks](roadstead_spec::watermark), and holds the [roll call](roadstead_spec::roll_call).

use super::{NotSent, Port, inner::Inner, peer::Peer};
use roadstead_base::watermarks::SharedWatermarks;
use roadstead_env::rt::time::{Instant, timeout_at};
use roadstead_spec::{
    NodeId,
    roll_call::RollCall,
    wire::{Lane, encode_watermark},
};
use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
};
use tokio::sync::watch;

/// Follows the outgoing control connections, which carry all votes and acknowledgements.
pub(crate) struct Detector {
    pub(crate) watermarks: SharedWatermarks,
    roll_call: watch::Sender<RollCall>,
    deadline: Cell<Instant>,
    /// Peers for which frames are held.
    waiting: RefCell<BTreeSet<NodeId>>,
}

impl Detector {
    pub(crate) fn dial(&self, peer: NodeId) {
        self.roll_call.send_modify(|call| call.dial(peer));
    }

    /// A peer has accepted this node. Returns when the connection may be used.
    pub(crate) async fn connect(&self, inner: &Inner, peer: NodeId) {
        self.watermarks.lock().connect(peer);
        self.roll_call.send_modify(|call| {
            let peers = inner.peers.borrow();
            if call.connect(peer, peers.keys().copied()) {
                self.deadline.set(Instant::now() + inner.timers.silence);
                for other in peers.values().filter(|other| other.node != peer) {
                    other.on(Lane::Control).nudge.notify_one();
                }
            }
        });
        let mut call = self.roll_call.subscribe();
        if timeout_at(self.deadline.get(), call.wait_for(RollCall::is_complete)).await.is_err() {
            self.roll_call.send_modify(RollCall::time_out);
        }
    }

    pub(crate) fn disconnect(&self, peer: NodeId) {
        self.watermarks.lock().disconnect(peer);
        self.roll_call.send_modify(|call| call.disconnect(peer));
    }
}

impl Inner {
    /// The detector, if it follows this outgoing connection. A removed peer may have a successor
    /// with the same id.
    pub(crate) fn detector_of(&self, peer: &Peer, lane: Lane) -> Option<&Detector> {
        self.detector.get().filter(|_| lane == Lane::Control && !peer.removed.get())
    }

    /// Closes the links of a peer that was taken out of the table.
    pub(crate) fn retire(&self, peer: &Peer) {
        peer.remove();
        if let Some(detector) = self.detector.get() {
            detector.disconnect(peer.node);
        }
    }
}

impl Port {
    /// Enables watermarks and the roll call. Call it once, before [`Self::start`].
    pub fn detect_rollbacks(&self, watermarks: SharedWatermarks) {
        let (roll_call, deadline) = (watch::Sender::default(), Instant::now().into());
        let waiting = RefCell::default();
        self.inner.detector.get_or_init(|| Detector { watermarks, roll_call, deadline, waiting });
    }

    /// Like [`Self::send_peer`] on the control lane, but puts this node's watermark in front of the
    /// frames if it has advanced. The peer then has it before it counts an acknowledgement, and it
    /// costs no system call.
    ///
    /// While the watermark [lags](roadstead_spec::watermark::Watermarks::lags), the frames wait for
    /// [`Self::send_held`]. They are lost if the connection closes first.
    pub fn send_control(&self, peer: NodeId, mut frames: Vec<u8>) -> Result<(), NotSent> {
        let inner = &self.inner;
        if let Some(detector) = inner.detector.get()
            && let Some(links) = inner.peers.borrow().get(&peer).map(|it| it.on(Lane::Control))
            && let Some(link) = &*links.dialled.borrow()
        {
            let watermarks = detector.watermarks.lock();
            if watermarks.lags(peer) {
                detector.waiting.borrow_mut().insert(peer);
                return link.hold(&frames);
            }
            frames.splice(..0, link.held.take());
            if let Some(watermark) = watermarks.report(peer)
                && link.reported.replace(Some(watermark)) != Some(watermark)
            {
                let length = frames.len();
                if encode_watermark(inner.local.get().node, peer, watermark, &mut frames).is_ok() {
                    frames.rotate_left(length);
                }
            }
        }
        if frames.is_empty() { Ok(()) } else { self.send_peer(peer, Lane::Control, frames.into()) }
    }

    /// Sends the frames whose watermark has become durable. Call it after every sync.
    pub fn send_held(&self) {
        if let Some(detector) = self.inner.detector.get() {
            for peer in detector.waiting.take() {
                let _ = self.send_control(peer, Vec::new());
            }
        }
    }
}
