//! Keeps the newest revisions that a compaction drops, for watches that are up to date.
//!
//! A node reads changes after its replica has applied them, and one batch can hold both writes and
//! their compaction. The tail is only in memory and differs between replicas, so no command and no
//! client's query sees it.

use crate::{
    changes::Search,
    codec,
    error::Failure,
    message::{ChangesRequest, ChangesResponse, KeyChange},
    view::View,
};
use bytes::Bytes;
use roadstead_base::state_machine::StateMachineError;

const REVISIONS_MAX: i64 = 64;
/// Every group holds its tail until its next compaction.
const BYTES_MAX: usize = 32 << 10;

/// The changes of consecutive revisions, newest first. They are encoded, because a slice of a
/// stored value would keep its whole block in memory.
#[derive(Debug, Default)]
pub(super) struct Tail(Vec<(i64, Bytes)>);

impl Tail {
    /// Reads the tail before a compaction at `revision`.
    pub(super) fn read(view: View<'_>, revision: i64) -> Result<Self, StateMachineError> {
        let (mut tail, mut room) = (Vec::new(), BYTES_MAX);
        let first = view.compacted.max(view.gaps.end()).max(view.current - REVISIONS_MAX + 1);
        for main in (first.max(1)..=revision).rev() {
            let Some(changes) = view.changes_at(main, room)? else { break };
            let encoded = codec::encode(&changes);
            let Some(left) = room.checked_sub(encoded.len()) else { break };
            room = left;
            tail.push((main, encoded));
        }
        Ok(Self(tail))
    }

    /// Answers from the tail if possible, and from the store otherwise.
    pub(super) fn changes(
        &self,
        view: View<'_>,
        request: &ChangesRequest<&[u8]>,
    ) -> Result<ChangesResponse, Failure> {
        self.page(view.current, request).map_or_else(|| view.changes(request, Search::Cheapest), Ok)
    }

    fn page(&self, revision: i64, request: &ChangesRequest<&[u8]>) -> Option<ChangesResponse> {
        if !request.key.is_empty() || request.range_end != [0] {
            return None;
        }
        let oldest = self.0.iter().position(|(main, _)| *main == request.from)?;
        let mut changes = Vec::new();
        for (_, encoded) in self.0.get(..=oldest)?.iter().rev() {
            changes.extend(codec::decode::<Vec<KeyChange>>(encoded).ok()?);
        }
        if !request.prev_kv {
            changes.iter_mut().for_each(|change| change.prev_kv = None);
        }
        Some(ChangesResponse { revision, through: self.0.first()?.0, compact_revision: 0, changes })
    }
}
