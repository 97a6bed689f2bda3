//! The JSON of a PBFT group's members and their changes in the admin API.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Response to `/v1/groups/ID/approvals`: the members of a PBFT group, as one node sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Approvals {
    /// The responding node.
    pub node: u32,
    /// The public key that the node signs with in this group, or would sign with as a new member.
    pub key: String,
    /// The number of membership changes so far.
    pub epoch: u64,
    /// The log index of the last membership change, or 0 if there was none.
    pub index: u64,
    /// The key of each member. Empty if the node does not have the group.
    pub members: BTreeMap<u32, String>,
    /// Whether this state and the node's own approval are persisted.
    pub stored: bool,
    /// The pending changes that at least one member has approved.
    pub changes: Vec<PendingChange>,
    /// The configured keys with which the node would create the group. Empty if it has the group.
    pub configured: BTreeMap<u32, String>,
}

/// A pending membership change of a PBFT group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PendingChange {
    /// Identifies the change: a digest of the group, epoch, new members and keys.
    pub code: String,
    /// The public key of each member of the proposed membership.
    pub members: BTreeMap<u32, String>,
    /// The reachable members that have approved the change.
    pub approved_by: Vec<u32>,
    /// The number of approvals that are still needed.
    pub missing: usize,
    /// The members of the proposed membership that have caught up.
    pub ready: Vec<u32>,
    /// Whether it can no longer be cancelled.
    pub released: bool,
    /// A human-readable description of the change and what it is waiting for.
    pub text: String,
}

/// Body of `POST /v1/groups/ID/approvals`, with which one member approves a change. To withdraw an
/// approval, send the current members and keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Approval {
    /// The [`Approvals::index`] that the caller last saw. The request fails if it is outdated.
    pub on: u64,
    /// The complete list of desired members.
    pub voters: Vec<u32>,
    /// New public keys, by node id. An existing member that is not listed keeps its key. A new
    /// member that is not listed gets the key from its `[[peer]]` table.
    #[serde(default)]
    pub keys: BTreeMap<u32, String>,
}

impl Approval {
    /// Creates a request with these fields.
    pub const fn new(on: u64, voters: Vec<u32>, keys: BTreeMap<u32, String>) -> Self {
        Self { on, voters, keys }
    }
}
