//! A member's durable state besides its view and its log: its lock (the highest prepared
//! certificate that it knows) with the signatures, and what it needs to restart.

use bytes::Bytes;
use roadstead_spec::{
    Index,
    pbft::{Certificate, Position},
    wire::body::{Proposal, Vote},
};
use serde::{Deserialize, Serialize};

/// Stored as the group's own record ([`roadstead_store::Write::Keep`]).
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Record {
    pub(super) lock: Certificate,
    /// The PREPAREs of the quorum that signed the lock. The empty log needs none.
    pub(super) votes: Vec<Vote>,
    /// The log was committed through here: at the next start its digests are computed from here on.
    pub(super) committed: Position,
    /// The position of a state that is being installed. The next start begins there if the state
    /// has replaced the log by then, and otherwise at `committed`.
    pub(super) restored: Option<Position>,
    /// Locked entries that were truncated from the log: a later view may begin with them, and
    /// perhaps nobody else has them.
    pub(super) truncated: Truncated,
    /// At most one equivocation of each member. Stored behind the rest, where older records end.
    #[serde(skip)]
    pub(super) evidence: Vec<[Proposal; 2]>,
}

/// Consecutive entries that the log does not have any more.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Truncated {
    /// The entry before the first.
    pub(super) after: Index,
    /// The entries, packed.
    pub(super) packed: Bytes,
}

impl Record {
    pub(super) fn to_bytes(&self) -> Bytes {
        // Numbers and bytes always encode.
        postcard::to_stdvec(&(self, &self.evidence)).unwrap_or_default().into()
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Result<Self, String> {
        let read = postcard::take_from_bytes(bytes).and_then(|(record, rest)| match rest {
            [] => Ok(record),
            _ => Ok(Self { evidence: postcard::from_bytes(rest)?, ..record }),
        });
        read.map_err(|error| {
            format!(
                "the record of what this member locked does not decode ({error}); use the version \
                 of roadstead that wrote the data folder"
            )
        })
    }
}
