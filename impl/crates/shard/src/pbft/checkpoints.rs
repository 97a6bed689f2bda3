//! Checkpoints. Paper §4.3.
//!
//! A checkpoint is an entry of the log, so no arithmetic says where one lies, and an idle group can
//! have one. Every member takes the digest of its state there and signs it. When a quorum has
//! signed the same, the log before it may go, and whoever was away for longer gets that state
//! instead ([`super::state`]).

use super::{Replica, seal::Statement};
use crate::{comparisons, context::Context, timers::Millis};
use roadstead_applier::{Chunk, TransferId, Work};
use roadstead_spec::{
    EntryId, Index, NodeId,
    outbox::Ticket,
    pbft::{Position, StateVotes, View},
    wire::{
        Lane,
        body::{self, PbftBody, StateDigest, Vote},
    },
};
use roadstead_store::{Protocol, submission};
use sha2::{Digest, Sha256};
use std::collections::VecDeque;

/// Bytes of the pieces in which a state is read. All members must cut in the same places, so this
/// is part of the protocol.
pub(super) const PIECE_BYTES: usize = 128 << 10;
/// Shortest time between two checkpoints that a primary orders.
const PAUSE_MS: u64 = 1_000;
/// Election timeouts without an ordered checkpoint after which members that rest take one by
/// themselves.
const REST: u64 = 4;

/// A checkpoint entry, or the end of a log that rests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ordered {
    /// The log through it.
    pub(super) at: Position,
    /// The view that made it.
    pub(super) view: View,
}

/// The state of this member at a checkpoint, while its digest is taken.
#[derive(Debug)]
struct Taking {
    number: u64,
    of: Ordered,
    hash: Sha256,
    bytes: u64,
}

/// Members signed the same state.
#[derive(Clone, Debug)]
pub(super) struct Stable {
    pub(super) at: Position,
    pub(super) view: View,
    pub(super) state: StateDigest,
    pub(super) votes: Vec<Vote>,
}

/// What a member knows of checkpoints.
#[derive(Debug, Default)]
pub(super) struct Checkpoints {
    /// In the log, and not yet given to the state machine.
    pub(super) ordered: VecDeque<Ordered>,
    taking: Option<Taking>,
    votes: StateVotes<(Ordered, StateDigest), body::Signature>,
    /// What a quorum signed.
    pub(super) stable: Option<Stable>,
    /// When the last one was ordered or taken, as far as this member saw it.
    seen: Millis,
    /// Size of the state at the last one.
    state_bytes: u64,
    /// An operator asked for one.
    pub(super) asked: bool,
    /// A member may have restarted since the last one.
    pub(super) has_lost_member: bool,
    /// Since when the log is twice as long as it should get, and no checkpoint was ordered.
    pub(super) overdue: Option<Millis>,
}

impl Replica {
    /// Whether a primary should order a checkpoint: the log is long, somebody lacks a state, or
    /// the states were not compared for long.
    pub(super) fn is_checkpoint_due(&self, ctx: &Context) -> bool {
        let checkpoints = &self.checkpoints;
        let is_busy = !checkpoints.ordered.is_empty() || checkpoints.taking.is_some();
        if is_busy || ctx.now.since(checkpoints.seen) < PAUSE_MS {
            return false;
        }
        let may_differ = self.entries_since_stable() > 0 || checkpoints.has_lost_member;
        let pause = comparisons::pause(ctx, checkpoints.state_bytes);
        self.is_log_long(ctx, 1)
            || (may_differ && ctx.now.since(checkpoints.seen) >= pause)
            || self.is_checkpoint_wanted()
            || checkpoints.asked
            || (ctx.space.is_short() && self.entries_since_stable() > 0)
    }

    fn entries_since_stable(&self) -> u64 {
        let since = self.checkpoints.stable.as_ref().map_or(self.first.prev(), |it| it.at.index);
        self.state.log.committed().index.0.saturating_sub(since.0)
    }

    /// Whether the log has so many times its limit. What a digest costs grows with the state, so
    /// the log must have grown as much.
    fn is_log_long(&self, ctx: &Context, times: u64) -> bool {
        let (limits, bytes) = (&ctx.options.limits, self.size.bytes() / times);
        let is_long = self.entries_since_stable() / times >= limits.snapshot_entries
            || bytes >= limits.snapshot_bytes.saturating_mul(2);
        is_long && bytes >= self.checkpoints.state_bytes
    }

