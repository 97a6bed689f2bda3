//! The write path: applies all changes of one command under one main revision.

use crate::{
    gaps::Gaps,
    index::{Generation, Index, Span},
    item::{Change, Item, Revision},
    leases::Leases,
    message::{
        DeleteRangeRequest, DeleteRangeResponse, PutRequest, PutResponse, RangeRequest,
        RangeResponse,
    },
    view::{View, signed},
};
use roadstead_base::state_machine::{StateMachineError, StateWrite};

/// A command that may write. Revisions: `current` before it, `current + 1` from its first change
/// on.
pub(super) struct Writer<'a> {
    index: &'a mut Index,
    state: &'a mut dyn StateWrite,
    pub(super) leases: &'a mut Leases,
    current: i64,
    compacted: i64,
    gaps: &'a Gaps,
    /// Whether somebody waits for the answer: if not, nothing is read for it.
    awaited: bool,
    /// Changes so far; the next one's sub-revision.
    changes: u32,
}

impl<'a> Writer<'a> {
    /// On the data of `current`, readable from `compacted` on.
    pub(super) fn new(
        index: &'a mut Index,
        (state, leases): (&'a mut dyn StateWrite, &'a mut Leases),
        (current, compacted, gaps): (i64, i64, &'a Gaps),
        awaited: bool,
    ) -> Self {
        Self { index, state, leases, current, compacted, gaps, awaited, changes: 0 }
    }

    /// The data with this command's writes.
    pub(super) fn view(&self) -> View<'_> {
        View {
            index: self.index,
            state: self.state,
            leases: self.leases,
            current: self.revision(),
            compacted: self.compacted,
            gaps: self.gaps,
        }
    }

    /// The newest revision, this command's writes included: a command that changes nothing makes
    /// none.
    pub(super) fn revision(&self) -> i64 {
        if self.changes == 0 { self.current } else { self.current + 1 }
    }

    /// Reads a range, the writes before it included.
    pub(super) fn range(
        &self,
        request: &RangeRequest<&[u8]>,
    ) -> Result<RangeResponse, StateMachineError> {
        if self.awaited { self.view().range(request) } else { Ok(RangeResponse::default()) }
    }

    /// Sets a key. [`View::check_put`] has passed.
    pub(super) fn put(
        &mut self,
        request: &PutRequest<&[u8]>,
    ) -> Result<PutResponse, StateMachineError> {
        let needs_prev = if self.awaited { request.reads_previous() } else { request.needs_key() };
        let prev = if needs_prev { self.view().get(request.key)? } else { None };
        let value = prev
            .as_ref()
            .filter(|_| request.ignore_value)
            .map_or(request.value, |prev| &prev.value);
        let lease =
            prev.as_ref().filter(|_| request.ignore_lease).map_or(request.lease, |prev| prev.lease);

        let revision = Revision { main: self.current + 1, sub: self.changes };
        let Generation { create, version } =
            self.index.put(request.key, revision, value.len() as u32);
        let change = Change::Put { create, version, lease, value };
        store(self.state, revision, &Item { key: request.key, change })?;
        self.leases.attach(request.key, lease);
        self.changes += 1;
        Ok(PutResponse { revision: revision.main, prev_kv: prev.filter(|_| request.prev_kv) })
    }

    /// Deletes a range.
    pub(super) fn delete_range(
        &mut self,
        request: &DeleteRangeRequest<&[u8]>,
    ) -> Result<DeleteRangeResponse, StateMachineError> {
        let span = Span::new(request.key, request.range_end);
        let prev_kvs =
            if request.prev_kv && self.awaited { self.view().newest(span)? } else { Vec::new() };
        let before = self.changes;
        self.index.delete(span, |key| {
            let revision = Revision { main: self.current + 1, sub: self.changes };
            self.changes += 1;
            self.leases.detach(key);
            store(self.state, revision, &Item { key, change: Change::Tombstone }).map(|()| revision)
        })?;
        let deleted = signed((self.changes - before) as usize);
        Ok(DeleteRangeResponse { revision: self.revision(), deleted, prev_kvs })
    }

    /// Ends a lease and deletes its keys; whether it was there.
    pub(super) fn end_lease(&mut self, id: i64) -> Result<bool, StateMachineError> {
        let Some(keys) = self.leases.remove(id, self.state) else { return Ok(false) };
        for key in &keys {
            self.delete_range(&DeleteRangeRequest { key, range_end: &[], prev_kv: false })?;
        }
        Ok(true)
    }
}

fn store(
    state: &mut dyn StateWrite,
    revision: Revision,
    item: &Item<'_>,
) -> Result<(), StateMachineError> {
    state.write_borrowed(&revision.key(), Some(item.encode()?));
    Ok(())
}
