//! Internal requests of nodes. Clients may not send them.

use super::request::ChangesRequest;
use crate::users::{Provenance, Users, UsersVersion};
use bytes::Bytes;
use roadstead_spec::tenant::Policy;
use serde::{Deserialize, Serialize};

/// The answer is a `Result` of the type that the variant names, or of a [`crate::KvError`].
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
    /// Query: the [stamp](UsersVersion::stamp) of the users and the [`crate::ChangesResponse`],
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

/// Of one node. The encoding is part of the stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Published {
    /// Its name.
    pub name: String,
    /// Where clients reach it.
    pub client_urls: Vec<String>,
}

/// What a group does as it opens. The encoding is part of the stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Opening {
    /// The users of the backup.
    pub users: Option<Box<Users>>,
    /// The group has this revision at least.
    pub revision: i64,
    /// Revisions before this one are compacted; 0 for none.
    pub compacted: i64,
    /// If not 0, the revision is raised by this, and all before it is compacted.
    pub bump: i64,
}
