//! Feeds committed entries to the applier: from the cache, or else through the log reader.

use super::core::Core;
use crate::{
    context::Context,
    intake::Intake,
    progress::{Progress, weight},
    tail::Tail,
};
use roadstead_applier::StateEpoch;
use roadstead_env::batch_size;
use roadstead_spec::Index;
use roadstead_store::entry::Entry;

/// Entries that one job of the applier carries at most, so that no group holds up the others.
const APPLY_ENTRIES_MAX: u64 = 1024;
/// Bytes that it carries at most, but for a single entry that is larger.
const APPLY_BYTES_MAX: usize = 1 << 20;

/// Advances a group's [`Progress`], and runs the reads that waited for it.
pub(super) struct Applying<'a> {
    pub(super) apply: &'a mut Progress,
    pub(super) intake: &'a mut Intake,
    pub(super) core: &'a Core,
    pub(super) tail: &'a Tail,
    /// The first entry whose answer a client waits for.
    pub(super) answers_from: Option<Index>,
}

impl Applying<'_> {
    /// Gives the applier what is committed and durable, as far as its queue allows.
    pub(super) fn pump(&mut self, ctx: &mut Context) {
        while self.apply.given < self.apply.released && !self.apply.reading {
            if self.apply.must_wait(ctx) {
                return; // goes on when the applier reports, or with a tick
            }
            let first = self.apply.given.next();
            let last = self.apply.released.min(self.apply.given.plus(APPLY_ENTRIES_MAX));
            let Some(entries) = self.tail.range(first, last) else {
                let bytes_max = batch_size(512, APPLY_BYTES_MAX);
                return self.apply.read(&mut ctx.out, self.core.key, APPLY_ENTRIES_MAX, bytes_max);
            };
            let mut bytes = 0;
            let fits = |entry: &&Entry| {
                let is_first = bytes == 0;
                bytes += weight(entry);
                is_first || bytes <= batch_size(512, APPLY_BYTES_MAX)
            };
            let count = entries.clone().take_while(fits).count();
            let entries = ctx.entry_lists.collect(entries.take(count).cloned());
            self.give(ctx, entries);
        }
    }

    /// The log reader returned entries.
    pub(super) fn on_read(&mut self, ctx: &mut Context, from: Index, entries: Vec<Entry>) {
        if !self.apply.ends_read(from) {
            return;
        }
        let terms_match = (from.0..)
            .zip(&entries)
            .all(|(index, entry)| self.core.term_at(Index(index)) == Some(entry.term));
        if entries.is_empty() || !terms_match {
            let group = self.core.group;
            let text = "failed to read committed entries from the log; retrying";
            roadstead_base::group_warn!(%group, %from, "{text}");
        } else {
            let durable = (self.apply.released.0 + 1).saturating_sub(from.0) as usize;
            self.give(ctx, entries.into_iter().take(durable).collect());
        }
        self.pump(ctx);
    }

    /// Switches the state machine to the snapshot in `epoch`, which covers entries through `at`.
    pub(super) fn install(&mut self, ctx: &mut Context, epoch: StateEpoch, at: Index) {
        self.apply.install(&mut ctx.out, self.core.key, epoch, at);
        self.intake.run_reads(ctx, at);
        self.pump(ctx);
    }

    fn give(&mut self, ctx: &mut Context, mut entries: Vec<Entry>) {
        self.apply.take_space(ctx, &mut self.intake.estimator, &mut entries, <[Entry]>::len);
        if entries.is_empty() {
            return;
        }
        self.apply.give(ctx, self.core.key, entries, self.answers_from);
        self.intake.run_reads(ctx, self.apply.given);
    }
}
