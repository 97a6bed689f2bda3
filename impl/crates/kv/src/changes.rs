//! Reads the changes from a given revision on, in order. Watches are built on this query.
//!
//! Items are stored by revision, so a reader resumes where it stopped. It gets whole revisions
//! only, in bounded pages, so it cannot stall the group however far behind it is. Where most
//! changes are of other keys, the index names those that are wanted, and nothing else is read.

use crate::{
    error::{Failure, KvError},
    index::{Bounds, Span},
    item::{Change, ITEMS_END, Item, Revision, key_value},
    message::{ChangesRequest, ChangesResponse, KeyChange, KeyValue},
    view::View,
};
use bytes::Bytes;
use roadstead_base::state_machine::StateMachineError;
use roadstead_env::batch_size;
use std::ops::{Bound::Unbounded, ControlFlow};

/// Items that one answer looks at, and the rest of the last one's revision.
const ITEMS_MAX: usize = 1024;
/// Bytes that one answer brings, and the rest of the last revision.
const CHANGES_BYTES_MAX: usize = 512 << 10;
/// Bytes of previous values in one answer. One revision may delete a hundred thousand keys. If they
/// held more, a query fails. A command leaves the rest out, as its stored answers do.
const PREVIOUS_BYTES_MAX: usize = 64 << 20;
/// Keys of a range up to which the index is asked: a look at all of them takes about as long as a
/// page of the store.
const INDEXED_KEYS_MAX: usize = 32 << 10;
/// The index is asked when a scan has passed over so many items of other keys, and as many again for
/// each change that it has found: to fetch an item costs several times as much as to pass one.
const PASSED_MAX: usize = 8;

/// How changes are found. Pages may end at different revisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Search {
    /// In the store's order, as every release does: members keep the answers to commands.
    Scan,
    /// By the index where that is cheaper.
    Cheapest,
}

/// The changes of an answer.
#[derive(Default)]
struct Page {
    changes: Vec<KeyChange>,
    bytes: usize,
    /// Items that were looked at, and the revision of the last one.
    items: usize,
    last: i64,
    /// Its last revision, unless that is the newest.
    through: Option<i64>,
}

impl Page {
    /// Counts the next item, unless the page ends before it.
    fn takes(&mut self, revision: Revision) -> bool {
        let is_full = self.items >= batch_size(2, ITEMS_MAX) || self.bytes >= CHANGES_BYTES_MAX;
        if is_full && revision.main != self.last {
            self.through = Some(self.last);
            return false;
        }
        (self.items, self.last) = (self.items + 1, revision.main);
        true
    }
}

