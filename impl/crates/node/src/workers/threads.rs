//! Worker threads for blocking disk I/O and for signatures, apart by purpose, so that a slow
//! operation holds up only its own queue.

use super::{Ended, Notice};
use roadstead_env::{
    Worker,
    channel::{Sender, TrySendError},
    worker::Joined,
};
use roadstead_shard::{
    LogRead,
    pbft::check::{Check, Checked},
};
use roadstead_store::LogReader;
use std::{
    collections::VecDeque,
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};
use tokio::sync::mpsc::UnboundedSender;

/// Reads of logs that wait for their thread; further ones wait with the event loop.
const LOG_READS_MAX: usize = 256;
/// Turns whose checks of signatures wait for one thread; the event loop does further ones itself.
const CHECK_TURNS_MAX: usize = 1024;
/// Background jobs that wait for their thread; further ones are refused.
const BACKGROUND_JOBS_MAX: usize = 16;

/// A thread that works off a bounded queue in order. Dropping it waits for what is under way,
/// and forgets what is queued, except for what `outlasts` the node.
struct Queue<T> {
    inbox: Sender<T>,
    ending: Arc<AtomicBool>,
    _worker: Joined,
}

impl<T: Send + 'static> Queue<T> {
    fn spawn(
        name: &'static str,
        queue_max: usize,
        outlasts: fn(&T) -> bool,
        mut work: impl FnMut(T) + Send + 'static,
    ) -> io::Result<Self> {
        let ending = Arc::new(AtomicBool::new(false));
        let ends = Arc::clone(&ending);
        let (inbox, worker) = Worker::serve(name, queue_max, move |task| {
            if outlasts(&task) || !ends.load(Relaxed) {
                work(task);
            }
        })?;
        Ok(Self { inbox, ending, _worker: worker.joined() })
    }

    fn try_send(&self, task: T) -> Result<(), TrySendError<T>> {
        self.inbox.try_send(task)
    }
}

impl<T> Drop for Queue<T> {
    fn drop(&mut self) {
        self.ending.store(true, Relaxed);
    }
}

/// Reads the logs for the groups: what followers lack, and what is to be applied after a restart. A
/// group asks for one piece at a time for each of these.
pub(crate) struct LogReads {
    worker: Queue<LogRead>,
    /// What the worker has no room for yet.
    held: VecDeque<LogRead>,
}

impl LogReads {
    /// Starts the thread. Each read is answered by [`Notice::LogRead`].
    pub(crate) fn start(reader: LogReader, done: UnboundedSender<Notice>) -> io::Result<Self> {
        let read = move |read: LogRead| {
            let entries = reader.read(read.key.local, read.from, read.entries_max, read.bytes_max);
            let _ = done.send(Notice::LogRead { read, entries });
        };
        let worker = Queue::spawn("log-reads", LOG_READS_MAX, |_| false, read)?;
        Ok(Self { worker, held: VecDeque::new() })
    }

    /// Hands reads over. Those that there is no room for go with the next call: to be made at each
    /// turn, which the thread's answers bring.
    pub(crate) fn take(&mut self, reads: Vec<LogRead>) -> Result<(), Ended> {
        self.held.extend(reads);
        while let Some(read) = self.held.pop_front() {
            match self.worker.try_send(read) {
                Ok(()) => {}
                Err(TrySendError::Full(read)) => {
                    self.held.push_front(read);
                    return Ok(());
                }
                Err(TrySendError::Disconnected(_)) => {
                    return Err(Ended("the log reader thread has exited".into()));
                }
            }
        }
        Ok(())
    }
}

/// Checks the signatures of PBFT's messages. A group keeps to one thread, and so to its order.
pub(crate) struct Signatures(Vec<Queue<Vec<Check>>>);

impl Signatures {
    /// Starts the threads. They answer by [`Notice::Checked`].
    pub(crate) fn start(threads: usize, done: &UnboundedSender<Notice>) -> io::Result<Self> {
        let start = |_| {
            let done = done.clone();
            let check = move |checks: Vec<Check>| {
                drop(done.send(Notice::Checked(checks.into_iter().map(Check::run).collect())));
            };
            Queue::spawn("signatures", CHECK_TURNS_MAX, |_| false, check)
        };
        (0..threads).map(start).collect::<io::Result<_>>().map(Self)
    }

