//! Records whether a group's users are its own, shared with all routed groups, or a copy.

use serde::{Deserialize, Serialize};

/// Stored beside the users. A group has it from the first `ReplaceUsers` on, which no log of
/// release 0.2 holds. So rules that this release did not have apply to commands only where it is
/// there, and an old log is replayed as it was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct Provenance {
    #[doc(hidden)]
    pub origin: Origin,
    /// Whether the key that signs tokens was made under this record. One from before may have been
    /// read by anybody, and one from a backup by whoever has the file.
    #[doc(hidden)]
    pub has_private_key: bool,
}

/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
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
#[doc(hidden)]
pub struct Decider {
    #[doc(hidden)]
    pub group: i32,
    /// Random: a group that is removed and added again is another decider.
    #[doc(hidden)]
    pub nonce: u64,
}

/// Tells the users of a group from any others, without showing them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[doc(hidden)]
pub struct UsersVersion {
    #[doc(hidden)]
    pub provenance: Option<Provenance>,
    #[doc(hidden)]
    pub revision: u64,
    #[doc(hidden)]
    pub enabled: bool,
    /// SHA-256 of the users as they are stored; zeros if there never was a change.
    #[doc(hidden)]
    pub digest: [u8; 32],
}

impl UsersVersion {
    #[doc(hidden)]
    pub fn origin(&self) -> Option<Origin> {
        self.provenance.map(|provenance| provenance.origin)
    }

    pub(super) fn is_copy(&self) -> bool {
        matches!(self.origin(), Some(Origin::Copy(_)))
    }

    /// A number that changes when the users do.
    #[doc(hidden)]
    pub fn stamp(&self) -> u64 {
        self.digest.first_chunk().copied().map_or(0, u64::from_le_bytes)
    }
}
