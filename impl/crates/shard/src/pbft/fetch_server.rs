//! Answers the fetches of members that [catch up](super::catch_up), from memory or from the store.

use super::{
    catch_up::{NOTICE, PART_BYTES, SEGMENT_BYTES, SEGMENT_ENTRIES},
    core::Core,
    log::Log,
};
use crate::{
    context::{Context, Network},
    io::{LogRead, Outputs, ReadFor},
    signing::{
        batch::{link, pack, unpack},
        signer::Statement,
    },
};
use roadstead_spec::{
    Index, NodeId,
    pbft::Position,
    wire::{
        ENTRY_BYTES_MAX, Lane,
        body::{Entries, Fetch, PbftBody},
    },
};
use roadstead_store::entry::Entry;
use std::collections::BTreeMap;

/// Fetches that wait for a read of the log. At most one of each member, or the result of one read
/// could be taken for the reply to another fetch.
#[derive(Debug, Default)]
pub(super) struct FetchServer(BTreeMap<NodeId, Job>);

#[derive(Clone, Copy, Debug)]
struct Job {
    to: NodeId,
    fetch: Fetch,
    /// No whole batch fits into a segment: the first one is read, however large.
    first_only: bool,
}

impl FetchServer {
    pub(super) fn on_fetch(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        log: &Log,
        to: NodeId,
        fetch: Fetch,
    ) {
        let (Fetch { after, wanted, .. }, job) = (fetch, Job { to, fetch, first_only: false });
        if after >= wanted.unwrap_or(log.chain.committed()).index {
            return;
        }
        if let Some(wanted) = wanted {
            let truncated = &log.record.truncated;
            let is_truncated = wanted == log.record.lock.at && !truncated.packed.is_empty();
            if is_truncated && after >= truncated.after {
                let Ok(entries) = unpack(&truncated.packed) else { return };
                let entries = entries.iter().skip((after.0 - truncated.after.0) as usize);
                return job.reply(&mut ctx.net, core, None, first_segment(entries));
            }
            let is_here = wanted.index < log.chain.committed().index || log.chain.holds(wanted);
            if !is_here && !is_truncated {
                return;
            }
            let last = if is_truncated { truncated.after } else { wanted.index };
            if let Some(entries) = log.tail.range(after.next(), last) {
                return job.reply(&mut ctx.net, core, None, first_segment(entries));
            }
        }
        if !self.0.contains_key(&to) {
            self.read(&mut ctx.out, core, job);
        }
    }

    fn read(&mut self, out: &mut Outputs, core: &Core, job: Job) {
        self.0.insert(job.to, job);
        out.log_reads.push(LogRead {
            key: core.key,
            purpose: ReadFor::Send(job.to),
            from: job.fetch.after.next(),
            entries_max: SEGMENT_ENTRIES,
            bytes_max: if job.first_only { ENTRY_BYTES_MAX as usize } else { SEGMENT_BYTES },
        });
    }

    pub(super) fn on_read(
        &mut self,
        ctx: &mut Context,
        core: &Core,
        log: &Log,
        to: NodeId,
        read: &[Entry],
    ) {
        let Some(job) = self.0.remove(&to) else { return };
        let through = |end: Position| end.index.0.saturating_sub(job.fetch.after.0) as usize;
        if read.is_empty() {
            return;
        } else if let Some(wanted) = job.fetch.wanted {
            return job.reply(&mut ctx.net, core, None, read.iter().take(through(wanted)));
        }
        match job.segment_end(log.proved, read) {
            Some(end) if job.fetch.signature_only => job.reply(&mut ctx.net, core, Some(end), []),
            Some(end) => job.reply(&mut ctx.net, core, Some(end), &read[..through(end)]),
            None if job.first_only => {}
            None => self.read(&mut ctx.out, core, Job { first_only: true, ..job }),
        }
    }
}

impl Job {
    /// The end of the last whole, committed batch among these entries, or of the first one. Its
    /// digest is in the first entry of the next batch.
    fn segment_end(self, committed: Position, entries: &[Entry]) -> Option<Position> {
        let after = self.fetch.after;
        let mut ends = entries.iter().zip(after.0..).skip(1).filter_map(|(entry, index)| {
            let end = Position { index: Index(index), digest: link(entry)? };
            (end.index <= committed.index).then_some(end)
        });
        let end = if self.first_only { ends.next() } else { ends.last() };
        let reaches_commit = after.plus(entries.len() as u64) >= committed.index;
        if (self.first_only && end.is_some()) || !reaches_commit { end } else { Some(committed) }
            .filter(|end| end.index > after)
    }

    /// Sends entries, and signs that the log is `committed` through there.
    fn reply<'a>(
        self,
        net: &mut Network,
        core: &Core,
        committed: Option<Position>,
        entries: impl IntoIterator<Item = &'a Entry>,
    ) {
        let committed = committed.map(|end| (end, core.signer.sign(&Statement::committed(end))));
        let (Fetch { after, wanted, .. }, packed) = (self.fetch, pack(entries));
        let reply = Entries { after, wanted, committed, entries: &packed };
        let lane = Lane::of_bytes(packed.len());
        if lane == Lane::Bulk && net.has_bulk_room(self.to) {
            // An empty reply overtakes the entries, and says that they are on their way.
            let notice = Entries {
                after: Index(after.0 | NOTICE),
                wanted,
                committed: None,
                entries: &pack([]),
            };
            core.send(net, self.to, Lane::Control, &PbftBody::Entries(notice));
        }
        if lane == Lane::Control {
            return core.send(net, self.to, lane, &PbftBody::Entries(reply));
        }
        for (number, entries) in packed.chunks(PART_BYTES).enumerate() {
            let (reply, offset) = (Entries { entries, ..reply }, number * PART_BYTES);
            let done = offset + entries.len() == packed.len();
            core.send(net, self.to, lane, &PbftBody::Part { reply, offset: offset as u64, done });
        }
    }
}

/// As many entries as fit into a segment, and at least one.
fn first_segment<'a>(entries: impl Iterator<Item = &'a Entry>) -> impl Iterator<Item = &'a Entry> {
    let mut bytes = 0;
    entries.take(SEGMENT_ENTRIES).take_while(move |entry| {
        let is_first = bytes == 0;
        bytes += entry.payload.len() + 1;
        is_first || bytes <= SEGMENT_BYTES
    })
}
