//! Sends group 0's requests on outbound NuRaft (version 0) connections, and matches the answers.

use super::Links;
use crate::{
    io::{LegacyFrames, Outputs},
    timers::Millis,
};
use roadstead_base::{close::CloseReason, frame::ConnId};
use roadstead_spec::{
    NodeId,
    wire::{
        Correlator, Header,
        legacy::translate::{Asked, Untranslatable},
    },
};

/// Requests on one connection that wait for their answers; beyond it they are dropped, as a network
/// may, before they have a place.
const WAITING_MAX: usize = 1024;

/// A connection that we dialled.
#[derive(Debug)]
pub(crate) struct Asking {
    pub(super) conn: ConnId,
    waiting: Correlator<Sent>,
    frames: Vec<u8>,
    /// So many of the oldest requests were sent before a snapshot ended.
    outdated: usize,
}

/// A request that was sent.
#[derive(Clone, Copy, Debug)]
struct Sent {
    asked: Asked,
    at: Millis,
}

impl Asking {
    pub(super) const fn new(conn: ConnId) -> Self {
        Self { conn, waiting: Correlator::new(WAITING_MAX), frames: Vec::new(), outdated: 0 }
    }

    /// A snapshot has ended. NuRaft refuses the heartbeats that are still under way, and each such
    /// refusal would start the next snapshot.
    pub(crate) fn outdate(&mut self) {
        self.outdated = self.waiting.len();
    }

    /// Puts a request on its way: `encode` appends its frame. False: it was dropped, and its answer
    /// is not awaited.
    pub(crate) fn ask(
        &mut self,
        now: Millis,
        encode: impl FnOnce(&mut Vec<u8>) -> Result<Asked, Untranslatable>,
    ) -> bool {
        let start = self.frames.len();
        let sent = encode(&mut self.frames).map_err(|error| {
            tracing::error!(
                %error,
                "failed to encode a request for the legacy protocol (version 0); this is a bug in \
                 Roadstead, please report it"
            );
        });
        let kept = sent.is_ok_and(|asked| {
            self.waiting.sent(asked.message_type(), Sent { asked, at: now }).is_ok()
        });
        if !kept {
            self.frames.truncate(start);
        }
        kept
    }

    pub(super) fn flush(&mut self, peer: NodeId, out: &mut Outputs) {
        if !self.frames.is_empty() {
            let frames = std::mem::take(&mut self.frames);
            out.legacy_requests.push(LegacyFrames { peer, conn: self.conn, frames });
        }
    }

    /// Whether one of the core's requests has waited for longer than `timeout`. Clients' wait for
    /// as long as their leader pleases.
    pub(super) fn is_overdue(&self, now: Millis, timeout: u64) -> bool {
        let of_core =
            |sent: &&Sent| !matches!(sent.asked, Asked::Write { .. } | Asked::ReadIndex { .. });
        self.waiting.waiting().find(of_core).is_some_and(|sent| now.since(sent.at) > timeout)
    }
}

impl Links {
    /// The request that an answer on this connection belongs to, and whether it is outdated; `None`
    /// if the connection is not ours any more.
    pub(crate) fn asked(
        &mut self,
        peer: NodeId,
        conn: ConnId,
        header: &Header,
    ) -> Option<Result<(Asked, bool), CloseReason>> {
        let asking = self.asking.get_mut(&peer).filter(|asking| asking.conn == conn)?;
        let Header::LegacyResponse(header) = header else { return None };
        let sent = asking.waiting.answered(header.message_type);
        let is_outdated = asking.outdated > 0;
        asking.outdated = asking.outdated.saturating_sub(1);
        Some(sent.map(|sent| (sent.asked, is_outdated)).map_err(CloseReason::from))
    }
}
