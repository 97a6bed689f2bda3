//! Two connections from each node to each peer, so that what keeps a cluster alive never waits
//! behind bulk data; and the sign of life that both ends of each give.

use super::error::WireError;
use super::header::ExtendedHeader;
use super::message_type::MessageType;
use crate::{GroupId, NodeId, watermark::Watermark};
use alloc::vec::Vec;

/// Feature bit of an offer: this connection is the one for bulk data.
const FEATURE_BULK: u64 = 2;

/// Most bytes of what counts as small: 5 ms on a link of 100 Mbit/s.
pub const SMALL_BYTES_MAX: usize = 64 << 10;

/// What a connection between nodes is for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Lane {
    /// Votes, heartbeats, answers, and entries that are small. Always read.
    #[default]
    Control,
    /// Large entries and snapshots. Read while the disk keeps up.
    Bulk,
}

impl Lane {
    /// Both.
    pub const ALL: [Self; 2] = [Self::Control, Self::Bulk];

    /// The lane that so many bytes belong to.
    pub const fn of_bytes(bytes: usize) -> Self {
        if bytes <= SMALL_BYTES_MAX { Self::Control } else { Self::Bulk }
    }

    /// The lane that an offer with these feature bits opens.
    pub const fn of_features(features: u64) -> Self {
        if features & FEATURE_BULK == 0 { Self::Control } else { Self::Bulk }
    }

    /// The feature bits of an offer that opens this lane, made by a node with these features.
    pub const fn offered_by(self, features: u64) -> u64 {
        match self {
            Self::Control => features & !FEATURE_BULK,
            Self::Bulk => features | FEATURE_BULK,
        }
    }
}

/// Appends a frame that says nothing but that its sender lives.
pub fn encode_alive(from: NodeId, to: NodeId, out: &mut Vec<u8>) -> Result<(), WireError> {
    encode_watermark(from, to, Watermark::default(), out)
}

/// Appends a keepalive that reports the sender's watermark.
pub fn encode_watermark(
    from: NodeId,
    to: NodeId,
    watermark: Watermark,
    out: &mut Vec<u8>,
) -> Result<(), WireError> {
    let header = ExtendedHeader {
        message_type: MessageType::Alive,
        src: Some(from),
        dst: Some(to),
        term: watermark.boot,
        index: watermark.batch,
        accepted: false,
        group: GroupId::DEFAULT,
    };
    header.encode(out, |_| Ok(()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offer_names_its_lane() {
        for lane in Lane::ALL {
            assert_eq!(Lane::of_features(lane.offered_by(u64::MAX)), lane);
            assert_eq!(Lane::of_features(lane.offered_by(0)), lane);
        }
    }
}
