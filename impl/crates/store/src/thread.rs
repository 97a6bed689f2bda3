//! Runs `Storage` on two threads: one commits batches, one writes the witness file; `progress.rs`
//! coordinates them. A caller that submits never waits for a disk.

use super::{
    progress::{Lag, Progress},
    queue::{Closed, Queue},
    share,
    stats::StorageStats,
    storage::{Storage, StorageError},
    submission::{Completion, Submission},
    witness::{LAG_ROUNDS_MAX, LAG_TIME_MAX},
};
use roadstead_env::{Worker, worker::Joined};
use roadstead_spec::wire::Lane;
use std::{io, sync::Arc};

pub use roadstead_base::memory::DISK_QUEUE_BYTES_MAX as QUEUE_BYTES_MAX;

/// How much waits for the storage thread. To be asked *before* clients' writes and peers' entries
/// are stepped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Backlog {
    /// Everything may be taken in.
    #[default]
    Light,
    /// Half of [`QUEUE_BYTES_MAX`] or more: only what is small. The other half is kept for it, so
    /// that large entries of one group do not hold the others.
    Heavy,
    /// All of it: clients' writes are answered as busy, and peers' entries dropped, as a network
    /// may.
    Full,
}

/// What one group may have of the half that [`Backlog::Heavy`] keeps.
const HEAVY_GROUP_BYTES: usize = 1 << 20;

impl Backlog {
    /// What so many waiting bytes are.
    pub const fn of(bytes: usize) -> Self {
        match bytes {
            QUEUE_BYTES_MAX.. => Self::Full,
            bytes if bytes >= QUEUE_BYTES_MAX / 2 => Self::Heavy,
            _ => Self::Light,
        }
    }

    /// Whether an entry, or several, of so many bytes may be accepted.
    pub const fn takes(self, bytes: usize) -> bool {
        match self {
            Self::Light => true,
            Self::Heavy => matches!(Lane::of_bytes(bytes), Lane::Control),
            Self::Full => false,
        }
    }

    /// Whether a client's write may be accepted, by a group that has `waiting` bytes of writes
    /// without an outcome. Many small ones fill the queue as large ones do.
    pub const fn takes_write(self, bytes: usize, waiting: usize) -> bool {
        self.takes(bytes) && (matches!(self, Self::Light) || waiting < HEAVY_GROUP_BYTES)
    }
}

/// The storage threads have ended: after a fatal error, which the completion callback has received,
/// or after [`StorageThread::stop`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the storage thread has exited; the node is shutting down")]
pub struct Stopped;

/// The running storage machine.
#[derive(Debug)]
pub struct StorageThread {
    handle: StorageHandle,
    threads: Vec<Joined>,
}

/// Submits work to the storage machine; clones share it.
#[derive(Clone, Debug)]
pub struct StorageHandle {
    queue: Arc<Queue<Submission>>,
    stats: Arc<StorageStats>,
}

impl StorageThread {
    /// Starts both threads. `on_complete` receives completions, and at most one fatal error, after
    /// which nothing follows. It is called from both threads, one at a time, while a lock is held:
    /// it must only pass on what it is reported. For each group completions come in the order of
    /// the submissions. A round that completes nothing is reported as an empty list.
    ///
    /// # Errors
    /// When the system gives no thread.
    pub fn spawn(
        storage: Storage,
        on_complete: impl Fn(Result<Vec<Completion>, StorageError>) + Send + Sync + 'static,
    ) -> io::Result<Self> {
        let Storage { mut rounds, mut witness } = storage;
        let stats = rounds.stats().clone();
        let handle = StorageHandle { queue: Arc::new(Queue::new()), stats: stats.clone() };
        // Half of the bounds: the other half is for the write itself.
        let lag = Lag {
            rounds_max: LAG_ROUNDS_MAX,
            rounds_soft: LAG_ROUNDS_MAX / 2,
            time: LAG_TIME_MAX / 2,
        };
        let progress = Arc::new(Progress::new(witness.newest(), lag, Box::new(on_complete)));
        let mut running = Self { handle, threads: Vec::with_capacity(2) };
        let (queue, both) = (running.handle.queue.clone(), progress.clone());
        let commit_rounds = move || {
            let _end = AtEnd(|| both.storage_ends(&queue));
            let mut round = Vec::new();
            both.commit_rounds(&queue, |waiting| {
                let bytes = share::take(waiting, &mut round);
                let committed = rounds.commit(&mut round)?;
                if rounds.has_leftovers() && queue.bytes() <= bytes {
                    // Nobody else brings the next round about. A node that stops needs none.
                    let nobody = Submission::of_nobody();
                    let weight = nobody.weight();
                    let _ = queue.put(&mut vec![nobody], weight);
                }
                Ok((committed, bytes))
            });
        };
        let write_witness = move || {
            let _end = AtEnd(|| progress.witness_ends());
            progress.write_witness(|mark| {
                witness.write(mark)?;
                StorageStats::add(&stats.witness_syncs, 1);
                Ok(())
            });
        };
        running.threads.push(Worker::spawn("storage", commit_rounds)?.joined());
        running.threads.push(Worker::spawn("witness", write_witness)?.joined());
        Ok(running)
    }

    /// Where to submit.
    pub fn handle(&self) -> StorageHandle {
        self.handle.clone()
    }

    /// Works off the queue, writes the witness and ends both threads. So does dropping.
    pub fn stop(self) {}
}

/// What a thread does last, after a panic as well: the other one would wait for it forever.
struct AtEnd<F: Fn()>(F);

impl<F: Fn()> Drop for AtEnd<F> {
    fn drop(&mut self) {
        (self.0)();
    }
}

impl Drop for StorageThread {
    fn drop(&mut self) {
        self.handle.queue.stop();
    }
}

impl StorageHandle {
    /// Hands over all submissions; `submissions` is empty afterwards and keeps its memory. Never
    /// waits for a disk and never refuses for lack of room.
    ///
    /// # Errors
    /// When the threads have ended; the submissions stay where they are.
    pub fn submit(&self, submissions: &mut Vec<Submission>) -> Result<(), Stopped> {
        if submissions.is_empty() {
            return Ok(());
        }
        let weight = submissions.iter().map(Submission::weight).sum();
        self.queue.put(submissions, weight).map_err(|Closed| Stopped)
    }

    /// How much waits.
    pub fn backlog(&self) -> Backlog {
        Backlog::of(self.queued_bytes())
    }

    /// Bytes that wait, the round being written included.
    pub fn queued_bytes(&self) -> usize {
        self.queue.bytes()
    }

    /// Counters.
    pub fn stats(&self) -> &Arc<StorageStats> {
        &self.stats
    }
}

#[cfg(test)]
mod tests;
