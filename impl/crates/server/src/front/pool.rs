//! The threads that serve HTTP connections, so that TLS, HTTP/2 and gRPC cost the event loop
//! nothing.
//!
//! Each thread has a runtime of its own and keeps its connections: the streams of one connection
//! share its socket and its TLS session, so they would gain little from several threads. A thread
//! starts when a connection finds all others in use.

use roadstead_env::{
    rt::{task::spawn_local, worker::Executor},
    worker::Joined,
};
use roadstead_net::port::{HttpConnection, HttpHandler};
use roadstead_node::Handle;
use std::{cell::RefCell, io, sync::Arc};
use tokio::sync::mpsc;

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
                Err(error) => {
                    tracing::warn!(%error, "failed to start an additional thread for client connections")
                }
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
    /// Dropping it ends the thread.
    queue: mpsc::UnboundedSender<(Moving, Arc<()>)>,
    /// Each of its connections holds a clone. Their slots bound the queue.
    load: Arc<()>,
    _worker: Joined,
}

impl Worker {
    fn start<F: Future<Output = ()> + 'static>(
        node: Handle,
        serve: impl Fn(HttpConnection) -> F + Send + 'static,
    ) -> io::Result<Self> {
        let (queue, mut queued) = mpsc::unbounded_channel::<(Moving, Arc<()>)>();
        let accept = move || async move {
            spawn_local(node.batch_requests());
            while let Some((moving, load)) = queued.recv().await {
                match moving().map(&serve) {
                    Ok(serving) => drop(spawn_local(async move { (serving.await, load) })),
                    Err(error) => tracing::warn!(%error, "failed to serve a client connection"),
                }
            }
        };
        let (worker, _) = Executor::new("clients").with_sockets().spawn(accept)?;
        Ok(Self { queue, load: Arc::default(), _worker: worker.joined() })
    }

    fn connections(&self) -> usize {
        Arc::strong_count(&self.load) - 1
    }

    fn give(&self, connection: HttpConnection) {
        let HttpConnection { stream, remote, proof, selectors, slot, leaving } = connection;
        let stream = stream.detach();
        let moving = move || {
            Ok(HttpConnection { stream: stream?()?, remote, proof, selectors, slot, leaving })
        };
        let _ = self.queue.send((Box::new(moving), Arc::clone(&self.load)));
    }
}
