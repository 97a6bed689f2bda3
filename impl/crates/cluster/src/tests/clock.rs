//! A clock that moves only when the test advances it, or when its thread blocks until a deadline.

use roadstead_env::{self as env, Instant, Simulator, engine::Engine, fs::FileSystem};
use std::{cell::Cell, path::Path, sync::Arc, task::Waker, time::Duration};

thread_local! {
    static NOW: Cell<Instant> = Cell::new(Instant::from_std(std::time::Instant::now()));
}

/// Replaces this thread's clock until it is dropped. Tokio's timers still use the real one.
pub(crate) struct Clock(());

impl Clock {
    pub(crate) const UNIX_SECONDS: u64 = 1_000;

    pub(crate) fn stop() -> Self {
        NOW.set(Instant::now());
        env::install(Some(&Stopped));
        Self(())
    }

    pub(crate) fn advance_ms(&self, millis: u64) {
        NOW.set(NOW.get() + Duration::from_millis(millis));
    }
}

impl Drop for Clock {
    fn drop(&mut self) {
        env::install(None);
    }
}

struct Stopped;

impl Simulator for Stopped {
    fn now(&self) -> Instant {
        NOW.get()
    }
    fn unix_time(&self) -> Duration {
        Duration::from_secs(Clock::UNIX_SECONDS)
    }
    fn uptime(&self) -> Duration {
        Duration::ZERO
    }
    fn fill_random(&self, bytes: &mut [u8]) {
        bytes.fill(1);
    }
    fn file_system(&self) -> Arc<dyn FileSystem> {
        panic!("only the clock is simulated")
    }
    fn open_database(&self, _: &Path) -> Arc<dyn Engine> {
        panic!("only the clock is simulated")
    }
    fn spawn_worker(&self, _: &'static str, _: Box<dyn FnOnce() + Send>) {
        panic!("only the clock is simulated")
    }
    fn waker(&self) -> Waker {
        Waker::noop().clone()
    }
    fn park(&self, deadline: Option<Instant>) -> bool {
        NOW.set(deadline.unwrap());
        true
    }
    fn batch_size(&self, _: usize, usual: usize) -> usize {
        usual
    }
}
