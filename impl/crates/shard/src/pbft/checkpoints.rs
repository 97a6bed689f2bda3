//! Checkpoints, and garbage collection of the log behind them. Paper §4.3.
//!
//! A checkpoint is an entry of the log, not a multiple of a sequence number, so an idle group can
//! have one. Every member signs the digest of its state there. When a quorum has signed the same
//! digest the checkpoint is stable: the log before it may be discarded, and a member that needs
//! those entries gets the [state](super::state_transfer) instead.

use super::{core::Core, log::Log, state_transfer::Snapshot};
use crate::{
    context::Context, corruption, member::Length, options::ShardOptions,
    signing::signer::Statement, timers::Millis, transfers::retention::Retained,
};
use roadstead_applier::Chunk;
use roadstead_base::sha256::Sha256;
use roadstead_spec::{
    EntryId, Index, NodeId,
    pbft::{Position, StateVotes, View},
    wire::body::{Checkpoint, PbftBody, Signature, StateDigest, Vote},
};
use std::collections::VecDeque;

/// Shortest time between two checkpoints that a primary orders.
const PAUSE_MS: u64 = 1_000;
/// Election timeouts after which members take a wanted checkpoint that no primary has ordered.
const UNORDERED_TIMEOUTS: u64 = 4;
/// A checkpoint for the node's log budget hashes at most so many bytes for each that it frees.
const HASHED_PER_FREED: u64 = 4;

/// Where a checkpoint is: the log through there, and the view of its last entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Point {
    pub(super) at: Position,
    pub(super) view: View,
}

/// This member's state at a checkpoint, while its digest is computed.
struct Hashing {
    snapshot: Snapshot,
    of: Point,
    hash: Sha256,
    bytes: u64,
}

/// Signatures of several members for the same state at a checkpoint.
#[derive(Clone, Debug)]
pub(super) struct Proof {
    pub(super) at: Position,
    pub(super) view: View,
    pub(super) state: StateDigest,
    pub(super) votes: Vec<Vote>,
}

#[derive(Default)]
pub(super) struct Checkpoints {
    /// In the log, and not yet given to the state machine.
    pub(super) ordered: VecDeque<Point>,
    hashing: Option<Hashing>,
    votes: StateVotes<(Point, StateDigest), Signature>,
    stable: Option<Proof>,
    /// When this member last saw a checkpoint ordered, or took an unordered one.
    last: Millis,
    /// Where that was.
    pub(super) newest: Index,
    /// Size of the state at the last checkpoint.
    pub(super) state_bytes: u64,
    pub(super) retained: Retained,
    /// The state machine's data is durable through here.
    pub(super) durable: EntryId,
    /// An operator asked for a checkpoint, or the node's log budget needs one.
    pub(super) requested: bool,
    /// A member may have restarted since the last checkpoint.
    pub(super) has_lost_member: bool,
    /// Since when the log has twice its limit, and no checkpoint was ordered.
    pub(super) overdue: Option<Millis>,
}

impl Checkpoints {
    pub(super) fn new(durable: EntryId) -> Self {
        Self { durable, ..Self::default() }
    }

    /// They were signed in another epoch, or with another key.
    pub(super) fn forget_votes(&mut self) {
        self.votes = StateVotes::default();
    }

    /// Whether none is under way, or overdue.
    pub(super) fn is_idle(&self) -> bool {
        self.ordered.is_empty() && self.hashing.is_none() && self.overdue.is_none()
    }

    /// The index of the stable checkpoint.
    pub(super) fn stable(&self) -> Option<Index> {
        self.stable.as_ref().map(|stable| stable.at.index)
    }

    /// Whether a primary should order a checkpoint: the log is long, the states were not compared
    /// for long, or a member has `wanted` one.
    pub(super) fn is_due(&self, ctx: &Context, core: &Core, log: &Log, wanted: bool) -> bool {
        let elapsed = ctx.now.since(self.last);
        if !self.ordered.is_empty() || self.hashing.is_some() || elapsed < PAUSE_MS {
            return false;
        }
        let has_grown = self.entries_since_stable(core, log) > 0;
        let kept = ctx.log_bytes_kept();
        let is_beyond_shrunk_state =
            kept < ctx.options.limits.snapshot_bytes && self.log_bytes(log) / 2 >= kept;
        let may_differ = has_grown || self.has_lost_member;
        self.is_log_long(&ctx.options, core, log, 1)
            || (may_differ && elapsed >= corruption::pause(&ctx.options, self.state_bytes))
            || wanted
            || self.requested
            || (ctx.space.is_short() && has_grown)
            || (has_grown && is_beyond_shrunk_state)
    }

