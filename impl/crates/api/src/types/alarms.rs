//! The JSON of alarms.

use serde::{Deserialize, Serialize};

/// An ongoing condition that needs an operator's attention. The kind is a string, so that clients
/// can display kinds that they do not know.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Alarm {
    /// The kind of alarm: one of this type's constants, or a kind added by a later release.
    pub kind: String,
    /// The affected node, which may differ from the node that reports the alarm. Release 0.4 omits
    /// it for [`Self::NO_SPACE`], which is always about the reporting node.
    #[serde(default)]
    pub node: u32,
    /// The affected group, if any.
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

impl Alarm {
    /// Free disk space is below the reserve, so groups that the node leads reject writes.
    /// Corresponds to etcd's NOSPACE.
    pub const NO_SPACE: &'static str = "no_space";
    /// Replicas of a group have different states at the same applied index. Corresponds to etcd's
    /// CORRUPT.
    pub const CORRUPT: &'static str = "corrupt";
    /// Groups accept writes faster than the node receives them, so its replicas cannot catch up.
    pub const FALLING_BEHIND: &'static str = "falling_behind";
    /// A replica on the node discarded a diverged history that may contain acknowledged writes. The
    /// alarm stays active until an operator clears it.
    pub const SET_ASIDE: &'static str = "set_aside";
    /// A storage engine on the node has stopped flushing its memtables to disk.
    pub const FLUSH_STALLED: &'static str = "flush_stalled";
    /// A replica on the node is not applying committed entries.
    pub const NOT_APPLYING: &'static str = "not_applying";
    /// Every kind that this release raises.
    pub const KINDS: &'static [&'static str] = &[
        Self::NO_SPACE,
        Self::CORRUPT,
        Self::FALLING_BEHIND,
        Self::FLUSH_STALLED,
        Self::NOT_APPLYING,
        Self::SET_ASIDE,
    ];

    /// An alarm about a node, without a group, a duration or a reason.
    pub fn new(kind: &str, node: u32) -> Self {
        let (kind, reason) = (kind.to_owned(), String::new());
        Self { kind, node, group: None, outvoted: false, seconds: 0.0, reason }
    }
}

/// The response to `POST /v1/alarms/clear`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AlarmsCleared {
    /// The groups that had the alarm [`Alarm::SET_ASIDE`] on the node.
    pub groups: Vec<i32>,
}

impl AlarmsCleared {
    /// The alarms of these groups were cleared.
    pub const fn new(groups: Vec<i32>) -> Self {
        Self { groups }
    }
}
