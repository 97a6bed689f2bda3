//! Entries that this member lacks. Anybody may send them, and nobody is believed:
//!
//! - The end of what a quorum signed is known by its digest: what comes must hash to it.
//! - Whoever holds the COMMITs of a quorum shows them to those that missed them: that end is
//!   committed.
//! - What was committed while this member was away comes in pieces. The others sign how far they
//!   have committed; when so many signed for a piece that one of them does not lie, it is
//!   committed.
//!
//! One question is under way at a time. Whoever does not answer it, or wrongly, is followed by the
//! next member.

use super::{
    Replica,
    batch::{bytes_of, link, pack, unpack, whole},
    seal::Statement,
    step::Brought,
};
use crate::{
    context::Context,
    io::{LogRead, ReadFor},
    timers::Millis,
};
use roadstead_spec::{
    Index, NodeId,
    pbft::{Event, Position, View},
    wire::{
        ENTRY_BYTES_MAX, Lane,
        body::{Entries, Fetch, PbftBody, Signed},
    },
};
use roadstead_store::{EntryKind, entry::Entry};
use std::{cmp::Reverse, collections::BTreeMap};

/// Payload bytes of one piece, unless it is a single batch that has more. All members cut in the
/// same place, or their signatures would not fit together: so this is part of the protocol.
const PIECE_BYTES: usize = 1 << 20;
/// Entries of one piece at most, likewise.
const PIECE_ENTRIES: usize = 16_384;
/// Uncommitted entries that a quorum may have signed for: more cannot be open. What lies further
/// ahead is committed by then, and comes in pieces.
const OPEN_ENTRIES_MAX: u64 =
    2 * super::OPEN_BATCHES_MAX as u64 * super::batch::BATCH_ENTRIES_MAX as u64;

/// Answers in which the entries up to a signed end may come: some for each batch that may be open.
const ANSWERS_MAX: usize = 6 * super::OPEN_BATCHES_MAX as usize;
/// Their bytes at most, likewise.
const ANSWERED_BYTES_MAX: usize = super::OPEN_BATCHES_MAX as usize * ENTRY_BYTES_MAX as usize;
/// Whoever answers gets a millisecond more for so many bytes: one that trickles gains nothing.
const BYTES_PER_MS: usize = 2 << 10;
/// The time for an answer doubles with each question in a row that got none, so often at most. Then
/// a state is asked for as well, whatever the others say of their logs.
const UNANSWERED_MAX: u32 = 4;

/// What this member lacks, and whom it asks.
#[derive(Debug, Default)]
pub(super) struct CatchUp {
    /// A quorum signed for this end.
    wanted: Option<Position>,
    /// A quorum signed COMMIT for it.
    proved: Option<Position>,
    asked: Option<Asked>,
    /// It lacks more than one answer holds: piece follows piece, as far as others have committed.
    by_pieces: bool,
    /// Questions in a row that came to nothing in their time.
    unanswered: u32,
    /// Who is asked next.
    turn: usize,
    /// What was asked here, at most one question of each member, until the log is read.
    serving: BTreeMap<NodeId, Serving>,
}

#[derive(Debug)]
struct Asked {
    question: Fetch,
    /// Who is to send the entries, and how many answers it has given.
    of: NodeId,
    answers: usize,
    at: Millis,
    /// The entries so far, from behind the first question's `after` on.
    entries: Vec<Entry>,
    after: Index,
    /// Who committed how much.
    committed: Vec<(NodeId, Position)>,
}

#[derive(Clone, Copy, Debug)]
struct Serving {
    question: Fetch,
    /// A piece has no whole batch: the first one is read, however large.
    first_only: bool,
}

impl CatchUp {
    /// A quorum signed for an end that the log does not have, or not as a known one.
    pub(super) fn want(&mut self, wanted: Position) {
        self.wanted = Some(wanted);
        // What is under way goes on if it leads there.
        self.asked.take_if(|asked| asked.question.wanted.is_some_and(|other| other != wanted));
    }

    /// What is proved to be committed is wanted, unless the core wants something else.
    pub(super) fn prove(&mut self, proof: Option<(Position, Vec<&Signed>)>, committed: Position) {
        if let Some((at, _)) = proof
            && at.index > committed.index
            && self.wanted.is_none()
        {
            self.proved = Some(at);
            self.want(at);
        }
    }

    /// What the core hears when a log through `end` is there, whose last entry `made` made.
    fn event(&mut self, end: Position, made: View, fork: Index) -> Event {
        self.wanted = None;
        match self.proved.take_if(|proved| *proved == end) {
            Some(end) => Event::Learned { end, made, fork },
            None => Event::Fetched { end, fork },
        }
    }
}

