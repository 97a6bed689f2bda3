//! Sends group 0's requests on outbound NuRaft (version 0) connections, and matches the answers.

use super::Links;
use crate::{
    Shard,
    context::{Context, PeerNodes},
    io::{LegacyFrames, Outputs},
    raft::records::received,
    timers::Millis,
};
use roadstead_base::{
    close::CloseReason,
    frame::{ConnId, Frame},
    response::{Rejection, Response},
};
use roadstead_spec::{
    NodeId,
    raft::{Event, Message},
    wire::{
        Correlator, Header,
        legacy::{
            ResultCode,
            translate::{Asked, Heard, Untranslatable, WriteOutcome},
        },
    },
};
use roadstead_store::prefix::Local;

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
    fn asked(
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

impl Shard {
    /// Answers of a peer, in the order of our requests.
    pub(crate) fn legacy_answers(&mut self, peer: NodeId, conn: ConnId, frames: &[Frame]) {
        let local = self.legacy_group();
        for frame in frames {
            let (asked, is_outdated) = match self.ctx.peers.legacy.asked(peer, conn, &frame.header)
            {
                None => return,
                Some(Err(reason)) => return self.legacy_give_up(peer, reason),
                Some(Ok(asked)) => asked,
            };
            self.ctx.reports.counters.frames_received += 1;
            let Some(local) = local else { continue }; // it was removed since it asked
            if let Err(error) = self.legacy_answer(local, peer, &asked, is_outdated, frame) {
                self.ctx.reports.counters.malformed += 1;
                return self.legacy_give_up(peer, error.into());
            }
        }
    }

    fn legacy_answer(
        &mut self,
        local: Local,
        peer: NodeId,
        asked: &Asked,
        is_outdated: bool,
        frame: &Frame,
    ) -> Result<(), Untranslatable> {
        let Header::LegacyResponse(header) = &frame.header else { return Ok(()) };
        match asked.read(header, &frame.body)? {
            Heard::Message(Message::AppendEntriesResponse { result: Err(_), .. })
                if is_outdated => {}
            Heard::Message(message) => self.with_raft(local, |replica, ctx| {
                replica.core.note_whole(ctx, || received(peer, &message, &[], &[], true));
                if replica.outbox.is_congested() {
                    ctx.reports.counters.dropped += 1; // as a network may; the disk is far behind
                } else {
                    replica.membership.mark_present(peer);
                    replica.step(ctx, Event::Receive { from: peer, message });
                }
            }),
            Heard::Chunk(answer) => {
                self.with_raft(local, |replica, ctx| replica.on_snapshot_answer(ctx, peer, answer))
            }
            Heard::Write { request, outcome } => {
                self.leader_answered(local, request, response(&outcome, frame));
            }
            Heard::Pong | Heard::Postponed => {}
        }
        Ok(())
    }

    /// Closes our connection to `peer`, which contradicts itself or does not answer. The port logs
    /// the reason.
    fn legacy_give_up(&mut self, peer: NodeId, reason: CloseReason) {
        self.ctx.peers.legacy.give_up(&mut self.ctx.out, peer, reason);
        self.peer_down(peer);
    }

    /// Once per heartbeat interval: requests that got no answer, and pieces of snapshots that are
    /// still being staged.
    pub(crate) fn legacy_tick(&mut self) {
        if self.ctx.peers.legacy.is_idle() {
            return;
        }
        let election = self.ctx.election_ms();
        let Context { peers: PeerNodes { legacy, .. }, out, now, .. } = &mut self.ctx;
        let silent = legacy.overdue(*now, ELECTION_TIMEOUTS_MAX * election, out);
        legacy.ask_again_for_chunks(*now, election);
        for peer in silent {
            self.peer_down(peer);
        }
    }
}

/// Election timeouts that the core's requests wait for their answers: as long as a snapshot waits
/// for progress.
const ELECTION_TIMEOUTS_MAX: u64 = 10;

/// The response for our own client.
fn response(outcome: &WriteOutcome<'_>, frame: &Frame) -> Response {
    let code = |code: ResultCode| {
        format!(
            "the leader, which uses the legacy header, responded with NuRaft's result code {}",
            code.0
        )
    };
    match *outcome {
        WriteOutcome::Committed { index, term, bytes } => {
            Response::Committed { index, term, answer: frame.body.slice_ref(bytes) }
        }
        WriteOutcome::NotLeader(leader) => Response::Rejected(Rejection::NotLeader { leader }),
        WriteOutcome::Refused(ResultCode::CANCELLED) => {
            Response::Rejected(Rejection::Busy("the leader is overloaded"))
        }
        WriteOutcome::Refused(ResultCode::TIMEOUT) => {
            Response::Rejected(Rejection::DeadlineExceeded)
        }
        WriteOutcome::Refused(ResultCode::BAD_REQUEST) => {
            Response::Rejected(Rejection::Malformed("the leader refused the request".into()))
        }
        WriteOutcome::Refused(other) => Response::Rejected(Rejection::GroupFailed(code(other))),
        WriteOutcome::Unknown(Some(other)) => Response::Unknown { why: code(other) },
        WriteOutcome::Unknown(None) => Response::Unknown {
            why: "the leader runs an old release that does not report whether the write was \
                 committed"
                .into(),
        },
    }
}
