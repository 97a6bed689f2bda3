//! Makes the stored keys and values of a group from outside, for a
//! [restore](roadstead_base::restore), and the command that opens it.

use super::{
    Access, AuthError, Permission, Users, auth, compaction,
    internal::NodeRequest,
    item::{Change, ITEMS_START, Item, Revision},
    journal, leases, members, tenant,
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

/// Where the revision is stored that a restore has raised the group to, without an item that has
/// it. It sorts before all items.
pub(super) const REVISION: &[u8] = b"\0revision";
/// Far from where counting ends.
pub(crate) const REVISION_MAX: i64 = i64::MAX / 2;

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

/// What a group does as it opens. The encoding is part of the stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opening {
    /// The users of the backup.
    pub users: Option<Box<Users>>,
    /// The group has this revision at least.
    pub revision: i64,
    /// Revisions before this one are compacted; 0 for none.
    pub compacted: i64,
    /// If not 0, the revision is raised by this, and all before it is compacted.
    pub bump: i64,
}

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
    [auth::RECORD, auth::PROVENANCE, tenant::POLICY].contains(&key)
        || key.starts_with(members::RECORDS)
}

/// Whether a stored key is that of a change to a client's key.
pub fn is_item(key: &[u8]) -> bool {
    key.starts_with(ITEMS_START)
}

/// The revision and the item, if they are such as a group may have.
pub(super) fn sound<'a>(key: &[u8], value: &'a [u8]) -> Option<(Revision, Item<'a>)> {
    let (revision, item) = (Revision::of_key(key).ok()?, Item::decode(value).ok()?);
    let is_sound = match item.change {
        Change::Put { create, version, .. } => {
            (1..=revision.main).contains(&create) && (1..=revision.main).contains(&version)
        }
        Change::Tombstone => true,
    };
    (is_sound && !item.key.is_empty() && revision.main < REVISION_MAX).then_some((revision, item))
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

/// A user of another system: name, hash of the password by bcrypt, and roles.
pub type User = (String, Option<String>, Vec<String>);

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
