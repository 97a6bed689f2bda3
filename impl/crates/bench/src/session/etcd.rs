//! Sends benchmark requests over gRPC, to any server that speaks etcd's v3 API.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use roadstead_proto::etcdserverpb::{
    Compare, PutRequest, RangeRequest, RequestOp, TxnRequest,
    compare::{CompareResult, CompareTarget, TargetUnion},
    kv_client::KvClient,
    request_op,
};
use tokio::time::timeout;
use tonic::{
    Code, Status,
    metadata::{Ascii, MetadataValue},
    transport::{Channel, Endpoint},
};

use roadstead_base::settings::HostPort;
use roadstead_net::{access::Credentials, tls::ClientTls};

use super::{
    super::{options::ReadConsistency, workload::Workload},
    Ask, Failed, Request, Sessions,
    leader::Leaders,
    login::Login,
};
use roadstead_command::{admin::innermost, connector::Connector, failure::Failure};

/// Metadata that names the group of a request.
pub(super) const GROUP: &str = "roadstead-group";

/// Connections to the endpoints that take the requests.
#[derive(Debug)]
pub(in super::super) struct EtcdSessions {
    /// Endpoints that are used, each with its connections.
    used: Vec<(HostPort, Vec<Channel>)>,
    /// By group: the indices into `used` that take its requests in turn, and its metadata.
    groups: Vec<(Vec<usize>, Option<MetadataValue<Ascii>>)>,
    logins: Vec<Option<Arc<Login>>>,
    version: String,
    timeout: Duration,
    page: Option<u32>,
    conditional: bool,
}

impl EtcdSessions {
    /// Finds the endpoints that are to be used, and connects.
    pub(in super::super) async fn open(
        endpoints: &[HostPort],
        workload: &Workload,
        timeout: Duration,
        tls: Option<&ClientTls>,
        user: Option<&Credentials>,
    ) -> Result<Self, Failure> {
        let leaders = Leaders::find(endpoints, workload, timeout, tls, user).await?;
        let share = workload.connections.div_ceil(leaders.used.len().max(1) as u32).max(1);
        let mut used = Vec::with_capacity(leaders.used.len());
        for endpoint in leaders.used {
            let mut channels = Vec::with_capacity(share as usize);
            for _ in 0..share {
                channels.push(connect(&endpoint, timeout, tls).await?);
            }
            used.push((endpoint, channels));
        }
        let Workload { page, conditional, .. } = *workload;
        Ok(Self {
            used,
            groups: leaders.groups,
            logins: leaders.logins,
            version: leaders.version,
            timeout,
            page,
            conditional,
        })
    }

    /// The endpoints that take requests.
    pub(in super::super) fn used(&self) -> impl Iterator<Item = &HostPort> {
        self.used.iter().map(|(endpoint, _)| endpoint)
    }

    /// The version of etcd that the target says it is.
    pub(in super::super) fn version(&self) -> &str {
        &self.version
    }
}

impl Sessions for EtcdSessions {
    type Session = EtcdSession;

    /// Clients take the groups in turn; those of a group take its endpoints in turn, and then their
    /// connections.
    fn session(&self, number: u64) -> EtcdSession {
        let (indices, group) = &self.groups[(number % self.groups.len() as u64) as usize];
        let within = number / self.groups.len() as u64;
        let (_, channels) = &self.used[indices[(within % indices.len() as u64) as usize]];
        let channel = &channels[(within / indices.len() as u64 % channels.len() as u64) as usize];
        EtcdSession {
            kv: KvClient::new(channel.clone()),
            group: group.clone(),
            login: self.logins[(number % self.groups.len() as u64) as usize].clone(),
            timeout: self.timeout,
            page: self.page,
            conditional: self.conditional,
        }
    }
}

/// Connects at once: a run must not begin with its handshakes.
pub(super) async fn connect(
    endpoint: &HostPort,
    timeout: Duration,
    tls: Option<&ClientTls>,
) -> Result<Channel, Failure> {
    // Also with TLS: that is the connector's, and tonic knows nothing of it.
    let channel = Endpoint::from_shared(format!("http://{endpoint}")).map(|endpoint| {
        // h2 counts each late response to a call that has timed out, and would close the
        // connection of an overloaded server after 1,024 of them.
        endpoint.connect_timeout(timeout).http2_max_local_error_reset_streams(None)
    });
    let channel = channel.map_err(|error| Failure::Usage(format!("{endpoint}: {error}")))?;
    let connector = Connector::http2(timeout, tls.cloned());
    channel.connect_with_connector(connector).await.map_err(|error| {
        Failure::unavailable(
            format!("{endpoint}: {}", innermost(&error)),
            "specify endpoints that serve etcd's v3 API over gRPC",
        )
    })
}

/// One client on one of the connections.
#[derive(Clone, Debug)]
pub(in super::super) struct EtcdSession {
    kv: KvClient<Channel>,
    login: Option<Arc<Login>>,
    group: Option<MetadataValue<Ascii>>,
    timeout: Duration,
    page: Option<u32>,
    conditional: bool,
}

