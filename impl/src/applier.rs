//! Tools to test a state machine without running a node; see [`testing`].

#[doc(inline)]
pub use roadstead_applier::{Failure, StateEpoch, testing};

#[doc(hidden)]
pub use roadstead_applier::{
    ANSWER_BYTES_MAX, Applier, ApplierSender, ApplierThread, CHUNK_BYTES_MAX, Chunk, Done, Gone,
    GroupKey, Job, JobName, NotSent, Outcome, QUEUED_BATCHES_MAX, QueryId, RESUME_CHUNKS_MAX,
    Refusal, SLOW_THREADS, SWEEP_KEYS_MAX, SWEEP_PAUSE, SWEEPS_PER_GROUP_MAX, SliceDigest,
    Standing, SyncTicket, Synced, TURN_COST_MAX, TURN_JOBS_MAX, TransferId, VIEW_AGE_MAX,
    VIEW_IDLE_MAX, VIEWS_MAX, Work, data_end, database, digest, lower_priority, panic_text,
    read_state, standing,
};
