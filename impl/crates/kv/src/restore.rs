//! Makes the stored keys and values of a group from outside, for a
//! [restore](roadstead_base::restore), and the command that opens it.

use crate::{
    auth, compaction,
    item::{Change, Item, REVISION, Revision, sound},
    journal, leases, members,
    message::NodeRequest,
    policy,
    users::{Access, AuthError, Permission, Users},
};
use bytes::Bytes;

pub use crate::{item::is_item, message::Opening, users::User};

/// What a forced recovery adds to the revision: more writes than a member misses.
const RECOVERY_BUMP: i64 = 1_000_000_000;
/// What a restore adds by default. It also exceeds the forced recoveries since the backup, and
/// leaves room for thousands of restores below 2^53, where clients with floats lose precision.
pub const RESTORE_BUMP: i64 = 1_000 * RECOVERY_BUMP;

/// The first command after a forced recovery. Clients may have seen revisions that only the lost
/// members had, so those are skipped, and compacted to cancel the watches that wait for them.
pub fn skip_lost_revisions() -> Bytes {
    Opening { bump: RECOVERY_BUMP, ..Opening::default() }.command()
}

/// A stored key and its value.
pub type Stored = (Bytes, Bytes);

impl Opening {
    /// Keeps the users if this is their record. Says whether the key is to be restored as it is:
    /// what belongs to the cluster is not.
    ///
    /// # Errors
    /// When the users cannot be read.
    pub fn filter(&mut self, key: &[u8], value: &[u8]) -> Result<bool, crate::Malformed> {
        if key == auth::RECORD {
            self.users = Some(crate::codec::whole(value)?);
        }
        Ok(!is_of_cluster(key) && !journal::is_entry(key))
    }

    /// The command for the last piece.
    pub fn command(self) -> Bytes {
        NodeRequest::Restored(self).encode()
    }
}

/// Users guard the group while it is closed, and are replaced as it opens. A tenant's policy stays.
pub(super) fn is_of_cluster(key: &[u8]) -> bool {
    [auth::RECORD, auth::PROVENANCE, policy::POLICY].contains(&key)
        || key.starts_with(members::RECORDS)
}

/// Whether a group may have this item.
pub fn is_sound(key: &[u8], value: &[u8]) -> bool {
    sound(key, value).is_some()
}

/// The item of a put or a deletion, which is change `sub` of its revision; `None` if no group may
/// have it.
pub fn item(kv: &crate::KeyValue, sub: u32, is_deletion: bool) -> Option<Stored> {
    let crate::KeyValue { create_revision: create, version, lease, .. } = *kv;
    let change = if is_deletion {
        Change::Tombstone
    } else {
        Change::Put { create, version, lease, value: &kv.value }
    };
    let key = Bytes::copy_from_slice(&Revision { main: kv.mod_revision, sub }.key());
    let value = Item { key: &kv.key, change }.encode().ok()?;
    is_sound(&key, &value).then_some((key, value))
}

/// The record of a lease with its time to live in seconds.
pub fn lease(id: i64, ttl: i64) -> Stored {
    leases::stored(id, ttl)
}

/// The records of a group that has this revision, and none before it.
pub fn compacted_at(revision: i64) -> [Stored; 2] {
    [compaction::finished_at(revision), (REVISION.into(), revision.to_be_bytes().to_vec().into())]
}

/// Whether this record marks a lease as another group's.
pub fn is_lender(key: &[u8]) -> bool {
    key.starts_with(leases::LENDERS)
}

/// Users and roles of another system. With a `secret` they are on, and it signs their tokens.
///
/// # Errors
/// When they are too many.
pub fn users(
    users: Vec<User>,
    roles: Vec<(String, Vec<Permission>)>,
    revision: u64,
    secret: Option<[u8; 32]>,
) -> Result<Box<Users>, AuthError> {
    let opens =
        |it: Permission| -> ((Bytes, Bytes), Access) { ((it.key, it.range_end), it.access) };
    let roles = roles.into_iter().map(|(name, all)| (name, all.into_iter().map(opens).collect()));
    Users::imported(users, roles, revision, secret).map(Box::new)
}
