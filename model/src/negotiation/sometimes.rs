//! What must be reached for the negotiation's invariants to mean something.

use crate::model::Sometimes;

/// All of them.
pub(super) const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "version 1 was agreed", twin_of: &["I-W1", "I-W2", "I-W8"] },
    Sometimes { name: "version 0 was agreed", twin_of: &["I-W1", "I-W2"] },
    Sometimes { name: "a client got version 1", twin_of: &["I-W2"] },
    Sometimes { name: "NuRaft responded to an offer", twin_of: &["I-W4"] },
    Sometimes { name: "peers without a common version disconnected", twin_of: &["I-W2"] },
    Sometimes { name: "another nonce was refused", twin_of: &["I-W9"] },
    Sometimes { name: "another data directory was refused", twin_of: &["I-W8"] },
    Sometimes { name: "a known data directory was seen again", twin_of: &["I-W8"] },
    Sometimes { name: "another node was refused", twin_of: &["I-W8"] },
    Sometimes { name: "another cluster was refused", twin_of: &["I-W8"] },
    Sometimes { name: "the other end's refusal was received", twin_of: &["I-W10"] },
    Sometimes { name: "corruption was detected", twin_of: &["I-W6"] },
    Sometimes { name: "a frame that is too large was refused", twin_of: &["I-W7"] },
    Sometimes {
        name: "a request of the default group arrived",
        twin_of: &["I-W3", "I-W4", "I-W6"],
    },
    Sometimes { name: "a request of another group arrived", twin_of: &["I-W3", "I-W6"] },
    Sometimes { name: "a request of another group was refused at its sender", twin_of: &["I-W3"] },
    Sometimes { name: "a second version 0 response arrived", twin_of: &["I-W5"] },
    Sometimes { name: "responses became ready out of request order", twin_of: &["I-W5"] },
    Sometimes {
        name: "a later connection got its hello reply while an earlier reply is known",
        twin_of: &["I-W9"],
    },
    Sometimes { name: "two connections were open at once", twin_of: &["I-W9"] },
    Sometimes { name: "a hello was fragmented", twin_of: &["I-W4"] },
    Sometimes {
        name: "a connection that got a stale reply without a nonce closed at its first frame",
        twin_of: &["I-W9"],
    },
    Sometimes { name: "a node that is not a peer was refused", twin_of: &["I-W8"] },
    Sometimes {
        name: "a version 0 request that found no free slot closed its connection",
        twin_of: &["I-W5"],
    },
];

// Places in `SOMETIMES`.

pub(super) const EXTENDED: usize = 0;
pub(super) const LEGACY: usize = 1;
pub(super) const CLIENT: usize = 2;
pub(super) const NURAFT: usize = 3;
pub(super) const NO_VERSION: usize = 4;
pub(super) const NONCE: usize = 5;
pub(super) const STORE: usize = 6;
pub(super) const SAME_STORE: usize = 7;
pub(super) const NODE: usize = 8;
pub(super) const CLUSTER: usize = 9;
pub(super) const BY_PEER: usize = 10;
pub(super) const DAMAGED: usize = 11;
pub(super) const BOUND: usize = 12;
pub(super) const DEFAULT_GROUP: usize = 13;
pub(super) const OTHER_GROUP: usize = 14;
pub(super) const NOT_CARRIED: usize = 15;
pub(super) const SECOND_ANSWER: usize = 16;
pub(super) const OUT_OF_ORDER: usize = 17;
pub(super) const RECORDED: usize = 18;
pub(super) const TWO: usize = 19;
pub(super) const CUT: usize = 20;
pub(super) const NONCELESS: usize = 21;
pub(super) const STRANGER: usize = 22;
pub(super) const NO_PLACE: usize = 23;
