//! What a primary does more than others: it makes batches of everybody's bundles.

use super::{
    Replica,
    batch::{BATCH_ENTRIES_MAX, batch, bytes_of, check_bundle, checkpoint},
    step::Brought,
};
use crate::context::Context;
use roadstead_spec::{
    Index, NodeId,
    pbft::{Event, Hard, Paper, Rules},
    wire::body::Bundle,
};
use roadstead_store::{EntryKind, entry::Entry};
use std::collections::{BTreeMap, VecDeque};

/// Batches that a primary has open before it gathers more for the next one: one that is agreed on,
/// and one on its way. With more each is smaller, and every batch costs the same signatures.
const OPEN_MAX: usize = 2;

/// Bundles that wait to be proposed.
#[derive(Debug, Default)]
pub(super) struct Gathered {
    bundles: VecDeque<Vec<Entry>>,
    /// The newest bundle of each member among them.
    newest: BTreeMap<NodeId, (u64, u64)>,
    bytes: usize,
}

impl Gathered {
    /// Another view begins: whoever signed a bundle sends it to the new primary.
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    pub(super) fn len(&self) -> usize {
        self.bundles.len()
    }

    fn push(&mut self, header: &Bundle, entries: Vec<Entry>) {
        self.newest.insert(header.by, (header.boot, header.number));
        self.bytes += bytes_of(&entries);
        self.bundles.push_back(entries);
    }

    /// Bundles for one batch, which takes this many bytes or one bundle.
    fn take(&mut self, bytes_max: usize) -> Vec<Entry> {
        let mut taken = Vec::new();
        let mut bytes = 0;
        while let Some(entries) = self.bundles.pop_front_if(|entries| {
            let fits = bytes + bytes_of(entries) <= bytes_max
                && taken.len() + entries.len() < BATCH_ENTRIES_MAX;
            taken.is_empty() || fits
        }) {
            bytes += bytes_of(&entries);
            taken.extend(entries);
        }
        self.bytes = self.bytes.saturating_sub(bytes);
        taken
    }
}

/// Remembers whose bundle an entry begins, if it does.
pub(super) fn note(newest: &mut BTreeMap<NodeId, (u64, u64)>, entry: &Entry) -> Option<Bundle> {
    let header = (entry.kind == EntryKind::Bundle)
        .then(|| Bundle::from_payload(&entry.payload).ok())
        .flatten()?;
    let known = newest.entry(header.by).or_default();
    *known = (*known).max((header.boot, header.number));
    Some(header)
}

impl Replica {
    /// A member has commands for the primary. Whoever is not the primary passes them on, and sees
    /// to it that they get into the log.
    pub(super) fn gather(&mut self, ctx: &mut Context, entries: Vec<Entry>) {
        let Some(header) = check_bundle(&self.seal, &entries) else {
            ctx.counters.malformed += 1;
            return;
        };
        let number = (header.boot, header.number);
        let known = [&self.in_log, &self.gathered.newest].map(|newest| newest.get(&header.by));
        if known.into_iter().flatten().any(|known| *known >= number) {
            return;
        }
        if !self.leads() {
            self.patience.watch(ctx.now, header.by, number);
            if header.by != self.state.id {
                self.send_requests(ctx, &[self.primary()], &entries);
            }
        } else if self.gathered.bytes <= ctx.options.limits.group_write_bytes {
            self.gathered.push(&header, entries);
        }
    }

    /// Two proposals for one place would be [evidence](super::evidence) against this member. It
    /// could make them if a crash took the view from its disk, or a state the proposals from its
    /// log.
    fn may_contradict_itself(&self) -> bool {
        let last = self.state.log.last().index;
        let is_first = (self.state.hard.view, last) == (Hard::FIRST.view, Index(0));
        last < self.proposed || (self.outbox.newest_durable() < self.entered_by && !is_first)
    }

    /// Proposes a batch, if there is something to propose and it may. Whether it did.
    pub(super) fn propose(&mut self, ctx: &mut Context) -> bool {
        let orders_checkpoint = self.is_checkpoint_due(ctx);
        if (self.gathered.bundles.is_empty() && !orders_checkpoint)
            || self.state.log.open().len() >= OPEN_MAX
            || !Paper::may_propose(&self.params, &self.state)
            || self.may_contradict_itself()
            || self.outbox.is_congested()
        {
            return false;
        }
        let prev = self.state.log.last();
        let view = self.state.hard.view;
        let entries = if orders_checkpoint {
            checkpoint(prev, view)
        } else {
            batch(prev, view, self.gathered.take(ctx.options.limits.max_frame_bytes))
        };
        let Some(end) =
            self.chain.branch(prev.index, &entries).and_then(|it| it.ends.last().copied())
        else {
            self.halt("the log and its digests do not fit; this is a defect of Roadstead");
            return false;
        };
        self.proposed = end.index;
        self.step(ctx, Event::Propose { end }, &Brought { after: prev.index, entries });
        true
    }
}
