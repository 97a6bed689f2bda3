//! The JSON of the alarms that were added after release 0.2.

use serde::{Deserialize, Serialize};

/// An ongoing condition that needs an operator's attention. The kind is a string, so that clients
/// can display kinds that they do not know.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NamedAlarm {
    /// What it is: one of the constants below, or a kind of a later release.
    pub kind: String,
    /// The node that it is about; not always the one that reports it.
    pub node: u32,
    /// The group that it is about, if it is about one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<i32>,
    /// For [`Self::CORRUPT`]: the replica differs from a quorum and has been stopped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outvoted: bool,
    /// How long the alarm has been active, in seconds.
    pub seconds: f64,
    /// A description of the problem and how to resolve it.
    pub reason: String,
}

impl NamedAlarm {
    /// The members of a group hold different states after the same entry. etcd's CORRUPT.
    pub const CORRUPT: &'static str = "corrupt";
    /// Groups take writes faster than the node receives them, so its replicas cannot catch up.
    pub const FALLING_BEHIND: &'static str = "falling_behind";
    /// A member on the node gave up a history that may hold acknowledged writes. It lasts until an
    /// operator clears it.
    pub const SET_ASIDE: &'static str = "set_aside";
    /// The node refuses some keys, because it is not settled which group they are routed to.
    pub const ROUTES: &'static str = "routes";
    /// A storage engine on the node has stopped flushing its memtables to disk.
    pub const FLUSH_STALLED: &'static str = "flush_stalled";
    /// A member on the node does not apply what its group has committed.
    pub const NOT_APPLYING: &'static str = "not_applying";

    #[doc(hidden)]
    pub fn new(kind: &str, node: u32) -> Self {
        let (kind, reason) = (kind.to_owned(), String::new());
        Self { kind, node, group: None, outvoted: false, seconds: 0.0, reason }
    }
}

/// The response to `POST /v1/alarms/clear`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AlarmsCleared {
    /// The groups that had the alarm [`NamedAlarm::SET_ASIDE`] on the node.
    pub groups: Vec<i32>,
}

impl AlarmsCleared {
    #[doc(hidden)]
    pub const fn new(groups: Vec<i32>) -> Self {
        Self { groups }
    }
}
