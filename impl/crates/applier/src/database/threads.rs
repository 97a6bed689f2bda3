//! The threads on which databases are called, and the watchdog that gives up a call which hangs.
//!
//! Nothing can end such a call. Its group stops, and a new thread takes the place of its own.

use crate::background::{BackgroundJob, Returned, SLICE};
use roadstead_base::env::{
    Instant, Worker,
    channel::{self, Receiver, Sender},
    worker::sleep,
};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

/// Databases that are called at once. They may wait for a disk, so there are more than cores.
pub(crate) const THREADS: usize = 8;
/// Time between two looks at a call. A longer gap counts as this much: the process was paused.
const LOOK: Duration = Duration::from_millis(100);
/// How long a node that stops waits for the calls that run.
const STOP_MAX: Duration = Duration::from_secs(10);

/// Shared by a database's calls and their watchdog.
#[derive(Debug, Default)]
pub(crate) struct Pulse {
    beats: AtomicU64,
    /// Set by whichever comes first: the job's end, or the watchdog.
    is_claimed: AtomicBool,
}

impl Pulse {
    /// The job has made progress.
    pub(crate) fn beat(&self) {
        self.beats.fetch_add(1, SeqCst);
    }

    fn claim(&self) -> bool {
        !self.is_claimed.swap(true, SeqCst)
    }
}

/// Watches one job.
pub(crate) struct Watchdog {
    pulse: Arc<Pulse>,
    pub(crate) timeout: Duration,
    beats: u64,
    silent: Duration,
    looked: Duration,
}

impl Watchdog {
    pub(crate) fn new((pulse, timeout): (Arc<Pulse>, Duration), now: Duration) -> Self {
        pulse.is_claimed.store(false, SeqCst);
        Self {
            beats: pulse.beats.load(SeqCst),
            pulse,
            timeout,
            silent: Duration::ZERO,
            looked: now,
        }
    }

    pub(crate) fn due(&self) -> Duration {
        self.looked + LOOK
    }

    /// Whether the job hangs. Then it never comes back.
    pub(crate) fn gives_up(&mut self, now: Duration) -> bool {
        let beats = self.pulse.beats.load(SeqCst);
        self.silent += now.saturating_sub(std::mem::replace(&mut self.looked, now)).min(LOOK);
        if std::mem::replace(&mut self.beats, beats) != beats {
            self.silent = Duration::ZERO;
        }
        self.silent >= self.timeout && self.pulse.claim()
    }

    /// Waits until these jobs' databases are dropped, so that a program may open them again.
    pub(crate) fn wait_for(all: &[Self]) {
        let begun = Instant::now();
        while all.iter().any(|it| Arc::strong_count(&it.pulse) > 1) && begun.elapsed() < STOP_MAX {
            sleep(Duration::from_millis(1));
        }
    }
}

type Report = Arc<dyn Fn(Returned) + Send + Sync>;

/// They are started when they are needed, and end when this is dropped.
pub(crate) struct Threads {
    sender: Sender<BackgroundJob>,
    jobs: Receiver<BackgroundJob>,
    report: Report,
    started: usize,
}

impl Threads {
    pub(crate) fn new(report: impl Fn(Returned) + Send + Sync + 'static) -> Self {
        let (sender, jobs) = channel::unbounded();
        Self { sender, jobs, report: Arc::new(report), started: 0 }
    }

    /// `needed`: the jobs that run or wait, this one included, and all that were ever given up.
    pub(crate) fn run(&mut self, job: BackgroundJob, needed: usize) {
        if self.started < needed {
            let (jobs, report) = (self.jobs.clone(), Arc::clone(&self.report));
            match Worker::spawn("databases", move || work(jobs, &report)) {
                Ok(_) => self.started += 1,
                Err(error) => tracing::warn!(%error, "failed to spawn a database worker thread"),
            }
        }
        let _ = self.sender.send(job); // `jobs` keeps the receiver
    }
}

fn work(jobs: Receiver<BackgroundJob>, report: &Report) {
    for job in jobs {
        let (pulse, returned) = (job.pulse(), job.run(SLICE));
        if !pulse.is_some_and(|it| it.claim()) {
            return;
        }
        report(returned);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_that_has_ended_is_not_given_up() {
        let pulse = Arc::new(Pulse::default());
        let mut watchdog = Watchdog::new((Arc::clone(&pulse), LOOK), Duration::ZERO);
        assert!(pulse.claim());
        assert!(!watchdog.gives_up(LOOK));
    }

    #[test]
    fn a_stop_waits_until_the_database_is_dropped() {
        let pulse = Arc::new(Pulse::default());
        let all = [Watchdog::new((Arc::clone(&pulse), LOOK), Duration::ZERO)];
        std::thread::spawn(move || (0..100_000).for_each(|_| pulse.beat()));
        Watchdog::wait_for(&all);
        assert_eq!(all[0].pulse.beats.load(SeqCst), 100_000);
    }
}
