//! Encoded messages: their framing, their descriptors, and a walk over their fields that decodes
//! nothing, and so takes no memory.

use prost_reflect::{
    DescriptorPool,
    prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field},
};
use std::sync::LazyLock;

/// Length of a message's head: whether it is compressed, and its length.
pub(super) const HEAD_BYTES: usize = 5;

pub(super) static POOL: LazyLock<DescriptorPool> = LazyLock::new(|| {
    // The bytes are a part of this program, and a test decodes them.
    DescriptorPool::decode(roadstead_proto::DESCRIPTORS).unwrap_or_default()
});

/// One occurrence of a field.
pub(super) struct Field<'a> {
    pub(super) number: u32,
    /// With its tag.
    pub(super) encoded: &'a [u8],
    /// The content of a nested message or a string.
    pub(super) content: &'a [u8],
}

/// The fields up to the first one that is malformed.
pub(super) fn fields(mut message: &[u8]) -> impl Iterator<Item = Field<'_>> {
    std::iter::from_fn(move || {
        let start = message;
        let (number, kind) = decode_key(&mut message).ok()?;
        let value = message;
        skip_field(kind, number, &mut message, DecodeContext::default()).ok()?;
        let mut content = &value[..value.len() - message.len()];
        if kind == WireType::LengthDelimited {
            decode_varint(&mut content).ok()?;
        }
        Some(Field { number, encoded: &start[..start.len() - message.len()], content })
    })
}