    /// Without what is retained for a laggard: no checkpoint would free that.
    pub(super) fn log_bytes(&self, log: &Log) -> u64 {
        log.size.bytes().saturating_sub(self.retained.bytes)
    }

    fn entries_since_stable(&self, core: &Core, log: &Log) -> u64 {
        core.committed().0.saturating_sub(self.stable().unwrap_or(log.first.prev()).0)
    }

    /// Whether the log has so many times its limit. A digest costs more as the state grows, so the
    /// log must have grown as much.
    fn is_log_long(&self, options: &ShardOptions, core: &Core, log: &Log, times: u64) -> bool {
        let (limits, bytes) = (&options.limits, self.log_bytes(log) / times);
        let is_long = self.entries_since_stable(core, log) / times >= limits.snapshot_entries
            || bytes >= limits.snapshot_bytes.saturating_mul(2);
        is_long && bytes >= self.state_bytes
    }

    /// A primary that orders no checkpoints would fill all disks: it is asked for one, and then
    /// replaced.
    pub(super) fn check_overdue(&mut self, ctx: &Context, core: &Core, log: &Log) {
        let is_overdue = self.is_log_long(&ctx.options, core, log, 2);
        self.overdue = self.overdue.or(Some(ctx.now)).filter(|_| is_overdue);
    }

    /// Puts a wanted checkpoint at the commit point if no primary orders one; whether it did.
    /// Perhaps no view can begin without the member that needs the state. Then nothing new is
    /// committed either, so all members choose the same point.
    pub(super) fn add_unordered(&mut self, ctx: &Context, log: &Log, given: Index) -> bool {
        let Point { at, view } = log.commit_point();
        let has_waited = ctx.now.since(self.last) >= UNORDERED_TIMEOUTS * ctx.election_ms();
        let is_due = has_waited && self.hashing.is_none() && given == at.index;
        if is_due {
            (self.last, self.newest) = (ctx.now, at.index);
            self.ordered.push_front(Point { at, view });
        }
        is_due
    }

    /// A checkpoint entry was appended to the log.
    pub(super) fn on_append(&mut self, now: Millis, point: Point) {
        self.ordered.push_back(point);
        self.newest = point.at.index;
        (self.last, self.requested, self.has_lost_member) = (now, false, false);
        // A checkpoint that interrupts the digest of another brings compaction no nearer.
        if self.hashing.is_none() {
            self.overdue = None;
        }
    }

    /// Snapshots the state machine, if the last entry that it was `given` is at a checkpoint.
    pub(super) fn take(&mut self, ctx: &mut Context, core: &Core, given: Index) -> Option<Point> {
        self.ordered.retain(|ordered| ordered.at.index >= given);
        let of = self.ordered.pop_front_if(|ordered| ordered.at.index == given)?;
        // A learner signs no digest, and needs its time to catch up.
        core.has_seat().then_some(())?;
        if let Some(before) = self.hashing.take() {
            before.snapshot.close(&mut ctx.out, core);
        }
        let snapshot = Snapshot::open(ctx, core, core.state.id);
        self.hashing = Some(Hashing { snapshot, of, hash: Sha256::new(), bytes: 0 });
        Some(of)
    }

    pub(super) const fn has_digest_pending(&self) -> bool {
        self.hashing.is_some()
    }

    pub(super) fn is_hashing(&self, snapshot: Snapshot) -> bool {
        self.hashing.as_ref().is_some_and(|hashing| hashing.snapshot == snapshot)
    }

    /// A snapshot cannot be read any more. The next checkpoint opens another.
    pub(super) fn on_snapshot_gone(&mut self, snapshot: Snapshot) {
        self.hashing.take_if(|hashing| hashing.snapshot == snapshot);
    }

    /// Hashes the next chunk. After the last one, multicasts and returns this member's CHECKPOINT.
    pub(super) fn hash(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        chunk: &Chunk,
    ) -> Option<Checkpoint> {
        let hashing = self.hashing.as_mut()?;
        hashing.hash.update(&chunk.items);
        hashing.bytes += chunk.items.len() as u64;
        if !chunk.done {
            hashing.snapshot.read(&mut ctx.out, core, chunk.sequence + 1);
            return None;
        }
        let Hashing { snapshot, of: Point { at, view }, hash, bytes } = self.hashing.take()?;
        snapshot.close(&mut ctx.out, core);
        self.state_bytes = bytes;
        if !core.has_seat() {
            return None;
        }
        let state = StateDigest { bytes, hash: hash.finish() };
        let signature = core.signer.sign(&Statement::checkpoint(at, view, state));
        let vote = Checkpoint { at, view, state, signature };
        core.announce(&mut ctx.net, &PbftBody::Checkpoint(vote));
        Some(vote)
    }

