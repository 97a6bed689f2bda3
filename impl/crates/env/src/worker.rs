//! Workers: threads in production, coroutines in a simulation.
//!
//! A simulation switches workers whenever one waits, whether for a channel, a condition variable,
//! the clock or a sync. A worker must not hold a mutex that others need across such a wait.

use super::{
    channel::{self, Receiver, RecvTimeoutError, Sender},
    signal::Signal,
    simulator,
};
use std::{fmt, io, thread, time::Duration};

/// A running worker. Dropping the handle leaves it running.
pub struct Worker(Handle);

enum Handle {
    Thread(thread::JoinHandle<()>),
    /// Receives a message when the work returns.
    Simulated(Receiver<()>),
}

impl Worker {
    /// Starts a worker.
    pub fn spawn(name: &'static str, work: impl FnOnce() + Send + 'static) -> io::Result<Self> {
        Self::with_stack(name, None, Box::new(work))
    }

    /// Starts a worker that may need a larger stack than the default.
    pub fn with_stack(
        name: &'static str,
        stack_bytes: Option<usize>,
        work: Box<dyn FnOnce() + Send>,
    ) -> io::Result<Self> {
        let Some(simulator) = simulator() else {
            let named = thread::Builder::new().name(name.to_owned());
            let sized = stack_bytes.into_iter().fold(named, thread::Builder::stack_size);
            return sized.spawn(work).map(|thread| Self(Handle::Thread(thread)));
        };
        let (done, returned) = channel::bounded(1);
        let work = move || {
            work();
            let _ = done.send(());
        };
        simulator.spawn_worker(name, Box::new(work));
        Ok(Self(Handle::Simulated(returned)))
    }

    /// Starts a worker that handles a bounded queue in order, until all senders are dropped.
    pub fn serve<T: Send + 'static>(
        name: &'static str,
        capacity: usize,
        handle: impl FnMut(T) + Send + 'static,
    ) -> io::Result<(Sender<T>, Self)> {
        let (sender, queue) = channel::bounded(capacity);
        Ok((sender, Self::spawn(name, move || queue.for_each(handle))?))
    }

    /// Starts a worker that calls `tick` at once, and again after the pause that it returns.
    pub fn repeat(
        name: &'static str,
        mut tick: impl FnMut() -> Duration + Send + 'static,
    ) -> io::Result<(Repeating, Self)> {
        let (_stop, stopped) = channel::bounded(1);
        let work = move || while stopped.recv_timeout(tick()) == Err(RecvTimeoutError::Timeout) {};
        Ok((Repeating { _stop }, Self::spawn(name, work)?))
    }

    /// Waits for the worker to end. Returns false if it panicked.
    pub fn join(self) -> bool {
        match self.0 {
            Handle::Thread(thread) => thread.join().is_ok(),
            Handle::Simulated(returned) => returned.recv().is_ok(),
        }
    }

    /// A handle that waits for the worker when it is dropped.
    pub const fn joined(self) -> Joined {
        Joined(Some(self))
    }
}

impl fmt::Debug for Worker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Worker")
    }
}

/// Dropping it ends a [`Worker::repeat`] after its current tick.
#[derive(Debug)]
pub struct Repeating {
    _stop: Sender<()>,
}

/// See [`Worker::joined`]. Declare it after the field whose drop ends the worker.
#[derive(Debug)]
pub struct Joined(Option<Worker>);

impl Drop for Joined {
    fn drop(&mut self) {
        self.0.take().map(Worker::join);
    }
}

/// Blocks this worker.
pub fn sleep(duration: Duration) {
    match Signal::new() {
        Some(signal) => drop(signal.wait(Some(duration), || None::<()>)),
        None => thread::sleep(duration),
    }
}

/// Lowers this worker's priority, so that it gets a third of the CPU time of its competitors. Only
/// Linux has priorities for threads.
pub fn lower_priority() {
    #[cfg(target_os = "linux")]
    if simulator().is_none() {
        let _ = rustix::process::setpriority_process(Some(rustix::thread::gettid()), 5);
    }
}
