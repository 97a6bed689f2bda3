//! A digest of a group's data, by which an operator compares members.

use super::{data, failure::Failure, job::StateEpoch};
use crate::store::{
    engine::{Read, Space},
    prefix::{self, Local},
};
use roadstead_spec::Index;
use sha2::{Digest, Sha256};
use std::ops::ControlFlow;

/// The last entry that is applied in this view, and SHA-256 over the machine's keys and values,
/// each behind its length. It reads all of them.
pub(crate) fn digest(
    view: &dyn Read,
    local: Local,
    epoch: StateEpoch,
) -> Result<(Index, [u8; 32]), Failure> {
    let (prefix, mut hash) = (prefix::state_data(local, epoch.0), Sha256::new());
    let scanned = view.scan(Space::State, prefix.as_slice()..&prefix.end(), &mut |key, value| {
        for part in [key.strip_prefix(prefix.as_slice()).unwrap_or(key), &value] {
            hash.update((part.len() as u64).to_be_bytes());
            hash.update(part);
        }
        ControlFlow::Continue(())
    });
    scanned.map_err(|error| Failure::Unreadable(error.to_string()))?;
    Ok((data::applied(view, local, epoch)?.index, hash.finalize().into()))
}
