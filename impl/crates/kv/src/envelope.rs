//! What a [tenant](crate::tenant) adds to requests and responses: a caller, and its own errors.

use crate::{
    codec,
    encoding::{self, ENVELOPE, FORMAT_REFUSAL},
};
use bytes::Bytes;
use roadstead_spec::tenant::{Caller, Denial};
use serde::{Deserialize, Serialize};

/// Attributes an encoded command or query to a client.
pub fn envelop(caller: &Caller, request: &[u8]) -> Bytes {
    let mut bytes = Vec::with_capacity(ENVELOPE.len() + size_of::<Caller>() + request.len());
    bytes.extend_from_slice(&ENVELOPE);
    postcard::to_extend(caller, bytes).map_or_else(
        |_| Bytes::new(),
        |mut bytes| {
            bytes.extend_from_slice(request);
            bytes.into()
        },
    )
}

/// Whether a command renews leases, with or without an envelope.
pub fn is_renewal(command: &[u8]) -> bool {
    encoding::is_renewal(split(command).1)
}

/// Splits off the envelope, if there is a well-formed one.
pub(crate) fn split(bytes: &[u8]) -> (Option<Caller>, &[u8]) {
    let opened = bytes.strip_prefix(&ENVELOPE).and_then(|it| postcard::take_from_bytes(it).ok());
    opened.map_or((None, bytes), |(caller, request)| (Some(caller), request))
}

/// The errors that only a tenant has. They take the place of a whole [`Answer`](crate::Answer),
/// because a new variant of [`KvError`](crate::KvError) would be a breaking change.
///
/// The order of the variants is part of the wire format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Refusal {
    /// The policy does not admit the caller.
    #[error(transparent)]
    Denied(#[from] Denial),
    /// A new lease would exceed the limit.
    #[error(
        "the tenant has reached its limit of leases; revoke some, or ask your operator for more"
    )]
    TooManyLeases,
    /// A login must wait for [`SetTokenKey`](crate::NodeRequest::SetTokenKey).
    #[error(
        "the tenant was restored from a backup, and has no key to sign auth tokens yet; try again"
    )]
    NoTokenKey,
}

impl Refusal {
    /// `None` for any other response.
    pub fn of(answer: &[u8]) -> Option<Self> {
        codec::whole(answer.strip_prefix(&[FORMAT_REFUSAL])?).ok()
    }

    pub(crate) fn encode(self) -> Bytes {
        codec::encode_as(FORMAT_REFUSAL, &self)
    }
}
