//! Dispatches each gRPC request to its service, by path.

use super::{
    Etcd, SERVED,
    asked::name_client,
    error,
    memory::{self, Share},
    watch,
};
use axum::http::{Request, Response, header};
use bytes::Bytes;
use roadstead_base::flow::Permit;
use roadstead_proto::{
    etcdserverpb::{
        auth_server::AuthServer, cluster_server::ClusterServer, kv_server::KvServer,
        lease_server::LeaseServer, maintenance_server::MaintenanceServer,
    },
    health::health_server::HealthServer,
    v3electionpb::election_server::ElectionServer,
    v3lockpb::lock_server::LockServer,
};
use std::sync::Arc;
use tonic::{
    Code, Status,
    body::Body,
    codegen::{Body as HttpBody, Service, StdError},
};

/// Bytes of one message of a client's stream: keys, and little else.
const STREAMED_BYTES_MAX: usize = 64 << 10;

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
        Self(Arc::new(Inner {
            kv: KvServer::new(etcd.clone()).max_decoding_message_size(error::MESSAGE_BYTES_MAX),
            maintenance: MaintenanceServer::new(etcd.clone())
                .max_decoding_message_size(error::MESSAGE_BYTES_MAX),
            cluster: ClusterServer::new(etcd.clone())
                .max_decoding_message_size(error::MESSAGE_BYTES_MAX),
            health: HealthServer::new(etcd.clone())
                .max_decoding_message_size(error::MESSAGE_BYTES_MAX),
            etcd: etcd.clone(),
            lease: LeaseServer::new(etcd.clone()).max_decoding_message_size(STREAMED_BYTES_MAX),
            auth: AuthServer::new(etcd.clone()).max_decoding_message_size(error::MESSAGE_BYTES_MAX),
            lock: LockServer::new(etcd.clone()).max_decoding_message_size(error::MESSAGE_BYTES_MAX),
            election: ElectionServer::new(etcd.clone())
                .max_decoding_message_size(error::MESSAGE_BYTES_MAX),
        }))
    }

    /// For a new connection.
    pub fn share(&self) -> Share {
        self.0.etcd.0.share()
    }

    /// Whether a request is gRPC's.
    pub fn takes<B>(request: &Request<B>) -> bool {
        request
            .headers()
            .get(header::CONTENT_TYPE)
            .is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
    }

    /// Carries a call out, for a connection.
    pub async fn call<B>(self, share: Share, mut request: Request<B>) -> Response<Body>
    where
        B: HttpBody<Data = Bytes> + Send + Unpin + 'static,
        B::Error: Into<StdError> + Send,
    {
        name_client(&mut request);
        let calls = share.calls.clone();
        request.extensions_mut().insert(share);
        let path = request.uri().path();
        let Some(service) = served(path) else { return error::not_served(path).into_http() };
        // Messages of a stream are small, and come for as long as it lives.
        let streamed = match service {
            "etcdserverpb.Watch" => {
                return watch::serve(self.0.etcd.clone(), request, STREAMED_BYTES_MAX);
            }
            "etcdserverpb.Lease" => self.0.lease.clone().call(request).await,
            _ => {
                let request = request.map(|body| memory::counted(body, calls.permit()));
                return self.call_counted(service, request).await;
            }
        };
        let Ok(response) = streamed;
        response
    }

    /// Carries out a call with one message each way.
    async fn call_counted<B>(self, service: &str, request: Request<B>) -> Response<Body>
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
        let Ok(mut response) = response;
        match (response.extensions_mut().remove::<Arc<Permit>>(), oversized(&response)) {
            (_, Some(status)) => status.into_http(),
            (Some(held), None) => response.map(|body| memory::holding(body, held)),
            (None, None) => response,
        }
    }
}

/// The service of a path `/SERVICE/METHOD`, if both are served.
fn served(path: &str) -> Option<&'static str> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    SERVED
        .iter()
        .find(|(name, methods)| *name == service && methods.contains(&method))
        .map(|(name, _)| *name)
}

/// The decoder's words for a message that is too large, in etcd's.
fn oversized(response: &Response<Body>) -> Option<Status> {
    let headers = response.headers();
    headers.get(Status::GRPC_STATUS)?;
    let refused =
        Status::from_header_map(headers).filter(|status| status.code() == Code::OutOfRange)?;
    let found = refused
        .message()
        .strip_prefix("Error, decoded message length too large: found ")?
        .split(' ')
        .next()?;
    Some(error::message_too_large(found))
}