impl Replica {
    /// Goes after what is lacking; whether the core was told something.
    pub(super) fn pursue(&mut self, ctx: &mut Context) -> bool {
        let committed = self.state.log.committed().index;
        self.catch_up.wanted.take_if(|wanted| wanted.index < committed);
        if let Some(wanted) = self.catch_up.wanted
            && self.chain.holds(wanted)
        {
            let made = self.chain.view_at(wanted.index).unwrap_or_default();
            let event = self.catch_up.event(wanted, made, wanted.index);
            self.step(ctx, event, &super::step::NOTHING);
            return true;
        }
        if let Some((event, brought)) = self.arrived_entries(committed) {
            self.catch_up.unanswered = 0;
            self.step(ctx, event, &brought);
            return true;
        }
        let patience = ctx.options.timers.election_timeout.as_millis() as u64 / 2;
        let is_behind = self.others_committed() > committed;
        let CatchUp { asked, unanswered, by_pieces, .. } = &mut self.catch_up;
        if asked.as_ref().is_some_and(|asked| ctx.now.since(asked.at) < patience << *unanswered) {
            return false;
        }
        if asked.take().is_some() {
            // The other way may fare better.
            (*unanswered, *by_pieces) = ((*unanswered + 1).min(UNANSWERED_MAX), false);
        }
        *by_pieces &= is_behind;
        let near = committed.plus(OPEN_ENTRIES_MAX);
        match self.catch_up.wanted.filter(|wanted| wanted.index <= near && !self.catch_up.by_pieces)
        {
            Some(wanted) => self.ask_for(ctx, Some(wanted), committed),
            None if is_behind && (self.catch_up.by_pieces || self.patience.is_stuck()) => {
                self.catch_up.by_pieces = true;
                self.ask_for(ctx, None, committed)
            }
            None => self.catch_up.unanswered = 0,
        }
        false
    }

    /// Whether too few logs have what this member needs next for it to be believed.
    pub(super) fn lacks_state(&self, ctx: &Context) -> bool {
        let needed = self.state.log.committed().index.next();
        let having = self.peers.iter().filter(|(id, peer)| {
            ctx.links.contains(id)
                && (peer.standing.first..=peer.standing.committed).contains(&needed)
        });
        self.others_committed() >= needed
            && self.patience.is_stuck()
            && (having.count() < self.quorums().1 || self.catch_up.unanswered == UNANSWERED_MAX)
    }

    /// How far somebody that does not lie has committed.
    fn others_committed(&self) -> Index {
        let mut committed: Vec<Index> =
            self.peers.values().map(|peer| peer.standing.committed).collect();
        committed.sort_unstable_by(|one, other| other.cmp(one));
        committed.get(self.quorums().1 - 1).copied().unwrap_or_default()
    }

    fn ask_for(&mut self, ctx: &mut Context, wanted: Option<Position>, after: Index) {
        let others: Vec<NodeId> =
            self.others().into_iter().filter(|other| ctx.links.contains(other)).collect();
        self.catch_up.turn += 1;
        let Some(first) = others.get(self.catch_up.turn % others.len().max(1)) else { return };
        let question = Fetch { after, wanted, signature_only: false };
        self.catch_up.asked = Some(Asked {
            question,
            of: *first,
            answers: 0,
            at: ctx.now,
            entries: Vec::new(),
            after,
            committed: Vec::new(),
        });
        self.send(ctx, *first, Lane::Control, &PbftBody::Fetch(question));
        if wanted.is_none() {
            let question = Fetch { signature_only: true, ..question };
            for other in others.iter().filter(|other| *other != first) {
                self.send(ctx, *other, Lane::Control, &PbftBody::Fetch(question));
            }
        }
    }

    /// An answer, perhaps to an earlier question.
    pub(super) fn answered(
        &mut self,
        ctx: &mut Context,
        from: NodeId,
        answer: &Entries<'_>,
        entries: Vec<Entry>,
    ) {
        let Some(asked) = &mut self.catch_up.asked else { return };
        if (answer.after, answer.wanted) != (asked.question.after, asked.question.wanted) {
            return;
        }
        if let Some((at, signature)) = &answer.committed
            && self.seal.has_signed(from, &Statement::committed(*at), signature)
        {
            asked.committed.retain(|(other, _)| *other != from);
            asked.committed.push((from, *at));
        }
        match answer.wanted {
            _ if from != asked.of || entries.is_empty() => {}
            None => asked.entries = entries,
            Some(wanted) => {
                asked.question.after = asked.question.after.plus(entries.len() as u64);
                asked.at = asked.at.plus((bytes_of(&entries) / BYTES_PER_MS) as u64).min(ctx.now);
                asked.entries.extend(entries);
                if asked.question.after < wanted.index {
                    self.ask_for_rest(ctx);
                }
            }
        }
    }

