//! `header`: which frame header a node uses.

/// The frame header that a node uses with its peers; clients always get the extended one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum HeaderPolicy {
    /// Offer the extended header, and fall back to the legacy (NuRaft) header if the peer does not
    /// support it.
    #[default]
    Auto,
    /// Never offer or accept the extended header.
    Legacy,
    /// Reject peers that do not support the extended header.
    Extended,
}