    /// Whether another member's CHECKPOINT is new, and signed by it.
    pub(super) fn accepts(&self, core: &Core, from: NodeId, vote: &Checkpoint) -> bool {
        let statement = Statement::checkpoint(vote.at, vote.view, vote.state);
        vote.at.index > self.stable().unwrap_or_default()
            && self.votes.is_new(from, vote.at.index)
            && core.signer.has_signed(from, &statement, &vote.signature)
    }

    /// Counts a CHECKPOINT, and returns all signatures for the same state.
    pub(super) fn count(&mut self, core: &Core, by: NodeId, vote: Checkpoint) -> Proof {
        let Checkpoint { at, view, state, signature } = vote;
        let equal = self.votes.count(by, (at.index, (Point { at, view }, state), signature));
        let votes = equal.map(|(by, signature)| Vote { by, signature }).collect();
        let proof = Proof { at, view, state, votes };
        if proof.votes.len() >= core.quorum() {
            self.stable = Some(proof.clone());
        }
        proof
    }

    /// The stable checkpoint, if this member has signed another state there.
    pub(super) fn outvoted_at(&self, core: &Core) -> Option<Index> {
        let ((of, own), stable) = self.votes.of(core.state.id).zip(self.stable.as_ref())?;
        (of.at == stable.at && own != stable.state).then_some(stable.at.index)
    }

    /// The members that signed another state at this member's last checkpoint, if they are more
    /// than f; an empty list if that checkpoint is stable. `None`: neither is known.
    pub(super) fn contradicted_by(&self, core: &Core) -> Option<(Index, Vec<NodeId>)> {
        let (of, own) = self.votes.of(core.state.id)?;
        if self.stable.as_ref().is_some_and(|stable| stable.at == of.at) {
            return Some((of.at.index, Vec::new()));
        }
        let differs = |id: &NodeId| self.votes.of(*id).is_some_and(|it| it.0 == of && it.1 != own);
        let others: Vec<NodeId> = core.others().filter(differs).collect();
        (others.len() >= core.weak_quorum()).then_some((of.at.index, others))
    }

    /// Whether entries became needless after the state was last synced, because a checkpoint became
    /// stable or a laggard caught up. An idle node would keep them forever.
    pub(super) fn awaits_compaction(&self, ctx: &Context, log: &Log) -> bool {
        let needless = last_needless(ctx, log, self.stable().unwrap_or_default());
        needless >= log.first && self.retained.limit(needless) == needless
    }

    /// Discards old entries that both the stable checkpoint and the durable state cover, and keeps
    /// at `most` so much of those.
    pub(super) fn compact(&self, ctx: &mut Context, core: &Core, log: &mut Log, most: Length) {
        let Some(covered) = self.stable().map(|at| at.min(self.durable.index)) else { return };
        let keep = log.size.entries_within(covered, most.bytes).min(most.entries);
        let beyond = self.retained.limit(Index(covered.0.saturating_sub(keep)));
        let through = self.discardable(ctx, log, covered).max(beyond);
        if through >= log.first {
            log.compact(&mut ctx.out, through, core.state.log.last().index);
        }
    }

    /// Has a primary order a checkpoint, if the log has grown by more than `most` since the last.
    pub(super) fn request_if_beyond(&mut self, core: &Core, log: &Log, most: Length) {
        let last = self.newest.max(self.stable().unwrap_or(log.first.prev()));
        let (entries, bytes) =
            (core.committed().0.saturating_sub(last.0), log.size.bytes_after(last));
        self.requested |= core.leads()
            && (entries > most.entries || bytes > most.bytes)
            && bytes >= self.state_bytes / HASHED_PER_FREED;
    }

    /// Whether a sync of the state would let entries go. Checkpoints that only compare the members'
    /// states are not worth one.
    pub(super) fn awaits_sync(&self, ctx: &Context, log: &Log) -> bool {
        let unsynced = self.stable().filter(|at| *at > self.durable.index);
        unsynced.is_some_and(|at| self.discardable(ctx, log, at) >= log.first)
    }

    /// The last entry that may go once a durable state covers the log through `covered`.
    fn discardable(&self, ctx: &Context, log: &Log, covered: Index) -> Index {
        self.retained.limit(last_needless(ctx, log, covered))
    }
}

/// The last entry through `covered` that exceeds what a log keeps, in entries or in bytes.
fn last_needless(ctx: &Context, log: &Log, covered: Index) -> Index {
    let limits = &ctx.options.limits;
    let fitting = log.size.entries_within(covered, ctx.log_bytes_kept());
    let keep = if ctx.space.is_short() { 0 } else { limits.snapshot_keep_entries.min(fitting) };
    Index(covered.0.saturating_sub(keep))
}
