//! A member's durable state besides its view and its log: its lock (the highest prepared
//! certificate that it knows) with the signatures, and what it needs to restart.

use crate::halt::NotStarted;
use bytes::Bytes;
use roadstead_spec::{
    Index,
    pbft::{Certificate, Position},
    wire::body::{Proposal, Vote},
};
use serde::{Deserialize, Serialize};

/// Releases 0.3 and 0.4 stored this before some records. No number is encoded so.
const BAR: [u8; 11] = [0xff; 11];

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
    /// The newest COMMITs of a quorum. Stored behind the evidence.
    #[serde(skip)]
    pub(super) commits: Option<(Certificate, Vec<Vote>)>,
    /// The last change of the members that was committed. A member that signs the end must not let
    /// a view change take it away after a restart.
    #[serde(skip)]
    pub(super) ended: Option<Position>,
    /// Where the log of epoch 0 begins: behind the state of an offline restore, or else at zero.
    #[serde(skip)]
    pub(super) base: Position,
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
        postcard::to_extend(
            &(self, &self.evidence, &self.commits, self.ended, self.base),
            Vec::new(),
        )
        .unwrap_or_default()
        .into()
    }

    pub(super) fn from_bytes(bytes: &[u8]) -> Result<Self, NotStarted> {
        let bytes = bytes.strip_prefix(&BAR).unwrap_or(bytes);
        let read = postcard::take_from_bytes(bytes).and_then(|(record, rest)| {
            let (evidence, rest) = take_or_default(rest)?;
            let ((commits, ended), rest) = take_or_default(rest)?;
            let (base, _) = take_or_default(rest)?;
            Ok(Self { evidence, commits, ended, base, ..record })
        });
        read.map_err(NotStarted::Record)
    }
}

fn take_or_default<'a, T: Default + Deserialize<'a>>(
    bytes: &'a [u8],
) -> postcard::Result<(T, &'a [u8])> {
    if bytes.is_empty() { Ok((T::default(), bytes)) } else { postcard::take_from_bytes(bytes) }
}
