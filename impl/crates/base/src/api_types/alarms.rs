//! The JSON of the alarms that were added after release 0.2.

use serde::{Deserialize, Serialize};

/// Something that an operator must know of while it lasts. Its kind is a name, so that a command
/// can show kinds that it does not know.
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
    /// Of [`Self::CORRUPT`]: a quorum has another state, so that node's member has stopped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub outvoted: bool,
    /// Since when it lasts, in seconds.
    pub seconds: f64,
    /// What it is about, in words, and what to do.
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
    /// A database of the node does not get its data from memory into its tables.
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
