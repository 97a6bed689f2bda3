//! A node asks a group that it is no member of.

use super::{Operation, Route, agree, decode_group, encode_group, in_frame};
use crate::{
    GroupId, Incarnation,
    wire::{error::WireError, header::ExtendedHeader, message_type::MessageType},
};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// Feature bit of a hello: this end knows [`MessageType::Relay`], and the commands with which
/// key-value groups share users and leases.
pub const FEATURE_USERS: u64 = 512;

/// A node's own request to a peer's member of a group. The header's index is the request's number
/// at the origin. The answer is a [`super::ForwardResponse`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relay<'a> {
    /// Boot nonce of the node that asks.
    pub origin_boot: u64,
    /// The request's number there; never reused within a boot.
    pub request: u64,
    /// How long it waits, in milliseconds.
    pub timeout_ms: u32,
    /// A write or a query.
    #[serde(borrow)]
    pub operation: Operation<'a>,
}

impl<'a> Relay<'a> {
    /// The incarnation in request and answer: the node that asks does not know the group's.
    pub const INCARNATION: Incarnation = Incarnation(u64::MAX);

    /// Stands for the group that decides about the receiver's users, unless it has a group of this
    /// number. A node without groups may not know which that is.
    pub const USERS: GroupId = GroupId::new(i32::MAX).expect("it is not negative");

    /// Appends a whole frame.
    pub fn encode(&self, route: &Route, out: &mut Vec<u8>) -> Result<(), WireError> {
        let header = route.header(MessageType::Relay, 0, self.request, false);
        encode_group(header, route.incarnation, self, out)
    }

    /// Reads a body.
    pub fn decode(
        header: &ExtendedHeader,
        body: &'a [u8],
    ) -> Result<(Incarnation, Self), WireError> {
        let (incarnation, relay): (_, Self) = decode_group(header, MessageType::Relay, body)?;
        in_frame(header, || agree("index", header.index, relay.request))?;
        Ok((incarnation, relay))
    }
}
