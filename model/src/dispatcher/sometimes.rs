//! What must be reached for the dispatcher's invariants to mean something.

use crate::model::Sometimes;

/// All of them.
pub(super) const SOMETIMES: &[Sometimes] = &[
    Sometimes {
        name: "a frame of an earlier incarnation was refused while a later one was registered",
        twin_of: &["I-D1", "I-D7"],
    },
    Sometimes {
        name: "a frame was handled by a later incarnation of its group",
        twin_of: &["I-D1"],
    },
    Sometimes { name: "a frame of an unknown group got a response", twin_of: &["I-D2"] },
    Sometimes {
        name: "a group stopped after its frame was read and before it was enqueued",
        twin_of: &["I-D7"],
    },
    Sometimes { name: "a group stopped while messages waited", twin_of: &["I-D7"] },
    Sometimes {
        name: "a message was handled while its group was being stopped",
        twin_of: &["I-D7"],
    },
    Sometimes { name: "a mailbox was full", twin_of: &["I-D4"] },
    Sometimes { name: "a client got a busy response from a group", twin_of: &["I-D4"] },
    Sometimes { name: "a group id that is in use was refused", twin_of: &["I-D3"] },
    Sometimes { name: "a removed incarnation was refused", twin_of: &["I-D3"] },
    Sometimes {
        name: "a non-default group was refused on a link without group ids",
        twin_of: &["I-W3"],
    },
    Sometimes { name: "a frame without an incarnation was handled", twin_of: &["I-W3"] },
    Sometimes {
        name: "a frame with a wrong sender id closed its connection",
        twin_of: &["DUTY-6"],
    },
    Sometimes { name: "a group failed beside a running one", twin_of: &["I-D4"] },
    Sometimes { name: "two messages of one stream were handled", twin_of: &["I-D6"] },
    Sometimes {
        name: "frames of the default group reached its second incarnation on a link without \
               incarnations",
        twin_of: &["I-D1"],
    },
];

// Places in `SOMETIMES`.

pub(super) const OLD_REFUSED: usize = 0;
pub(super) const LATER_LIFE: usize = 1;
pub(super) const UNKNOWN: usize = 2;
pub(super) const STOPPED_BEFORE_POST: usize = 3;
pub(super) const STOPPED_WITH_MAIL: usize = 4;
pub(super) const HANDLED_WHILE_STOPPING: usize = 5;
pub(super) const FULL: usize = 6;
pub(super) const BUSY: usize = 7;
pub(super) const TAKEN: usize = 8;
pub(super) const REMOVED: usize = 9;
pub(super) const NOT_CARRIED: usize = 10;
pub(super) const LEGACY: usize = 11;
pub(super) const FORGED: usize = 12;
pub(super) const FAILED: usize = 13;
pub(super) const STREAM: usize = 14;
pub(super) const LEGACY_OLD: usize = 15;
