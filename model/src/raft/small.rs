//! Bounds so small that others can check every step: `tla/Raft.tla` (`tests/agreement`), and the
//! rules of `model/proof/raft.py` (`roadstead-model steps`).

use super::{Bounds, Budget, Pace, PreVotes, TIGHT};
use roadstead_spec::{Term, raft::Limits};

/// Some bounds, and how far their states are followed.
#[derive(Clone, Copy, Debug)]
pub struct Small {
    /// What it is called.
    pub name: &'static str,
    /// Where somebody is in a later term, no further step is taken.
    pub term_max: Term,
    /// Each is a model of its own. What wants many timeouts and what wants a full network are
    /// reached by different ones: one that has both is too large.
    pub bounds: &'static [Bounds],
}

/// Nothing may happen.
pub const NOTHING: Budget = Bounds::SMALL.budget;

/// One entry per message; and a checkpoint cuts nothing off a log.
pub const LIMITS: Limits =
    Limits { slice_entries_max: 1, keep_entries: 10, keep_entries_transfer: 10, ..TIGHT };

/// Two members, pre-votes message by message, disks that take as long as they like.
const TWO: Bounds = Bounds {
    voters: 2,
    limits: LIMITS,
    budget: NOTHING,
    in_flight: 2,
    disk: Pace::Late,
    pre_votes: PreVotes::Steps,
    ..Bounds::SMALL
};

/// Elections and their opening entries, in two terms.
pub const ELECTIONS: Small = Small {
    name: "elections",
    term_max: Term(2),
    bounds: &[
        Bounds { budget: Budget { timeouts: 4, heartbeats: 1, ..NOTHING }, ..TWO },
        Bounds { budget: Budget { timeouts: 3, heartbeats: 2, ..NOTHING }, in_flight: 3, ..TWO },
    ],
};

/// One leader and two requests.
pub const REPLICATION: Small = Small {
    name: "replication",
    term_max: Term(1),
    bounds: &[Bounds {
        budget: Budget { timeouts: 2, heartbeats: 1, proposals: 2, ..NOTHING },
        ..TWO
    }],
};

/// A crash, after which a member knows what its state machine has stored.
pub const CRASH: Small = Small {
    name: "crash",
    term_max: Term(1),
    bounds: &[Bounds {
        budget: Budget { timeouts: 3, heartbeats: 1, crashes: 1, checkpoints: 1, ..NOTHING },
        ..TWO
    }],
};

/// Three members, whose pre-votes are asked and answered at once, on disks that take no time.
pub const THREE: Small = Small {
    name: "three",
    term_max: Term(1),
    bounds: &[Bounds {
        limits: LIMITS,
        budget: Budget { timeouts: 3, heartbeats: 1, ..NOTHING },
        ..Bounds::SMALL
    }],
};

/// Three members in two terms: the entries of two leaders conflict.
pub const CONFLICTS: Small = Small {
    name: "conflicts",
    term_max: Term(2),
    bounds: &[Bounds {
        limits: LIMITS,
        budget: Budget { timeouts: 2, proposals: 1, ..NOTHING },
        in_flight: 2,
        ..Bounds::SMALL
    }],
};

/// Two entries per message, and an answer that acknowledges both.
pub const BATCHES: Small = Small {
    name: "batches",
    term_max: Term(2),
    bounds: &[Bounds {
        limits: Limits { slice_entries_max: 2, ..LIMITS },
        budget: Budget { timeouts: 2, heartbeats: 1, proposals: 2, ..NOTHING },
        pre_votes: PreVotes::AtOnce,
        ..TWO
    }],
};

/// Linearizable reads, at leaders and forwarded to them, while another one may take over.
pub const READS: Small = Small {
    name: "reads",
    term_max: Term(2),
    bounds: &[Bounds {
        limits: LIMITS,
        budget: Budget { timeouts: 2, reads: 1, ..NOTHING },
        in_flight: 2,
        ..Bounds::SMALL
    }],
};

/// Logs that are compacted, and members that need a snapshot.
pub const SNAPSHOTS: Small = Small {
    name: "snapshots",
    term_max: Term(2),
    bounds: &[Bounds {
        budget: Budget { timeouts: 2, heartbeats: 1, proposals: 1, checkpoints: 1, ..NOTHING },
        limits: TIGHT,
        pre_votes: PreVotes::AtOnce,
        ..TWO
    }],
};

/// A leader that transfers leadership.
pub const TRANSFERS: Small = Small {
    name: "transfers",
    term_max: Term(2),
    bounds: &[Bounds {
        limits: LIMITS,
        budget: Budget { timeouts: 1, proposals: 1, transfers: 1, ..NOTHING },
        in_flight: 2,
        ..Bounds::SMALL
    }],
};

/// A group of one, which leads as soon as it wants to.
pub const ALONE: Small = Small {
    name: "alone",
    term_max: Term(3),
    bounds: &[Bounds {
        voters: 1,
        budget: Budget {
            timeouts: 3,
            proposals: 2,
            reads: 1,
            crashes: 2,
            checkpoints: 1,
            ..NOTHING
        },
        ..TWO
    }],
};

/// All of them.
pub const ALL: &[Small] =
    &[ELECTIONS, REPLICATION, CRASH, THREE, CONFLICTS, BATCHES, READS, SNAPSHOTS, TRANSFERS, ALONE];
