//! Every invariant of this model: those of `spec::invariants`, and those of whole histories.

use crate::Invariant;
use roadstead_spec::invariants::ALL;

/// Invariants of whole histories and of disks. Those that have the id of a local invariant say the
/// same over all time, or of the disk instead of the memory.
pub const OF_HISTORIES: [Invariant; 15] = [
    Invariant {
        id: "I-R4",
        statement: "a leader has every entry that was committed in an earlier term",
        source: "Raft paper fig. 3, Leader Completeness",
    },
    Invariant {
        id: "I-R6",
        statement: "what was committed is on a quorum of disks",
        source: "Raft paper §5.3",
    },
    Invariant {
        id: "I-R10",
        statement: "a vote is on the voter's disk before it is sent, so no member votes twice in \
                    a term",
        source: "Raft paper §5.2 and fig. 2",
    },
    Invariant {
        id: "I-R17b",
        statement: "no entry is applied that the local log could lose in a crash, and a state \
                    machine starts at an index from which its log continues",
        source: "Raft paper fig. 2",
    },
    Invariant {
        id: "I-N1",
        statement: "a snapshot that is streamed is a prefix of what was committed",
        source: "Raft paper §7",
    },
    Invariant {
        id: "I-N4",
        statement: "a restart begins with exactly what the disk holds",
        source: "Raft paper fig. 2, persistent state",
    },
    Invariant {
        id: "I-L1",
        statement: "the responses to clients have a legal order: the register is linearizable",
        source: "Dissertation §6.3 and §6.4; Herlihy and Wing 1990",
    },
    Invariant {
        id: "I-L4",
        statement: "every entry is applied once and in order; a rejected client request is never \
                    committed",
        source: "Dissertation §6.3",
    },
    Invariant {
        id: "I-L5",
        statement: "a write that was acknowledged to a client is committed",
        source: "Dissertation §6.3",
    },
    Invariant {
        id: "I-V1",
        statement: "when faults stop, all servers soon follow one stable leader",
        source: "Dissertation §9.6",
    },
    Invariant {
        id: "I-V2",
        statement: "when faults stop, a write is soon committed",
        source: "Raft paper §5.3",
    },
    Invariant {
        id: "I-V3",
        statement: "when faults stop, every server soon applies what is committed, by log or by \
            snapshot",
        source: "Raft paper §5.3 and §7",
    },
    Invariant {
        id: "I-V4",
        statement: "when faults stop, a membership change soon completes",
        source: "Dissertation §4.3",
    },
    Invariant {
        id: "I-V5",
        statement: "while a quorum that kept its data runs, every server that lost data soon \
            recovers",
        source: "docs/design/replication.md",
    },
    Invariant {
        id: "I-V9",
        statement: "without timers, servers eventually stop sending messages",
        source: "Dissertation §9.6",
    },
];

const COUNT: usize = ALL.len() + OF_HISTORIES.len();

const JOINED: [Invariant; COUNT] = {
    let mut invariants = [OF_HISTORIES[0]; COUNT];
    let mut at = 0;
    while at < ALL.len() {
        invariants[at] = Invariant::of(&ALL[at]);
        at += 1;
    }
    while at < COUNT {
        invariants[at] = OF_HISTORIES[at - ALL.len()];
        at += 1;
    }
    invariants
};

/// Every invariant of this model.
pub const INVARIANTS: &[Invariant] = &JOINED;
