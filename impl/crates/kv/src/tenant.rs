//! The requests and responses of a [`Tenant`].
//!
//! ```text
//! envelope   0x03 0x7e, the caller in postcard, any key-value or node request
//! refusal    0x04, the refusal in postcard
//! ```
//! An envelope begins like a node's request, so no release accepts one from a client. A plain
//! key-value group knows no such request, and responds that it is malformed.

pub use crate::machine::{
    quota::{charge_of_record, charge_of_users},
    tenant::Tenant,
};

use crate::codec::{self, ENVELOPE, FORMAT_REFUSAL};
use bytes::Bytes;
use roadstead_spec::tenant::{Caller, Denial, Policy};
use serde::{Deserialize, Serialize};

/// The key of the stored policy. Until the first change, the policy is the genesis.
pub(crate) const POLICY: &[u8] = b"\0policy";

/// The genesis of a group that starts with this policy.
pub fn genesis(policy: &Policy) -> String {
    serde_json::to_string(policy).unwrap_or_default()
}

/// The inverse of [`genesis`].
///
/// # Errors
/// If the text is not a policy.
pub fn parse_genesis(text: &str) -> Result<Policy, String> {
    serde_json::from_str(text)
        .map_err(|error| format!("invalid tenant policy ({error}); use `roadstead tenant create`"))
}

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
    crate::leases::is_renewal(split(command).1)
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
