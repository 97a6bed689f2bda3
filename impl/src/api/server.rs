//! HTTP connections of the shared port: HTTP/1.1 and HTTP/2 with prior knowledge, the latter also
//! with gRPC.

#[cfg(feature = "etcd")]
use super::{access::lacking, etcd};
use super::{
    access::{Access, Remote, protected},
    routes::{self, Admin},
    services::{self, Visitor},
};
use crate::{
    budget::Budget,
    node::{Handle, NodeOptions},
    port::{HttpConnection, HttpHandler},
    tls::{ClientName, Demands, Protection},
};
use axum::{
    Extension, Router,
    extract::State,
    http::{Request, Response},
    middleware::{self, Next},
    response::IntoResponse,
};
use hyper::{body::Incoming, server::conn::http1, service::Service};
use hyper_util::{
    rt::{TokioIo, TokioTimer},
    server::conn::auto,
    service::TowerToHyperService,
};
use std::{
    convert::Infallible,
    pin::{Pin, pin},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

/// Bytes of a request's head at most; a longer one is answered 431.
const HEAD_BYTES_MAX: usize = 32 << 10;
/// How long a connection may take for which there was only the place of a probe.
const PROBE_TIME: Duration = Duration::from_secs(3);
/// Requests that one HTTP/2 connection has under way at most.
const STREAMS_MAX: u32 = 1024;
/// Bytes that a client may have sent and the node not read, per stream and per connection.
///
/// h2 counts each unread frame as 256 bytes, and closes a connection on which they make half of its
/// window. A keep-alive has 7 bytes or more, and clients send thousands at once. With this ratio
/// the stream's window is full first, and the client waits.
const STREAM_WINDOW: u32 = 128 << 10;
const CONNECTION_WINDOW: u32 = 80 * STREAM_WINDOW;

/// Serves HTTP connections of the shared port.
pub(crate) fn serve(handle: &Handle, options: &mut NodeOptions) -> HttpHandler {
    let (body_bytes_max, read_timeout) =
        (options.limits.http_body_bytes, options.timers.read_timeout);
    let demands = options.tls.as_ref().map(|tls| tls.demands).unwrap_or_default();
    let access = Arc::new(Access::new(options.admin_token.take(), demands));
    let admin = routes::router(
        Admin { handle: handle.clone(), access: Arc::clone(&access) },
        body_bytes_max,
    );
    let for_clients = middleware::from_fn_with_state(demands.clients, admitted);
    let services = services::router(handle, options).layer(for_clients);
    let front = Front::new(handle, options, (demands, access), admin.merge(services));
    let mut builder = auto::Builder::new(LocalExecutor);
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(read_timeout)
        .max_buf_size(HEAD_BYTES_MAX);
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(HEAD_BYTES_MAX as u32);
    // A client that stalls keeps its answers in memory; one that does not even answer a ping is
    // gone.
    builder.http2().keep_alive_interval(read_timeout).keep_alive_timeout(read_timeout);
    let builder = Rc::new(builder);
    Box::new(move |connection| {
        tokio::task::spawn_local(serve_connection(Rc::clone(&builder), front.clone(), connection));
    })
}

async fn serve_connection(
    builder: Rc<auto::Builder<LocalExecutor>>,
    front: Front,
    connection: HttpConnection,
) {
    let HttpConnection { stream, remote, proof, slot, mut leaving } = connection;
    let is_probe = slot.is_probe();
    #[cfg(feature = "etcd")]
    let share = front.grpc.share();
    let visited = Visited {
        visitor: Visitor::new(front.memory.taker(), slot, leaving.clone()),
        front,
        remote: Remote { address: remote, protection: proof.protection },
        client: proof.client,
        #[cfg(feature = "etcd")]
        share,
    };
    if is_probe {
        let mut once = http1::Builder::new();
        once.keep_alive(false).max_buf_size(HEAD_BYTES_MAX);
        let serving = once.serve_connection(TokioIo::new(stream), visited);
        // However it ends, the place is free for the next one.
        let _ = tokio::time::timeout(PROBE_TIME, serving).await;
        return;
    }
    let mut serving = pin!(builder.serve_connection_with_upgrades(TokioIo::new(stream), visited));
    let ended = tokio::select! {
        ended = serving.as_mut() => ended,
        // The client finds another node before this one refuses its requests.
        Ok(_) = leaving.wait_for(|leaving| *leaving) => {
            serving.as_mut().graceful_shutdown();
            serving.await
        }
    };
    if let Err(error) = ended {
        tracing::debug!(%remote, %error, "an HTTP connection ended early");
    }
}

/// What HTTP requests are given to.
#[derive(Clone)]
struct Front {
    admin: TowerToHyperService<Router>,
    /// Of all requests to [`services`].
    memory: Budget,
    #[cfg(feature = "etcd")]
    grpc: etcd::Services,
    /// What clients of etcd's interface must have proven.
    #[cfg(feature = "etcd")]
    demanded: Protection,
    #[cfg(feature = "etcd")]
    access: Arc<Access>,
}

/// The front as one connection sees it.
struct Visited {
    front: Front,
    remote: Remote,
    visitor: Visitor,
    /// The user that its certificate names; among the extensions of each request.
    client: Option<ClientName>,
    /// What it takes of the memory of all calls.
    #[cfg(feature = "etcd")]
    share: etcd::Share,
}

#[cfg(feature = "etcd")]
type Body = tonic::body::Body;
#[cfg(not(feature = "etcd"))]
type Body = axum::body::Body;

impl Front {
    #[cfg(feature = "etcd")]
    fn new(
        handle: &Handle,
        options: &NodeOptions,
        (demands, access): (Demands, Arc<Access>),
        admin: Router,
    ) -> Self {
        let etcd = etcd::Etcd::new(handle.clone(), options);
        let admitted = middleware::from_fn_with_state(demands.clients, admitted);
        Self {
            grpc: etcd::Services::new(&etcd),
            admin: TowerToHyperService::new(admin.merge(etcd::router(etcd).layer(admitted))),
            memory: services::memory(),
            demanded: demands.clients,
            access,
        }
    }

    #[cfg(not(feature = "etcd"))]
    fn new(_: &Handle, _: &NodeOptions, _: (Demands, Arc<Access>), admin: Router) -> Self {
        Self { admin: TowerToHyperService::new(admin), memory: services::memory() }
    }
}

#[cfg(feature = "etcd")]
impl Visited {
    fn share_of(&self, request: &Request<Incoming>) -> etcd::Share {
        let (mut share, path) = (self.share.clone(), request.uri().path());
        share.is_admin =
            ["/etcdserverpb.Cluster/", "/v3/cluster/"].iter().any(|it| path.starts_with(it))
                && self.front.access.check(self.remote, request.headers()).is_ok();
        share
    }
}

impl Service<Request<Incoming>> for Visited {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>>>>;

    /// Calls of gRPC go to their service directly: they are what the node is busy with.
    fn call(&self, mut request: Request<Incoming>) -> Self::Future {
        if let Some(client) = &self.client {
            request.extensions_mut().insert(client.clone());
        }
        #[cfg(feature = "etcd")]
        if etcd::Services::takes(&request) {
            let given = self.remote.protection;
            if given < self.front.demanded {
                let refused = tonic::Status::unauthenticated(lacking(given, "clients"));
                return Box::pin(async move { Ok(refused.into_http()) });
            }
            let (services, share) = (self.front.grpc.clone(), self.share_of(&request));
            return Box::pin(async move { Ok(services.call(share, request).await) });
        }
        #[cfg(feature = "etcd")]
        {
            let share = self.share_of(&request);
            request.extensions_mut().insert(share);
        }
        request.extensions_mut().insert(self.remote);
        request.extensions_mut().insert(self.visitor.clone());
        let answer = self.front.admin.call(request);
        Box::pin(async move { Ok(answer.await?.map(Body::new)) })
    }
}

/// Clients that speak JSON must have proven what all others must.
async fn admitted(
    State(demanded): State<Protection>,
    Extension(remote): Extension<Remote>,
    request: axum::extract::Request,
    next: Next,
) -> axum::response::Response {
    match protected(remote.protection, demanded, "clients") {
        Ok(()) => next.run(request).await,
        Err(error) => error.into_response(),
    }
}

/// Runs HTTP/2 streams on the node's one thread.
#[derive(Clone, Copy, Debug)]
struct LocalExecutor;

impl<F: Future + 'static> hyper::rt::Executor<F> for LocalExecutor {
    fn execute(&self, future: F) {
        tokio::task::spawn_local(async move {
            future.await;
        });
    }
}
