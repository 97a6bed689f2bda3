//! Members of a Raft group compare the digests of their states.

use super::{Route, Sink, decode_group, encode_group};
use crate::wire::{error::WireError, header::ExtendedHeader, message_type::MessageType};
use crate::{Incarnation, Index, NodeId};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// The body of a [`MessageType::Comparison`]. The order is sent: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Comparison {
    /// To the leader: this member has started or installed a snapshot, and was not compared since.
    Want,
    /// From the leader: take a digest.
    Ask(DigestRequest),
    /// To all who were asked.
    Tell {
        /// [`DigestRequest::round`].
        round: u64,
        /// `None`: this member could not take it.
        digest: Option<[u8; 32]>,
    },
}

/// Which digest is to be taken, and by whom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DigestRequest {
    /// A random number that names it.
    pub round: u64,
    /// Of the state after this entry. It is the last of the leader's log, so nobody is past it.
    pub at: Index,
    /// Of one slice of the state, which begins with this key.
    pub from: Vec<u8>,
    /// Who is asked, the leader included.
    pub members: Vec<NodeId>,
}

impl Comparison {
    /// Appends a whole frame.
    pub fn encode(&self, route: &Route, out: &mut impl Sink) -> Result<(), WireError> {
        let header = route.header(MessageType::Comparison, 0, 0, false);
        encode_group(header, route.incarnation, self, out)
    }

    /// Reads a body.
    pub fn decode(header: &ExtendedHeader, body: &[u8]) -> Result<(Incarnation, Self), WireError> {
        decode_group(header, MessageType::Comparison, body)
    }
}
