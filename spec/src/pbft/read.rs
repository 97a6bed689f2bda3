//! Linearizable reads that write nothing, for members whose disks are full.
//!
//! A write is committed only after a quorum has locked it, and all later locks extend it. Any quorum
//! that reports after a read has begun thus includes a correct member whose index covers every write
//! that was complete before. The reader waits until it has committed as far as each member of some
//! quorum reports. It never has to wait for a liar's index, since the correct members are a quorum.

use super::{Paper, Params, Rules, State};
use crate::{Index, NodeId};
use alloc::collections::BTreeMap;

/// The index that a member reports. Its commit index would not do: another member may have received
/// the COMMITs first.
pub fn reported(state: &State) -> Index {
    state.hard.lock.at.index.max(state.log.committed().index)
}

/// Whether a read may run at the reader's `committed` index, given the `reports` that members have
/// signed since it began. `is_epoch_open`: the reader's log has no change of members. Otherwise the
/// next members may have committed further writes.
pub fn is_confirmed(
    params: &Params,
    committed: Index,
    is_epoch_open: bool,
    reports: &BTreeMap<NodeId, Index>,
) -> bool {
    let is_covered = |member: &NodeId| reports.get(member).is_some_and(|index| *index <= committed);
    let members = params.members();
    is_epoch_open && members.iter().filter(is_covered).count() >= Paper::quorum(members.len())
}
