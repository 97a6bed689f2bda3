//! What a member must not forget besides its view and its log: its lock, and who signed for it.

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
    /// The highest certificate that this member knows.
    pub(super) lock: Certificate,
    /// The quorum that signed it. Empty for the empty log, for which nobody needs to.
    pub(super) votes: Vec<Vote>,
    /// The log was committed through here: at the next start its digests are computed from here on.
    pub(super) committed: Position,
    /// The same of a state that is being installed: it takes the place of the log, and either both
    /// are there at the next start or neither.
    pub(super) restored: Option<Position>,
    /// Locked entries that this member's log has lost since: a later view may begin with them, and
    /// perhaps nobody else has them.
    pub(super) lost: Lost,
    /// At most one contradiction of each member. Stored behind the rest, where older records end.
    #[serde(skip)]
    pub(super) evidence: Vec<[Proposal; 2]>,
}

/// Consecutive entries that the log does not have any more.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Lost {
    /// The entry before the first.
    pub(super) after: Index,
    /// The entries, packed.
    pub(super) packed: Bytes,
}

impl Record {
    /// Where the digests begin, of a log whose entries behind `since` are there.
    pub(super) fn begins(&self, since: Index) -> Option<Position> {
        let known = [Some(self.committed), self.restored];
        known.into_iter().flatten().find(|at| at.index == since)
    }

    /// As it is stored.
    pub(super) fn to_bytes(&self) -> Bytes {
        // Numbers and bytes always encode.
        postcard::to_stdvec(&(self, &self.evidence)).unwrap_or_default().into()
    }

    /// Reads what was stored.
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
