//! What the steps of a restore work on: a group's machine and its transaction.

use crate::{failure::Failure, machine::Fenced, transaction::Transaction};
use bytes::Bytes;
use roadstead_base::state_machine::{StateRead, StateWrite};
use roadstead_env::batch_size;
use roadstead_spec::{EntryId, NodeId};
use std::ops::ControlFlow;

/// Keys that one message looks at, to delete them.
const CLEARED_KEYS_MAX: usize = 10_000;

/// Where a message is carried out.
pub(super) struct Place<'a, 'b> {
    pub(super) machine: &'a mut Fenced,
    pub(super) state: &'a mut Transaction<'b>,
    pub(super) entry: EntryId,
    /// The member that has signed it, in a PBFT group.
    pub(super) by: Option<NodeId>,
}

/// Deletes a bounded number of items, starting at `from`, and passes them to `taken`. Returns where
/// to continue, unless they were the last.
pub(super) fn take_items(
    from: &[u8],
    bytes_max: usize,
    at: &mut Place<'_, '_>,
    mut taken: impl FnMut(Bytes, Bytes),
) -> Result<Option<Vec<u8>>, Failure> {
    let (mut keys, mut next, mut bytes) = (Vec::new(), None, 0);
    let mut keys_left = batch_size(2, CLEARED_KEYS_MAX);
    let scanned = at.state.scan(from..&[], &mut |key, value| {
        if keys_left == 0 || bytes >= bytes_max {
            next = Some(key.to_vec());
            return Ok(ControlFlow::Break(()));
        }
        (keys_left, bytes) = (keys_left - 1, bytes + key.len() + value.len());
        if !at.machine.outlasts_restore(key) {
            let key = Bytes::copy_from_slice(key);
            keys.push(key.clone());
            taken(key, value);
        }
        Ok(ControlFlow::Continue(()))
    });
    scanned.map_err(Failure::unreadable)?;
    keys.into_iter().for_each(|key| at.state.delete(key));
    Ok(next)
}
