//! Writes that this node has acknowledged past its own member of their group, mostly because it had
//! none. If it joins the group, stale reads must show them (I-L6).
//!
//! Their index cannot serve as a floor to wait for: it may be that of an earlier generation of the
//! group, or a lie. So stale reads are linearizable until the member is known to have the writes.

use crate::timers::Millis;
use roadstead_spec::{GroupId, Index};
use std::collections::BTreeMap;

/// For each group, the highest index of such writes and when the last one was answered.
#[derive(Debug, Default)]
pub(crate) struct RelayedWrites(BTreeMap<GroupId, (Index, Millis)>);

impl RelayedWrites {
    pub(crate) fn note(&mut self, group: GroupId, index: Index, now: Millis) {
        self.0.insert(group, (index.max(self.index(group).unwrap_or(index)), now));
    }

    /// The last entry of those that the member may lack.
    pub(crate) fn index(&self, group: GroupId) -> Option<Index> {
        self.0.get(&group).map(|(index, _)| *index)
    }

    /// The applier has entries through `given`, and all that linearizable reads must see which
    /// arrived at the times in `reads`.
    pub(crate) fn forget_applied(
        &mut self,
        group: GroupId,
        given: Index,
        mut reads: impl Iterator<Item = Millis>,
    ) {
        if let Some(&(index, answered)) = self.0.get(&group)
            && (index <= given || reads.any(|arrived| arrived > answered))
        {
            self.0.remove(&group);
        }
    }
}
