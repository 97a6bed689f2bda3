//! The JSON of a PBFT group's members and their changes in the admin API.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Answer of `/v1/groups/ID/approvals`: the members of a PBFT group, as one node sees them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Approvals {
    /// The answering node.
    pub node: u32,
    /// The key that it signs with in this group, or would sign with as a new member.
    pub key: String,
    /// How often the members have changed.
    pub epoch: u64,
    /// Index of the last change; 0: none.
    pub index: u64,
    /// The key of each member. Empty if the node does not have the group.
    pub members: BTreeMap<u32, String>,
    /// Whether all this, and the node's own approval, is on its disk.
    pub stored: bool,
    /// The changes that somebody has approved.
    pub changes: Vec<PendingChange>,
    /// The keys in its configuration, with which it would found the group. Empty if it has the
    /// group.
    #[serde(default)]
    pub configured: BTreeMap<u32, String>,
}

/// A change of a PBFT group's members that is not over.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PendingChange {
    /// Names it: a digest of group, epoch, next members and keys.
    pub code: String,
    /// The key of each next member.
    pub members: BTreeMap<u32, String>,
    /// The members that have approved it, and are heard.
    pub approved_by: Vec<u32>,
    /// Approvals that it still needs.
    pub missing: usize,
    /// The next members that have caught up.
    pub ready: Vec<u32>,
    /// Whether it can no longer be cancelled.
    pub released: bool,
    /// What it does, and what it waits for, for people.
    pub text: String,
}

/// Body of `POST /v1/groups/ID/approvals`: one member approves a change. The present members and
/// keys withdraw its approval.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Approval {
    /// The [`Approvals::index`] that the asker has seen. With another one nothing is approved.
    pub on: u64,
    /// All members that are wanted.
    pub voters: Vec<u32>,
    /// New keys. Other members keep theirs; other newcomers get that of their `[[peer]]`.
    #[serde(default)]
    pub keys: BTreeMap<u32, String>,
}

impl Approval {
    /// A request with these fields.
    pub const fn new(on: u64, voters: Vec<u32>, keys: BTreeMap<u32, String>) -> Self {
        Self { on, voters, keys }
    }
}
