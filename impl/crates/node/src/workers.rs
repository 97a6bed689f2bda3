//! Passes work to the node's workers. Storage and the applier run on their own threads for a node on
//! disk, and inline in the event loop for a node in memory.
//!
//! Waking a thread costs more than anything that the two do in memory, and memory never makes the
//! loop wait.

pub(crate) mod threads;
pub(crate) mod watermarks;

use roadstead_applier::{
    ANSWER_BYTES_MAX, Applier, ApplierSender, ApplierThread, Done, GroupKey, Job, NotSent, Work,
};
use roadstead_env::{engine::EngineError, rt::time::Instant};
use roadstead_shard::{
    LogRead,
    pbft::check::{Check, Checked},
};
use roadstead_spec::{GroupId, Incarnation};
use roadstead_store::{
    Backlog, Change, Completion, Entry, Local, LogError, Storage, StorageError, StorageHandle,
    StorageThread, Submission, Write, space::Room, stats::StorageStats,
};
use std::{io, sync::Arc, time::Duration};
use threads::{LogReads, Signatures};
use tokio::sync::mpsc;
use watermarks::Saver;

/// Registry changes are numbered apart from the tickets of groups' outboxes.
pub(super) const REGISTRY_TICKETS: u64 = 1 << 63;

/// What the node's own threads say. The channel is unbounded, but what is in it is not: each
/// message answers something that was counted when it was asked (submissions, jobs, log reads,
/// checks), or comes at most some times a second.
#[derive(Debug)]
pub(crate) enum Notice {
    Durable(Result<Vec<Completion>, StorageError>),
    Done(Vec<Done>),
    LogRead { read: LogRead, entries: Result<Vec<Entry>, LogError> },
    Checked(Vec<Checked>),
    Room(Room),
    StateShrank { bytes: u64 },
    Erased(Vec<Local>),
    SetAside { key: GroupKey, group: GroupId, written: Result<std::path::PathBuf, String> },
    Fatal(String),
}

/// The workers that groups wait for. If one of them fails, the node must stop.
pub(crate) struct Workers {
    pub(crate) durability: Durability,
    pub(crate) watermarks: Saver,
    pub(crate) applying: Applying,
    log_reads: LogReads,
    signatures: Signatures,
    /// What was done at once, without another thread; it belongs to the same turn.
    pub(crate) at_once: Vec<Notice>,
    last_ticket: u64,
    /// Why the node must stop.
    pub(crate) fatal: Option<String>,
    /// Whether `fatal` is what a failed thread has said itself.
    pub(crate) has_cause: bool,
}

impl Workers {
    pub(crate) fn new(
        durability: Durability,
        watermarks: Saver,
        applying: Applying,
        log_reads: LogReads,
        signatures: Signatures,
    ) -> Self {
        Self {
            durability,
            watermarks,
            applying,
            log_reads,
            signatures,
            at_once: Vec::new(),
            last_ticket: 0,
            fatal: None,
            has_cause: false,
        }
    }

    /// Gives changes of the registry to the storage thread.
    pub(super) fn submit_changes(&mut self, changes: Vec<Change>) {
        for change in changes {
            self.submit_change(change);
        }
    }

    /// Gives one change to the storage thread; the number comes back when it is durable.
    pub(super) fn submit_change(&mut self, change: Change) -> u64 {
        self.submit(change.local(), Incarnation::default(), Write::Registry(change))
    }

    /// The same for any write that no outbox waits for.
    pub(super) fn submit(&mut self, local: Local, incarnation: Incarnation, write: Write) -> u64 {
        self.last_ticket += 1;
        let ticket = REGISTRY_TICKETS | self.last_ticket;
        let mut submissions = vec![Submission { local, incarnation, ticket, write }];
        self.make_durable(&mut submissions);
        ticket
    }

    pub(super) fn make_durable(&mut self, submissions: &mut Vec<Submission>) {
        match self.durability.submit(submissions) {
            Ok(completions) if completions.is_empty() => {}
            Ok(completions) => self.at_once.push(Notice::Durable(Ok(completions))),
            Err(Ended(reason)) => drop(self.fatal.get_or_insert(reason)),
        }
    }

    /// See [`Applying::take`].
    pub(super) fn apply(&mut self, jobs: &mut Vec<Job>) {
        match self.applying.take(jobs) {
            Ok(done) if done.is_empty() => {}
            Ok(done) => self.at_once.push(Notice::Done(done)),
            Err(Ended(reason)) => drop(self.fatal.get_or_insert(reason)),
        }
    }

    pub(super) fn read_logs(&mut self, reads: Vec<LogRead>) {
        if let Err(Ended(reason)) = self.log_reads.take(reads) {
            self.fatal.get_or_insert(reason);
        }
    }

