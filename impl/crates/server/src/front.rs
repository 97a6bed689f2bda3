//! Serves the HTTP connections of the shared port: HTTP/1.1, and HTTP/2 with prior knowledge, which
//! also carries gRPC.

mod admitted;
mod audit;
mod cork;
mod exclusion;
mod flow;
mod glue;
mod http1;
mod http2;
mod pool;
mod preface;
#[cfg(feature = "etcd")]
mod tenant;
#[cfg(feature = "etcd")]
mod turns;

use super::access::{Access, Admission, Remote, Shown, Users, share_with, spare_dialog};
use axum::{
    Router,
    http::{Method, Request, Response, StatusCode, Version, header},
    response::IntoResponse,
};
use cork::Corked;
use exclusion::Exclusion;
use flow::Flow;
use glue::LocalExecutor;
use hyper::{body::Incoming, service::Service};
use hyper_util::{rt::TokioIo, server::conn::auto, service::TowerToHyperService};
use roadstead_base::{flow::AtomicQuota, settings::Timers};
use roadstead_env::clock;
#[cfg(feature = "etcd")]
use roadstead_etcd as etcd;
use roadstead_http::{
    audit::{AuditLog, Auditor},
    hosts::Hosts,
    refusal::Refusal,
    routes,
    routes::Admin,
    services,
    services::Visitor,
};
use roadstead_net::{
    port::{Handlers, HttpConnection, HttpHandler, LoginHandler},
    tls::Protection,
};
use roadstead_node::{Handle, NodeOptions};
use std::{
    convert::Infallible,
    io,
    pin::{Pin, pin},
    rc::Rc,
    sync::Arc,
    time::{Duration, UNIX_EPOCH},
};
use tokio::sync::watch;

/// Bytes of a request's head at most; a longer one is answered 431.
const HEAD_BYTES_MAX: usize = 32 << 10;
/// How long a connection may take for which there was only the place of a probe.
const PROBE_TIME: Duration = Duration::from_secs(3);
/// Bytes that wait in an HTTP/2 connection's socket before they are sent. By default these are
/// megabytes, which would hide a slow client's progress, and delay each ping behind them.
const UNSENT_BYTES_MAX: u32 = 128 << 10;
/// Requests other than gRPC's that one HTTP/2 connection is served at once.
const REQUESTS_MAX: u32 = 1024;

/// Serves HTTP connections of the shared port, and logins of native clients.
pub(crate) fn serve(handle: &Handle, options: &mut NodeOptions) -> Handlers {
    let front = Front::new(handle, options);
    let Access { users, token, hosts, .. } = &*front.access;
    if options.tls.as_ref().map(|tls| tls.demands.peers).unwrap_or_default()
        < Protection::Certificate
    {
        roadstead_env::rt::spawn_local(Arc::clone(users).warn_of_open_peers(token.is_some()));
    }
    let (users, hosts) = (Arc::clone(users), Arc::clone(hosts));
    let logins: LoginHandler = Box::new(move |group, consistency, credentials| {
        let users = Arc::clone(&users);
        Box::pin(async move {
            let answer = users.native_token(group, consistency, &credentials).await?;
            Ok(postcard::to_allocvec(&answer).unwrap_or_default().into())
        })
    });
    (http(front, options.pool_threads(), options.timers), logins, hosts)
}

fn http(front: Front, threads: usize, timers: Timers) -> HttpHandler {
    pool::handler(threads, front.node.clone(), move |connection| {
        serve_connection(front.clone(), connection, timers)
    })
}