    /// A primary that orders no checkpoints would fill all disks. It is asked for one, and then
    /// replaced.
    pub(super) fn look_at_log(&mut self, ctx: &Context) {
        let is_overdue = self.is_log_long(ctx, 2);
        self.checkpoints.overdue =
            self.checkpoints.overdue.or(Some(ctx.now)).filter(|_| is_overdue);
    }

    /// Whether somebody waits for a state.
    fn is_checkpoint_wanted(&self) -> bool {
        self.is_state_wanted() || self.peers.values().any(|it| it.standing.wants_checkpoint)
    }

    /// Somebody lacks a state, and no primary orders a checkpoint: perhaps no view can begin
    /// without that member. Then nothing new is committed either, and all take their state where
    /// they stand.
    pub(super) fn take_at_rest(&mut self, ctx: &mut Context) {
        let wait = REST * ctx.options.timers.election_timeout.as_millis() as u64;
        let (at, view) = (self.chain.committed(), self.chain.committed_view());
        let is_free = self.checkpoints.taking.is_none() && self.apply.given == at.index;
        if is_free && self.is_checkpoint_wanted() && ctx.now.since(self.checkpoints.seen) >= wait {
            self.checkpoints.seen = ctx.now;
            self.checkpoints.ordered.push_front(Ordered { at, view });
            self.take_checkpoint(ctx);
        }
    }

    /// A checkpoint entry is in the log.
    pub(super) fn checkpoint_seen(&mut self, now: Millis, ordered: Ordered) {
        self.checkpoints.ordered.push_back(ordered);
        self.checkpoints.seen = now;
        self.checkpoints.asked = false;
        self.checkpoints.has_lost_member = false;
        // One that breaks a digest off brings no compaction nearer.
        if self.checkpoints.taking.is_none() {
            self.checkpoints.overdue = None;
        }
    }

    /// The state machine was given everything through a checkpoint, and nothing behind it: a view
    /// of its state is taken there.
    pub(super) fn take_checkpoint(&mut self, ctx: &mut Context) {
        let given = self.apply.given;
        self.checkpoints.ordered.retain(|ordered| ordered.at.index >= given);
        let Some(of) = self.checkpoints.ordered.pop_front_if(|it| it.at.index == given) else {
            return;
        };
        if let Some(before) = self.checkpoints.taking.take() {
            self.close_view(ctx, before.number);
        }
        let number = self.open_view(ctx, self.state.id);
        self.checkpoints.taking = Some(Taking { number, of, hash: Sha256::new(), bytes: 0 });
        self.take_to_send(ctx, of);
    }

    pub(super) fn transfer(&self, number: u64) -> TransferId {
        TransferId { sender: self.state.id, number }
    }

    pub(super) fn open_view(&self, ctx: &mut Context, to: NodeId) -> u64 {
        let number = ctx.options.boot << 32 | ctx.number() & u64::from(u32::MAX);
        let transfer = self.transfer(number);
        ctx.out.job(self.key, Work::SnapshotOpen { transfer, to, chunk_bytes: PIECE_BYTES });
        number
    }

    pub(super) fn close_view(&self, ctx: &mut Context, number: u64) {
        ctx.out.job(self.key, Work::SnapshotClose { transfer: self.transfer(number) });
    }

    pub(super) fn read_view(&self, ctx: &mut Context, number: u64, sequence: u64) {
        ctx.out.job(self.key, Work::SnapshotRead { transfer: self.transfer(number), sequence });
    }

    /// A view is there.
    pub(super) fn view_opened(&self, ctx: &mut Context, number: u64) {
        if self.checkpoints.taking.as_ref().is_some_and(|taking| taking.number == number) {
            self.read_view(ctx, number, 0);
        }
    }

    /// A piece of a view.
    pub(super) fn view_read(&mut self, ctx: &mut Context, number: u64, chunk: Chunk) {
        let taking = &mut self.checkpoints.taking;
        let Some(taking) = taking.as_mut().filter(|taking| taking.number == number) else {
            return self.read_to_be_sent(ctx, number, &chunk);
        };
        taking.hash.update(&chunk.items);
        taking.bytes += chunk.items.len() as u64;
        if !chunk.done {
            return self.read_view(ctx, number, chunk.sequence + 1);
        }
        let Some(Taking { of, hash, bytes, .. }) = self.checkpoints.taking.take() else { return };
        self.close_view(ctx, number);
        self.checkpoints.state_bytes = bytes;
        let state = StateDigest { bytes, hash: hash.finalize().into() };
        let signature = self.seal.sign(&Statement::checkpoint(of.at, of.view, state));
        let vote = body::Checkpoint { at: of.at, view: of.view, state, signature };
        for other in self.others() {
            self.send(ctx, other, Lane::Control, &PbftBody::Checkpoint(vote));
        }
        self.count(ctx, self.state.id, vote);
    }

