//! Internal requests of nodes. Clients may not send them.

use bytes::Bytes;
use roadstead_spec::tenant::Policy;
use serde::{Deserialize, Serialize};

use super::{
    auth::{Provenance, Users, UsersVersion},
    codec::{self, Malformed},
    command::ChangesRequest,
    members::Published,
    restore::Opening,
};

/// The answer is a `Result` of the type that the variant names, or of a [`super::KvError`].
///
/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum NodeRequest<B = Bytes> {
    /// Command: replaces the users, if they are still those that were `seen`. Answers whether they
    /// were.
    ReplaceUsers { seen: UsersVersion, provenance: Provenance, users: Box<Users> },
    /// A command in logs of 0.4 and earlier: takes in a lease of another group.
    BorrowLease { id: i64, ttl: i64, lender: i32 },
    /// Query: the [`UsersVersion`].
    UsersVersion,
    /// Query: the [`UsersVersion`] and the [`Users`].
    Users,
    /// Query: the [stamp](UsersVersion::stamp) of the users and the [`super::ChangesResponse`],
    /// both of one moment.
    Changes(ChangesRequest<B>),
    /// A query of 0.4 about shared leases, which is refused.
    Leases(Vec<i64>),
    /// Another one.
    BorrowedLeases,
    /// Command: the last step of a restore. Answers `()`.
    Restored(Opening),
    /// Command: what the member list says of a node from now on. Answers `()`.
    Publish { node: u32, published: Published },
    /// Query: what nodes have published, by their ids.
    Members,
    /// Query: the bytes of all keys and values, history included. Of a tenant: the bytes that count
    /// against its quota.
    Size,
    /// A command in logs of 0.4 and earlier: ends borrowed leases, each with the index that borrowed it.
    ReturnLeases(Vec<(i64, u64)>),
    /// Command: sets the peer URLs of a node in the member list. Answers `()`.
    SetPeerUrls { node: u32, urls: Vec<String> },
    /// Query: the peer URLs that were set, by node id.
    PeerUrls,
    /// Command: replaces a tenant's policy, if that [accepts](Policy::accepts) the new one. Answers
    /// the effective [`Policy`].
    SetPolicy(Box<Policy>),
    /// Query: a tenant's effective [`Policy`].
    Policy,
    /// Command: gives a restored tenant a random key for tokens, unless it has one. Answers `()`.
    SetTokenKey([u8; 32]),
    /// Query: an estimate of the keys that this encoded request would touch, as a `u64`.
    Cost(B),
    /// Command: the Unix time in seconds, for a tenant's [journal](crate::journal). Answers `()`.
    /// 0 does nothing, except that the leader sends the time ahead of it, as of any write.
    Time(u64),
    /// Command: an operator's encoded transaction or grant of a lease, in a tenant. Answers as that.
    RestoreKeys { operator: String, request: B },
}

impl NodeRequest {
    /// As a command or a query.
    pub fn encode(&self) -> Bytes {
        codec::encode_as(codec::FORMAT_NODE, self)
    }
}

impl<'a> NodeRequest<&'a [u8]> {
    /// `None` if the bytes are of another format.
    pub(super) fn decode(bytes: &'a [u8]) -> Option<Result<Self, Malformed>> {
        let body = bytes.strip_prefix(&[codec::FORMAT_NODE])?;
        (!bytes.starts_with(&codec::RAISED)).then(|| codec::whole(body))
    }
}

/// A command in words, for an operator who reads the log; `None` if it is of another format.
pub(super) fn describe(command: &[u8]) -> Option<String> {
    Some(match NodeRequest::decode(command)? {
        Ok(NodeRequest::BorrowLease { .. } | NodeRequest::ReturnLeases(_)) => "leases".to_owned(),
        Ok(NodeRequest::Publish { node, .. }) => format!("name and client URLs of node {node}"),
        Ok(NodeRequest::SetPeerUrls { node, .. }) => format!("peer URLs of node {node}"),
        Ok(NodeRequest::SetPolicy(policy)) => format!("tenant policy, version {}", policy.version),
        Ok(NodeRequest::Time(time)) => format!("time {time}"),
        Ok(NodeRequest::RestoreKeys { .. }) => "restored keys".to_owned(),
        Ok(NodeRequest::Restored(_)) => "end of a restore".to_owned(),
        _ => "users and roles".to_owned(),
    })
}
