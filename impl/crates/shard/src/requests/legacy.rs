//! Answers requests to group 0 on inbound connections with NuRaft's header (version 0).

use super::RequestHandler;
use crate::{
    context::Context,
    halt::Halt,
    io::{Operation, Origin, ReplyTo, Request},
    legacy::answer_order::{Owed, Seat, round_of},
    raft::{Replica, core::Core, records::received, space},
    slot::Phase,
};
use bytes::Bytes;
use roadstead_base::{
    close::CloseReason,
    frame::{ConnId, Frame},
};
use roadstead_spec::{
    GroupId, Index, NodeId, Term,
    outbox::Ticket,
    raft::Message,
    wire::{
        Header, LegacyRequest, Limits, MessageType,
        body::{PayloadSpan, SnapshotChunk},
        legacy::{
            ResultCode,
            translate::{Answer, Question, Standing, Untranslatable, is_of_nuraft_leader},
        },
    },
};
use roadstead_store::{Protocol, Submission, Write, prefix::Local};

/// One request on its way through the shard.
struct Asked<'a> {
    seat: Seat,
    peer: Option<NodeId>,
    header: &'a LegacyRequest,
    frame: &'a Frame,
}

impl RequestHandler<'_> {
    /// Requests in the order of the wire. Without `peer`: of a client or unidentified connection.
    pub(crate) fn legacy_request(&mut self, conn: ConnId, peer: Option<NodeId>, frame: &Frame) {
        let Header::LegacyRequest(header) = &frame.header else { return };
        if self.ctx.net.legacy.is_closing(conn) {
            return;
        }
        self.ctx.reports.counters.frames_received += 1;
        let number = self.ctx.numbers.next();
        let outcome = match self.ctx.net.legacy.take_seat(conn, peer, number, header.src) {
            None => Err(CloseReason::SlowReader { queued: frame.body.len() }),
            Some(seat) => self.legacy_question(&Asked { seat, peer, header, frame }),
        };
        if let Err(reason) = outcome {
            self.ctx.reports.counters.malformed += 1;
            self.ctx.net.legacy.close(&mut self.ctx.out, conn, reason);
        }
    }

    fn legacy_question(&mut self, asked: &Asked<'_>) -> Result<(), CloseReason> {
        let question = Question::read(
            asked.header,
            &asked.frame.body,
            round_of(asked.seat.number),
            &Limits::default(),
        );
        if let (Err(_) | Ok(Question::Notice), Some(peer)) = (&question, asked.peer)
            && is_of_nuraft_leader(asked.header, &asked.frame.body)
        {
            self.met_nuraft(peer);
        }
        let question = question?;
        let local = self.groups.legacy_group(self.ctx);
        if let Some(local) = local {
            self.groups.with(self.ctx, local, |_, _| {}); // the view is of this moment
        }
        let view = self.ctx.net.legacy.view;
        let asker = asked.seat.asker;
        let leader = view.and_then(|view| view.leader);
        let mut outcome = Ok(());
        match (question, local.filter(|_| view.is_some()), asked.peer) {
            (Question::Ping, ..) => self.legacy_ready(asked, Answer::ping(asker)),
            (Question::Write(command), Some(local), _) => self.legacy_write(local, asked, command),
            (Question::Write(_), None, _) => {
                self.legacy_ready(asked, Answer::refused(None, ResultCode::FAILED))
            }
            (Question::NotOneCommand, ..) => {
                self.legacy_ready(asked, Answer::refused(leader, ResultCode::BAD_REQUEST))
            }
            (Question::Membership(server), ..) => {
                let answer = self.legacy_membership(local, asked.header.message_type, server);
                self.legacy_ready(asked, answer);
            }
            (Question::Message { message: Message::PreVote { .. }, .. }, _, None) => {
                self.legacy_ready(asked, Answer::stranger(asker, Term(asked.header.term)));
            }
            (Question::Notice, Some(local), Some(_)) => {
                self.groups.with_raft(self.ctx, local, |replica, ctx| {
                    ctx.net.legacy.ready(asked.seat, Answer::notice(asker, standing(replica)));
                })
            }
            (Question::Message { message, payloads }, Some(local), Some(peer)) => {
                self.groups.with_raft(self.ctx, local, |replica, ctx| {
                    outcome = asked.message(ctx, replica, peer, message, &payloads)
                });
            }
            (Question::Chunk { chunk, members }, Some(local), Some(peer)) => {
                self.groups.with_raft(self.ctx, local, |replica, ctx| {
                    outcome = asked.chunk(ctx, replica, peer, &chunk, &members)
                });
            }
            // What is left is for the core: it needs group 0, and a peer that has said who it is.
            (_, None, Some(_)) => return Err(CloseReason::NoGroupZero),
            (_, _, None) => return Err(CloseReason::UnknownPeer(asker.into())),
        }
        outcome
    }

    fn legacy_ready(&mut self, asked: &Asked<'_>, answer: Answer) {
        self.ctx.net.legacy.ready(asked.seat, answer);
    }

    fn legacy_write(&mut self, local: Local, asked: &Asked<'_>, command: &[u8]) {
        self.ctx.net.legacy.open(asked.seat, Owed::Write);
        let deadline =
            self.ctx.now.plus(self.ctx.options.timers.request_timeout.as_millis() as u64);
        let reply = ReplyTo::Legacy { conn: asked.seat.conn, number: asked.seat.number };
        let operation = Operation::Write(asked.frame.body.slice_ref(command));
        self.request_at(
            Origin::Client,
            GroupId::DEFAULT,
            local,
            Request { operation, deadline, reply },
        );
    }

    /// Members are what the group was founded with: only the refusals that NuRaft would give, too,
    /// have codes of their own.
    fn legacy_membership(
        &mut self,
        local: Option<Local>,
        request: MessageType,
        server: i32,
    ) -> Answer {
        let mut answer = Answer::membership(request, None, ResultCode::FAILED);
        let Some(local) = local else { return answer };
        self.groups.with_raft(self.ctx, local, |replica, _| {
            let (core, leader) = (&replica.core, replica.core.state.leader());
            let code = match (core.leads(), request, is_voter(core, server)) {
                (false, ..) => ResultCode::NOT_LEADER,
                (true, MessageType::AddServer, true) => ResultCode::SERVER_ALREADY_EXISTS,
                (true, MessageType::RemoveServer, false) => ResultCode::SERVER_NOT_FOUND,
                (true, ..) => ResultCode::FAILED,
            };
            answer = Answer::membership(request, leader, code);
        });
        answer
    }

    /// A request came in the name of `peer` that only a NuRaft leader sends. Group 0 stops, durably.
    /// A member that cannot follow must not look healthy: an operator who replaces one server after
    /// the other would lose the cluster's log.
    fn met_nuraft(&mut self, peer: NodeId) {
        // Such a peer has proved to be a Roadstead node: the request is another's, or a lie.
        if self.ctx.net.links.contains(&peer) || self.ctx.net.may_lie.contains(&peer) {
            return;
        }
        let Some(local) = self.groups.legacy_group(self.ctx) else { return };
        let Some(slot) = self.groups.slot_mut(local) else { return };
        let is_alive = matches!(slot.phase, Phase::Opening(_) | Phase::Running(_));
        if !is_alive || slot.record.protocol != Protocol::Raft {
            return;
        }
        tracing::warn!(%peer, "the peer is a NuRaft server, and leads group 0");
        slot.fail(self.ctx, Halt::MetNuRaft);
        self.ctx.net.legacy.follow(GroupId::DEFAULT, None);
        // See `Recovered::has_met_nuraft`.
        let write = Write::Keep { record: Bytes::from_static(b"nuraft"), since: Index(0) };
        let (incarnation, ticket) = (slot.key.incarnation, Ticket::NONE.0);
        self.ctx.out.submissions.push(Submission { local, incarnation, ticket, write });
    }
}

