//! Records whether a group's users are its own, shared with all routed groups, or a copy.

use serde::{Deserialize, Serialize};

/// Stored beside the users. A group has it from the first `ReplaceUsers` on, and applies
/// lenient rules until then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Provenance {
    /// Which group decides about them.
    pub origin: Origin,
    /// Whether the key that signs tokens was made under this record. One from before may have been
    /// read by anybody, and one from a backup by whoever has the file.
    pub has_private_key: bool,
}

/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Origin {
    /// The users are those of this group alone.
    Unrouted,
    /// This group decides what happens to the users of all routed groups.
    Decides(Decider),
    /// They are a copy, which only nodes change.
    Copy(Decider),
}

/// A group that decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Decider {
    /// The id of the group.
    pub group: i32,
    /// Random: a group that is removed and added again is another decider.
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
    /// Which group decides about them.
    pub fn origin(&self) -> Option<Origin> {
        self.provenance.map(|provenance| provenance.origin)
    }

    pub(super) fn is_copy(&self) -> bool {
        matches!(self.origin(), Some(Origin::Copy(_)))
    }

    /// A number that changes when the users do.
    pub fn stamp(&self) -> u64 {
        self.digest.first_chunk().copied().map_or(0, u64::from_le_bytes)
    }
}