    /// Hands checks over. Those that no thread has room for are done here, and returned.
    pub(crate) fn take(&self, mut checks: Vec<Check>) -> Vec<Checked> {
        for (number, worker) in self.0.iter().enumerate() {
            let is_its = |check: &mut Check| check.key.local.0 as usize % self.0.len() == number;
            let its = Vec::from_iter(checks.extract_if(.., is_its));
            if !its.is_empty()
                && let Err(TrySendError::Full(its) | TrySendError::Disconnected(its)) =
                    worker.try_send(its)
            {
                checks.extend(its);
            }
        }
        checks.into_iter().map(Check::run).collect()
    }
}

/// A thread for occasional disk work that no group waits for: log pages for the admin API, the size
/// of the data folder, the last records of a failed group.
pub(crate) struct Background(Queue<BackgroundJob>);

struct BackgroundJob {
    work: Box<dyn FnOnce() + Send>,
    /// What it leaves is of use when the node has ended.
    outlasts: bool,
}

impl Background {
    pub(crate) fn start(name: &'static str) -> io::Result<Self> {
        Queue::spawn(name, BACKGROUND_JOBS_MAX, |it: &BackgroundJob| it.outlasts, |it| (it.work)())
            .map(Self)
    }

    /// Does it soon; false if too many wait already: then it is dropped.
    pub(crate) fn run(&self, work: impl FnOnce() + Send + 'static) -> bool {
        self.0.try_send(BackgroundJob { work: Box::new(work), outlasts: false }).is_ok()
    }

    /// The same, and a node that ends waits for it.
    pub(crate) fn run_before_the_end(&self, work: impl FnOnce() + Send + 'static) -> bool {
        self.0.try_send(BackgroundJob { work: Box::new(work), outlasts: true }).is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc::channel;

    /// Goal: a disk that hangs costs a bounded queue, and the end waits for no more than what is
    /// under way. Method: the first job hangs.
    #[test]
    fn background_jobs_are_bounded_and_forgotten_at_the_end() {
        let background = Background::start("background").unwrap();
        let (begun, begins) = channel();
        let (disk, hangs) = channel::<()>();
        assert!(background.run(move || {
            begun.send(()).unwrap();
            let _ = hangs.recv();
        }));
        begins.recv().unwrap();
        let (done, never) = channel();
        let taken = (0..BACKGROUND_JOBS_MAX * 2)
            .take_while(|_| {
                background.run({
                    let done = done.clone();
                    move || done.send(()).unwrap()
                })
            })
            .count();
        assert_eq!(taken, BACKGROUND_JOBS_MAX);
        background.0.ending.store(true, Relaxed); // as its drop does, which waits for the disk
        drop((disk, background, done));
        assert!(never.recv().is_err(), "what was queued is forgotten");
    }

    /// Goal: the last records of a failed group are written though the node is stopped at once.
    #[test]
    fn the_end_waits_for_what_outlasts_the_node() {
        let background = Background::start("background").unwrap();
        let ((disk, hangs), (done, written)) = (channel::<()>(), channel());
        assert!(background.run(move || hangs.recv().unwrap_or_default()));
        assert!(
            background.run(|| ()) && background.run_before_the_end(move || done.send(()).unwrap())
        );
        background.0.ending.store(true, Relaxed); // as its drop does, which waits for the disk
        drop((disk, background));
        assert_eq!(written.try_recv(), Ok(()));
    }

    #[test]
    fn every_log_read_is_answered_in_order() {
        let reader = LogReader::new(Arc::new(roadstead_store::memory::MemoryEngine::new()));
        let (done, mut answers) = tokio::sync::mpsc::unbounded_channel();
        let key = roadstead_applier::GroupKey {
            local: Default::default(),
            incarnation: Default::default(),
        };
        let purpose = roadstead_shard::ReadFor::Apply;
        let read = |entries_max| LogRead {
            key,
            purpose,
            from: Default::default(),
            entries_max,
            bytes_max: 1,
        };
        let mut reads = LogReads::start(reader, done).unwrap();
        let mut wanted = Vec::from_iter((0..2 * LOG_READS_MAX).map(read));
        crate::tests::run(async {
            for number in 0..wanted.len() {
                assert!(reads.take(std::mem::take(&mut wanted)).is_ok());
                let answer = answers.recv().await;
                assert!(
                    matches!(answer, Some(Notice::LogRead { read, .. }) if read.entries_max == number)
                );
            }
        });
    }
}
