//! The heartbeats of nodes, and the messages of [quiet groups](crate::quiet).

use super::{Route, decode_group, encode_group};
use crate::wire::{error::WireError, header::ExtendedHeader, message_type::MessageType};
use crate::{
    Incarnation,
    quiet::{Epoch, Message},
};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// Feature bit of a hello: this end knows [`MessageType::Quiet`].
pub const FEATURE_QUIET: u64 = 4096;

/// The body of a [`MessageType::Quiet`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuietBody {
    /// The sender's.
    pub epoch: Epoch,
    /// For the frame's group. Without one the frame is the node's heartbeat.
    pub message: Option<Message>,
}

impl QuietBody {
    /// Appends a whole frame.
    pub fn encode(&self, route: &Route, out: &mut Vec<u8>) -> Result<(), WireError> {
        encode_group(route.header(MessageType::Quiet, 0, 0, false), route.incarnation, self, out)
    }

    /// Reads a body.
    pub fn decode(header: &ExtendedHeader, body: &[u8]) -> Result<(Incarnation, Self), WireError> {
        decode_group(header, MessageType::Quiet, body)
    }
}
