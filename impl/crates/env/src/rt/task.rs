//! Tasks. An item behaves like its namesake in [`tokio::task`].

use super::{Simulator, simulator};
use futures_util::{
    FutureExt, StreamExt,
    future::{self, Either, LocalBoxFuture},
    stream::FuturesUnordered,
};
use std::{
    pin::Pin,
    task::{Context, Poll},
};
use tokio::sync::oneshot;

// It works without a runtime.
pub use tokio::task::yield_now;

/// Starts a task.
pub fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    match simulator() {
        None => JoinHandle(Either::Left(tokio::spawn(task))),
        Some(simulator) => spawn_simulated(simulator, Box::pin(task)),
    }
}

/// Starts a task on this [executor](crate::rt::worker::Executor).
pub fn spawn_local<T: 'static>(task: impl Future<Output = T> + 'static) -> JoinHandle<T> {
    match simulator() {
        None => JoinHandle(Either::Left(tokio::task::spawn_local(task))),
        Some(simulator) => spawn_simulated(simulator, Box::pin(task)),
    }
}

fn spawn_simulated<T: 'static>(
    simulator: &dyn Simulator,
    task: LocalBoxFuture<'static, T>,
) -> JoinHandle<T> {
    let ((done, output), (task, abort)) = (oneshot::channel(), future::abortable(task));
    simulator.spawn_task(Box::pin(async { drop(task.await.map(|it| done.send(it))) }));
    JoinHandle(Either::Right((output, abort)))
}

/// A task has panicked, or was aborted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JoinError;

/// Resolves to a task's output. Dropping it leaves the task running.
#[derive(Debug)]
pub struct JoinHandle<T>(
    Either<tokio::task::JoinHandle<T>, (oneshot::Receiver<T>, future::AbortHandle)>,
);

impl<T> JoinHandle<T> {
    /// A handle that can only abort the task.
    pub fn abort_handle(&self) -> AbortHandle {
        AbortHandle(match &self.0 {
            Either::Left(task) => Either::Left(task.abort_handle()),
            Either::Right((_, abort)) => Either::Right(abort.clone()),
        })
    }
}

impl<T> Future for JoinHandle<T> {
    type Output = Result<T, JoinError>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        match &mut self.0 {
            Either::Left(task) => task.poll_unpin(cx).map_err(|_| JoinError),
            Either::Right((output, _)) => output.poll_unpin(cx).map_err(|_| JoinError),
        }
    }
}

/// Aborts a task.
#[derive(Debug)]
pub struct AbortHandle(Either<tokio::task::AbortHandle, future::AbortHandle>);

impl AbortHandle {
    /// The task is dropped instead of being polled again.
    pub fn abort(&self) {
        match &self.0 {
            Either::Left(task) => task.abort(),
            Either::Right(task) => task.abort(),
        }
    }
}

/// Tasks that are aborted when the set is dropped.
#[derive(Debug)]
pub struct JoinSet<T>(FuturesUnordered<JoinHandle<T>>);

impl<T> Default for JoinSet<T> {
    fn default() -> Self {
        Self(FuturesUnordered::new())
    }
}

impl<T> JoinSet<T> {
    /// Adds a task.
    pub fn insert(&mut self, task: JoinHandle<T>) -> AbortHandle {
        let abort = task.abort_handle();
        self.0.push(task);
        abort
    }

    /// The number of tasks that have not been joined.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    /// Waits for any task to end. `None` if the set is empty.
    pub async fn join_next(&mut self) -> Option<Result<T, JoinError>> {
        self.0.next().await
    }

    /// Removes a task that has ended.
    pub fn try_join_next(&mut self) -> Option<Result<T, JoinError>> {
        self.0.next().now_or_never().flatten()
    }

    /// Aborts all tasks, and waits until they are dropped.
    pub async fn shutdown(&mut self) {
        self.abort_all();
        while self.join_next().await.is_some() {}
    }

    fn abort_all(&self) {
        self.0.iter().for_each(|task| task.abort_handle().abort());
    }
}

impl<T> Drop for JoinSet<T> {
    fn drop(&mut self) {
        self.abort_all();
    }
}
