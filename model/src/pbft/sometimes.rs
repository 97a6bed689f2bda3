//! What must be reached for the invariants to mean something.

use crate::Sometimes;

/// All of them.
pub(super) const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a log is committed", twin_of: &["I-B2", "I-B4"] },
    Sometimes { name: "logs are committed in two views", twin_of: &["I-B3", "I-B4"] },
    Sometimes {
        name: "a view begins with what an earlier one prepared",
        twin_of: &["I-B3", "I-B9", "I-B11"],
    },
    Sometimes {
        name: "a view begins without a log that some member has locked",
        twin_of: &["I-B9", "I-B11", "I-B12"],
    },
    Sometimes { name: "entries are replaced", twin_of: &["I-B1", "I-B13"] },
    Sometimes { name: "a member fetches what a quorum signed for", twin_of: &["I-B1"] },
    Sometimes { name: "a crash loses a write", twin_of: &["I-B10", "I-B11", "I-B13"] },
    Sometimes { name: "timeouts end the view of a correct primary", twin_of: &["I-B12", "I-B18"] },
    Sometimes { name: "a member follows the VIEW-CHANGEs of others", twin_of: &["I-B12", "I-B18"] },
    Sometimes {
        name: "a state replaces the log during a view change",
        twin_of: &["I-B3", "I-B13"],
    },
    Sometimes { name: "a state lets a member enter its view", twin_of: &["I-B9"] },
    Sometimes { name: "a state comes from a later view", twin_of: &["I-B19"] },
    Sometimes { name: "a state arrives after the log has passed it", twin_of: &["I-B1"] },
];

// Places in `SOMETIMES`.

pub(super) const COMMITTED: usize = 0;
pub(super) const COMMITTED_TWICE: usize = 1;
pub(super) const CARRIED: usize = 2;
pub(super) const DROPPED: usize = 3;
pub(super) const REPLACED: usize = 4;
pub(super) const FETCHED: usize = 5;
pub(super) const LOST: usize = 6;
pub(super) const TIMED_OUT: usize = 7;
pub(super) const JOINED: usize = 8;
pub(super) const RESTORED_CHANGING: usize = 9;
pub(super) const RESTORED_ENTERS: usize = 10;
pub(super) const RESTORED_AHEAD: usize = 11;
pub(super) const OVERTAKEN: usize = 12;
