//! Dispatches each gRPC request to its service, by path.

mod audit;
mod counted;
mod keys;
mod messages;
mod tenant;
mod txn;

use self::{counted::Counted, messages::Messages};
use super::{
    ETCD_CLUSTER_VERSION, ETCD_VERSION, Etcd, SERVED,
    asked::{Asked, client_timeout},
    error,
    memory::{self, Call, Share},
    watch,
};
use axum::http::{Request, Response, header};
use bytes::Bytes;
use futures_util::future::{self, BoxFuture, Either};
use http_body_util::BodyExt;
use roadstead_http::{
    audit::Auditor,
    metrics::{EtcdMeter, Method},
};
use roadstead_net::tls::ClientName;
use roadstead_proto::{
    etcdserverpb::{
        auth_server::AuthServer, cluster_server::ClusterServer, kv_server::KvServer,
        lease_server::LeaseServer, maintenance_server::MaintenanceServer,
    },
    health::health_server::HealthServer,
    v3electionpb::election_server::ElectionServer,
    v3lockpb::lock_server::LockServer,
};
use roadstead_rt::time::Instant;
use std::{convert::Infallible, sync::Arc};
use tonic::{
    Status,
    body::Body,
    codegen::{Body as HttpBody, Service, StdError},
};

/// Bytes of one message of a client's stream: keys, and little else.
const STREAMED_BYTES_MAX: usize = 64 << 10;

/// Length of a message's head: whether it is compressed, and its length.
pub(super) const HEAD_BYTES: usize = 5;

/// Methods whose calls last until somebody else acts.
pub(super) const WAITING: [&str; 5] = ["Watch", "LeaseKeepAlive", "Lock", "Campaign", "Observe"];
/// Methods that answer with a stream of large messages, and do not count these themselves.
const STREAMING: [&str; 3] = ["RangeStream", "Observe", "Snapshot"];

/// Counts the calls of all methods that are served, in their order.
pub(super) fn meter(quota_bytes: Option<u64>) -> EtcdMeter {
    let methods = SERVED.iter().flat_map(|(service, methods)| {
        methods.iter().map(|method| {
            let kind = match *method {
                "Watch" | "LeaseKeepAlive" => "bidi_stream",
                method if STREAMING.contains(&method) => "server_stream",
                _ => "unary",
            };
            Method::new([service, method, kind], kind == "unary" && !WAITING.contains(method))
        })
    });
    EtcdMeter::new([ETCD_VERSION, ETCD_CLUSTER_VERSION], quota_bytes, methods.collect())
}

/// A response, and the memory that it takes until it has left.
type Admitted = (Response<Body>, Call);

type Responding = BoxFuture<'static, Result<Response<Body>, Infallible>>;

/// The services of one node. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Services(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    kv: KvServer<Etcd>,
    maintenance: MaintenanceServer<Etcd>,
    cluster: ClusterServer<Etcd>,
    health: HealthServer<Etcd>,
    etcd: Etcd,
    lease: LeaseServer<Etcd>,
    auth: AuthServer<Etcd>,
    lock: LockServer<Etcd>,
    election: ElectionServer<Etcd>,
}

impl Services {
    /// All services of gRPC that a node serves.
    pub fn new(etcd: &Etcd) -> Self {
        let bytes_max = etcd.0.message_bytes_max();
        Self(Arc::new(Inner {
            kv: KvServer::new(etcd.clone()).max_decoding_message_size(bytes_max),
            maintenance: MaintenanceServer::new(etcd.clone()).max_decoding_message_size(bytes_max),
            cluster: ClusterServer::new(etcd.clone()).max_decoding_message_size(bytes_max),
            health: HealthServer::new(etcd.clone()).max_decoding_message_size(bytes_max),
            etcd: etcd.clone(),
            lease: LeaseServer::new(etcd.clone()).max_decoding_message_size(STREAMED_BYTES_MAX),
            auth: AuthServer::new(etcd.clone()).max_decoding_message_size(bytes_max),
            lock: LockServer::new(etcd.clone()).max_decoding_message_size(bytes_max),
            election: ElectionServer::new(etcd.clone()).max_decoding_message_size(bytes_max),
        }))
    }

    pub(super) fn etcd(&self) -> &Etcd {
        &self.0.etcd
    }

    /// For a new connection, whose certificate names `client`.
    pub fn share(&self, audit: Arc<Auditor>, client: Option<ClientName>) -> Share {
        Share { audit: Some(audit), client, ..self.0.etcd.0.share() }
    }

    /// Whether a request is gRPC's.
    pub fn takes<B>(request: &Request<B>) -> bool {
        request
            .headers()
            .get(header::CONTENT_TYPE)
            .is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
    }

    /// Carries a call out, for a connection.
    pub fn call<B>(&self, share: Share, request: Request<B>) -> Responding
    where
        B: HttpBody<Data = Bytes> + Send + 'static,
        B::Error: Into<StdError>,
    {
        let path = request.uri().path();
        let Some((number, names)) = served(path) else {
            return Box::pin(future::ok(error::not_served(path).into_http()));
        };
        let request = request.map(Body::new);
        if let Some(method) = keys::Method::of(names) {
            return self.call_keys((number, method), share, request);
        }
        let (services, accepted) = (self.clone(), self.0.etcd.0.handle.internal().begin_call());
        Box::pin(async move {
            let _accepted = accepted;
            Ok(services.call_service((number, names), share, request).await)
        })
    }