impl Asked<'_> {
    /// A message for the core.
    fn message(
        &self,
        ctx: &mut Context,
        replica: &mut Replica,
        peer: NodeId,
        message: Message,
        spans: &[PayloadSpan],
    ) -> Result<(), CloseReason> {
        check_member(&replica.core, peer)?;
        replica.core.note_whole(&mut ctx.records, || {
            received(peer, &message, spans, &self.frame.body, true)
        });
        let owed = match &message {
            Message::PreVote { .. } => Owed::PreVote(Term(self.header.term)),
            Message::RequestVote { .. } => Owed::Vote,
            Message::AppendEntries { .. }
                if replica.outbox.is_congested() || space::drops(&ctx.space, &message, spans) =>
            {
                ctx.reports.counters.dropped += 1; // the disk is far behind, or full
                ctx.net
                    .legacy
                    .ready(self.seat, Answer::postponed(self.seat.asker, standing(replica)));
                return Ok(());
            }
            Message::AppendEntries { .. } => Owed::Append,
            Message::ReadIndex { id, .. } if id.node == peer => Owed::Read(*id),
            _ => return contradiction("the origin of a read request is not the node that sent it"),
        };
        if owed.is_of_core() {
            ctx.net.legacy.settle_clients(self.seat.conn, standing(replica));
        }
        ctx.net.legacy.open(self.seat, owed);
        replica.membership.mark_present(peer);
        replica.deliver(ctx, peer, message, (spans, &self.frame.body), &[]);
        Ok(())
    }

    /// A chunk of a snapshot.
    fn chunk(
        &self,
        ctx: &mut Context,
        replica: &mut Replica,
        peer: NodeId,
        chunk: &SnapshotChunk<'_>,
        members: &[i32],
    ) -> Result<(), CloseReason> {
        let core = &replica.core;
        check_member(core, peer)?;
        if members.len() != core.config().voters().count()
            || !members.iter().all(|id| is_voter(core, *id))
        {
            return contradiction(
                "received a snapshot of group 0 that lists different voters than this node has",
            );
        }
        ctx.net.legacy.settle_clients(self.seat.conn, standing(replica));
        let SnapshotChunk { transfer, sequence, .. } = *chunk;
        ctx.net.legacy.open(self.seat, Owed::Chunk { transfer, sequence, since: ctx.now });
        let body = &self.frame.body;
        let event = replica.receiving.on_chunk(ctx, core, peer, (chunk, body), Default::default());
        replica.step(ctx, event);
        Ok(())
    }
}

fn standing(replica: &Replica) -> Standing {
    crate::raft::legacy::standing(&replica.core, replica.receiving.is_active())
}

fn is_voter(core: &Core, server: i32) -> bool {
    core.config().voters().any(|voter| i64::from(voter.0) == i64::from(server))
}

/// Version 0 has no configurations, so only founders may use it.
fn check_member(core: &Core, peer: NodeId) -> Result<(), CloseReason> {
    if core.has_founders() && core.config().is_voter(peer) {
        return Ok(());
    }
    contradiction(
        "received a request with the legacy header, but the sender is not a voter of group 0, or \
         the group's membership has changed since it was created",
    )
}

fn contradiction(why: &'static str) -> Result<(), CloseReason> {
    Err(Untranslatable::Contradiction(why).into())
}
