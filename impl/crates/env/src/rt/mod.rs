//! The asynchronous half of this crate: the only way from a node to timers, tasks and
//! sockets. Each call goes to tokio, unless a [`Simulator`] is installed on the calling thread.
//!
//! `tokio::sync` needs no runtime, and is used directly. So is `tokio::select!`, but always with
//! `biased;`, because it otherwise draws from a generator that no seed controls.

pub mod retry;
mod schedule;
pub mod task;
pub mod tcp;
pub mod time;
pub mod unix;
mod wait;
pub mod worker;

pub use task::{spawn, spawn_local};
pub use wait::Wait;

use crate::Instant;
use futures_util::future::{BoxFuture, LocalBoxFuture};
use std::{cell::Cell, io, net::SocketAddr, sync::Arc, task::Waker};

/// Stands in for tokio's runtime. Each method refers to the worker that is running.
pub trait Simulator: crate::Simulator {
    /// Runs the worker's tasks until `main` ends, and drops the others.
    fn block_on(&self, main: LocalBoxFuture<'static, ()>);
    /// Adds a task.
    fn spawn_task(&self, task: LocalBoxFuture<'static, ()>);
    /// Wakes a task at the deadline, or soon if that has passed. Returns the timer's id.
    fn set_timer(&self, deadline: Instant, waker: Waker) -> u64;
    /// Does nothing if the timer has fired.
    fn cancel_timer(&self, id: u64);
    /// See [`tcp::resolve`].
    fn resolve(&self, name: &str) -> io::Result<Vec<SocketAddr>>;
    /// See [`tcp::listen`].
    fn listen(&self, address: SocketAddr) -> io::Result<tcp::TcpListener>;
    /// See [`tcp::TcpStream::connect`].
    fn connect(&self, to: SocketAddr) -> BoxFuture<'static, io::Result<Arc<dyn tcp::Socket>>>;
}

thread_local! {
    static SIMULATOR: Cell<Option<&'static dyn Simulator>> = const { Cell::new(None) };
}

/// Sends this thread's calls to a simulator, those of [`crate::Simulator`] included, or to the system again.
pub fn install(simulator: Option<&'static dyn Simulator>) {
    SIMULATOR.set(simulator);
    crate::install(simulator.map(|it| it as _));
}

#[inline]
fn simulator() -> Option<&'static dyn Simulator> {
    SIMULATOR.get()
}
