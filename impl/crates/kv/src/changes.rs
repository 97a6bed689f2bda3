//! Reads the changes from a given revision on, in order. Watches are built on this query.
//!
//! Items are stored by revision, so a reader resumes where it stopped. It gets whole revisions
//! only, in bounded pages, so it cannot stall the group however far behind it is.

use std::ops::ControlFlow;

use bytes::Bytes;

use super::{
    command::ChangesRequest,
    index::Span,
    item::{Change, ITEMS_END, Item, Revision, key_value},
    response::{ChangesResponse, KeyChange, KeyValue},
    view::View,
};
use roadstead_base::state_machine::StateMachineError;

/// Items that one answer looks at, and the rest of the last one's revision.
const ITEMS_MAX: usize = 1024;
/// Bytes that one answer brings, and the rest of the last revision.
const CHANGES_BYTES_MAX: usize = 512 << 10;
/// Bytes of previous values in one answer. One revision may delete a hundred thousand keys, and
/// what they held is left out beyond this, as if it were compacted.
const PREVIOUS_BYTES_MAX: usize = 64 << 20;

impl View<'_> {
    /// The changes from a revision on; see [`ChangesRequest`].
    pub(super) fn changes(
        &self,
        request: &ChangesRequest<&[u8]>,
    ) -> Result<ChangesResponse, StateMachineError> {
        let from = request.from.max(1);
        let mut answer = ChangesResponse { revision: self.current, ..ChangesResponse::default() };
        if from < self.compacted {
            answer.compact_revision = self.compacted;
            return Ok(answer);
        }
        answer.through = self.current;
        let Some(bounds) = Span::new(request.key, request.range_end).bounds() else {
            return Ok(answer);
        };
        let (mut looked_at, mut bytes, mut last) = (0, 0, from);
        let start = Revision { main: from, sub: 0 }.key();
        self.state.scan(&start..ITEMS_END, &mut |key, stored| {
            let revision = Revision::of_key(key)?;
            let is_full = looked_at >= ITEMS_MAX || bytes >= CHANGES_BYTES_MAX;
            if is_full && revision.main != last {
                answer.through = last;
                return Ok(ControlFlow::Break(()));
            }
            (looked_at, last) = (looked_at + 1, revision.main);
            let item = Item::decode(&stored)?;
            let contains = std::ops::RangeBounds::<[u8]>::contains(&bounds, item.key);
            if contains && self.index.is_visible(item.key, revision, self.compacted) {
                bytes += stored.len();
                answer.changes.push(change(revision, &item, &stored)?);
            }
            Ok(ControlFlow::Continue(()))
        })?;
        if request.prev_kv {
            self.add_previous(&mut answer.changes)?;
        }
        Ok(answer)
    }

    fn add_previous(&self, changes: &mut [KeyChange]) -> Result<(), StateMachineError> {
        let mut room = PREVIOUS_BYTES_MAX;
        for change in changes {
            let before = change.kv.mod_revision - 1;
            let span = Span::new(&change.kv.key, &[]);
            let Some(size) = self.index.sizes_at(span, before).flatten().next() else { continue };
            let Some(left) = room.checked_sub(size.value as usize) else { return Ok(()) };
            if before >= self.compacted
                && let Some(revision) = self.index.puts_at(span, before).next()
            {
                room = left;
                change.prev_kv = Some(self.load(revision)?);
            }
        }
        Ok(())
    }
}

fn change(
    revision: Revision,
    item: &Item<'_>,
    stored: &Bytes,
) -> Result<KeyChange, StateMachineError> {
    let deleted = matches!(item.change, Change::Tombstone);
    let kv = key_value(revision, stored)?.unwrap_or_else(|| KeyValue {
        key: stored.slice_ref(item.key),
        mod_revision: revision.main,
        ..KeyValue::default()
    });
    Ok(KeyChange { kv, deleted, prev_kv: None })
}
