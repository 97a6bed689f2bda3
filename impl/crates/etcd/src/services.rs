//! Dispatches each gRPC request to its service, by path.

mod audit;
mod counted;
mod keys;
mod messages;
mod share;
mod tenant;
mod txn;

pub use self::share::Share;
use self::{counted::Counted, messages::Messages};
use super::{
    asked::{Asked, client_timeout},
    cluster::{IsAdmin, Members},
    error,
    health::Health,
    kv::Keys,
    lease::Leases,
    maintenance::Maintenance,
    memory::{self, Call},
    methods::{STREAMING, served},
    parts::Etcd,
    queue::Queues,
    users::Users,
};
use axum::http::{Request, Response, header};
use bytes::Bytes;
use futures_util::future::{self, BoxFuture, Either};
use http_body_util::BodyExt;
use roadstead_env::rt::time::Instant;
use roadstead_http::audit::Auditor;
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
use std::{convert::Infallible, sync::Arc};
use tonic::{
    Status,
    body::Body,
    codegen::{Body as HttpBody, Service, StdError},
};

/// Bytes of one message of a client's stream: keys, and little else.
const STREAMED_BYTES_MAX: usize = 64 << 10;

/// A response, and the memory that it takes until it has left.
type Admitted = (Response<Body>, Call);

type Responding = BoxFuture<'static, Result<Response<Body>, Infallible>>;

/// The services of one node. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Services(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    kv: KvServer<Keys>,
    maintenance: MaintenanceServer<Maintenance>,
    cluster: ClusterServer<Members>,
    health: HealthServer<Health>,
    etcd: Etcd,
    lease: LeaseServer<Leases>,
    auth: AuthServer<Users>,
    lock: LockServer<Queues>,
    election: ElectionServer<Queues>,
}

impl Services {
    /// All services of gRPC that a node serves.
    pub fn new(etcd: &Etcd) -> Self {
        let (groups, bytes_max) = (&etcd.groups, etcd.groups.message_bytes_max());
        let (users, queues) =
            (Users::new(groups, &etcd.quotas.passwords), Queues::new(groups, &etcd.watches));
        Self(Arc::new(Inner {
            kv: KvServer::new(etcd.keys.clone()).max_decoding_message_size(bytes_max),
            maintenance: MaintenanceServer::new(etcd.maintenance.clone())
                .max_decoding_message_size(bytes_max),
            cluster: ClusterServer::new(etcd.members.clone()).max_decoding_message_size(bytes_max),
            health: HealthServer::new(Health::new(groups)).max_decoding_message_size(bytes_max),
            etcd: etcd.clone(),
            lease: LeaseServer::new(Leases::new(groups))
                .max_decoding_message_size(STREAMED_BYTES_MAX),
            auth: AuthServer::new(users).max_decoding_message_size(bytes_max),
            lock: LockServer::new(queues.clone()).max_decoding_message_size(bytes_max),
            election: ElectionServer::new(queues).max_decoding_message_size(bytes_max),
        }))
    }

    fn etcd(&self) -> &Etcd {
        &self.0.etcd
    }

    /// For a new connection, whose certificate names `client`.
    pub fn share(&self, audit: Arc<Auditor>, client: Option<ClientName>) -> Share {
        Share { connection: self.etcd().quotas.open(client), is_admin: false, audit, tenant: None }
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
        let (services, accepted) =
            (self.clone(), self.etcd().groups.handle.internal().begin_call());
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
        let mut counted = Counted::begin(&self.etcd().meter, number, Instant::now());
        // Calls of the KV service wait only in the router, so they need no timer of their own.
        let limit = client_timeout(request.headers()).filter(|_| names.0 != "etcdserverpb.KV");
        let mut call = std::pin::pin!(match share.tenant {
            Some(_) => Either::Left(Box::pin(tenant::call(share, names, request))),
            None => Either::Right(self.admitted(share, names, request)),
        });
        let result = match limit {
            Some(limit) => roadstead_env::rt::time::timeout(limit, &mut call)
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
        let (etcd, connection) = (self.etcd(), &share.connection);
        let call = Call::open(connection.account_of(method), &request)?;
        let answers = connection.calls.clone();
        // Messages of a stream are small, and come for as long as it lives.
        let is_stream = matches!(service, "etcdserverpb.Watch" | "etcdserverpb.Lease");
        let bytes_max =
            if is_stream { STREAMED_BYTES_MAX } else { etcd.groups.message_bytes_max() };
        let body = std::mem::take(request.body_mut());
        *request.body_mut() =
            Messages::new(request.headers_mut(), body, &connection.calls, bytes_max)?.into_body();
        if let Some(limiter) = connection.charged() {
            let throttled =
                tenant::throttled(limiter, (method, &connection.calls), request, bytes_max);
            request = Box::pin(throttled).await?;
        }
        let now = Instant::now();
        if etcd.startup.is_starting(now) {
            // The service reports invalid metadata.
            let asked = Asked::of_headers(request.headers(), None, &etcd.groups.policy, now);
            if let Ok(asked) = asked {
                Box::pin(etcd.startup.wait_for_first_leaders(&etcd.groups, &asked)).await;
            }
        }
        request.extensions_mut().insert(connection.clone());
        if share.is_admin {
            request.extensions_mut().insert(IsAdmin);
        }
        let mut response = match service {
            "etcdserverpb.Watch" => etcd.watches.serve(connection, request, bytes_max),
            "etcdserverpb.Lease" => {
                let Ok(response) = self.0.lease.clone().call(request).await;
                response
            }
            _ => {
                let meter = Arc::clone(&etcd.meter);
                let count = move |frame: hyper::body::Frame<Bytes>| {
                    meter.received(frame.data_ref().map_or(0, Bytes::len));
                    frame
                };
                let request = request
                    .map(|body| memory::counted(body.map_frame(count), call.clone(), bytes_max));
                if audit::is_audited(service, method) {
                    Box::pin(self.call_audited(&share, (service, method), request.map(Body::new)))
                        .await?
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
