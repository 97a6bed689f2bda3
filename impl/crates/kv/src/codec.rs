//! The encoding of requests and responses: one format byte, then postcard.

use bytes::Bytes;
use roadstead_spec::{tenant::Caller, wire::body};
use serde::{
    Deserialize, Deserializer, Serialize, Serializer,
    de::{Error as _, SeqAccess, Visitor},
};
use std::{cell::Cell, fmt, marker::PhantomData};

use super::{
    auth::Asker,
    command::{Request, TXN_DEPTH_MAX, TXN_OPS_MAX},
    cost::Counting,
    limits::RequestLimits,
};

/// First byte of every command, query and answer. A later format gets the next number and this one
/// stays readable: commands lie in logs.
pub(super) const FORMAT: u8 = 1;
/// First byte of a command or query that says who asks: the same, behind an [`Asker`].
const FORMAT_ASKED: u8 = 2;
/// First byte of a [`super::internal::NodeRequest`].
pub(super) const FORMAT_NODE: u8 = 3;
/// Stands right before a request that is counted [exactly](Counting::Exact). No request has this
/// number.
const EXACT: u8 = 0x7f;
/// Precedes an encoded request that a node has admitted under [raised limits](RequestLimits). It
/// begins like a node's request, so clients may not send it.
pub(super) const RAISED: [u8; 2] = [FORMAT_NODE, 0x7f];
/// Precedes the caller of a [tenant's request](crate::tenant).
pub(super) const ENVELOPE: [u8; 2] = [FORMAT_NODE, 0x7e];
/// First byte of a [`Refusal`](crate::tenant::Refusal).
pub(super) const FORMAT_REFUSAL: u8 = 4;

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

/// Encodes a request and who asks.
pub(super) fn encode_asked<T: Serialize>(asker: &Asker, request: &T) -> Bytes {
    encode_as(FORMAT_ASKED, &(asker, request))
}

/// The length of a request, without an envelope and without the mark [`RAISED`].
pub(super) fn request_size(asker: Option<&Asker>, request: &Request) -> usize {
    1 + size(&(Untagged(asker), exact_mark(request), request))
}

/// The mark of a command, if it has keys to count.
fn exact_mark(request: &Request) -> Untagged<u8> {
    let has_keys = matches!(
        request,
        Request::Range(_) | Request::Put(_) | Request::DeleteRange(_) | Request::Txn(_)
    );
    Untagged(has_keys.then_some(EXACT))
}

/// What precedes a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mark {
    /// Nothing, as for a query, which is always counted exactly.
    None,
    /// [`EXACT`], where it matters.
    Exact,
    /// [`RAISED`], which includes that.
    Raised,
}

/// Encodes a request with everything that may precede it.
pub(super) fn encode_request(
    caller: Option<&Caller>,
    mark: Mark,
    asker: Option<&Asker>,
    request: &Request,
) -> Bytes {
    let envelope = Untagged(caller.map(|caller| (ENVELOPE, caller)));
    let raised = Untagged((mark == Mark::Raised).then_some(RAISED));
    let format = if asker.is_some() { FORMAT_ASKED } else { FORMAT };
    let exact = if mark == Mark::Exact { exact_mark(request) } else { Untagged(None) };
    to_bytes(&(envelope, raised, format, Untagged(asker), exact, request))
}

pub(super) fn encode_as<T: Serialize>(format: u8, message: &T) -> Bytes {
    to_bytes(&(format, message))
}

/// Allocates once, and exactly. A buffer that grew would be copied, and be up to twice as large as
/// what quotas charge for it.
fn to_bytes<T: Serialize>(value: &T) -> Bytes {
    let mut buffer = Vec::with_capacity(size(value));
    // A vector takes everything, and all our sequences know their length, so there is nothing that
    // could fail; if there were, the empty message is one that every reader refuses.
    body::put(value, &mut buffer).map(|()| Bytes::from(buffer)).unwrap_or_default()
}

/// Encodes as the value, or as no bytes at all.
struct Untagged<T>(Option<T>);

impl<T: Serialize> Serialize for Untagged<T> {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        match &self.0 {
            Some(value) => value.serialize(to),
            None => to.serialize_unit(),
        }
    }
}

/// Decodes a [`super::Request`] or an [`super::Answer`]. Byte strings are borrowed with `&[u8]`,
/// and copied with [`Bytes`].
pub fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T, Malformed> {
    match bytes.split_first() {
        Some((&FORMAT, body)) => whole(body),
        _ => Err(Malformed),
    }
}

/// A request, and who asks, if it says so.
pub(super) type Asked<'a> = (Option<Asker<&'a str>>, Request<&'a [u8]>);

/// Decodes a request and who asks.
pub(super) fn decode_request(bytes: &[u8]) -> Result<Asked<'_>, Malformed> {
    decode_command(bytes).map(|(asked, _)| asked)
}

