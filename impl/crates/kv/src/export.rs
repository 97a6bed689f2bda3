//! Decodes the stored keys and values of a group, for conversion to another system's format. This
//! is the inverse of [`restore`](crate::restore).

use crate::{
    auth,
    codec::{self, Malformed},
    compaction::{self, Compaction},
    gaps::{self, Gaps},
    item::{self, Change},
    leases,
    message::KeyValue,
    users::Users,
};

pub use crate::users::Accounts;

/// The meaning of a stored key and its value.
#[derive(Debug)]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Record<'a> {
    /// Change number `sub` of the revision `kv.mod_revision`. A deletion has only that and its key.
    Change { kv: KeyValue<&'a [u8]>, sub: u32, is_deletion: bool },
    /// A granted or borrowed lease, with its TTL in seconds.
    Lease { id: i64, ttl: i64 },
    /// All users and roles.
    Users(Box<Users>),
    /// The oldest readable revision, and whether obsolete changes are still stored.
    Compaction { revision: i64, is_pending: bool },
    /// The revision that a restore has raised the group to.
    Revision(i64),
    /// An undo has skipped some revisions before this one, which must not be read.
    GapsEnd(i64),
    /// Meaningful only in its own cluster, such as an alarm or a member's name.
    Local,
}

impl<'a> Record<'a> {
    /// Decodes a stored key and its value.
    pub fn decode(key: &[u8], value: &'a [u8]) -> Result<Self, Malformed> {
        Ok(match key {
            _ if item::is_item(key) => {
                let (revision, item) = item::sound(key, value).ok_or(Malformed)?;
                let deleted =
                    KeyValue { key: item.key, mod_revision: revision.main, ..KeyValue::default() };
                let kv = match item.change {
                    Change::Put { create, version, lease, value } => {
                        KeyValue { create_revision: create, version, lease, value, ..deleted }
                    }
                    Change::Tombstone => deleted,
                };
                Self::Change {
                    kv,
                    sub: revision.sub,
                    is_deletion: item.change == Change::Tombstone,
                }
            }
            auth::RECORD => Self::Users(codec::whole(value)?),
            compaction::META_KEY => {
                let stored: Compaction = codec::whole(value)?;
                Self::Compaction { revision: stored.revision(), is_pending: stored.is_pending() }
            }
            gaps::KEY => Self::GapsEnd(codec::whole::<Gaps>(value)?.end()),
            item::REVISION => {
                Self::Revision(i64::from_be_bytes(value.try_into().map_err(|_| Malformed)?))
            }
            _ => {
                leases::decode(key, value)?.map_or(Self::Local, |(id, ttl)| Self::Lease { id, ttl })
            }
        })
    }
}
