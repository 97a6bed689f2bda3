//! A typed client of the key-value service.

use super::{
    CallFailure, Consistency, GroupClient, Rejected, ServiceClient, VerifyingClient, login::Login,
};
use bytes::Bytes;
use roadstead_kv::{
    Asker, AuthError, ChangesRequest, ChangesResponse, CompactRequest, CompactResponse,
    DeleteRangeRequest, DeleteRangeResponse, HashKvRequest, HashKvResponse, KeyValue, KvError,
    LeaseRequest, PutRequest, PutResponse, RangeRequest, RangeResponse, Request, Response,
    SweepResponse, TxnRequest, TxnResponse, history,
};
use roadstead_net::access::Credentials;
use std::sync::{Arc, OnceLock};

/// A client for a group that runs the `kv` service. Requests have the semantics of etcd v3.
///
/// If authentication is enabled, the client authenticates as [the configured
/// user](Self::with_user), or otherwise as the user in its TLS certificate.
#[derive(Clone, Debug)]
pub struct KvClient {
    via: ServiceClient,
    login: OnceLock<Arc<Login>>,
}

/// The error of a [`KvClient`] request. Service errors use etcd's messages.
pub type KvFailure = CallFailure<KvError>;

impl From<KvError> for KvFailure {
    fn from(error: KvError) -> Self {
        Self::Refused(error)
    }
}

impl From<ServiceClient> for KvClient {
    fn from(via: ServiceClient) -> Self {
        match via {
            ServiceClient::OneNode(group) => Self::new(group),
            ServiceClient::Verified(group) => Self::verifying(group),
        }
    }
}

macro_rules! expect {
    ($self:ident, $response:expr, $variant:ident) => {
        match $response {
            Response::$variant(response) => Ok(response),
            _ => Err(KvFailure::OtherService($self.group())),
        }
    };
}

impl KvClient {
    /// Learns the addresses of all nodes during the next request, to outlive the endpoints.
    pub fn request_discovery(&self) {
        if let ServiceClient::OneNode(group) = &self.via {
            group.shared.nodes.request_discovery();
        }
    }

    /// Creates a client for `group`.
    pub const fn new(group: GroupClient) -> Self {
        Self { via: ServiceClient::OneNode(group), login: OnceLock::new() }
    }

    /// Creates a client that verifies responses. See [`ServiceClient::Verified`].
    pub const fn verifying(group: VerifyingClient) -> Self {
        Self { via: ServiceClient::Verified(group), login: OnceLock::new() }
    }

    /// Sets the user to authenticate as. The client logs in when the group first requires it, and
    /// again when the group rejects its token. Clones share the token. Without TLS, the password is
    /// sent unencrypted.
    #[must_use]
    pub fn with_user(self, name: impl Into<String>, password: impl Into<String>) -> Self {
        let credentials = Credentials { user: name.into(), password: password.into() };
        Self { login: Arc::new(Login::with(credentials)).into(), ..self }
    }

    /// Returns the group id.
    pub fn group(&self) -> roadstead_spec::GroupId {
        self.via.group()
    }

    /// Sets a key.
    pub async fn put(&self, request: PutRequest) -> Result<PutResponse, KvFailure> {
        expect!(self, self.change(&Request::Put(request)).await?, Put)
    }