    /// An answer has not reached the signed end. What is committed comes in pieces, since each of
    /// them can be checked and kept; for the rest the same member is asked again.
    fn ask_for_rest(&mut self, ctx: &mut Context) {
        self.catch_up.by_pieces = self.others_committed() > self.state.log.committed().index;
        let CatchUp { asked, by_pieces, .. } = &mut self.catch_up;
        asked.take_if(|asked| {
            *by_pieces
                || asked.answers >= ANSWERS_MAX
                || bytes_of(&asked.entries) > ANSWERED_BYTES_MAX
        });
        if let Some(asked) = asked {
            asked.answers += 1;
            let (of, question) = (asked.of, asked.question);
            self.send(ctx, of, Lane::Control, &PbftBody::Fetch(question));
        }
    }

    /// What answers come to, if they are enough.
    fn arrived_entries(&mut self, committed: Index) -> Option<(Event, Brought)> {
        let weak = self.quorums().1;
        let asked = self.catch_up.asked.as_ref().filter(|asked| !asked.entries.is_empty())?;
        if asked.question.wanted.is_some_and(|wanted| asked.question.after < wanted.index) {
            return None;
        }
        let Some(branch) = self.chain.branch(asked.after, &asked.entries) else {
            self.catch_up.asked = None; // more was committed meanwhile
            return None;
        };
        let fork = branch.fork;
        let event = match asked.question.wanted {
            Some(wanted) if branch.ends.last() == Some(&wanted) => {
                let made = asked.entries.last()?.term;
                self.catch_up.event(wanted, made, fork)
            }
            Some(_) => {
                self.catch_up.asked = None; // none of what was signed
                return None;
            }
            None => {
                // Who committed more has committed this as well.
                let mut ends: Vec<Position> = asked.committed.iter().map(|(_, at)| *at).collect();
                ends.retain(|end| branch.ends.contains(end));
                ends.sort_unstable_by_key(|end| Reverse(end.index));
                let end = *ends.get(weak - 1).filter(|end| end.index > committed)?;
                let last = (end.index.0 - asked.after.0 - 1) as usize;
                let made = asked.entries.get(last)?.term;
                Event::Learned { end, made, fork: fork.min(end.index) }
            }
        };
        let asked = self.catch_up.asked.take()?;
        Some((event, Brought { after: asked.after, entries: asked.entries }))
    }

    /// Another member lacks entries.
    pub(super) fn asked(&mut self, ctx: &mut Context, from: NodeId, question: Fetch) {
        let Fetch { after, wanted, .. } = question;
        if after >= wanted.unwrap_or(self.chain.committed()).index {
            return;
        }
        if let Some(wanted) = wanted {
            let lock = self.record.lock.at;
            let is_lost = wanted == lock && !self.record.lost.packed.is_empty();
            if is_lost && after >= self.record.lost.after {
                return self.send_lost(ctx, from, question);
            }
            let is_here = wanted.index < self.chain.committed().index || self.chain.holds(wanted);
            if !is_here && !is_lost {
                return;
            }
            let last = if is_lost { self.record.lost.after } else { wanted.index };
            if let Some(entries) = self.tail.range(after.next(), last) {
                let entries = first_of(entries.cloned());
                return self.send_entries(ctx, from, question, None, &entries);
            }
        }
        // Or what is being read would be taken for the answer to this question.
        if !self.catch_up.serving.contains_key(&from) {
            self.read_for(ctx, from, Serving { question, first_only: false });
        }
    }

    fn read_for(&mut self, ctx: &mut Context, from: NodeId, serving: Serving) {
        let limit = if serving.first_only { ENTRY_BYTES_MAX as usize } else { PIECE_BYTES };
        self.catch_up.serving.insert(from, serving);
        ctx.out.log_reads.push(LogRead {
            key: self.key,
            purpose: ReadFor::Send(from),
            from: serving.question.after.next(),
            entries_max: PIECE_ENTRIES,
            bytes_max: limit,
        });
    }

    /// Locked entries that the log lost since.
    fn send_lost(&self, ctx: &mut Context, to: NodeId, question: Fetch) {
        let skipped = (question.after.0 - self.record.lost.after.0) as usize;
        if let Ok(entries) = unpack(&self.record.lost.packed) {
            let entries = first_of(entries.into_iter().skip(skipped));
            self.send_entries(ctx, to, question, None, &entries);
        }
    }

