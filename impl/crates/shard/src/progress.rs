//! Tracks a group's apply progress, and limits the committed entries in flight to the applier.

use crate::{
    context::{Context, Quotas},
    growth::{self, Charges, Estimator},
    io::{LogRead, Outputs, ReadFor},
    timers::Millis,
};
use roadstead_applier::{GroupKey, StateEpoch, Work};
use roadstead_base::state_machine::Rewrites;
use roadstead_spec::{EntryId, GroupId, Index, wire::body::DigestRequest};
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
    /// What the jobs under way rewrite, by their last index.
    rewrites: Charges<Index>,
    /// When to check again whether the disk has space for the next entry.
    retry_at: Option<Millis>,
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

    /// Whether the applier gets no entries just now. What they rewrite is unknown until the state
    /// machine has opened a snapshot that is being installed.
    pub(crate) fn must_wait(&self, ctx: &Context) -> bool {
        let is_installing = self.under_way.is_empty() && self.applied.index < self.given;
        self.is_full(ctx)
            || self.retry_at.is_some_and(|it| ctx.now < it)
            || (is_installing && ctx.quotas.growth.disk.is_some())
    }

    /// Whether committed entries wait for nothing but free space.
    pub(crate) fn lacks_space(&self) -> bool {
        self.retry_at.is_some() && self.given < self.released && self.under_way.is_empty()
    }

    /// Keeps those of the next entries that the disk has space for, and charges them. `whole` says
    /// how many of some entries make a job. If any are left, the caller must [give](Self::give) them.
    pub(crate) fn take_space(
        &mut self,
        ctx: &mut Context,
        estimator: &mut Estimator,
        entries: &mut Vec<Entry>,
        whole: fn(&[Entry]) -> usize,
    ) {
        let sum = |estimator: &mut Estimator, entries: &[Entry]| {
            entries.iter().fold(Rewrites::default(), |sum, it| sum + estimator.of_entry(it))
        };
        let Quotas { growth, applying_bytes, .. } = &mut ctx.quotas;
        let fits = |estimator: &Estimator, plain: usize, it: Rewrites| {
            let rewritten = self.rewrites.increase(estimator, it);
            growth.applies((*applying_bytes + plain) as u64, rewritten, it.values > 0)
        };
        let (plain, mut rewrites) = (entries.iter().map(weight).sum(), sum(estimator, entries));
        let is_small = growth::is_small(estimator, plain as u64, rewrites);
        if !is_small && !fits(estimator, plain, rewrites) {
            let mut taken = (0, Rewrites::default());
            let fitting = entries.iter().take_while(|entry| {
                taken = (taken.0 + weight(entry), taken.1 + estimator.of_entry(entry));
                fits(estimator, taken.0, taken.1)
            });
            entries.truncate(whole(&entries[..fitting.count()]));
            rewrites = sum(estimator, entries);
        }
        let last = self.given.plus(entries.len() as u64);
        self.rewrites.add(&mut growth.applying, estimator, last, rewrites);
        self.retry_at = entries.is_empty().then(|| ctx.now.plus(ctx.heartbeat_ms()));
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
    pub(crate) fn digest(&mut self, out: &mut Outputs, key: GroupKey, request: DigestRequest) {
        self.digest = None;
        if request.at <= self.given {
            out.job(key, Work::Digest(request));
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

    /// Asks the log reader for the next released entries, up to so many and so many bytes.
    pub(crate) fn read(&mut self, out: &mut Outputs, key: GroupKey, count: u64, bytes_max: usize) {
        self.reading = true;
        let entries_max = count.min(self.released.0 - self.given.0) as usize;
        let (purpose, from) = (ReadFor::Apply, self.given.next());
        out.log_reads.push(LogRead { key, purpose, from, entries_max, bytes_max });
    }

    /// Whether the entries from `from` on are those that [`Self::read`] asked for. They are not if
    /// a snapshot was installed meanwhile.
    pub(crate) fn ends_read(&mut self, from: Index) -> bool {
        from == self.given.next() && std::mem::take(&mut self.reading)
    }

    /// Has the applier install the staged snapshot, which covers the entries through `at`.
    pub(crate) fn install(
        &mut self,
        out: &mut Outputs,
        key: GroupKey,
        epoch: StateEpoch,
        at: Index,
    ) {
        out.job(key, Work::Install { epoch });
        (self.released, self.given, self.reading) = (self.released.max(at), at, false);
    }

    /// The applier is done through here.
    pub(crate) fn done(&mut self, ctx: &mut Context, group: GroupId, through: EntryId) {
        if ctx.reports.tells_applied {
            ctx.out.applied.push((group, through.index));
        }
        (self.applied, self.reported) = (self.applied.max(through), ctx.now);
        self.retry_at = None;
        while self.rewrites.end(&mut ctx.quotas.growth.applying, |last| *last <= through.index) {}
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
        while self.rewrites.end(&mut quotas.growth.applying, |_| true) {}
        quotas.applying_bytes =
            quotas.applying_bytes.saturating_sub(std::mem::take(&mut self.bytes));
    }
}

/// Memory that an entry takes on its way to the state machine.
pub(crate) fn weight(entry: &Entry) -> usize {
    entry.payload.len() + size_of::<Entry>()
}
