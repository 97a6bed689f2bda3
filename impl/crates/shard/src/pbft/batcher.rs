//! Batching: the primary queues the bundles of all members, and proposes them in batches.

use super::{core::Core, step::Payload, time};
use crate::{
    context::Context,
    options::ShardOptions,
    signing::batch::{BATCH_ENTRIES_MAX, batch, bytes_of, check_bundle, checkpoint, header},
};
use roadstead_spec::{
    Index, NodeId,
    outbox::{Outbox, Ticket},
    pbft::{Hard, Message, Paper, Rules, time::Duty},
    wire::body::{Bundle, Resolution},
};
use roadstead_store::{EntryKind, entry::Entry};
use std::collections::{BTreeMap, VecDeque};

/// Batches that a primary keeps in flight: one that is being agreed on, and one on its way. More
/// would make each smaller, and every batch costs the same signatures.
const IN_FLIGHT_MAX: usize = 2;

/// Boot and number of a bundle. They rise from each bundle of a node to the next.
pub(super) type BundleId = (u64, u64);

#[derive(Debug, Default)]
pub(super) struct Batcher {
    pub(super) queue: VecDeque<Vec<Entry>>,
    queue_bytes: usize,
    /// The newest bundle of each member that was queued in this view.
    queued: BTreeMap<NodeId, BundleId>,
    /// The newest bundle of each member that is known to be in the log.
    logged: BTreeMap<NodeId, BundleId>,
    /// The write with which this member entered the view.
    entered_by: Ticket,
    /// The end of what it has proposed in the view.
    pub(super) proposed: Index,
}

impl Batcher {
    pub(super) fn new(core: &Core, log: &[Entry]) -> Self {
        let mut batcher = Self { entered_by: Ticket::NONE.next(), ..Self::default() };
        let headers = log.iter().filter(|it| core.counts(it.term)).filter_map(header);
        headers.for_each(|header| batcher.on_append(&header));
        batcher
    }

    /// A bundle was appended to the log.
    pub(super) fn on_append(&mut self, header: &Bundle) {
        let newest = self.logged.entry(header.by).or_default();
        *newest = (*newest).max((header.boot, header.number));
    }

    /// Entries have left the log. At worst a bundle is now proposed twice; it is executed once.
    pub(super) fn on_truncate(&mut self) {
        self.logged.clear();
    }

    /// Whether this bundle of a member, or a later one, is in the log.
    pub(super) fn is_logged(&self, by: NodeId, bundle: BundleId) -> bool {
        self.logged.get(&by).is_some_and(|newest| *newest >= bundle)
    }

    /// Empties the queue: each member sends its bundles to the new primary itself.
    pub(super) fn on_view_change(&mut self, core: &Core, last_write: Ticket) {
        (self.queue, self.queue_bytes, self.queued) = Default::default();
        if core.state.hard.entered {
            (self.entered_by, self.proposed) = (last_write, Index(0));
        }
    }

    /// Admission: the header of a bundle, if its node has signed it, it is no duplicate, and its
    /// times are plausible.
    pub(super) fn admit(&self, ctx: &mut Context, core: &Core, bundle: &[Entry]) -> Option<Bundle> {
        let header = check_bundle(&core.signer, bundle);
        ctx.reports.counters.malformed += u64::from(header.is_none());
        header.filter(|it| self.takes(ctx, core, it, bundle))
    }

    fn takes(&self, ctx: &Context, core: &Core, it: &Bundle, bundle: &[Entry]) -> bool {
        let duty = if core.leads() { Duty::Order } else { Duty::Relay };
        !self.has(it.by, (it.boot, it.number)) && time::accepts(ctx, core, duty, bundle)
    }

    /// Whether this bundle of a member, or a later one, is in the log or in the queue.
    pub(super) fn has(&self, by: NodeId, bundle: BundleId) -> bool {
        self.is_logged(by, bundle) || self.queued.get(&by) >= Some(&bundle)
    }

    /// Queues a bundle at the primary, unless it is invalid or the queue is over its quota.
    pub(super) fn push(&mut self, ctx: &mut Context, core: &Core, bundle: Vec<Entry>) {
        if let Some(header) = self.admit(ctx, core, &bundle)
            && self.has_room(&ctx.options)
        {
            self.enqueue(header.by, (header.boot, header.number), bundle);
        }
    }

    /// The same for one that the primary has signed itself.
    pub(super) fn push_own(&mut self, ctx: &Context, core: &Core, bundle: Vec<Entry>) {
        if let Some(header) = bundle.first().and_then(header)
            && self.takes(ctx, core, &header, &bundle)
            && self.has_room(&ctx.options)
        {
            self.enqueue(header.by, (header.boot, header.number), bundle);
        }
    }

    pub(super) const fn has_room(&self, options: &ShardOptions) -> bool {
        self.queue_bytes <= options.limits.group_write_bytes
    }

    /// Queues entries that end with this bundle. They stay in one batch.
    pub(super) fn enqueue(&mut self, by: NodeId, bundle: BundleId, entries: Vec<Entry>) {
        self.queued.insert(by, bundle);
        self.queue_bytes += bytes_of(&entries);
        self.queue.push_back(entries);
    }

    /// The next batch, if there is something to propose and this member may do so now.
    pub(super) fn next_batch(
        &mut self,
        options: &ShardOptions,
        core: &Core,
        outbox: &Outbox<Message>,
        is_checkpoint_due: bool,
        change: Option<&Resolution>,
    ) -> Option<Payload> {
        if (self.queue.is_empty() && !is_checkpoint_due && change.is_none())
            || !core.votes()
            || core.state.log.open().len() >= IN_FLIGHT_MAX
            || !Paper::may_propose(&core.params, &core.state)
            || self.may_equivocate(core, outbox)
            || outbox.is_congested()
        {
            return None;
        }
        let prev = core.state.log.last();
        let entries = if let Some(change) = change {
            let (term, payload) = (core.view(), change.to_payload().into());
            batch(prev, term, vec![Entry { term, kind: EntryKind::Config, payload }])
        } else if is_checkpoint_due {
            checkpoint(prev, core.view())
        } else {
            batch(prev, core.view(), self.take(options.limits.max_frame_bytes))
        };
        Some(Payload { after: prev.index, entries, ends: Vec::new() })
    }

    /// Two proposals for one position would be [evidence](super::evidence) against this member. It
    /// could make them if a crash lost the view before it is durable, or if a transferred state has
    /// replaced the proposals in its log.
    fn may_equivocate(&self, core: &Core, outbox: &Outbox<Message>) -> bool {
        let last = core.state.log.last().index;
        let is_first = (core.view(), last) == (Hard::FIRST.view, Index(0));
        last < self.proposed || (outbox.newest_durable() < self.entered_by && !is_first)
    }

    /// Takes bundles for one batch: at most this many bytes, but at least one bundle.
    fn take(&mut self, bytes_max: usize) -> Vec<Entry> {
        let (mut taken, mut bytes) = (Vec::new(), 0);
        while let Some(entries) = self.queue.pop_front_if(|entries| {
            let fits = bytes + bytes_of(entries) <= bytes_max
                && taken.len() + entries.len() < BATCH_ENTRIES_MAX;
            taken.is_empty() || fits
        }) {
            bytes += bytes_of(&entries);
            taken.extend(entries);
        }
        self.queue_bytes = self.queue_bytes.saturating_sub(bytes);
        taken
    }
}
