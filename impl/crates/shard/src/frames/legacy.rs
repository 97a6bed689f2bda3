//! Passes the answers on outbound NuRaft (version 0) connections to group 0, and gives up on peers
//! that send none.

use super::FrameHandler;
use crate::{
    context::{Context, Network},
    raft::records::received,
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
        Header,
        legacy::{
            ResultCode,
            translate::{Asked, Heard, Untranslatable, WriteOutcome},
        },
    },
};
use roadstead_store::prefix::Local;

/// Election timeouts that the core's requests wait for their answers: as long as a snapshot waits
/// for progress.
const ELECTION_TIMEOUTS_MAX: u64 = 10;

impl FrameHandler<'_> {
    /// Answers of a peer, in the order of our requests.
    pub(crate) fn legacy_answers(&mut self, peer: NodeId, conn: ConnId, frames: &[Frame]) {
        let local = self.groups.legacy_group(self.ctx);
        for frame in frames {
            let (asked, is_outdated) = match self.ctx.net.legacy.asked(peer, conn, &frame.header) {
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
            Heard::Message(message) => self.groups.with_raft(self.ctx, local, |replica, ctx| {
                replica
                    .core
                    .note_whole(&mut ctx.records, || received(peer, &message, &[], &[], true));
                if replica.outbox.is_congested() {
                    ctx.reports.counters.dropped += 1; // as a network may; the disk is far behind
                } else {
                    replica.membership.mark_present(peer);
                    replica.step(ctx, Event::Receive { from: peer, message });
                }
            }),
            Heard::Chunk(answer) => self.groups.with_raft(self.ctx, local, |replica, ctx| {
                replica.on_snapshot_answer(ctx, peer, answer)
            }),
            Heard::Write { request, outcome } => {
                self.groups.leader_answered(self.ctx, local, request, response(&outcome, frame));
            }
            Heard::Pong | Heard::Postponed => {}
        }
        Ok(())
    }

    /// Closes our connection to `peer`, which contradicts itself or does not answer. The port logs
    /// the reason.
    fn legacy_give_up(&mut self, peer: NodeId, reason: CloseReason) {
        self.ctx.net.legacy.give_up(&mut self.ctx.out, peer, reason);
        self.groups.peer_down(self.ctx, peer);
    }

    /// Once per heartbeat interval: requests that got no answer, and pieces of snapshots that are
    /// still being staged.
    pub(crate) fn legacy_tick(&mut self) {
        if self.ctx.net.legacy.is_idle() {
            return;
        }
        let election = self.ctx.election_ms();
        let Context { net: Network { legacy, .. }, out, now, .. } = &mut *self.ctx;
        let silent = legacy.overdue(*now, ELECTION_TIMEOUTS_MAX * election, out);
        legacy.ask_again_for_chunks(*now, election);
        for peer in silent {
            self.groups.peer_down(self.ctx, peer);
        }
    }
}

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
