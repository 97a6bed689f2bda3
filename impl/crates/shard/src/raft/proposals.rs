//! Client writes that this node appended as leader, until their entry is applied.

use super::core::Core;
use crate::{
    context::Context,
    intake::Intake,
    io::{ReplyTo, Request},
    timers::Millis,
};
use roadstead_base::{answer::Answer, outcome::Outcome};
use roadstead_spec::{EntryId, Index, Term};
use roadstead_store::entry::Entry;
use roadstead_store::pool::Pool;
use std::collections::VecDeque;

/// A write whose entry is in the log and whose outcome is open.
#[derive(Debug)]
pub(super) struct Proposal {
    index: Index,
    reply: ReplyTo,
    /// When it was appended.
    since: Millis,
    deadline: Millis,
    /// Size of its command.
    bytes: usize,
}

/// Writes in log order. Each write's entry is in the local log with the same term: whoever
/// truncates the log takes the writes out first. So indices strictly increase, and what is applied
/// at a write's index is that write.
#[derive(Debug, Default)]
pub(super) struct Proposals(VecDeque<Proposal>);

impl Proposals {
    /// Turns requests into entries of `term` from `first` on, and waits for them.
    pub(super) fn append(
        &mut self,
        now: Millis,
        entry_lists: &mut Pool<Entry>,
        (term, first): (Term, Index),
        requests: &mut Vec<Request>,
    ) -> Vec<Entry> {
        let mut entries = entry_lists.take();
        entries.reserve(requests.len());
        for Request { operation, deadline, reply } in requests.drain(..) {
            let Some((kind, payload)) = operation.into_entry() else { continue };
            let (index, bytes) = (first.plus(entries.len() as u64), payload.len());
            self.0.push_back(Proposal { index, reply, since: now, deadline, bytes });
            entries.push(Entry { term, kind, payload });
        }
        entries
    }

    /// Passes the state machine's answers to the clients that still wait. Returns the last index
    /// whose answer went to another member.
    pub(super) fn answer(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        intake: &mut Intake,
        mut answers: Vec<(Index, Answer)>,
    ) -> Option<Index> {
        let mut forwarded = None;
        for (index, answer) in answers.drain(..) {
            while self.0.pop_front_if(|write| write.index < index).is_some() {}
            let Some(write) = self.0.pop_front_if(|write| write.index == index) else { continue };
            let term = core.term_at(index).unwrap_or(core.state.hard.term);
            let outcome = Outcome::of_write(EntryId { index, term }, answer);
            intake.committed(ctx, write.reply, write.bytes, write.since, outcome);
            if matches!(write.reply, ReplyTo::Peer { .. }) {
                forwarded = Some(index);
            }
        }
        ctx.answer_lists.put(answers);
        forwarded
    }

    /// Frees unused memory, except for so many writes.
    pub(super) fn shrink_to(&mut self, writes: usize) {
        self.0.shrink_to(writes);
    }

    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    /// The first index that somebody waits for.
    pub(super) fn first(&self) -> Option<Index> {
        self.0.front().map(|write| write.index)
    }

    /// Takes out the writes at `from` and later.
    pub(super) fn take_from(&mut self, from: Index) -> Vec<Proposal> {
        let at = self.0.partition_point(|write| write.index < from);
        self.0.drain(at..).collect()
    }

    /// Takes out the writes at `through` and earlier.
    pub(super) fn take_through(&mut self, through: Index) -> Vec<Proposal> {
        let reached = self.0.partition_point(|write| write.index <= through);
        self.0.drain(..reached).collect()
    }

    /// Takes out the writes whose deadline has passed.
    pub(super) fn take_expired(&mut self, now: Millis) -> Vec<Proposal> {
        if self.0.iter().all(|write| write.deadline > now) {
            return Vec::new();
        }
        let (expired, kept): (Vec<_>, _) = self.0.drain(..).partition(|it| it.deadline <= now);
        self.0.extend(kept);
        expired
    }

    pub(super) fn take_all(&mut self) -> Vec<Proposal> {
        self.0.drain(..).collect()
    }
}

/// Answers writes whose outcome this node cannot learn any more.
pub(super) fn abandon(ctx: &mut Context, intake: &mut Intake, writes: Vec<Proposal>, why: &str) {
    writes.into_iter().for_each(|write| intake.unknown(ctx, write.reply, write.bytes, why));
}
