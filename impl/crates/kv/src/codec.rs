//! How any message is encoded: one format byte, then postcard. Decoding takes bounded stack and
//! memory.

use crate::bounds::{TXN_DEPTH_MAX, TXN_OPS_MAX, TXN_OPS_RAISED_MAX};
use bytes::Bytes;
use roadstead_spec::wire::body;
use serde::{
    Deserialize, Deserializer, Serialize,
    de::{Error as _, SeqAccess, Visitor},
};
use std::{cell::Cell, fmt, marker::PhantomData};

/// First byte of every command, query and answer. A later format gets the next number and this one
/// stays readable: commands lie in logs.
pub(super) const FORMAT: u8 = 1;

/// The error for bytes that are not a request or response in a known format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "malformed key-value message (expected format {FORMAT}); use the same version on client and \
     server"
)]
pub struct Malformed;

/// Encodes a request or an answer.
pub(super) fn encode<T: Serialize>(message: &T) -> Bytes {
    encode_as(FORMAT, message)
}

/// The length of a value in postcard.
pub(super) fn size<T: Serialize>(value: &T) -> usize {
    postcard::serialize_with_flavor(value, postcard::ser_flavors::Size::default()).unwrap_or(0)
}

pub(super) fn encode_as<T: Serialize>(format: u8, message: &T) -> Bytes {
    to_bytes(&(format, message))
}

/// Allocates once, and exactly. A buffer that grew would be copied, and be up to twice as large as
/// what quotas charge for it.
pub(super) fn to_bytes<T: Serialize>(value: &T) -> Bytes {
    let mut buffer = Vec::with_capacity(size(value));
    // A vector takes everything, and all our sequences know their length, so there is nothing that
    // could fail; if there were, the empty message is one that every reader refuses.
    body::put(value, &mut buffer).map(|()| Bytes::from(buffer)).unwrap_or_default()
}

/// Decodes a [`super::Request`] or an [`super::Answer`]. Byte strings are borrowed with `&[u8]`,
/// and copied with [`Bytes`].
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Malformed> {
    match bytes.split_first() {
        Some((&FORMAT, body)) => whole(body),
        _ => Err(Malformed),
    }
}

pub(super) fn whole<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Malformed> {
    match postcard::take_from_bytes(body) {
        Ok((message, [])) => Ok(message),
        _ => Err(Malformed),
    }
}

/// The same for a request whose transactions may have more than [`TXN_OPS_MAX`] operations.
pub(super) fn whole_raised<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Malformed> {
    OPS_MAX.set(TXN_OPS_RAISED_MAX);
    let message = whole(body);
    OPS_MAX.set(TXN_OPS_MAX);
    message
}

thread_local! {
    /// How many transactions the decoder of this thread is inside of.
    static DEPTH: Cell<u8> = const { Cell::new(0) };
    /// The limit on the lists of the transaction that this thread decodes.
    static OPS_MAX: Cell<usize> = const { Cell::new(TXN_OPS_MAX) };
}

/// Restores the depth on every way out.
struct Level;

impl Drop for Level {
    fn drop(&mut self) {
        DEPTH.set(DEPTH.get() - 1);
    }
}

/// Deserialises a transaction (or its answer) unless it is nested too deeply: three bytes per level
/// would otherwise let a client choose how much stack we use.
pub(super) fn nested<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    from: D,
) -> Result<T, D::Error> {
    if DEPTH.get() >= TXN_DEPTH_MAX {
        return Err(D::Error::custom("transactions nested too deeply"));
    }
    DEPTH.set(DEPTH.get() + 1);
    let _level = Level;
    T::deserialize(from)
}

/// Deserializes a list of a transaction. Of one that is too long it keeps just enough for
/// [`crate::Request::check`] to refuse it: four bytes of input take a hundred when decoded.
pub(super) fn operations<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    from: D,
) -> Result<Vec<T>, D::Error> {
    struct List<T>(PhantomData<T>);

    impl<'de, T: Deserialize<'de>> Visitor<'de> for List<T> {
        type Value = Vec<T>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("a sequence")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Vec<T>, A::Error> {
            let mut kept = Vec::with_capacity(items.size_hint().unwrap_or(0).min(TXN_OPS_MAX + 1));
            while let Some(item) = items.next_element()? {
                if kept.len() <= OPS_MAX.get() {
                    kept.push(item);
                }
            }
            Ok(kept)
        }
    }

    from.deserialize_seq(List(PhantomData))
}