impl EtcdSession {
    fn request<T>(&self, token: Option<&MetadataValue<Ascii>>, message: T) -> tonic::Request<T> {
        let mut request = tonic::Request::new(message);
        if let Some(token) = token {
            request.metadata_mut().insert("token", token.clone());
        }
        if let Some(group) = &self.group {
            request.metadata_mut().insert(GROUP, group.clone());
        }
        request
    }

    async fn send(
        &self,
        request: Request,
        token: Option<&MetadataValue<Ascii>>,
    ) -> Result<(), Status> {
        // Cheap: a channel is a handle, and each call needs one of its own.
        let mut kv = self.kv.clone();
        let outcome = match request {
            Request::Put { key, value } if self.conditional => {
                let txn = self.request(token, conditional_put(key.into(), value));
                timeout(self.timeout, kv.txn(txn)).await.map(|answer| answer.map(|_| ()))
            }
            Request::Put { key, value } => {
                let put = self
                    .request(token, PutRequest { key: key.into(), value, ..PutRequest::default() });
                timeout(self.timeout, kv.put(put)).await.map(|answer| answer.map(|_| ()))
            }
            Request::Get { key, consistency } => {
                let serializable = consistency == ReadConsistency::Serializable;
                let range = self.request(
                    token,
                    RangeRequest {
                        key: key.into(),
                        range_end: self.page.map_or(Bytes::new(), |_| Bytes::from_static(&[0])),
                        limit: self.page.map_or(0, i64::from),
                        serializable,
                        ..RangeRequest::default()
                    },
                );
                timeout(self.timeout, kv.range(range)).await.map(|answer| answer.map(|_| ()))
            }
        };
        outcome.unwrap_or_else(|_| {
            Err(Status::deadline_exceeded(format!("no response within {:?}", self.timeout)))
        })
    }
}

impl Ask for EtcdSession {
    /// If the token has expired, logs in again and retries once.
    async fn ask(&self, request: Request) -> Result<(), Failed> {
        let is_write = matches!(request, Request::Put { .. });
        let failed = |status: Status| Failed {
            kind: kind(status.code()),
            unknown: is_write && may_have_happened(&status),
            text: text(&status),
        };
        let Some(login) = &self.login else {
            return self.send(request, None).await.map_err(failed);
        };
        let token = login.current().await;
        let expired = match self.send(request.clone(), token.as_ref()).await {
            Err(status) if status.code() == Code::Unauthenticated => failed(status),
            result => return result.map_err(failed),
        };
        match timeout(self.timeout, Box::pin(login.renew(token))).await {
            Ok(Ok(token)) => self.send(request, token.as_ref()).await.map_err(failed),
            Ok(Err(why)) => Err(Failed { text: why.to_string(), ..expired }),
            Err(_) => Err(expired),
        }
    }
}

/// A put behind a comparison of its key's revision, as Kubernetes updates an object.
fn conditional_put(key: Bytes, value: Bytes) -> TxnRequest {
    let compare = Compare {
        key: key.clone(),
        result: CompareResult::Less.into(),
        target: CompareTarget::Mod.into(),
        target_union: Some(TargetUnion::ModRevision(i64::MAX)),
        ..Compare::default()
    };
    let put = request_op::Request::RequestPut(PutRequest { key, value, ..PutRequest::default() });
    let success = vec![RequestOp { request: Some(put) }];
    TxnRequest { compare: vec![compare], success, failure: Vec::new() }
}

/// Whether a put that ended so may have been committed. Of *Unavailable*, only what etcd says
/// before it proposes anything is certain. etcd's API tells these errors apart only by their text.
fn may_have_happened(status: &Status) -> bool {
    match status.code() {
        Code::Unavailable => {
            !["etcdserver: no leader", "etcdserver: server stopped"].contains(&status.message())
        }
        Code::Ok
        | Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::ResourceExhausted
        | Code::FailedPrecondition
        | Code::OutOfRange
        | Code::Unimplemented
        | Code::Unauthenticated => false,
        Code::Cancelled
        | Code::Unknown
        | Code::DeadlineExceeded
        | Code::Aborted
        | Code::Internal
        | Code::DataLoss => true,
    }
}

/// Name of the code as in gRPC's specification, in small letters.
fn kind(code: Code) -> &'static str {
    match code {
        Code::Ok => "ok",
        Code::Cancelled => "cancelled",
        Code::Unknown => "unknown",
        Code::InvalidArgument => "invalid_argument",
        Code::DeadlineExceeded => "deadline_exceeded",
        Code::NotFound => "not_found",
        Code::AlreadyExists => "already_exists",
        Code::PermissionDenied => "permission_denied",
        Code::ResourceExhausted => "resource_exhausted",
        Code::FailedPrecondition => "failed_precondition",
        Code::Aborted => "aborted",
        Code::OutOfRange => "out_of_range",
        Code::Unimplemented => "unimplemented",
        Code::Internal => "internal",
        Code::Unavailable => "unavailable",
        Code::DataLoss => "data_loss",
        Code::Unauthenticated => "unauthenticated",
    }
}

fn text(status: &Status) -> String {
    format!("{}: {}", status.code(), status.message())
}
