//! The watchdog that gives up a call to a database which hangs.
//!
//! Nothing can end such a call. Its group stops, and a new thread takes the place of its own.

use roadstead_env::{Instant, worker::sleep};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::SeqCst},
    },
    time::Duration,
};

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

    pub(crate) fn claim(&self) -> bool {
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