impl View<'_> {
    /// The changes from a revision on; see [`ChangesRequest`].
    pub(super) fn changes(
        &self,
        request: &ChangesRequest<&[u8]>,
        search: Search,
    ) -> Result<ChangesResponse, Failure> {
        let (revision, from) = (self.current, request.from.max(1));
        let gap = self.gaps.at_or_after(from);
        let compact_revision =
            gap.filter(|it| it.last < from).map_or(0, |it| it.next).max(self.compacted);
        if from < compact_revision {
            return Ok(ChangesResponse { revision, compact_revision, ..Default::default() });
        }
        let Page { mut changes, mut through, .. } =
            self.page(Span::new(request.key, request.range_end), from, search)?;
        // The next page cancels the watch, since other clients have seen other data there.
        if let Some(gap) = gap.filter(|it| through.is_none_or(|through| through > it.last)) {
            changes.retain(|it| it.kv.mod_revision <= gap.last);
            through = Some(gap.last);
        }
        if request.prev_kv {
            if search == Search::Cheapest {
                through = self.fit_previous(&mut changes)?.or(through);
            }
            self.add_previous(&mut changes, PREVIOUS_BYTES_MAX)?;
        }
        let through = through.unwrap_or(revision);
        Ok(ChangesResponse { revision, through, compact_revision: 0, changes })
    }

    /// The changes of one revision with their previous values, unless its items exceed `bytes_max`.
    pub(super) fn changes_at(
        &self,
        main: i64,
        bytes_max: usize,
    ) -> Result<Option<Vec<KeyChange>>, StateMachineError> {
        let mut page = Page::default();
        let [start, end] = [main, main + 1].map(|main| Revision { main, sub: 0 }.key());
        self.state.scan(&start..&end, &mut |key, stored| {
            self.add(&mut page, (Unbounded, Unbounded), Revision::of_key(key)?, &stored)?;
            Ok(if page.bytes > bytes_max {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            })
        })?;
        let is_whole =
            page.bytes <= bytes_max && self.add_previous(&mut page.changes, bytes_max)?;
        Ok(is_whole.then_some(page.changes))
    }

    /// Scans the store, until it turns out that most changes are of other keys.
    fn page(&self, span: Span<'_>, from: i64, search: Search) -> Result<Page, StateMachineError> {
        let mut page = Page::default();
        let Some(bounds) = span.bounds() else { return Ok(page) };
        let ask_index =
            || self.index.changes(span, from, batch_size(2, ITEMS_MAX), INDEXED_KEYS_MAX);
        let mut may_ask = search == Search::Cheapest;
        let mut indexed = if may_ask && span.is_one_key() { ask_index() } else { None };
        if indexed.is_none() {
            let start = Revision { main: from, sub: 0 }.key();
            self.state.scan(&start..ITEMS_END, &mut |key, stored| {
                let revision = Revision::of_key(key)?;
                let is_sparse = page.items > PASSED_MAX * (page.changes.len() + 1);
                if is_sparse && std::mem::take(&mut may_ask) {
                    indexed = ask_index();
                }
                if indexed.is_some() || !page.takes(revision) {
                    return Ok(ControlFlow::Break(()));
                }
                self.add(&mut page, bounds, revision, &stored).map(ControlFlow::Continue)
            })?;
        }
        let Some((revisions, through)) = indexed else { return Ok(page) };
        let mut page = Page { through, ..Page::default() };
        for revision in revisions {
            if !page.takes(revision) {
                break;
            }
            self.add(&mut page, bounds, revision, &self.stored(revision)?)?;
        }
        Ok(page)
    }

    /// Adds an item, if it is one of these keys and not compacted.
    fn add(
        &self,
        page: &mut Page,
        bounds: Bounds<'_>,
        revision: Revision,
        stored: &Bytes,
    ) -> Result<(), StateMachineError> {
        let item = Item::decode(stored)?;
        let contains = std::ops::RangeBounds::<[u8]>::contains(&bounds, item.key);
        if contains && self.index.is_visible(item.key, revision, self.compacted) {
            page.bytes += stored.len();
            page.changes.push(change(revision, &item, stored)?);
        }
        Ok(())
    }

    /// Drops the last revisions if their previous values would overfill the page, and then returns
    /// the revision at which it ends. Fails if those of the first revision alone do not fit.
    fn fit_previous(&self, changes: &mut Vec<KeyChange>) -> Result<Option<i64>, KvError> {
        let size = |change: &KeyChange| {
            let (span, before) = (Span::new(&change.kv.key, &[]), change.kv.mod_revision - 1);
            self.index.sizes_at(span, before).flatten().next().map_or(0, |it| it.value as usize)
        };
        let (mut kept, mut bytes) = (0, 0);
        for revision in changes.chunk_by(|a, b| a.kv.mod_revision == b.kv.mod_revision) {
            let more: usize = revision.iter().map(size).sum();
            if bytes >= CHANGES_BYTES_MAX || bytes + more > PREVIOUS_BYTES_MAX {
                break;
            }
            (kept, bytes) = (kept + revision.len(), bytes + more);
        }
        let Some(next) = changes.get(kept).map(|it| it.kv.mod_revision) else { return Ok(None) };
        if kept == 0 {
            return Err(KvError::AnswerTooLarge);
        }
        changes.truncate(kept);
        Ok(Some(next - 1))
    }

    /// Returns whether all previous values fit into `room` bytes.
    fn add_previous(
        &self,
        changes: &mut [KeyChange],
        mut room: usize,
    ) -> Result<bool, StateMachineError> {
        for change in changes {
            let before = change.kv.mod_revision - 1;
            let span = Span::new(&change.kv.key, &[]);
            let Some(size) = self.index.sizes_at(span, before).flatten().next() else { continue };
            let Some(left) = room.checked_sub(size.value as usize) else { return Ok(false) };
            if before >= self.compacted
                && let Some(revision) = self.index.puts_at(span, before).next()
            {
                room = left;
                change.prev_kv = Some(self.load(revision)?);
            }
        }
        Ok(true)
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