    pub(super) fn check_signatures(&mut self, checks: Vec<Check>) {
        let checked = self.signatures.take(checks);
        if !checked.is_empty() {
            self.at_once.push(Notice::Checked(checked));
        }
    }

    /// A thread reports why it has failed. The first such report is kept.
    pub(super) fn failed(&mut self, reason: String) {
        if !std::mem::replace(&mut self.has_cause, true) {
            self.fatal = Some(reason);
        }
    }
}

/// The worker has ended, for a reason that was reported or is this one.
pub(crate) struct Ended(pub(crate) String);

/// Makes submissions durable.
pub(crate) enum Durability {
    /// On a disk.
    Disk { thread: StorageThread, handle: StorageHandle },
    /// As long as the process lives.
    Memory { storage: Box<Storage>, stats: Arc<StorageStats> },
}

impl Durability {
    pub(crate) fn on_disk(
        storage: Storage,
        done: mpsc::UnboundedSender<Notice>,
    ) -> io::Result<Self> {
        let on_complete = move |result| drop(done.send(Notice::Durable(result)));
        let thread = StorageThread::spawn(storage, on_complete)?;
        Ok(Self::Disk { handle: thread.handle(), thread })
    }

    pub(crate) fn in_memory(storage: Storage) -> Self {
        Self::Memory { stats: storage.stats(), storage: Box::new(storage) }
    }

    /// Takes all submissions. What is durable at once is returned; the rest is reported as
    /// [`Notice::Durable`].
    pub(crate) fn submit(
        &mut self,
        submissions: &mut Vec<Submission>,
    ) -> Result<Vec<Completion>, Ended> {
        match self {
            Self::Disk { handle, .. } => match handle.submit(submissions) {
                Ok(()) => Ok(Vec::new()),
                Err(stopped) => Err(Ended(stopped.to_string())),
            },
            Self::Memory { storage, .. } => {
                storage.turn(submissions).map_err(|error| Ended(error.to_string()))
            }
        }
    }

    /// See [`StorageHandle::backlog`].
    pub(crate) fn backlog(&self) -> Backlog {
        match self {
            Self::Disk { handle, .. } => handle.backlog(),
            Self::Memory { .. } => Backlog::Light,
        }
    }

    pub(crate) fn is_idle(&self) -> bool {
        match self {
            Self::Disk { handle, .. } => handle.queued_bytes() == 0,
            Self::Memory { .. } => true,
        }
    }

    pub(crate) fn stats(&self) -> &Arc<StorageStats> {
        match self {
            Self::Disk { handle, .. } => handle.stats(),
            Self::Memory { stats, .. } => stats,
        }
    }

    /// Finishes what was submitted.
    pub(crate) fn stop(self) {
        match self {
            Self::Disk { thread, .. } => thread.stop(),
            Self::Memory { .. } => {}
        }
    }
}

/// Applies entries and answers queries.
pub(crate) enum Applying {
    /// On threads of its own. `held_since`: jobs wait here that nobody waits for.
    Threads { threads: ApplierThread, sender: ApplierSender, held_since: Option<Instant> },
    /// On the event loop.
    Inline { applier: Box<Applier>, started: Instant },
}

impl Applying {
    pub(crate) fn on_threads(
        applier: Applier,
        machine_threads: usize,
        internal: &mpsc::UnboundedSender<Notice>,
    ) -> io::Result<Self> {
        let (done, fatal) = (internal.clone(), internal.clone());
        let on_done = move |answers| drop(done.send(Notice::Done(answers)));
        let on_fatal = move |error: EngineError| drop(fatal.send(Notice::Fatal(error.to_string())));
        let threads = ApplierThread::spawn_with(machine_threads, applier, on_done, on_fatal)?;
        Ok(Self::Threads { sender: threads.sender(), threads, held_since: None })
    }

    pub(crate) fn inline(applier: Applier) -> Self {
        Self::Inline { applier: Box::new(applier), started: Instant::now() }
    }

    /// Does the jobs, or hands them over; those that there is no room for stay in the list. What is
    /// done at once is returned; the rest is reported as [`Notice::Done`].
    pub(crate) fn take(&mut self, jobs: &mut Vec<Job>) -> Result<Vec<Done>, Ended> {
        match self {
            Self::Threads { sender, held_since, .. } => {
                if jobs.is_empty() || hold(jobs, held_since) {
                    return Ok(Vec::new());
                }
                *held_since = None;
                let done = sender.answer_instantly(jobs);
                if jobs.is_empty() { Ok(done) } else { send(sender, jobs).map(|()| done) }
            }
            Self::Inline { applier, started } => {
                if jobs.is_empty()
                    && applier.background_due().is_none_or(|due| due > started.elapsed())
                {
                    return Ok(Vec::new());
                }
                turn(applier, started.elapsed(), jobs).map_err(|error| Ended(error.to_string()))
            }
        }
    }

