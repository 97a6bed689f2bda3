//! `Storage`, the "storage machine": makes the writes of all groups durable with one batch and one
//! sync. A plain struct; [`super::thread`] runs it on threads.

use super::{
    log_error::{LogError, Misuse},
    prefix::Local,
    record::RecordError,
    rounds::Rounds,
    stats::StorageStats,
    submission::{Completion, Submission},
    witness::{LAG_ROUNDS_MAX, Witness, WitnessError},
};
use roadstead_base::watermarks::SharedWatermarks;
use roadstead_env::engine::EngineError;
use std::sync::Arc;

/// What ends a store. Every one of them is final: nothing may be written, voted or acknowledged any
/// more; the process ends with exit code 1 and recovers from the disk at its next start. A failed
/// sync is never tried again, since the pages that it did not write may be gone.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The log database failed.
    #[error(
        "{0}; the node is shutting down, and will recover from disk when restarted; if this \
         happens again, check the disk"
    )]
    Engine(#[from] EngineError),
    /// A log that had to be rewritten does not verify.
    #[error("{0}; the node is shutting down; run `roadstead check` on its data directory")]
    Log(#[from] LogError),
    /// The witness failed.
    #[error("{0}")]
    Witness(#[from] WitnessError),
    /// A record does not encode.
    #[error("failed to encode a storage record: {0}")]
    Record(#[from] RecordError),
    /// The event loop submitted what a log does not allow.
    #[error(
        "invalid log write (ticket {ticket}) for local replica {local}: {why}; please report this as a bug \
         in Roadstead"
    )]
    Misuse {
        /// Whose submission.
        local: Local,
        /// Which one.
        ticket: u64,
        /// What is wrong with it.
        why: Misuse,
    },
}

/// The storage machine of a node.
#[derive(Debug)]
pub struct Storage {
    pub(crate) rounds: Rounds,
    pub(crate) witness: Witness,
}

/// Lets the simulation watch rounds, and tamper with them.
pub trait RoundProbe: std::fmt::Debug + Send + Sync {
    /// These submissions are about to be written.
    fn before_round(&self, round: &mut Vec<Submission>);
    /// The log database has synced them.
    fn after_round(&self, completions: &mut Vec<Completion>);
}

impl Storage {
    /// Calls the probe in every further round.
    pub fn set_probe(&mut self, probe: Arc<dyn RoundProbe>) {
        self.rounds.probe = Some(probe);
    }

    /// One round: makes all submissions durable with one batch and one sync, and returns their
    /// completions in order. The submissions of a group whose incarnation has ended are dropped
    /// without a completion. The witness is written here, not beside, when the round carries a term
    /// or a vote or [`LAG_ROUNDS_MAX`] is reached. An empty list does nothing.
    ///
    /// # Errors
    /// Any error is final, see [`StorageError`].
    pub fn turn(
        &mut self,
        submissions: &mut Vec<Submission>,
    ) -> Result<Vec<Completion>, StorageError> {
        if submissions.is_empty() {
            return Ok(Vec::new());
        }
        let committed = self.rounds.commit(submissions)?;
        if committed.urgent || committed.mark.batch - self.witness.newest().batch >= LAG_ROUNDS_MAX
        {
            self.witness.write(committed.mark)?;
            StorageStats::add(&self.rounds.stats().witness_syncs, 1);
        }
        Ok(committed.completions)
    }

    /// The node's watermarks. Each round stores them if they have changed.
    pub fn watermarks(&self) -> &SharedWatermarks {
        &self.rounds.watermarks
    }

    /// Counters, shared with whoever shows them.
    pub fn stats(&self) -> Arc<StorageStats> {
        self.rounds.stats().clone()
    }
}
