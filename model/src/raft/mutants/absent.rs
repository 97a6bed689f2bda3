//! Known bugs of other systems that this model cannot inject.

/// Each kind of bug, and why the model cannot inject it.
pub const ABSENT: &[(&str, &str)] = &[
    (
        "races between threads, such as two votes that are granted concurrently",
        "Steps are atomic, so nothing runs between a check and its use. The outcomes of these \
         races are injected instead.",
    ),
    (
        "members that disagree about whether PreVote or CheckQuorum is enabled",
        "Neither can be disabled.",
    ),
    (
        "election timeouts that are too short for the network",
        "The model has no real time. The simulation covers timeouts.",
    ),
    (
        "disk writes that complete out of order",
        "Writes complete in order, and the completion of one implies that of all earlier ones.",
    ),
    (
        "an append that refers to a compacted entry as if it were entry 0",
        "`LogShape::slice` creates no append below the compacted index, and is not a rule that a \
         mutant can replace.",
    ),
    ("a stored commit index that goes backwards", "The commit index is not stored."),
    (
        "leaked flow-control counters, snapshot transfers that keep restarting, and one group \
         blocking the others",
        "These are bugs of the runtime. The simulation and its crash tests cover them.",
    ),
    (
        "an entry that is sent with the wrong term",
        "The model represents entries by their ids, so an entry cannot be separated from its \
         term. See DUTY-4.",
    ),
    (
        "lost responses of the state machine, and retries that are applied twice",
        "The client table has a model of its own.",
    ),
    (
        "idle groups that stop their timers and miss a failure",
        "Quiet groups have a model of their own.",
    ),
    (
        "stale reads under a leader lease, or while groups merge",
        "Reads do not use leader leases, and groups do not merge.",
    ),
    (
        "missing fsyncs, interrupted rewrites of the log, and keys that collide between groups",
        "The model of the store covers files and keys.",
    ),
    (
        "a leader that backs up by only one entry after each rejected append",
        "This affects only performance. The negative control `B-0-one-step-back` covers it.",
    ),
    (
        "missing signature checks or retransmissions in PBFT",
        "These are bugs of the runtime. `conformance/bugs.toml` names the test that detects each.",
    ),
    (
        "bugs in the options, client redirects or build settings of another system",
        "The model does not include these.",
    ),
];
