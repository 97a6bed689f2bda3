//! Rows of the list of bugs that this model cannot put back today, each with what it waits for.

/// A row and what it waits for.
pub const ABSENT: &[(&str, &str)] = &[
    (
        "E09, E11 as races of threads",
        "steps are atomic, so nothing runs between a check and its use; the outcomes of these \
         races are injected instead",
    ),
    ("E22", "settings that differ between members: PreVote and CheckQuorum cannot be disabled"),
    ("E24, F36", "needs real time: covered by the simulation of `impl`"),
    (
        "C13",
        "several completions in flight: tickets complete in order, and one mark covers the earlier \
         ones",
    ),
    (
        "C15",
        "a message that names the compacted entry 0: `LogShape::slice` creates none below its \
         base, and is not a rule that a mutant can replace",
    ),
    ("C17", "a stored commit index: there is none"),
    (
        "C18, S08, S09, F34, Q08",
        "counters, buffers, streams and threads of the driver: the simulation of `impl` and its \
         crash tests",
    ),
    (
        "F21",
        "the model represents entries by their ids, so an entry cannot be separated from its term; \
         see DUTY-4",
    ),
    ("C25, F24, F25", "responses of the state machine; the client table has a model of its own"),
    ("Q01 to Q07", "quiet groups, which have a model of their own"),
    ("R10, R12", "leases, handover between groups"),
    ("S12, S13, F10, F32, F33", "files and keys: the model of the store"),
    ("F30", "affects only performance: the negative control `B-0-one-step-back` covers it"),
    (
        "P5, P8 to P12, P15, P16, P18, P20 to P22, X8 to X23",
        "the runtime around PBFT's core: `conformance/bugs.toml` names the test that kills each",
    ),
    ("O09, O10, O12, O14, O15", "options, client redirects and build settings of another system"),
];