async fn serve_connection(front: Front, connection: HttpConnection, timers: Timers) {
    let HttpConnection { mut stream, remote, proof, selectors, slot, mut leaving } = connection;
    let mut exclusion = front.exclusion.clone();
    let (is_probe, terms) = (slot.is_probe(), slot.terms());
    let auditor = front.audit.auditor(remote);
    #[cfg(feature = "etcd")]
    let share = front.grpc.share(Arc::clone(&auditor), proof.client.clone());
    let admitted = Arc::new(admitted::Admitted::new(Arc::clone(&front.access), proof.clone()));
    let watched = Arc::clone(&admitted);
    let revoked: services::Revoked = Arc::new(move || Box::pin(Arc::clone(&watched).revoked()));
    let visited = Rc::new(Visited {
        visitor: Visitor::new(front.memory.account(), slot, leaving.clone(), revoked),
        front,
        remote: Remote { address: remote, proof, selectors, terms },
        auditor,
        #[cfg(feature = "etcd")]
        share,
        #[cfg(feature = "etcd")]
        turns: turns::Turns::new(REQUESTS_MAX),
        #[cfg(feature = "etcd")]
        tenant: Default::default(),
        dismissal: Default::default(),
        admitted,
    });
    let service = Connection(Rc::clone(&visited));
    if is_probe {
        let mut once = hyper::server::conn::http1::Builder::new();
        once.keep_alive(false).max_buf_size(HEAD_BYTES_MAX);
        let serving = once.serve_connection(TokioIo::new(stream), service);
        // However it ends, the place is free for the next one.
        let _ = roadstead_env::rt::time::timeout(PROBE_TIME, serving).await;
        return;
    }
    let admission =
        roadstead_env::rt::time::timeout(timers.read_timeout, exclusion.admit(&mut stream));
    let opening = tokio::select! {
        biased;
        opening = admission => opening.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())),
        () = shutdown(&mut leaving) => return,
    };
    let opening = match opening {
        Ok(opening) => opening,
        Err(error) => return tracing::debug!(%remote, %error, "an HTTP connection ended early"),
    };
    let (flow, is_http2) = (Flow::new(), opening.is_http2());
    if is_http2 && let Err(error) = stream.limit_unsent(UNSENT_BYTES_MAX) {
        tracing::debug!(%remote, %error, "failed to limit a socket's unsent bytes");
    }
    let mut builder = auto::Builder::new(LocalExecutor);
    http1::configure(&mut builder, &flow, &timers);
    http2::configure(&mut builder, &flow, &timers);
    let stream = Corked::new(flow.meter(stream, opening.frame_counter()));
    let io = TokioIo::new(tokio::io::join(opening.chain(stream.clone()), stream.clone()));
    let mut serving = pin!(builder.serve_connection_with_upgrades(io, service));
    let serve = async {
        tokio::select! {
            biased;
            ended = stream.drive(serving.as_mut(), is_http2) => return ended,
            // The client finds another node before this one refuses its requests.
            () = shutdown(&mut leaving) => {}
            () = exclusion.next(), if is_http2 => {}
            () = visited.dismissal.notified() => {}
        }
        serving.as_mut().graceful_shutdown();
        stream.drive(serving.as_mut(), is_http2).await
    };
    let stall = timers.keepalive_interval + timers.keepalive_timeout;
    let ended = tokio::select! {
        biased;
        ended = async { if is_http2 { flow.drive(serve, stall).await } else { serve.await } } => ended,
        () = Arc::clone(&visited.admitted).revoked() => {
            Err(io::Error::other("the client may no longer use its group"))
        }
    };
    if let Err(error) = ended.unwrap_or_else(|error| Err(error.into())) {
        tracing::debug!(%remote, %error, "an HTTP connection ended early");
    }
}

async fn shutdown(leaving: &mut watch::Receiver<bool>) {
    if leaving.wait_for(|leaving| *leaving).await.is_err() {
        std::future::pending().await
    }
}

/// What HTTP requests are given to.
#[derive(Clone)]
struct Front {
    node: Handle,
    exclusion: Exclusion,
    access: Arc<Access>,
    audit: Arc<AuditLog>,
    routes: TowerToHyperService<Router>,
    /// Of all requests to [`services`].
    memory: AtomicQuota,
    #[cfg(feature = "etcd")]
    grpc: etcd::Services,
}

/// The front as one connection sees it.
struct Visited {
    front: Front,
    remote: Remote,
    auditor: Arc<Auditor>,
    visitor: Visitor,
    /// Its accounts with the quotas of etcd's API.
    #[cfg(feature = "etcd")]
    share: etcd::Share,
    #[cfg(feature = "etcd")]
    turns: turns::Turns,
    #[cfg(feature = "etcd")]
    tenant: tokio::sync::OnceCell<tenant::Binding>,
    /// Closes a connection beyond its tenant's limit, once its calls have ended.
    dismissal: tokio::sync::Notify,
    admitted: Arc<admitted::Admitted>,
}

/// hyper's service for one connection.
struct Connection(Rc<Visited>);

#[cfg(feature = "etcd")]
type Body = tonic::body::Body;
#[cfg(not(feature = "etcd"))]
type Body = axum::body::Body;

type Answering = Pin<Box<dyn Future<Output = Result<Response<Body>, Infallible>>>>;

