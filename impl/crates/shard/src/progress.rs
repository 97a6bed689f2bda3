//! Tracks a group's apply progress, and limits the committed entries in flight to the applier.

use super::{
    context::{Context, Quotas},
    timers::Millis,
};
use roadstead_applier::{GroupKey, Work};
use roadstead_spec::{EntryId, Index, wire::body::DigestRequest};
use roadstead_store::entry::Entry;
use std::collections::VecDeque;

/// Committed entries on their way to the state machine.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// The core said: apply through here.
    pub(crate) released: Index,
    /// Given to the applier.
    pub(crate) given: Index,
    /// Done by the applier.
    pub(crate) applied: EntryId,
    /// Whether entries for the applier are being read from the log.
    pub(crate) reading: bool,
    /// Last index and bytes of each job that the applier has not finished, and when it got it.
    pub(crate) under_way: VecDeque<(Index, usize, Millis)>,
    /// The sum of those bytes.
    bytes: usize,
    /// When the applier last reported.
    reported: Millis,
    /// A digest that waits for its entry.
    digest: Option<Box<DigestRequest>>,
}

impl Progress {
    /// Of a group whose state machine has applied this much.
    pub(crate) fn from(applied: EntryId) -> Self {
        Self { released: applied.index, given: applied.index, applied, ..Self::default() }
    }

    /// Whether further entries must wait until the applier reports. A group takes no more of the
    /// node's limit than it leaves, and may always have one job: so a slow group stops no other.
    pub(crate) fn is_full(&self, ctx: &Context) -> bool {
        self.bytes > ctx.options.limits.apply_queue_bytes.saturating_sub(ctx.quotas.applying_bytes)
    }

    /// Whether too much is committed and not applied for the group to take writes. Bytes do not
    /// tell how long a program runs, so the age of the oldest job counts, too.
    pub(crate) fn is_behind(&self, ctx: &Context) -> bool {
        let timeout = ctx.options.timers.request_timeout.as_millis() as u64;
        self.is_full(ctx)
            || self.under_way.front().is_some_and(|(.., since)| ctx.now.since(*since) >= timeout)
    }

    /// Since when the applier has had work and has finished none.
    pub(crate) fn silent_since(&self) -> Option<Millis> {
        self.under_way.front().map(|(.., since)| *since.max(&self.reported))
    }

    /// Has the applier take a digest when it was given the entry that the request names. If it is
    /// past that entry, it answers that it cannot.
    pub(crate) fn digest(&mut self, ctx: &mut Context, key: GroupKey, request: DigestRequest) {
        self.digest = None;
        if request.at <= self.given {
            ctx.out.job(key, Work::Digest(request));
        } else {
            self.digest = Some(Box::new(request));
        }
    }

    /// Gives entries to the applier. It answers commands from `answers_from` on.
    pub(crate) fn give(
        &mut self,
        ctx: &mut Context,
        key: GroupKey,
        mut entries: Vec<Entry>,
        answers_from: Option<Index>,
    ) {
        let last = self.given.plus(entries.len() as u64);
        let Some(request) = self.digest.take_if(|request| request.at <= last) else {
            return self.give_job(ctx, key, entries, answers_from);
        };
        let behind = entries.split_off(request.at.0.saturating_sub(self.given.0) as usize);
        if !entries.is_empty() {
            self.give_job(ctx, key, entries, answers_from);
        }
        ctx.out.job(key, Work::Digest(*request));
        if !behind.is_empty() {
            self.give_job(ctx, key, behind, answers_from);
        }
    }

    fn give_job(
        &mut self,
        ctx: &mut Context,
        key: GroupKey,
        entries: Vec<Entry>,
        answers_from: Option<Index>,
    ) {
        let first = self.given.next();
        let bytes = entries.iter().map(weight).sum::<usize>();
        ctx.quotas.applying_bytes += bytes;
        self.bytes += bytes;
        self.given = self.given.plus(entries.len() as u64);
        self.under_way.push_back((self.given, bytes, ctx.now));
        let answers_from = answers_from.filter(|index| *index <= self.given);
        ctx.out.job(key, Work::Apply { first, entries, answers_from });
    }

    /// The applier is done through here.
    pub(crate) fn done(&mut self, ctx: &mut Context, through: EntryId) {
        (self.applied, self.reported) = (self.applied.max(through), ctx.now);
        while let Some((_, bytes, since)) =
            self.under_way.pop_front_if(|(last, ..)| *last <= through.index)
        {
            ctx.quotas.applying_bytes = ctx.quotas.applying_bytes.saturating_sub(bytes);
            self.bytes -= bytes;
            ctx.reports.latencies.applies.record(ctx.lasted(since));
        }
    }

    /// The group stops: what it had under way counts no more.
    pub(crate) fn release(&mut self, quotas: &mut Quotas) {
        self.under_way.clear();
        quotas.applying_bytes =
            quotas.applying_bytes.saturating_sub(std::mem::take(&mut self.bytes));
    }
}

/// Memory that an entry takes on its way to the state machine.
pub(crate) fn weight(entry: &Entry) -> usize {
    entry.payload.len() + size_of::<Entry>()
}
