//! The messages that list, raise and clear alarms.

use serde::{Deserialize, Serialize};

/// An alarm, with the id of the member that it concerns. It applies to the whole group.
///
/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Alarm {
    /// Puts and new leases are refused.
    NoSpace(u64),
    /// Reads and writes of keys are rejected.
    Corrupt(u64),
}

/// A request to list, raise or clear alarms. The order of the variants is part of the stored
/// format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AlarmRequest {
    /// Lists all alarms. Read-only.
    List,
    /// Raises an alarm, and returns it.
    Activate(Alarm),
    /// Clears an alarm, and returns it if it was active.
    Deactivate(Alarm),
}

/// The response to an [`AlarmRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AlarmResponse {
    /// The store's current revision.
    pub revision: i64,
    /// The alarms that were listed, raised or cleared.
    pub alarms: Vec<Alarm>,
}
