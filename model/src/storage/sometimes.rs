//! What must be reached for the store's invariants to mean something.

use crate::model::Sometimes;

/// All of them.
pub(super) const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a crash lost a whole round", twin_of: &["I-F4"] },
    Sometimes { name: "a crash left a round that was not yet reported", twin_of: &["I-F4"] },
    Sometimes { name: "a torn batch was truncated", twin_of: &["I-F4"] },
    Sometimes { name: "one round carried writes of two groups", twin_of: &["I-F4"] },
    Sometimes { name: "a vote was sent", twin_of: &["DUTY-1", "DUTY-3"] },
    Sometimes { name: "an entry was reported as durable", twin_of: &["DUTY-1", "DUTY-3"] },
    Sometimes { name: "a vote waited for the witness file", twin_of: &["I-S1"] },
    Sometimes {
        name: "another group made progress while a vote waited for the witness file",
        twin_of: &["I-S1"],
    },
    Sometimes {
        name: "a slot of the witness file was torn, and the other one was used",
        twin_of: &["I-S1", "I-N4"],
    },
    Sometimes {
        name: "the witness file exposed a journal that had lost its tail",
        twin_of: &["I-S1"],
    },
    Sometimes {
        name: "a journal lost a round that the witness file had not recorded yet",
        twin_of: &["I-S1"],
    },
    Sometimes { name: "applied data was lost and recovered from the log", twin_of: &["DUTY-5"] },
    Sometimes { name: "a restart found applied data", twin_of: &["DUTY-5"] },
    Sometimes { name: "a log was compacted", twin_of: &["I-N4"] },
    Sometimes { name: "a restart found a compacted log", twin_of: &["I-N4"] },
    Sometimes { name: "a snapshot was installed", twin_of: &["I-N2"] },
    Sometimes { name: "a restart completed a snapshot installation", twin_of: &["I-N2", "I-N4"] },
    Sometimes { name: "a restart discarded a staged snapshot", twin_of: &["I-N4"] },
    Sometimes { name: "a group was removed", twin_of: &["I-D3", "I-D5"] },
    Sometimes {
        name: "a crash brought a group back whose tombstone was not durable",
        twin_of: &["I-D3"],
    },
    Sometimes { name: "a removed incarnation was refused", twin_of: &["I-D3"] },
    Sometimes { name: "a later incarnation began", twin_of: &["I-D5"] },
    Sometimes {
        name: "a removed group's data was deleted beside another group's",
        twin_of: &["I-D5"],
    },
    Sometimes { name: "an entry replaced another one", twin_of: &["I-F4"] },
];

// Places in `SOMETIMES`.

pub(super) const LOST: usize = 0;
pub(super) const LEFT: usize = 1;
pub(super) const TORN: usize = 2;
pub(super) const TWO: usize = 3;
pub(super) const VOTED: usize = 4;
pub(super) const ACKED: usize = 5;
pub(super) const HELD: usize = 6;
pub(super) const NOT_HELD: usize = 7;
pub(super) const TORN_SLOT: usize = 8;
pub(super) const REFUSED: usize = 9;
pub(super) const UNNOTICED: usize = 10;
pub(super) const REAPPLIED: usize = 11;
pub(super) const APPLIED: usize = 12;
pub(super) const COMPACTED: usize = 13;
pub(super) const COMPACTED_START: usize = 14;
pub(super) const INSTALLED: usize = 15;
pub(super) const COMPLETED: usize = 16;
pub(super) const UNSTAGED: usize = 17;
pub(super) const REMOVED: usize = 18;
pub(super) const BACK: usize = 19;
pub(super) const BURIED: usize = 20;
pub(super) const NEW_LIFE: usize = 21;
pub(super) const DESTROYED: usize = 22;
pub(super) const OVERWRITTEN: usize = 23;