    /// Deletes a key or a range.
    pub async fn delete(
        &self,
        request: DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, KvFailure> {
        expect!(self, self.change(&Request::DeleteRange(request)).await?, DeleteRange)
    }

    /// Compacts the history, making revisions before the given revision unreadable.
    pub async fn compact(&self, request: CompactRequest) -> Result<CompactResponse, KvFailure> {
        expect!(self, self.change(&Request::Compact(request)).await?, Compact)
    }

    /// Removes a batch of compacted data. Call it again while `pending` is set in the response.
    pub async fn sweep(&self) -> Result<SweepResponse, KvFailure> {
        expect!(self, self.change(&Request::Sweep).await?, Sweep)
    }

    /// Executes a transaction atomically. A read-only transaction runs as a linearizable query and
    /// adds no log entry.
    pub async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, KvFailure> {
        let request = Request::Txn(request);
        let response = if request.is_read_only() {
            self.ask(&request, Consistency::Linearizable).await?
        } else {
            self.change(&request).await?
        };
        expect!(self, response, Txn)
    }

    /// Reads one key or a range.
    pub async fn range(
        &self,
        request: RangeRequest,
        consistency: Consistency,
    ) -> Result<RangeResponse, KvFailure> {
        expect!(self, self.ask(&Request::Range(request), consistency).await?, Range)
    }

    /// Reads a page of the changes since a revision, linearizably.
    pub async fn changes(&self, request: ChangesRequest) -> Result<ChangesResponse, KvFailure> {
        let request = Request::Changes(request);
        expect!(self, self.ask(&request, Consistency::Linearizable).await?, Changes)
    }

    /// Hashes all data visible at a revision. [`Consistency::Stale`] reads from an arbitrary
    /// member.
    pub async fn hash(
        &self,
        request: HashKvRequest,
        consistency: Consistency,
    ) -> Result<HashKvResponse, KvFailure> {
        expect!(self, self.ask(&Request::HashKv(request), consistency).await?, HashKv)
    }

    /// Renews leases.
    pub async fn renew(&self, ids: Vec<i64>) -> Result<(), KvFailure> {
        self.change(&Request::Lease(LeaseRequest::Renew { ids })).await.map(drop)
    }

    /// Reads the value of one key, linearizably; `None` if there is no such key.
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Option<Bytes>, KvFailure> {
        let response = self.range(RangeRequest::key(key), Consistency::Linearizable).await?;
        Ok(response.kvs.into_iter().next().map(|item| item.value))
    }

    /// Returns up to `top` uncompacted versions of a key, newest first.
    pub async fn history(&self, key: Bytes, top: usize) -> Result<Vec<KeyValue>, KvFailure> {
        history(key, top, |request| async {
            match self.range(request, Consistency::Linearizable).await {
                Err(KvFailure::Refused(KvError::Compacted)) => Ok(None),
                found => Ok(found?.kvs.pop()),
            }
        })
        .await
    }

    /// The token of this client's last login, if it had to log in.
    pub fn token(&self) -> Option<String> {
        match &*self.login.get()?.asker()? {
            Asker::Token(token) => Some(token.clone()),
            _ => None,
        }
    }

    /// Any request that changes something.
    async fn change(&self, request: &Request) -> Result<Response, KvFailure> {
        request.check()?;
        self.ask(request, Consistency::Linearizable).await
    }

    async fn call(
        &self,
        request: &Request,
        asker: Option<&Asker>,
        consistency: Consistency,
    ) -> Result<Response, KvFailure> {
        // A verifying client believes no rejection, so it could not fall back.
        if matches!(self.via, ServiceClient::OneNode(_)) && !request.is_read_only() {
            match self.via.call_with(request.exact_call(asker), consistency).await {
                // See `Request::exact_call`.
                Err(KvFailure::Rejected(Rejected::Malformed { .. })) => {}
                answer => return answer,
            }
        }
        self.via.call_with(request.call(asker), consistency).await
    }

    async fn ask(
        &self,
        request: &Request,
        consistency: Consistency,
    ) -> Result<Response, KvFailure> {
        let asker = self.login.get().and_then(|login| login.asker());
        let answer = self.call(request, asker.as_deref(), consistency).await;
        // A command that was refused has changed nothing, so it may be sent again.
        let Err(KvFailure::Refused(KvError::Auth(AuthError::NoUserName | AuthError::InvalidToken))) =
            answer
        else {
            return answer;
        };
        let login = self.login.get_or_init(Arc::default);
        let Some(asker) = login.renew(&self.via, asker.as_deref(), consistency).await? else {
            return answer;
        };
        self.call(request, Some(&asker), consistency).await
    }
}