    async fn call_service(
        self,
        (number, names): (usize, (&'static str, &'static str)),
        share: Share,
        request: Request<Body>,
    ) -> Response<Body> {
        let mut counted = Counted::begin(&self.0.etcd.0.meter, number, Instant::now());
        // Calls of the KV service wait only in the router, so they need no timer of their own.
        let limit = client_timeout(request.headers()).filter(|_| names.0 != "etcdserverpb.KV");
        let mut call = std::pin::pin!(match share.tenant {
            Some(_) => Either::Left(Box::pin(tenant::call(share, names, request))),
            None => Either::Right(self.admitted(share, names, request)),
        });
        let result = match limit {
            Some(limit) => roadstead_rt::time::timeout(limit, &mut call)
                .await
                .unwrap_or_else(|_| Err(error::unknown())),
            None => call.await,
        };
        match result {
            Ok((response, kept)) => {
                counted.headers(response.headers());
                let look = move |frame: &_| counted.frame(frame);
                response.map(|body| memory::keeping_and_showing(body, kept, look))
            }
            Err(status) => counted.fail(status),
        }
    }

    async fn admitted(
        self,
        share: Share,
        (service, method): (&str, &str),
        mut request: Request<Body>,
    ) -> Result<Admitted, Status> {
        let call = Call::open(share.account_of(method), &request)?;
        let answers = share.calls.clone();
        // Messages of a stream are small, and come for as long as it lives.
        let is_stream = matches!(service, "etcdserverpb.Watch" | "etcdserverpb.Lease");
        let bytes_max =
            if is_stream { STREAMED_BYTES_MAX } else { self.0.etcd.0.message_bytes_max() };
        let body = std::mem::take(request.body_mut());
        *request.body_mut() =
            Messages::new(request.headers_mut(), body, &share.calls, bytes_max)?.into_body();
        if let Some(limiter) = share.charged() {
            let throttled = Self::throttled(limiter, (method, &share.calls), request, bytes_max);
            request = Box::pin(throttled).await?;
        }
        let (shared, now) = (&self.0.etcd.0, Instant::now());
        if shared.is_starting(now) {
            // The service reports invalid metadata.
            let asked = Asked::of_headers(request.headers(), None, &shared.policy, now);
            if let Ok(asked) = asked {
                Box::pin(shared.wait_for_first_leaders(&asked)).await;
            }
        }
        request.extensions_mut().insert(share);
        let mut response = match service {
            "etcdserverpb.Watch" => watch::serve(self.0.etcd.clone(), request, bytes_max),
            "etcdserverpb.Lease" => {
                let Ok(response) = self.0.lease.clone().call(request).await;
                response
            }
            _ => {
                let meter = Arc::clone(&self.0.etcd.0.meter);
                let count = move |frame: hyper::body::Frame<Bytes>| {
                    meter.received(frame.data_ref().map_or(0, Bytes::len));
                    frame
                };
                let request = request
                    .map(|body| memory::counted(body.map_frame(count), call.clone(), bytes_max));
                if audit::is_audited(service, method) {
                    Box::pin(self.call_audited((service, method), request.map(Body::new))).await?
                } else {
                    self.call_counted(service, request).await?
                }
            }
        };
        // Watches charge their own answers, and that of a compaction is small.
        let is_charged = matches!(service, "etcdserverpb.KV" | "etcdserverpb.Watch");
        if STREAMING.contains(&method) || !is_charged {
            response = response.map(|body| memory::streamed(body, answers));
        }
        Ok((response, call))
    }

    /// Carries out a call whose request is one message.
    async fn call_counted<B>(
        self,
        service: &str,
        request: Request<B>,
    ) -> Result<Response<Body>, Status>
    where
        B: HttpBody<Data = Bytes, Error = StdError> + Send + 'static,
    {
        let response = match service {
            "etcdserverpb.KV" => self.0.kv.clone().call(request).await,
            "etcdserverpb.Maintenance" => self.0.maintenance.clone().call(request).await,
            "etcdserverpb.Auth" => self.0.auth.clone().call(request).await,
            "v3lockpb.Lock" => self.0.lock.clone().call(request).await,
            "v3electionpb.Election" => self.0.election.clone().call(request).await,
            "etcdserverpb.Cluster" => self.0.cluster.clone().call(request).await,
            _ => self.0.health.clone().call(request).await,
        };
        let Ok(response) = response;
        Ok(response)
    }
}

/// Service and method of a path `/SERVICE/METHOD`, if both are served, with their position among
/// all.
fn served(path: &str) -> Option<(usize, (&'static str, &'static str))> {
    let (path, mut before) = (path.strip_prefix('/')?, 0);
    for (service, methods) in &SERVED {
        if let Some(method) = path.strip_prefix(service).and_then(|it| it.strip_prefix('/')) {
            let at = methods.iter().position(|it| *it == method)?;
            return Some((before + at, (service, methods[at])));
        }
        before += methods.len();
    }
    None
}
