//! Walks the fields of an encoded message without decoding them, which takes no memory.

use prost_reflect::prost::encoding::{
    DecodeContext, WireType, decode_key, decode_varint, skip_field,
};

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
