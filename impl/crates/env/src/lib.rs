//! The only way from a node to clocks, randomness, files and threads. The feature `rt` adds
//! timers, tasks and sockets.
//!
//! Each call goes to the operating system, unless a [`Simulator`] is installed on the calling thread.
//! The choice is made at run time, so a simulation runs the same compiled code as production.
//! `impl/crates/clippy.toml` rejects calls that bypass this crate.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "this crate wraps them")]

pub mod channel;
pub mod clock;
mod condvar;
pub mod engine;
pub mod fs;
pub mod random;
#[cfg(feature = "rt")]
pub mod rt;
mod signal;
pub mod worker;

pub use clock::Instant;
pub use condvar::Condvar;
pub use worker::Worker;

use engine::Engine;
use std::{cell::Cell, path::Path, sync::Arc, task::Waker, time::Duration};

/// Stands in for the operating system. Each method refers to the worker that is running, and to
/// its machine.
pub trait Simulator: Sync {
    /// See [`Instant::now`].
    fn now(&self) -> Instant;
    /// See [`clock::unix_time`].
    fn unix_time(&self) -> Duration;
    /// See [`clock::uptime`].
    fn uptime(&self) -> Duration;
    /// See [`random::fill`].
    fn fill_random(&self, bytes: &mut [u8]);
    /// The machine's files.
    fn file_system(&self) -> Arc<dyn fs::FileSystem>;
    /// Takes the place of fjall, which has threads and files of its own.
    fn open_database(&self, path: &Path) -> Arc<dyn Engine>;
    /// Starts another worker in the same process.
    fn spawn_worker(&self, name: &'static str, work: Box<dyn FnOnce() + Send>);
    /// Ends a [`park`](Self::park) of this worker.
    fn waker(&self) -> Waker;
    /// Lets other workers run until this one is woken, or until the deadline. May return early.
    ///
    /// Returns false if the worker is unwinding, and so cannot wait.
    fn park(&self, deadline: Option<Instant>) -> bool;
    /// See [`batch_size`].
    fn batch_size(&self, least: usize, usual: usize) -> usize;
}

thread_local! {
    static SIMULATOR: Cell<Option<&'static dyn Simulator>> = const { Cell::new(None) };
}

/// Sends this thread's calls to a simulator, or to the operating system again.
pub fn install(simulator: Option<&'static dyn Simulator>) {
    SIMULATOR.set(simulator);
}

/// The simulator of this thread.
#[inline]
pub fn simulator() -> Option<&'static dyn Simulator> {
    SIMULATOR.get()
}

/// The size of a batch, page or slice, which is `usual` in production. A simulation has too little
/// load to fill those, so it may choose as little as `least`. Within a run, equal arguments give
/// equal sizes on all nodes.
#[inline]
pub fn batch_size(least: usize, usual: usize) -> usize {
    simulator().map_or(usual, |it| it.batch_size(least, usual))
}
