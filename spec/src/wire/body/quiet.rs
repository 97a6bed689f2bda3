//! The heartbeats of nodes, and the messages of [quiet groups](crate::quiet).

use super::{Route, Sink, decode_group, encode_group};
use crate::wire::{error::WireError, header::ExtendedHeader, message_type::MessageType};
use crate::{
    Incarnation,
    quiet::{Epoch, Message},
};
use serde::{Deserialize, Serialize};

/// The body of a [`MessageType::Quiet`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QuietBody {
    /// The sender's.
    pub epoch: Epoch,
    /// For the frame's group. Without one the frame is the node's heartbeat.
    pub message: Option<Message>,
    /// The sender's [wall clock](crate::clock), in milliseconds since 1970. It follows the other
    /// fields.
    #[serde(skip)]
    pub clock: Option<u64>,
}

impl QuietBody {
    /// Appends a whole frame.
    pub fn encode(&self, route: &Route, out: &mut impl Sink) -> Result<(), WireError> {
        let header = route.header(MessageType::Quiet, 0, 0, false);
        match self.clock {
            Some(clock) => encode_group(header, route.incarnation, &(self, clock), out),
            None => encode_group(header, route.incarnation, self, out),
        }
    }

    /// Reads a body.
    pub fn decode(header: &ExtendedHeader, body: &[u8]) -> Result<(Incarnation, Self), WireError> {
        match decode_group(header, MessageType::Quiet, body) {
            Ok((incarnation, (it, clock))) => Ok((incarnation, Self { clock: Some(clock), ..it })),
            Err(_) => decode_group(header, MessageType::Quiet, body),
        }
    }
}