impl Front {
    fn new(handle: &Handle, options: &mut NodeOptions) -> Self {
        let hosts = Arc::new(Hosts::new(handle, options));
        let joining = Arc::new(roadstead_http::join::Template::new(options));
        #[cfg(feature = "etcd")]
        let etcd = etcd::Etcd::new(handle.clone(), options);
        let users = Arc::new(Users::new(
            handle,
            options,
            #[cfg(feature = "etcd")]
            &etcd,
        ));
        let asked = Arc::clone(&users);
        let logins: services::Logins = Box::new(move |group, credentials| {
            let users = Arc::clone(&asked);
            Box::pin(async move { users.header_token(group, &credentials).await })
        });
        #[cfg(feature = "etcd")]
        let admin = Admin::new(handle.clone(), Some(etcd.meter()));
        #[cfg(not(feature = "etcd"))]
        let admin = Admin::new(handle.clone(), None);
        let routes = routes::router(admin, options.limits.http_body_bytes)
            .layer(axum::Extension(joining))
            .layer(axum::Extension(Arc::clone(&hosts)))
            .merge(services::router(handle, options, logins));
        #[cfg(feature = "etcd")]
        let routes = routes.merge(etcd::router(etcd.clone()));
        let browsers = options.browsers.clone();
        Self {
            node: handle.clone(),
            exclusion: Exclusion(handle.internal().watch_exclusion()),
            audit: AuditLog::new(handle.clone()),
            access: Arc::new(Access {
                default_group: options.default_group(),
                token: options.admin_token.take(),
                browsers,
                users,
                handle: handle.clone(),
                hosts,
            }),
            routes: TowerToHyperService::new(routes),
            memory: handle.internal().quotas().http_services.clone(),
            #[cfg(feature = "etcd")]
            grpc: etcd::Services::new(&etcd),
        }
    }
}

/// In which form a client expects its answers.
#[derive(Clone, Copy)]
enum Interface {
    #[cfg(feature = "etcd")]
    Grpc,
    #[cfg(feature = "etcd")]
    EtcdJson,
    Other,
}

#[cfg(feature = "etcd")]
impl Interface {
    fn of(request: &Request<Incoming>) -> Self {
        if etcd::Services::takes(request) {
            Self::Grpc
        } else if request.uri().path().starts_with(etcd::JSON_PREFIX) {
            Self::EtcdJson
        } else {
            Self::Other
        }
    }

    const fn is_grpc(self) -> bool {
        matches!(self, Self::Grpc)
    }

    fn refuse(self, refusal: Refusal) -> Response<Body> {
        match self {
            Self::Grpc => etcd::status(refusal).into_http(),
            Self::EtcdJson => etcd::json(refusal).map(Body::new),
            Self::Other => refusal.into_response().map(Body::new),
        }
    }
}

#[cfg(not(feature = "etcd"))]
impl Interface {
    const fn of(_: &Request<Incoming>) -> Self {
        Self::Other
    }

    const fn is_grpc(self) -> bool {
        false
    }

    fn refuse(self, refusal: Refusal) -> Response<Body> {
        refusal.into_response()
    }
}

fn at_once(response: Response<Body>) -> Answering {
    Box::pin(std::future::ready(Ok(response)))
}

fn with_date(answering: Answering) -> Answering {
    Box::pin(async move {
        let mut response = answering.await?;
        if let Ok(date) = httpdate::fmt_http_date(UNIX_EPOCH + clock::unix_time()).try_into() {
            response.headers_mut().insert(header::DATE, date);
        }
        Ok(response)
    })
}

impl Service<Request<Incoming>> for Connection {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Answering;

    fn call(&self, request: Request<Incoming>) -> Answering {
        #[cfg(feature = "etcd")]
        let request = etcd::resolve_alias(request);
        let interface = Interface::of(&request);
        let is_http2 = request.version() == Version::HTTP_2;
        let answering = self.0.serve(interface, request);
        if is_http2 && !interface.is_grpc() { with_date(answering) } else { answering }
    }
}

impl Visited {
    fn serve(self: &Rc<Self>, interface: Interface, request: Request<Incoming>) -> Answering {
        let origin = match self.front.access.page(&self.remote, &request) {
            Ok(None) => return self.guarded(interface, request),
            Ok(Some(origin)) => origin,
            Err(refusal) => return at_once(interface.refuse(refusal)),
        };
        let answering = if request.method() == Method::OPTIONS {
            at_once(StatusCode::NO_CONTENT.into_response().map(Body::new))
        } else {
            self.guarded(interface, request)
        };
        Box::pin(async move {
            let mut response = answering.await?;
            share_with(origin, response.headers_mut());
            Ok(response)
        })
    }

    /// The one way to the handlers.
    fn guarded(self: &Rc<Self>, interface: Interface, request: Request<Incoming>) -> Answering {
        #[cfg(feature = "etcd")]
        if request.version() == Version::HTTP_2 && !interface.is_grpc() {
            let share = self.tenant.get().map_or(&self.share, |it| &it.share);
            let turn = self.turns.next(share, &request);
            let answering = self.checked(interface, request);
            return Box::pin(async move {
                let Some(turn) = turn.await else { return Ok(interface.refuse(Refusal::Busy)) };
                Ok(answering.await?.map(|body| etcd::keeping(body, turn)))
            });
        }
        self.checked(interface, request)
    }