/// The same, and how it is counted as a command.
pub(super) fn decode_command(bytes: &[u8]) -> Result<(Asked<'_>, Counting), Malformed> {
    if let Some(request) = bytes.strip_prefix(&RAISED) {
        let (asker, body) = split_asker(request)?;
        OPS_MAX.set(RequestLimits::TXN_OPS_MAX);
        let request = whole(body);
        OPS_MAX.set(TXN_OPS_MAX);
        return Ok(((asker, request?), Counting::Exact));
    }
    let (asker, body) = split_asker(bytes)?;
    let (counting, body) = match body {
        [EXACT, body @ ..] => (Counting::Exact, body),
        _ => (Counting::Unmarked, body),
    };
    Ok(((asker, whole(body)?), counting))
}

/// Whether a query reads a single key, judging by its first fields.
pub(super) fn is_get(bytes: &[u8]) -> bool {
    /// The number of [`Request::Range`].
    const RANGE: u8 = 0;
    let Ok((_, [RANGE, fields @ ..])) = split_asker(bytes) else { return false };
    matches!(postcard::take_from_bytes::<(&[u8], &[u8])>(fields), Ok(((_key, []), _)))
}

/// Who asks, and the bytes behind that.
fn split_asker(bytes: &[u8]) -> Result<(Option<Asker<&str>>, &[u8]), Malformed> {
    match bytes {
        [FORMAT, body @ ..] => Ok((None, body)),
        [FORMAT_ASKED, body @ ..] => {
            let (asker, body) = postcard::take_from_bytes(body).map_err(|_| Malformed)?;
            Ok((Some(asker), body))
        }
        _ => Err(Malformed),
    }
}

pub(super) fn asker_of(bytes: &[u8]) -> Option<Asker<&str>> {
    split_asker(bytes).ok()?.0
}

/// Whether a request says something of who asks that only a node may say.
pub(super) fn is_for_nodes(bytes: &[u8]) -> bool {
    match bytes.split_first() {
        Some((&FORMAT_ASKED, body)) => postcard::take_from_bytes::<Asker<&str>>(body)
            .map_or(true, |(asker, _)| asker.is_for_nodes()),
        Some((&FORMAT_NODE, _)) => true,
        _ => false,
    }
}

/// Whether a command is [`RAISED`], or a node's request whose size the node has checked.
pub(super) fn has_own_size_limit(bytes: &[u8]) -> bool {
    /// The number of `NodeRequest::SetPeerUrls`, the first of those.
    const FIRST: u8 = 12;
    matches!(bytes, [FORMAT_NODE, FIRST..=u8::MAX, ..])
}

/// Whether a command is about users, or an import, judging by its first fields.
pub(super) fn may_change_users(bytes: &[u8]) -> bool {
    /// The numbers of [`Request::Auth`] and [`Request::Import`].
    const AUTH: u32 = 9;
    const IMPORT: u32 = 11;
    let Ok((_, body)) = split_asker(bytes) else { return false };
    let body = body.strip_prefix(&[EXACT]).unwrap_or(body);
    matches!(postcard::take_from_bytes(body), Ok((AUTH | IMPORT, _)))
}

pub(super) fn whole<'a, T: Deserialize<'a>>(body: &'a [u8]) -> Result<T, Malformed> {
    match postcard::take_from_bytes(body) {
        Ok((message, [])) => Ok(message),
        _ => Err(Malformed),
    }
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
/// [`Request::check`] to refuse it: four bytes of input take a hundred when decoded.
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

#[cfg(test)]
mod tests {
    use super::Mark;
    use crate::{Asker, PutRequest, Request};

    #[test]
    fn a_request_is_the_concatenation_of_its_layers() {
        use roadstead_spec::tenant::{Caller, TenantId};
        let (put, caller) =
            (Request::Put(PutRequest::new("a", "b")), Caller::new(TenantId::new(7), None));
        for (asker, plain) in
            [(None, put.encode()), (Some(&Asker::Node), put.encode_for(&Asker::Node))]
        {
            assert_eq!(super::request_size(asker, &put), put.exact_call(asker).bytes.len());
            assert_eq!(super::encode_request(None, Mark::None, asker, &put), plain);
            let layered = crate::tenant::envelop(&caller, &[&super::RAISED, &plain[..]].concat());
            assert_eq!(super::encode_request(Some(&caller), Mark::Raised, asker, &put), layered);
        }
    }

    #[test]
    fn a_command_that_is_counted_exactly_names_who_asks_as_usual() {
        let (put, asker) =
            (Request::Put(PutRequest::new("a", "b")), Asker::Certificate("u".into()));
        let (alone, asked) = (put.exact_call(None).bytes, put.exact_call(Some(&asker)).bytes);
        assert_eq!(alone, [&[1, 0x7f], &put.encode()[1..]].concat());
        assert!(asked.starts_with(&Request::prefix_for(&asker)) && super::is_for_nodes(&asked));
    }
}
