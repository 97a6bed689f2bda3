//! The applier on a thread of its own, with a second one that syncs, so that applies go on while
//! the disk works, and more for [background jobs](super::background) and for digests.

use crate::{
    SLOW_THREADS,
    background::{BackgroundJob, Pool, READER_THREADS, Returned, SLICE},
    database_threads::Threads,
    external::Watchdog,
    fatal::Fatal,
    host::Applier,
    job::{Done, Job},
    reading::Reading,
    sync::{SyncTicket, Synced},
};
use parking_lot::Mutex;
use roadstead_base::{flow::AtomicQuota, memory::APPLIER_ANSWERS_BYTES_MAX};
use roadstead_env::{
    Instant, Worker, batch_size,
    channel::{self, Receiver, RecvTimeoutError, Sender, TrySendError},
    engine::EngineError,
    worker::lower_priority,
};
use std::{
    io,
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

/// Messages that wait for the applier; each holds the jobs of one turn of a shard. A full queue
/// refuses more: the shard keeps count of its jobs in flight and stops taking writes long before.
pub const QUEUED_BATCHES_MAX: usize = 1024;
/// Jobs of one turn, after which answers leave and queries are asked. One message may exceed it.
pub const TURN_JOBS_MAX: usize = 1024;
/// Instant queries that a sender answers at once. More of them are worth waking the thread.
const INSTANT_QUERIES_MAX: usize = 8;
/// Slices that wait to be read, each with a view; one more goes without a digest.
const READINGS_MAX: usize = 32;

enum Input {
    Jobs(Vec<Job>),
    Synced(Synced),
    Returned(Box<Returned>),
    Digested(Done),
    SyncFailed(EngineError),
    Stop,
}

/// What each thread that works for the applier owns.
#[derive(Clone)]
struct Helper {
    inbox: Sender<Input>,
    _fatal: Fatal,
}

impl Helper {
    /// Returns `None` if the applier has ended.
    fn send(&self, input: Input) -> Option<()> {
        self.inbox.send(input).ok()
    }
}

/// The running threads. Dropping it does what is queued, then ends them.
#[derive(Debug)]
pub struct ApplierThread {
    sender: ApplierSender,
    threads: Vec<Worker>,
}

/// Gives jobs to the applier, from any thread, without ever blocking.
#[derive(Clone, Debug)]
pub struct ApplierSender {
    inbox: Sender<Input>,
    answers: AtomicQuota,
    shared: Weak<Shared>,
}

#[derive(Debug)]
struct Shared {
    /// Its thread holds the lock, except while it waits for work.
    applier: Mutex<Applier>,
    /// Batches of jobs that were sent, and that the applier has not got yet.
    queued: AtomicUsize,
}

/// The jobs were not taken; here they are again.
#[derive(Debug, thiserror::Error)]
pub enum NotSent {
    /// [`QUEUED_BATCHES_MAX`] messages are waiting.
    #[error("the apply queue is full: {QUEUED_BATCHES_MAX} batches are waiting; retry later")]
    Full(Vec<Job>),
    /// The applier has ended, by [`ApplierThread`]'s drop or by a failure of the state database.
    #[error("the apply thread has exited; the node is shutting down")]
    Stopped(Vec<Job>),
}

impl ApplierThread {
    /// Starts the threads. `on_done` is called on the applier thread, once per turn that has
    /// answers, and must not block. `on_fatal` is called at most once, when a commit or a sync has
    /// failed, or a thread has panicked: the process must end, since nobody knows what the state
    /// database holds.
    pub fn spawn(
        applier: Applier,
        on_done: impl Fn(Vec<Done>) + Send + 'static,
        on_fatal: impl FnOnce(EngineError) + Send + 'static,
    ) -> io::Result<Self> {
        Self::spawn_with(0, applier, on_done, on_fatal)
    }

    /// The same, with so many further threads for groups that have much to apply.
    pub fn spawn_with(
        machine_threads: usize,
        applier: Applier,
        on_done: impl Fn(Vec<Done>) + Send + 'static,
        on_fatal: impl FnOnce(EngineError) + Send + 'static,
    ) -> io::Result<Self> {
        let (inbox, jobs) = channel::bounded(QUEUED_BATCHES_MAX);
        let fatal = Fatal::new(on_fatal);
        let helper = Helper { inbox: inbox.clone(), _fatal: fatal.clone() };
        // One slot: the applier asks for one sync at a time.
        let synced = helper.clone();
        let (to_syncer, syncer) = Worker::serve("state-sync", 1, move |ticket: SyncTicket| {
            synced.send(ticket.sync().map_or_else(Input::SyncFailed, Input::Synced));
        })?;
        let (to_reader, readers) =
            background_threads("long-queries", READER_THREADS, || (), &helper)?;
        let (to_slow, slow) =
            background_threads("slow-machines", SLOW_THREADS, lower_priority, &helper)?;
        let (to_machines, machines) =
            background_threads("machines", machine_threads, || (), &helper)?;
        let ((to_digests, mut readings), digested) = (channel::bounded(READINGS_MAX), helper);
        let digests = Worker::spawn("comparisons", move || {
            let read = |reading: Reading| digested.send(Input::Digested(reading.run()));
            readings.try_for_each(read);
        })?;
        let answers = AtomicQuota::new(APPLIER_ANSWERS_BYTES_MAX);
        let applier = Mutex::new(applier.lending(machine_threads));
        let shared = Arc::new(Shared { applier, queued: AtomicUsize::new(0) });
        let returned = inbox.clone();
        let databases =
            Threads::new(move |job| drop(returned.send(Input::Returned(Box::new(job)))));
        let sender =
            ApplierSender { inbox, answers: answers.clone(), shared: Arc::downgrade(&shared) };
        let mut main = Main {
            databases,
            jobs,
            to_syncer,
            to_reader,
            to_slow,
            to_machines,
            to_digests,
            started: Instant::now(),
            answers,
        };
        let host = Worker::spawn("applier", move || {
            if let Err(error) = main.run(&shared, &on_done) {
                fatal.report(error);
            }
            let running = shared.applier.lock().background.take_watchdogs();
            drop((shared, main));
            Watchdog::wait_for(&running);
        })?;
        let threads =
            [vec![host, syncer, digests], readers, slow, machines].into_iter().flatten().collect();
        Ok(Self { sender, threads })
    }

    /// A handle for a shard.
    pub fn sender(&self) -> ApplierSender {
        self.sender.clone()
    }

    /// Does what is queued, then ends the threads. It does not sync: ask for a [`Job::Checkpoint`]
    /// before, to start faster the next time. Groups on other threads only end their slice.
    pub fn stop(self) {
        drop(self);
    }
}

impl Drop for ApplierThread {
    fn drop(&mut self) {
        // An error means that the applier has ended already.
        let _ = self.sender.inbox.send(Input::Stop);
        for thread in self.threads.drain(..) {
            if !thread.join() {
                tracing::error!(
                    "an apply thread panicked; please report this as a bug in Roadstead"
                );
            }
        }
    }
}

impl ApplierSender {
    /// Answers to queries of so many bytes, see [`Done::answer_bytes`], are taken: there is room
    /// for others.
    pub fn taken(&self, bytes: usize) {
        self.answers.release(bytes);
    }

    /// If the applier is idle, takes the instant queries off the front of `jobs`, and answers them on
    /// this thread. They never overtake a job that was sent before.
    pub fn answer_instantly(&self, jobs: &mut Vec<Job>) -> Vec<Done> {
        let shared = self.shared.upgrade().filter(|it| it.queued.load(SeqCst) == 0);
        let Some(mut applier) = shared.as_ref().and_then(|it| it.applier.try_lock()) else {
            return Vec::new();
        };
        let first = jobs.iter().take(INSTANT_QUERIES_MAX);
        let done = Vec::from_iter(first.map_while(|job| applier.answer_instantly(job)));
        jobs.drain(..done.len());
        charge(&self.answers, &done);
        done
    }

    /// Queues the jobs of one turn.
    pub fn try_send(&self, jobs: Vec<Job>) -> Result<(), NotSent> {
        let Some(shared) = self.shared.upgrade() else { return Err(NotSent::Stopped(jobs)) };
        shared.queued.fetch_add(1, SeqCst);
        let sent = self.inbox.try_send(Input::Jobs(jobs));
        sent.inspect_err(|_| _ = shared.queued.fetch_sub(1, SeqCst)).map_err(
            |refused| match refused {
                TrySendError::Full(Input::Jobs(jobs)) => NotSent::Full(jobs),
                TrySendError::Disconnected(Input::Jobs(jobs)) => NotSent::Stopped(jobs),
                // Only jobs are sent here.
                TrySendError::Full(_) | TrySendError::Disconnected(_) => {
                    NotSent::Stopped(Vec::new())
                }
            },
        )
    }
}

/// Answers are charged before they leave, since the receiver releases them.
fn charge(answers: &AtomicQuota, done: &[Done]) {
    let _ = answers.charge(done.iter().map(Done::answer_bytes).sum());
}

/// Threads that share a queue with a slot for each. They end when the applier does.
fn background_threads(
    name: &'static str,
    count: usize,
    prepare: fn(),
    helper: &Helper,
) -> io::Result<(Sender<BackgroundJob>, Vec<Worker>)> {
    let (sender, jobs) = channel::bounded::<BackgroundJob>(count);
    let spawn = |_| {
        let (mut jobs, helper) = (jobs.clone(), helper.clone());
        Worker::spawn(name, move || {
            prepare();
            jobs.try_for_each(|job| helper.send(Input::Returned(Box::new(job.run(SLICE)))));
        })
    };
    Ok((sender, (0..count).map(spawn).collect::<io::Result<_>>()?))
}

struct Main {
    jobs: Receiver<Input>,
    to_syncer: Sender<SyncTicket>,
    to_reader: Sender<BackgroundJob>,
    to_slow: Sender<BackgroundJob>,
    to_machines: Sender<BackgroundJob>,
    databases: Threads,
    to_digests: Sender<Reading>,
    started: Instant,
    /// Bytes of answers that nobody has taken.
    answers: AtomicQuota,
}

impl Main {
    fn run(&mut self, shared: &Shared, on_done: &impl Fn(Vec<Done>)) -> Result<(), EngineError> {
        let (mut applier, mut jobs) = (shared.applier.lock(), Vec::new());
        let mut stopping = false;
        while !stopping {
            let (mut done, due) = (Vec::new(), applier.background_due());
            drop(applier);
            let mut next = self.wait(due);
            applier = shared.applier.lock();
            while let Some(input) = next {
                match input {
                    Input::Jobs(more) => {
                        shared.queued.fetch_sub(1, SeqCst);
                        if jobs.is_empty() { jobs = more } else { jobs.extend(more) }
                    }
                    Input::Synced(synced) => done.extend(applier.synced(&synced)),
                    Input::Returned(returned) => applier.returned(*returned)?,
                    Input::Digested(digested) => done.push(digested),
                    Input::SyncFailed(error) => return Err(error),
                    Input::Stop => stopping = true,
                }
                let has_room = !stopping && jobs.len() < batch_size(2, TURN_JOBS_MAX);
                next = has_room.then(|| self.jobs.try_recv().ok()).flatten();
            }
            applier.set_answer_room(self.answers.available());
            done.extend(applier.turn(self.started.elapsed(), &mut jobs)?);
            for reading in applier.readings.drain(..) {
                if let Err(TrySendError::Full(reading) | TrySendError::Disconnected(reading)) =
                    self.to_digests.try_send(reading)
                {
                    done.push(reading.answer(None, None));
                }
            }
            if !done.is_empty() {
                charge(&self.answers, &done);
                on_done(done);
            }
            if let Some(ticket) = applier.sync_wanted() {
                // The syncer ends after us only.
                let _ = self.to_syncer.send(ticket);
            }
            while let Some(job) = applier.background_job() {
                let threads = match job.pool {
                    Pool::LongQueries => &self.to_reader,
                    Pool::SlowMachines => &self.to_slow,
                    Pool::Machines => &self.to_machines,
                    Pool::Databases => {
                        self.databases.run(job, applier.background.database_threads());
                        continue;
                    }
                };
                let _ = threads.send(job);
            }
        }
        Ok(())
    }

    /// The next input, or `None` when background work is due first.
    fn wait(&self, due: Option<Duration>) -> Option<Input> {
        let Some(due) = due else {
            return Some(self.jobs.recv().unwrap_or(Input::Stop));
        };
        let pause: Duration = due.saturating_sub(self.started.elapsed());
        match self.jobs.recv_timeout(pause) {
            Ok(input) => Some(input),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => Some(Input::Stop),
        }
    }
}
