//! A group's stored records, for tools that run while its node does not.

use super::{epochs::Membership, record::Record};
use roadstead_base::epochs::Epoch;
use roadstead_spec::{
    NodeId,
    pbft::{Position, epoch},
};
use roadstead_store::{Kept, Write};

/// The record of a founder whose log begins behind a restored state. All founders have that state,
/// so they start locked on it, as the members of a later epoch do on its base.
pub fn first_record(base: Position) -> Write {
    let lock = epoch::first(0, base).lock;
    let record = Record { lock, committed: base, base, ..Record::default() };
    Write::Keep { record: record.to_bytes(), since: base.index }
}

/// The members of the last stored epoch, if one is stored.
pub fn members(kept: &Kept) -> Option<Vec<NodeId>> {
    let stored: Membership = postcard::from_bytes(kept.members.as_ref()?).ok()?;
    Some(Epoch::all(&stored.epochs).last()?.members.nodes())
}
