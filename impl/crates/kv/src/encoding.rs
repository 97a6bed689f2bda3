//! Turns requests into commands and queries, and back: the format byte, the caller, the marks that
//! raise limits, and the request. It also judges encoded requests by their first bytes.

use crate::{
    codec::{self, Malformed},
    error::KvError,
    message::{Answer, LeaseRequest, NodeRequest, Request, Response},
    users::Asker,
};
use bytes::Bytes;
use roadstead_base::call::Call;
use roadstead_spec::tenant::Caller;
use serde::{Serialize, Serializer};

/// First byte of a command or query that says who asks: the same, behind an [`Asker`].
const FORMAT_ASKED: u8 = 2;
/// First byte of a [`crate::NodeRequest`].
pub(super) const FORMAT_NODE: u8 = 3;
/// Stands right before a request that is counted [exactly](Counting::Exact). No request has this
/// number.
const EXACT: u8 = 0x7f;
/// Precedes an encoded request that a node has admitted under [raised limits](crate::limits).
/// It begins like a node's request, so clients may not send it.
pub(super) const RAISED: [u8; 2] = [FORMAT_NODE, 0x7f];
/// Precedes the caller of a [tenant's request](crate::tenant).
pub(super) const ENVELOPE: [u8; 2] = [FORMAT_NODE, 0x7e];
/// First byte of a [`Refusal`](crate::envelope::Refusal).
pub(super) const FORMAT_REFUSAL: u8 = 4;

/// How the keys of a request are counted. A command says so itself: all members must agree on
/// whether it is refused, also when they replay old logs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Counting {
    /// For a command without a mark: finding a key, reading it and writing it are paid one by one,
    /// so a command deletes 94,117 keys at most. A full lease refuses even the keys that it has.
    Unmarked,
    /// As [`COMMAND_KEYS_MAX`](crate::COMMAND_KEYS_MAX) says.
    Exact,
}

impl Request {
    /// Encodes a command or query: the format byte, then the request in postcard.
    pub fn encode(&self) -> Bytes {
        codec::encode(self)
    }

    /// Like [`Self::encode`], but includes the caller's identity, which is checked while
    /// authentication is enabled.
    pub fn encode_for(&self, asker: &Asker) -> Bytes {
        encode_asked(asker, self)
    }

    /// The token in an encoded request.
    #[doc(hidden)]
    pub fn token_in(bytes: &[u8]) -> Option<&str> {
        match asker_of(bytes)? {
            Asker::Token(text) => Some(text),
            _ => None,
        }
    }

    /// The first bytes of every request that is made on behalf of `asker`.
    pub fn prefix_for(asker: &Asker) -> Bytes {
        // A sweep is its number alone, in the last byte.
        let sweep = Self::Sweep.encode_for(asker);
        sweep.slice(..sweep.len() - 1)
    }

    /// Encodes the request as a typed call, optionally with the caller's identity.
    pub fn call(&self, asker: Option<&Asker>) -> Call<Response, KvError> {
        let bytes = asker.map_or_else(|| self.encode(), |asker| self.encode_for(asker));
        Call::new(codec::FORMAT, bytes, !self.is_read_only())
    }

    /// Like [`Self::call`], but each key of a command counts only once towards
    /// [`COMMAND_KEYS_MAX`](super::COMMAND_KEYS_MAX). A leader of release 0.4 rejects the call as
    /// malformed until each member has connected to it; use [`Self::call`] then.
    pub fn exact_call(&self, asker: Option<&Asker>) -> Call<Response, KvError> {
        let bytes = encode_request(None, Mark::Exact, asker, self);
        Call::new(codec::FORMAT, bytes, !self.is_read_only())
    }
}

impl NodeRequest {
    /// As a command or a query.
    pub fn encode(&self) -> Bytes {
        codec::encode_as(FORMAT_NODE, self)
    }
}

impl<'a> NodeRequest<&'a [u8]> {
    /// `None` if the bytes are of another format.
    pub(super) fn decode(bytes: &'a [u8]) -> Option<Result<Self, Malformed>> {
        let body = bytes.strip_prefix(&[FORMAT_NODE])?;
        (!bytes.starts_with(&RAISED)).then(|| codec::whole(body))
    }
}

impl Response {
    /// Encodes a response: the format byte, then the response in postcard.
    pub fn encode(answer: &Answer) -> Bytes {
        codec::encode(answer)
    }
}

/// Encodes a request and who asks.
fn encode_asked<T: Serialize>(asker: &Asker, request: &T) -> Bytes {
    codec::encode_as(FORMAT_ASKED, &(asker, request))
}

/// The length of a request, without an envelope and without the mark [`RAISED`].
pub(super) fn request_size(asker: Option<&Asker>, request: &Request) -> usize {
    1 + codec::size(&(Untagged(asker), exact_mark(request), request))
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
    let format = if asker.is_some() { FORMAT_ASKED } else { codec::FORMAT };
    let exact = if mark == Mark::Exact { exact_mark(request) } else { Untagged(None) };
    codec::to_bytes(&(envelope, raised, format, Untagged(asker), exact, request))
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
        return Ok(((asker, codec::whole_raised(body)?), Counting::Exact));
    }
    let (asker, body) = split_asker(bytes)?;
    let (counting, body) = match body {
        [EXACT, body @ ..] => (Counting::Exact, body),
        _ => (Counting::Unmarked, body),
    };
    Ok(((asker, codec::whole(body)?), counting))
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
        [codec::FORMAT, body @ ..] => Ok((None, body)),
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

/// Whether a command renews leases.
pub(super) fn is_renewal(command: &[u8]) -> bool {
    let decoded = decode_request(command);
    matches!(decoded, Ok((_, Request::Lease(LeaseRequest::Renew { .. }))))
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
            let layered = crate::envelope::envelop(&caller, &[&super::RAISED, &plain[..]].concat());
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
