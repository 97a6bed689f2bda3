//! [Workers](Worker) whose results can be awaited.

use super::{schedule, simulator};
use crate::{Worker, channel};
use futures_util::future::LocalBoxFuture;
use std::{
    cell::Cell,
    io,
    pin::pin,
    rc::Rc,
    task::{Context, Poll},
};
use tokio::{
    runtime,
    sync::{
        mpsc::{self, error::SendError},
        oneshot,
    },
    task::LocalSet,
};

/// Runs blocking work on a new worker. The receiver fails if the work panics.
pub fn run<T: Send + 'static>(
    name: &'static str,
    work: impl FnOnce() -> T + Send + 'static,
) -> io::Result<(Worker, oneshot::Receiver<T>)> {
    let (done, output) = oneshot::channel();
    Ok((Worker::spawn(name, move || drop(done.send(work())))?, output))
}

/// Sends from a worker to a task, and blocks while the channel is full.
pub fn blocking_send<T>(sender: &mpsc::Sender<T>, message: T) -> Result<(), SendError<T>> {
    let Some(simulator) = simulator() else { return sender.blocking_send(message) };
    let (mut room, waker) = (pin!(sender.reserve()), simulator.waker());
    let permit = loop {
        match room.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(Ok(permit)) => break permit,
            Poll::Pending if simulator.park(None) => {}
            _ => return Err(SendError(message)),
        }
    };
    permit.send(message);
    Ok(())
}

/// Describes a worker that runs tasks.
#[derive(Clone, Copy, Debug)]
#[must_use]
pub struct Executor {
    name: &'static str,
    has_sockets: bool,
    stack_bytes: Option<usize>,
}

impl Executor {
    /// With timers, and without sockets, which would cost file descriptors.
    pub const fn new(name: &'static str) -> Self {
        Self { name, has_sockets: false, stack_bytes: None }
    }

    /// Its tasks may open sockets.
    pub const fn with_sockets(self) -> Self {
        Self { has_sockets: true, ..self }
    }

    /// Sets the size of its stack.
    pub const fn with_stack(self, bytes: usize) -> Self {
        Self { stack_bytes: Some(bytes), ..self }
    }

    /// Starts the worker, in the caller's span. When `main` ends, the other tasks are dropped, and
    /// then the receiver gets its output.
    pub fn spawn<F: Future<Output: Send> + 'static>(
        self,
        main: impl FnOnce() -> F + Send + 'static,
    ) -> io::Result<(Worker, oneshot::Receiver<F::Output>)> {
        let (done, output) = oneshot::channel();
        let (give, given) = channel::bounded(1);
        let work = move || {
            let Ok(runtime) = given.recv() else { return };
            let result = Rc::new(Cell::new(None));
            let slot = Rc::clone(&result);
            block_on(runtime, Box::pin(async move { slot.set(Some(main().await)) }));
            result.take().map(|it| done.send(it));
        };
        // The worker comes first, because the caller's task must not drop a runtime.
        let worker = Worker::with_stack(self.name, self.stack_bytes, Box::new(work))?;
        let _ = give.send(self.runtime()?);
        Ok((worker, output))
    }

    fn runtime(self) -> io::Result<Runtime> {
        if let Some(simulator) = simulator() {
            return Ok(Runtime::Simulated(simulator));
        }
        let mut builder = runtime::Builder::new_current_thread();
        if self.has_sockets {
            builder.enable_io();
        }
        Ok(Runtime::Tokio(builder.enable_time().build()?, tracing::Span::current()))
    }
}

enum Runtime {
    Tokio(runtime::Runtime, tracing::Span),
    Simulated(&'static dyn super::Simulator),
}

fn block_on(runtime: Runtime, main: LocalBoxFuture<'static, ()>) {
    match runtime {
        Runtime::Tokio(runtime, span) => {
            span.in_scope(move || runtime.block_on(schedule::run(&LocalSet::new(), main)));
        }
        Runtime::Simulated(simulator) => simulator.block_on(main),
    }
}