    /// A view is gone; the next checkpoint has another one.
    pub(super) fn view_gone(&mut self, ctx: &mut Context, number: u64) {
        self.stop_sending(ctx, number);
        self.checkpoints.taking.take_if(|taking| taking.number == number);
    }

    /// Another member tells its state.
    pub(super) fn voted(&mut self, ctx: &mut Context, from: NodeId, vote: body::Checkpoint) {
        let stable = self.checkpoints.stable.as_ref().map_or(Index(0), |stable| stable.at.index);
        let statement = Statement::checkpoint(vote.at, vote.view, vote.state);
        if vote.at.index > stable
            && self.checkpoints.votes.is_new(from, vote.at.index)
            && self.seal.has_signed(from, &statement, &vote.signature)
        {
            self.count(ctx, from, vote);
        }
    }

    fn count(&mut self, ctx: &mut Context, by: NodeId, vote: body::Checkpoint) {
        let state = (Ordered { at: vote.at, view: vote.view }, vote.state);
        let equal = self.checkpoints.votes.count(by, (vote.at.index, state, vote.signature));
        let votes = equal.map(|(by, signature)| Vote { by, signature }).collect();
        let (quorum, weak) = self.quorums();
        let signed = Stable { at: vote.at, view: vote.view, state: vote.state, votes };
        if signed.votes.len() >= weak {
            self.offer_state(ctx, &signed);
        }
        if signed.votes.len() >= quorum {
            self.checkpoints.stable = Some(signed);
        }
        // This member's own vote may be the first or the last.
        let own = self.checkpoints.votes.of(self.state.id);
        let both = own.zip(self.checkpoints.stable.as_ref());
        if both.is_some_and(|((of, own), stable)| of.at == stable.at && own != stable.state) {
            let at = self.checkpoints.stable.as_ref().map_or(vote.at, |stable| stable.at).index;
            ctx.out.job(self.key, Work::MarkCorrupt { at });
            self.halt(comparisons::outvoted(self.group, Protocol::Pbft, at));
        }
    }

    /// The members that have signed another state at this member's last checkpoint, if they are
    /// more than may lie; none if a quorum has signed the same. `None`: neither is known.
    pub(crate) fn contradicted_by(&self) -> Option<(Index, Vec<NodeId>)> {
        let (of, own) = self.checkpoints.votes.of(self.state.id)?;
        if self.checkpoints.stable.as_ref().is_some_and(|stable| stable.at == of.at) {
            return Some((of.at.index, Vec::new()));
        }
        let differs = |member: &NodeId| {
            self.checkpoints.votes.of(*member).is_some_and(|it| it.0 == of && it.1 != own)
        };
        let others: Vec<NodeId> = self.others().into_iter().filter(differs).collect();
        (others.len() >= self.quorums().1).then_some((of.at.index, others))
    }

    /// The last entry that may go: a quorum can give the state behind it, and so can this member.
    fn compactable(&self, ctx: &Context) -> Option<Index> {
        let stable = self.checkpoints.stable.as_ref()?.at.index.min(self.durable.index);
        let limits = &ctx.options.limits;
        let fitting = self.size.entries_within(stable, limits.snapshot_bytes);
        let keep = if ctx.space.is_short() { 0 } else { limits.snapshot_keep_entries.min(fitting) };
        let through = Index(stable.0.saturating_sub(keep));
        (through >= self.first).then_some(through)
    }

    /// Whether the durable state does not reach the stable checkpoint yet, for which the log must
    /// stay.
    pub(super) fn lacks_durable_state(&self) -> bool {
        let stable = self.checkpoints.stable.as_ref();
        stable.is_some_and(|stable| stable.at.index > self.durable.index)
    }

    /// Lets the log before the stable checkpoint go.
    pub(super) fn compact(&mut self, ctx: &mut Context) {
        let Some(through) = self.compactable(ctx) else { return };
        if self.record.committed.index < through {
            // At the next start the digests begin there.
            self.record.committed = self.chain.committed();
            self.keep(ctx);
        }
        self.first = through.next();
        self.size.compact(through, self.state.log.last().index);
        self.submit(ctx, Ticket::NONE, submission::Write::Compact { through });
    }

    /// The state machine's data is durable through this entry.
    pub(super) fn data_durable(&mut self, at: EntryId) {
        self.durable = self.durable.max(at);
    }
}