    /// Entries that were read from the log for another member.
    pub(super) fn read_to_send(&mut self, ctx: &mut Context, to: NodeId, entries: Vec<Entry>) {
        let Some(serving) = self.catch_up.serving.remove(&to) else { return };
        let Serving { question, first_only } = serving;
        if let Some(wanted) = question.wanted {
            let count = wanted.index.0.saturating_sub(question.after.0) as usize;
            let entries: Vec<Entry> = entries.into_iter().take(count).collect();
            return self.send_entries(ctx, to, question, None, &entries);
        }
        match self.committed_piece(question.after, &entries, first_only) {
            Some(end) => {
                let signature = self.seal.sign(&Statement::committed(end));
                let count = (end.index.0 - question.after.0) as usize;
                let entries = if question.signature_only { &[] } else { &entries[..count] };
                self.send_entries(ctx, to, question, Some((end, signature)), entries);
            }
            None if first_only || entries.is_empty() => {}
            None => self.read_for(ctx, to, Serving { question, first_only: true }),
        }
    }

    /// The end of the last whole batch among these entries that is committed here, or of the first
    /// one. The batch behind it names its digest.
    fn committed_piece(&self, after: Index, entries: &[Entry], first: bool) -> Option<Position> {
        let committed = self.state.log.committed();
        let mut ends = entries.iter().zip(after.0..).skip(1).filter_map(|(entry, index)| {
            let end = Position { index: Index(index), digest: link(entry)? };
            (end.index <= committed.index).then_some(end)
        });
        let end = if first { ends.next() } else { ends.last() };
        let reaches_end = after.plus(entries.len() as u64) >= committed.index;
        if (first && end.is_some()) || !reaches_end { end } else { Some(committed) }
            .filter(|end| end.index > after)
    }

    fn send_entries(
        &self,
        ctx: &mut Context,
        to: NodeId,
        question: Fetch,
        committed: Option<(Position, roadstead_spec::wire::body::Signature)>,
        entries: &[Entry],
    ) {
        let packed = pack(entries);
        let Fetch { after, wanted, .. } = question;
        let answer = Entries { after, wanted, committed, entries: &packed };
        self.send(ctx, to, Lane::of_bytes(packed.len()), &PbftBody::Entries(answer));
    }

    /// Gives the state machine what is committed and durable, in whole bundles.
    pub(super) fn pump(&mut self, ctx: &mut Context) {
        while self.apply.given < self.apply.released && !self.apply.reading {
            if self.apply.is_full(ctx) {
                return; // goes on when the applier reports
            }
            let (first, last) = (self.apply.given.next(), self.apply.released);
            let Some(entries) = self.tail.range(first, last) else {
                return self.read_to_apply(ctx, PIECE_BYTES);
            };
            let entries: Vec<Entry> = entries.take(PIECE_ENTRIES).cloned().collect();
            self.give(ctx, entries);
        }
    }

    fn read_to_apply(&mut self, ctx: &mut Context, bytes_max: usize) {
        self.apply.reading = true;
        let (from, last) = (self.apply.given.next(), self.apply.released);
        let entries_max = PIECE_ENTRIES.min((last.0 + 1 - from.0) as usize);
        let purpose = ReadFor::Apply;
        ctx.out.log_reads.push(LogRead { key: self.key, purpose, from, entries_max, bytes_max });
    }

    /// Entries for the state machine came from the log.
    pub(super) fn read_for_machine(&mut self, ctx: &mut Context, from: Index, entries: Vec<Entry>) {
        if !self.apply.reading || from != self.apply.given.next() {
            return;
        }
        self.apply.reading = false;
        let durable = (self.apply.released.0 + 1).saturating_sub(from.0) as usize;
        let entries: Vec<Entry> = entries.into_iter().take(durable).collect();
        if whole(&entries) == 0 {
            return self.read_to_apply(ctx, ENTRY_BYTES_MAX as usize);
        }
        self.give(ctx, entries);
        self.pump(ctx);
    }

    fn give(&mut self, ctx: &mut Context, mut entries: Vec<Entry>) {
        entries.truncate(whole(&entries));
        if entries.is_empty() {
            return self
                .halt("committed entries are no whole bundles; this is a defect of Roadstead");
        }
        let ends_with_checkpoint =
            entries.last().is_some_and(|entry| entry.kind == EntryKind::Checkpoint);
        self.apply.give(ctx, self.key, entries, self.requests.first());
        if ends_with_checkpoint {
            self.take_checkpoint(ctx);
        }
        self.run_reads(ctx);
    }
}

/// As many entries as one piece takes, and at least one.
fn first_of(entries: impl Iterator<Item = Entry>) -> Vec<Entry> {
    let mut bytes = 0;
    let fits = |entry: &Entry| {
        let is_first = bytes == 0;
        bytes += entry.payload.len() + 1;
        is_first || bytes <= PIECE_BYTES
    };
    entries.take(PIECE_ENTRIES).take_while(fits).collect()
}