    /// Answers to queries of so many bytes are taken, see [`ApplierSender::taken`].
    pub(crate) fn taken(&self, bytes: usize) {
        match self {
            Self::Threads { sender, .. } => sender.taken(bytes),
            Self::Inline { .. } => {} // taken with the turn that gave them
        }
    }

    /// When [`Self::take`] must be called again even without jobs.
    pub(crate) fn due(&self) -> Option<Instant> {
        match self {
            Self::Threads { held_since, .. } => held_since.map(|since| since + HOLD),
            Self::Inline { applier, started } => applier.background_due().map(|due| *started + due),
        }
    }

    /// Makes the state durable and ends.
    pub(crate) fn stop(self) {
        match self {
            Self::Threads { threads, sender, .. } => {
                let _ = sender.try_send(vec![Job::Checkpoint]);
                threads.stop();
            }
            Self::Inline { .. } => {}
        }
    }
}

/// How long jobs may wait that nobody waits for. A follower under a trickle of writes then wakes
/// its applier for several entries at once; a query or a write of its own goes at once, and takes
/// along what waits.
const HOLD: Duration = Duration::from_millis(5);
/// So many jobs are not held: there is enough to do for one wake-up.
const HOLD_JOBS_MAX: usize = 64;

/// Whether the jobs stay.
fn hold(jobs: &[Job], held_since: &mut Option<Instant>) -> bool {
    let idle = |job: &Job| matches!(job, Job::Group(_, Work::Apply { answers_from: None, .. }));
    jobs.len() < HOLD_JOBS_MAX
        && jobs.iter().all(idle)
        && held_since.get_or_insert_with(Instant::now).elapsed() < HOLD
}

/// Hands the jobs over. What there is no room for stays and goes with the next turn, which the
/// applier's next answer brings.
fn send(sender: &ApplierSender, jobs: &mut Vec<Job>) -> Result<(), Ended> {
    match sender.try_send(std::mem::take(jobs)) {
        Ok(()) => Ok(()),
        Err(NotSent::Full(refused)) => {
            *jobs = refused;
            Ok(())
        }
        Err(stopped @ NotSent::Stopped(_)) => Err(Ended(stopped.to_string())),
    }
}

/// One turn with its syncs, which cost nothing in memory.
fn turn(
    applier: &mut Applier,
    now: Duration,
    jobs: &mut Vec<Job>,
) -> Result<Vec<Done>, EngineError> {
    applier.set_answer_room(ANSWER_BYTES_MAX);
    let mut done = applier.turn(now, jobs)?;
    while let Some(ticket) = applier.sync_wanted() {
        let synced = ticket.sync()?;
        done.extend(applier.synced(&synced));
    }
    Ok(done)
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_applier::GroupKey;
    use roadstead_spec::{Incarnation, Index};
    use roadstead_store::{Local, memory::MemoryEngine};

    const KEY: GroupKey = GroupKey { local: Local(1), incarnation: Incarnation(1) };

    fn applies(count: usize, answers_from: Option<Index>) -> Vec<Job> {
        let apply =
            |_| Job::Group(KEY, Work::Apply { first: Index(1), entries: vec![], answers_from });
        (0..count).map(apply).collect()
    }

    #[test]
    fn few_jobs_that_nobody_awaits_are_held_briefly() {
        let (internal, _done) = mpsc::unbounded_channel();
        let applier = Applier::new(Arc::new(MemoryEngine::new()));
        let mut applying = Applying::on_threads(applier, 0, &internal).unwrap();
        // No time has elapsed since a moment in the future.
        let (fresh, old) = (Instant::now() + Duration::from_secs(3600), Instant::now() - HOLD);
        for (mut jobs, since, is_held) in [
            (applies(HOLD_JOBS_MAX - 1, None), fresh, true),
            (applies(HOLD_JOBS_MAX, None), fresh, false),
            (applies(1, Some(Index(1))), fresh, false),
            (applies(1, None), old, false),
        ] {
            if let Applying::Threads { held_since, .. } = &mut applying {
                *held_since = Some(since);
            }
            assert!(applying.take(&mut jobs).is_ok());
            assert_eq!(
                (!jobs.is_empty(), applying.due()),
                (is_held, is_held.then_some(since + HOLD))
            );
        }
    }

    #[test]
    fn an_inline_applier_does_background_work_without_jobs() {
        crate::tests::run(async {
            let before = Instant::now();
            let mut applying = Applying::inline(Applier::new(Arc::new(MemoryEngine::new())));
            assert!(
                applying
                    .take(&mut vec![Job::Group(KEY, Work::Destroy)])
                    .is_ok_and(|it| it.is_empty())
            );
            assert!(applying.due() > Some(before));
            crate::tests::until(async || {
                applying.take(&mut Vec::new()).is_ok_and(|it| it.len() == 1)
            })
            .await;
            assert_eq!(applying.due(), None);
        });
    }
}