    fn checked(self: &Rc<Self>, interface: Interface, request: Request<Incoming>) -> Answering {
        let (access, remote) = (&self.front.access, &self.remote);
        let refusal = match access.select(remote, &request) {
            #[cfg(feature = "etcd")]
            Ok(None) if self.tenant.initialized() => Refusal::OtherTenant,
            Ok(None) => return self.serve_cluster(interface, request),
            Ok(Some(name)) => {
                match access.admit_tenant(remote, &request, interface.is_grpc()).map(|()| name) {
                    #[cfg(feature = "etcd")]
                    Ok(name) => return self.serve_tenant(name, interface, request),
                    #[cfg(not(feature = "etcd"))]
                    Ok(_) => Refusal::NotForTenants,
                    Err(refusal) => refusal,
                }
            }
            Err(refusal) => refusal,
        };
        at_once(interface.refuse(refusal))
    }

    /// For a request that selects no tenant.
    fn serve_cluster(
        self: &Rc<Self>,
        interface: Interface,
        mut request: Request<Incoming>,
    ) -> Answering {
        let claim = match self.front.access.admit(&self.remote, &mut request, interface.is_grpc()) {
            Ok(Admission::Granted(group)) => {
                self.admitted.note(group, Shown::NOTHING);
                if !audit::is_export(&request) {
                    return self.handled(interface, request, None);
                }
                let name = self.remote.proof.client.as_ref().map(|it| format!("certificate {it}"));
                return self.audited(interface, request, name.as_deref().unwrap_or("anonymous"));
            }
            Ok(Admission::Claimed(claim)) => claim,
            Err(refusal) => return at_once(interface.refuse(refusal)),
        };
        let (call, visited) = (self.front.node.internal().begin_call(), Rc::clone(self));
        Box::pin(async move {
            let _call = call;
            let (shown, name) =
                match visited.front.access.authorize(&claim, request.extensions_mut()).await {
                    Ok(admitted) => admitted,
                    Err(refusal) => {
                        let mut response = interface.refuse(refusal);
                        spare_dialog(request.headers(), response.headers_mut());
                        return Ok(response);
                    }
                };
            if !claim.is_administrative() {
                visited.admitted.note(claim.group, shown);
                if !audit::is_export(&request) {
                    return visited.handled(interface, request, None).await;
                }
                return visited.audited(interface, request, &name).await;
            }
            let change = audit::Change::begin(&visited.auditor, &name, &request);
            audit::ended(change, visited.handled(interface, request, Some(&name))).await
        })
    }

    /// Serves the export of a client who is no operator.
    fn audited(&self, interface: Interface, request: Request<Incoming>, name: &str) -> Answering {
        let change = audit::Change::begin(&self.auditor, name, &request);
        audit::ended(change, self.handled(interface, request, None))
    }

    fn handled(
        &self,
        interface: Interface,
        mut request: Request<Incoming>,
        operator: Option<&str>,
    ) -> Answering {
        if let Some(name) = operator {
            request.extensions_mut().insert(self.auditor.caller(name));
        }
        if let Some(client) = &self.remote.proof.client
            && !interface.is_grpc()
        {
            request.extensions_mut().insert(client.clone());
        }
        #[cfg(feature = "etcd")]
        let share = {
            let mut share = self.share.clone();
            share.is_admin = operator.is_some();
            share
        };
        self.dispatched(
            interface,
            request,
            #[cfg(feature = "etcd")]
            share,
        )
    }

    /// No handler runs before the result is awaited. Calls of gRPC go to their service directly:
    /// they are what the node is busy with.
    #[cfg_attr(not(feature = "etcd"), expect(unused_variables, reason = "etcd's interface asks"))]
    fn dispatched(
        &self,
        interface: Interface,
        mut request: Request<Incoming>,
        #[cfg(feature = "etcd")] share: etcd::Share,
    ) -> Answering {
        #[cfg(feature = "etcd")]
        {
            if interface.is_grpc() {
                return self.front.grpc.call(share, request);
            }
            request.extensions_mut().insert(share);
        }
        request.extensions_mut().insert(self.visitor.clone());
        let (call, routes) = (self.front.node.internal().begin_call(), self.front.routes.clone());
        Box::pin(async move {
            let _call = call;
            Ok(routes.call(request).await?.map(Body::new))
        })
    }
}
