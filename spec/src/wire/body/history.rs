//! The answer of a member that has another history than the one that asked it.

use super::{Route, Sink, decode_group, encode_group};
use crate::{
    Incarnation,
    history::{OPENINGS_MAX, Summary},
    wire::{BodyError, ExtendedHeader, MessageType, WireError},
};

impl Summary {
    /// Appends a whole frame of [`MessageType::Diverged`].
    pub fn encode(&self, route: &Route, out: &mut impl Sink) -> Result<(), WireError> {
        encode_group(route.header(MessageType::Diverged, 0, 0, false), route.incarnation, self, out)
    }

    /// Reads the body of that.
    pub fn decode(header: &ExtendedHeader, body: &[u8]) -> Result<(Incarnation, Self), WireError> {
        let of = MessageType::Diverged;
        let (incarnation, summary): (_, Self) = decode_group(header, of, body)?;
        Ok((incarnation, summary.checked().map_err(|why| WireError::Body { of, why })?))
    }

    /// A comparison takes the product of two lengths.
    pub(super) fn checked(self) -> Result<Self, BodyError> {
        match self.history.openings().len() {
            0..=OPENINGS_MAX => Ok(self),
            more => Err(BodyError::OutOfRange(more as u64)),
        }
    }
}
