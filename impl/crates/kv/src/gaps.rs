//! The revisions that an undo has skipped (`docs/design/restore.md`).
//!
//! While a restore was in effect, clients saw these revisions with other data. They count as
//! compacted, although the history before them remains.

use crate::{codec, error::corrupt};
use bytes::Bytes;
use roadstead_base::state_machine::{StateMachineError, StateRead, StateWrite};
use serde::{Deserialize, Serialize};

/// It sorts before all items.
pub(super) const KEY: &[u8] = b"\0gaps";

/// The revisions between two that exist. The encoding is part of the stored format.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Gap {
    pub(super) last: i64,
    pub(super) next: i64,
}

/// In ascending order.
#[derive(Debug, Default, Deserialize)]
pub(super) struct Gaps(Vec<Gap>);

impl Gaps {
    pub(super) fn load(state: &dyn StateRead) -> Result<Self, StateMachineError> {
        let stored = state.get(KEY)?.map(|it| codec::whole(&it)).transpose();
        let malformed = |_| corrupt(format_args!("its skipped revisions cannot be read"));
        Ok(stored.map_err(malformed)?.unwrap_or_default())
    }

    /// Also forgets the gaps that a compaction has passed.
    pub(super) fn add(&mut self, gap: Gap, compacted: i64, state: &mut dyn StateWrite) {
        self.0.retain(|it| it.next > compacted);
        self.0.push(gap);
        state.put(
            Bytes::from_static(KEY),
            postcard::to_allocvec(&self.0).unwrap_or_default().into(),
        );
    }

    /// The gap that has this revision, or else the first one after it.
    pub(super) fn at_or_after(&self, revision: i64) -> Option<Gap> {
        self.0.iter().find(|it| revision < it.next).copied()
    }

    pub(super) fn contains(&self, revision: i64) -> bool {
        self.at_or_after(revision).is_some_and(|it| it.last < revision)
    }

    /// No gap follows this revision.
    pub(super) fn end(&self) -> i64 {
        self.0.last().map_or(0, |it| it.next)
    }
}
