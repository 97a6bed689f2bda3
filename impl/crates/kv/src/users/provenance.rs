//! What a group records about its users: where they came from, and who may know their key.

use serde::{Deserialize, Serialize};

/// Stored beside the users. A group has it from the first `ReplaceUsers` on, and applies
/// lenient rules until then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// Whether the group has copied them from another one.
    pub origin: Origin,
    /// Whether the key that signs tokens was made under this record. One from before may have been
    /// read by anybody, and one from a backup by whoever has the file.
    pub has_private_key: bool,
}

impl Provenance {
    /// That of users which are the group's own.
    pub const fn own(has_private_key: bool) -> Self {
        Self { origin: Origin::Own, has_private_key }
    }
}

/// Releases up to 0.4 copied users between groups, so stored data has the last two variants.
///
/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// The users are those of this group alone.
    Own,
    /// Other groups have copied them.
    Decides(Decider),
    /// They are a copy, which clients cannot change until the group has taken it over.
    Copy(Decider),
}

/// The source of copies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decider {
    /// The id of the group.
    pub group: i32,
    /// Random: a group that is removed and added again is another source.
    pub nonce: u64,
}

/// Tells the users of a group from any others, without showing them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsersVersion {
    /// `None` in a group that still has the lenient rules.
    pub provenance: Option<Provenance>,
    /// Rises with each change.
    pub revision: u64,
    /// Whether authentication is enabled.
    pub enabled: bool,
    /// SHA-256 of the users as they are stored; zeros if there never was a change.
    pub digest: [u8; 32],
}

impl UsersVersion {
    /// Whether tokens are signed with a key that others may know.
    pub fn needs_key(&self) -> bool {
        self.enabled && !self.provenance.is_some_and(|it| it.has_private_key)
    }

    pub(crate) fn is_copy(&self) -> bool {
        matches!(self.provenance, Some(Provenance { origin: Origin::Copy(_), .. }))
    }

    /// A number that changes when the users do.
    pub fn stamp(&self) -> u64 {
        self.digest.first_chunk().copied().map_or(0, u64::from_le_bytes)
    }
}
