//! Finds the next committed entries for the state machine: in memory, or else by a read of the log.

use super::catch_up::{SEGMENT_BYTES, SEGMENT_ENTRIES};
use crate::{context::Context, io::Outputs, progress::Progress, signing::batch::whole, tail::Tail};
use roadstead_applier::GroupKey;
use roadstead_spec::{Index, wire::ENTRY_BYTES_MAX};
use roadstead_store::entry::Entry;

/// `None` if there are none, if they are being read, or while the applier exerts backpressure.
pub(super) fn next_entries(
    ctx: &mut Context,
    key: GroupKey,
    apply: &mut Progress,
    tail: &Tail,
) -> Option<Vec<Entry>> {
    if apply.given >= apply.released || apply.reading || apply.must_wait(ctx) {
        return None;
    }
    let Some(entries) = tail.range(apply.given.next(), apply.released) else {
        apply.read(&mut ctx.out, key, SEGMENT_ENTRIES as u64, SEGMENT_BYTES);
        return None;
    };
    Some(entries.take(SEGMENT_ENTRIES).cloned().collect())
}

/// Those of the entries that were read from `from` on that the state machine may get now.
pub(super) fn on_log_read(
    out: &mut Outputs,
    key: GroupKey,
    apply: &mut Progress,
    from: Index,
    mut entries: Vec<Entry>,
) -> Option<Vec<Entry>> {
    if !apply.ends_read(from) {
        return None;
    }
    entries.truncate((apply.released.0 + 1).saturating_sub(from.0) as usize);
    if whole(&entries) == 0 {
        apply.read(out, key, SEGMENT_ENTRIES as u64, ENTRY_BYTES_MAX as usize);
        return None;
    }
    Some(entries)
}
