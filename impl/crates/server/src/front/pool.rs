//! The threads that serve HTTP connections, so that TLS, HTTP/2 and gRPC cost the event loop
//! nothing.
//!
//! Each thread has a runtime of its own and keeps its connections: the streams of one connection
//! share its socket and its TLS session, so they would gain little from several threads. A thread
//! starts when a connection finds all others in use.

use roadstead_net::port::{HttpConnection, HttpHandler};
use roadstead_node::Handle;
use std::{
    cell::RefCell,
    io,
    sync::Arc,
    thread::{self, JoinHandle},
};
use tokio::{
    runtime,
    sync::mpsc,
    task::{LocalSet, spawn_local},
};

/// Has `serve` run for each connection on one of so many threads, or on this one if that is 0. The
/// threads end, with their connections, when the handler is dropped.
pub(super) fn handler<F: Future<Output = ()> + 'static>(
    threads: usize,
    node: Handle,
    serve: impl Fn(HttpConnection) -> F + Clone + Send + 'static,
) -> HttpHandler {
    let workers = RefCell::new(Vec::<Worker>::new());
    Box::new(move |connection| {
        let mut workers = workers.borrow_mut();
        if workers.len() < threads && workers.iter().all(|worker| worker.connections() > 0) {
            match Worker::start(node.clone(), serve.clone()) {
                Ok(worker) => workers.push(worker),
                Err(error) => tracing::warn!(%error, "no further thread for clients can start"),
            }
        }
        match workers.iter().min_by_key(|worker| worker.connections()) {
            Some(worker) => worker.give(connection),
            None => drop(spawn_local(serve(connection))),
        }
    })
}

/// Makes a connection on the thread that is to serve it.
type Moving = Box<dyn FnOnce() -> io::Result<HttpConnection> + Send>;

struct Worker {
    /// `None` ends the thread.
    queue: mpsc::UnboundedSender<Option<(Moving, Arc<()>)>>,
    /// Each of its connections holds a clone. Their slots bound the queue.
    load: Arc<()>,
    thread: Option<JoinHandle<()>>,
}

impl Worker {
    fn start<F: Future<Output = ()> + 'static>(
        node: Handle,
        serve: impl Fn(HttpConnection) -> F + Send + 'static,
    ) -> io::Result<Self> {
        let (queue, mut queued) = mpsc::unbounded_channel::<Option<(Moving, Arc<()>)>>();
        let (span, (started, has_started)) = (tracing::Span::current(), std::sync::mpsc::channel());
        let accept = move || async move {
            spawn_local(node.batch_requests());
            while let Some(Some((moving, load))) = queued.recv().await {
                match moving().map(&serve) {
                    Ok(serving) => drop(spawn_local(async move { (serving.await, load) })),
                    Err(error) => tracing::warn!(%error, "a connection cannot be served"),
                }
            }
        };
        let thread = thread::Builder::new().name("clients".to_owned()).spawn(move || {
            let _entered = span.enter();
            // Made here, since a runtime must not be dropped within another.
            match runtime::Builder::new_current_thread().enable_all().build() {
                Ok(runtime) => {
                    let _ = started.send(Ok(()));
                    LocalSet::new().block_on(&runtime, accept());
                }
                Err(error) => drop(started.send(Err(error))),
            }
        })?;
        has_started.recv().map_err(io::Error::other)??;
        Ok(Self { queue, load: Arc::default(), thread: Some(thread) })
    }

    fn connections(&self) -> usize {
        Arc::strong_count(&self.load) - 1
    }

    fn give(&self, connection: HttpConnection) {
        let HttpConnection { stream, remote, proof, slot, leaving } = connection;
        let stream = stream.detach();
        let moving =
            move || Ok(HttpConnection { stream: stream?()?, remote, proof, slot, leaving });
        let _ = self.queue.send(Some((Box::new(moving), Arc::clone(&self.load))));
    }
}

impl Drop for Worker {
    fn drop(&mut self) {
        let _ = self.queue.send(None);
        self.thread.take().map(JoinHandle::join);
    }
}
