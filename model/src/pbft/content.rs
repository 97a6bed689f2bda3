//! Logs by their content. A digest only has to be equal for equal logs, so in this model it *is*
//! the log: a byte for each entry.

use roadstead_spec::{
    Index, Term,
    pbft::{ChainDigest, Position},
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A log of up to eight entries. Each is a byte: the view that made it, and which of its proposals
/// for this place it is.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Content(pub u64);

impl Content {
    /// The log at a position.
    pub fn of(at: Position) -> Self {
        let [a, b, c, d, e, f, g, h, ..] = at.digest.0;
        Self(u64::from_le_bytes([a, b, c, d, e, f, g, h]))
    }

    /// Where this log ends.
    pub fn position(self) -> Position {
        let mut digest = [0; 32];
        digest[..8].copy_from_slice(&self.0.to_le_bytes());
        Position { index: Index(self.len().into()), digest: ChainDigest(digest) }
    }

    /// How many entries there are.
    pub fn len(self) -> u8 {
        8 - (self.0.leading_zeros() / 8) as u8
    }

    /// Whether there is none.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Its first entries.
    #[must_use]
    pub fn upto(self, length: u8) -> Self {
        Self(if length >= 8 { self.0 } else { self.0 & ((1 << (8 * u32::from(length))) - 1) })
    }

    /// The log with one entry more.
    #[must_use]
    pub fn then(self, view: u8, value: u8) -> Self {
        Self(self.0 | u64::from(view << 4 | (value + 1)) << (8 * u32::from(self.len())))
    }

    /// Whether the other log is its prefix.
    pub fn extends(self, prefix: Self) -> bool {
        self.upto(prefix.len()) == prefix
    }

    /// Whether one of them is a prefix of the other.
    pub fn is_one_log_with(self, other: Self) -> bool {
        self.extends(other) || other.extends(self)
    }

    /// How many entries both begin with.
    pub fn common(self, other: Self) -> u8 {
        ((self.0 ^ other.0).trailing_zeros() / 8).min(self.len().min(other.len()).into()) as u8
    }

    /// The view that made its last entry, or 0.
    pub fn last_view(self) -> Term {
        Term(self.entries().last().map_or(0, |entry| entry >> 4).into())
    }

    /// Its entries.
    pub fn entries(self) -> impl Iterator<Item = u8> {
        self.0.to_le_bytes().into_iter().take(self.len().into())
    }
}

impl fmt::Display for Content {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[")?;
        for (at, entry) in self.entries().enumerate() {
            let letter = char::from(b'a' + (entry & 15) - 1);
            write!(f, "{}{}{letter}", if at == 0 { "" } else { " " }, entry >> 4)?;
        }
        f.write_str("]")
    }
}
