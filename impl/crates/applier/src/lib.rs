//! Applies committed entries: owns the state database and the state machines of all groups.
//!
//! [`Applier`] is a plain struct with synchronous turns; [`ApplierThread`] wraps it for production,
//! the simulation calls it directly. It decides nothing about consensus: the shard says what is
//! committed, the applier applies it and says what happened.
//!
//! * *Atomic*: a group's data and the id of its last applied entry change in one batch. The batches
//!   of all groups of a turn are one commit.
//! * *Not synced*: the log recovers what a crash takes from the state database. The log may be
//!   compacted only through what a [`Job::Checkpoint`] has reported; a snapshot may be named in the
//!   log database only after it was [`Outcome::Staged`].
//! * *Isolated*: an error or a panic of a machine stops its group ([`Failure`]) and no other. Only
//!   a failed commit or sync ends the process.
//! * *Fair*: no group holds up the others. Large applies are done in slices, leftovers are
//!   deleted and chunks read in pieces; syncs, long queries and slow machines run beside all of it,
//!   and so do large applies where there are threads for them.
//!
//! The modules form layers. Each imports only from its own and from earlier ones:
//!
//! 1. Names, errors and formats: `ids`, `failure`, `transfer_error`, `chunk`, `recent`.
//! 2. Stored data: `arena`, `overlay`, `data`, `transaction`, `kept`, `digest`.
//! 3. Calls to a state machine: `external`, `machine`, `place`, `nuraft`, `replacement`, `restore`,
//!    `executed`, `run`.
//! 4. One group and its jobs: `job`, `reading`, `staging`, `group`.
//! 5. What all groups share, in parts that borrow only what they use: `groups`, `clock`, `sweep`,
//!    `sync`, `background`, `query_time`, `queries`, `sending`, `snapshots`.
//! 6. The turn, its threads and its test kits: `host`, `fatal`, `database_threads`, `thread`,
//!    `database`, `testing`.
//!
//! Keys: purpose ++ local number ++ state epoch ++ the machine's key ([`roadstead_store::prefix`]).
//! An epoch is one generation of a group's data; a snapshot is received under a fresh one, the log
//! database's commit switches to it, and the old one is then deleted.

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

mod arena;
mod background;
mod chunk;
mod clock;
mod data;
pub mod database;
mod database_threads;
mod digest;
mod executed;
mod external;
mod failure;
mod fatal;
mod group;
mod groups;
mod host;
mod ids;
mod job;
mod kept;
mod machine;
mod nuraft;
mod overlay;
mod place;
mod queries;
mod query_time;
mod reading;
mod recent;
mod replacement;
mod restore;
mod run;
mod sending;
mod snapshots;
mod staging;
mod sweep;
mod sync;
pub mod testing;
mod thread;
mod transaction;
mod transfer_error;

use std::time::Duration;

pub use chunk::Chunk;
pub use data::{applied, data_end};
pub use digest::{SliceDigest, digest};
pub use executed::{Standing, standing};
pub use external::{Export, machine::prepare};
pub use failure::{Failure, panic_text};
pub use host::Applier;
pub use ids::{GroupKey, QueryId, StateEpoch, TransferId};
pub use job::{Done, Job, JobName, Outcome, Work};
pub use roadstead_base::memory::APPLIER_ANSWERS_BYTES_MAX as ANSWER_BYTES_MAX;
pub use roadstead_env::worker::lower_priority;
pub use sync::{SyncTicket, Synced};
pub use thread::{ApplierSender, ApplierThread, NotSent, QUEUED_BATCHES_MAX, TURN_JOBS_MAX};
pub use transfer_error::{Gone, Refusal};

/// What one turn applies, in bytes, beside the groups that have little to do: some milliseconds.
/// One job may exceed it.
pub const TURN_COST_MAX: usize = 1 << 20;
/// Slow groups that work at once. If there are more, they run round robin.
pub const SLOW_THREADS: usize = 4;
pub use roadstead_base::settings::CHUNK_BYTES_MAX;
/// Views of snapshots that are held at once, over all groups: each keeps old data from being
/// reclaimed. One more is refused, unless its receiver has none: a slow peer, or one that lies,
/// would else keep all others waiting. This node's checkpoints are counted apart.
pub const VIEWS_MAX: usize = 8;
/// A view that nobody has read for so long is given back.
pub const VIEW_IDLE_MAX: Duration = Duration::from_secs(60);
/// Chunks behind the newest that a receiver may ask for again; an older one ends the transfer.
pub const RESUME_CHUNKS_MAX: usize = 256;
/// Keys that are deleted in one piece.
pub const SWEEP_KEYS_MAX: usize = 256;
/// Pause between two pieces: at most 128,000 keys are deleted per second.
pub const SWEEP_PAUSE: Duration = Duration::from_millis(2);
/// Key ranges of one group that wait to be deleted; while there are more, no new snapshot is
/// received.
pub const SWEEPS_PER_GROUP_MAX: usize = 4;
