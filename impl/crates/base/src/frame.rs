//! A received frame with the id of its connection, as the port passes it to the groups.

use bytes::Bytes;
use roadstead_spec::wire::Header;
use std::fmt;

/// Names a connection; never used again while the process lives.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnId(pub u64);

impl fmt::Display for ConnId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "connection {}", self.0)
    }
}

/// One frame, checked: marker, checksum, sizes, source and destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The header, decoded.
    pub header: Header,
    /// The body: a view into the block that the socket was read into, not a copy. Empty in place of
    /// a client's request that is larger than allowed.
    pub body: Bytes,
}
