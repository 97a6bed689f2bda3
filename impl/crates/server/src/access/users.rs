//! Authenticates HTTP callers against the users of `kv` groups: whether the password is right, and
//! whether the caller is root.

use axum::body::Bytes;
use parking_lot::Mutex;
use roadstead_api::types::{GroupState, GroupStatus, NodeStatus, PeerState};
use roadstead_base::{
    outcome::{Outcome, Reason, public_rejection},
    response::{Rejection, Response},
    restore::Message,
};
use roadstead_config::Protocol;
use roadstead_env::rt::time::{sleep, timeout};
use roadstead_http::refusal::Refusal;
use roadstead_kv as kv;
use roadstead_kv::{
    Asker, AuthError, AuthRequest, AuthResponse, KvError, LoginAnswer, Request, jwt, jwt::Jwt,
};
use roadstead_net::{access::Credentials, tls::ClientName};
use roadstead_node::{
    Handle, NodeOptions, log_failed_login,
    router::{Scope, Target},
};
use roadstead_shard::Operation;
use roadstead_spec::{
    GroupId,
    cluster::Operator,
    wire::body::{Consistency, Relay},
};
use sha2::{Digest, Sha256};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

/// How long a group may take to answer. An operator who repairs a group without a quorum waits so
/// long with each request.
const QUERY_TIMEOUT: Duration = Duration::from_secs(1);
/// The same for this member's disk.
const DISK_QUERY_TIMEOUT: Duration = Duration::from_secs(30);
/// How often to check whether unauthenticated peers call for a warning.
const WARNING_INTERVAL: Duration = Duration::from_secs(5);
const UNREADABLE: Rejection = Rejection::Busy("failed to read the group's users");

/// Who a caller says it is.
pub(super) enum Identity {
    Nobody,
    Token(String),
    Password(Credentials),
    Certificate(ClientName),
}

/// What a group's users say of a caller.
pub(super) enum Standing {
    Off,
    /// This member has no state that could tell.
    Unknown,
    Root,
    NotRoot(AuthError),
    /// Authentication is enabled, and the caller could not be checked.
    Busy,
}

/// How a group's users are read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Via {
    /// Linearizably, from a group that serves clients.
    Quorum,
    /// From this member's stored state, which also a stopped group has.
    Disk,
    /// Linearizably, on any node, even during a restore.
    Closed,
}

/// The inner error is the service's.
type Answer<T> = Result<Result<T, AuthError>, Unanswered>;

/// Why a group has not answered a query about its users.
enum Unanswered {
    Rejected(Rejection),
    Unavailable(Reason),
}

impl From<Rejection> for Unanswered {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(rejection)
    }
}

impl From<Unanswered> for Rejection {
    fn from(why: Unanswered) -> Self {
        match why {
            Unanswered::Rejected(rejection) => rejection,
            Unanswered::Unavailable(reason) => public_rejection(reason),
        }
    }
}

/// The users of this node's groups.
pub(crate) struct Users {
    handle: Handle,
    default_group: Option<GroupId>,
    jwt: Option<Jwt>,
    #[cfg(feature = "etcd")]
    passwords: roadstead_etcd::PasswordCheck,
    #[cfg(feature = "etcd")]
    etcd: roadstead_etcd::Etcd,
    /// SHA-256 over the last right password and its hash. A command sends its password with each of
    /// its requests, which may be thousands.
    last_right: Mutex<Option<[u8; 32]>>,
    /// Whether users were on when peers last answered.
    peers_had_users: AtomicBool,
}

impl Users {
    pub(crate) fn new(
        handle: &Handle,
        options: &NodeOptions,
        #[cfg(feature = "etcd")] etcd: &roadstead_etcd::Etcd,
    ) -> Self {
        Self {
            handle: handle.clone(),
            default_group: options.default_group(),
            jwt: options.etcd.jwt.clone(),
            #[cfg(feature = "etcd")]
            passwords: etcd.password_check(),
            #[cfg(feature = "etcd")]
            etcd: etcd.clone(),
            last_right: Mutex::default(),
            peers_had_users: AtomicBool::default(),
        }
    }

    /// The keys for the JWTs of a group, or of the default group.
    fn jwt_of(&self, group: Option<GroupId>) -> Option<Jwt> {
        self.jwt.as_ref().map(|it| it.for_group(group, self.default_group))
    }

    /// What the default group's users say.
    pub(super) async fn of_default_group(&self, identity: &Identity) -> Standing {
        let own = match self.default_group {
            Some(group) => self.of_group(group, identity).await,
            None => None,
        };
        let standing = match own {
            Some(standing) => standing,
            None => self.of_peers(identity).await,
        };
        if !matches!(standing, Standing::Unknown) {
            return standing;
        }
        // A restore closes the default group, which must not stand in the way of its next step.
        let (group, via) = (self.default_group.unwrap_or(Relay::USERS), Via::Closed);
        self.standing(group, via, identity).await.unwrap_or(Standing::Unknown)
    }

    /// What the peers say, of a node without the default group: it is new, has lost its disk, or the
    /// group has moved away. What an operator does here reaches them, as addresses do.
    async fn of_peers(&self, identity: &Identity) -> Standing {
        // A peer that cannot be asked gives the same answer as one without users.
        let could_ask = self.handle.internal().can_relay().await;
        let are_all_up =
            |it: &NodeStatus| it.peers.iter().all(|it| it.state == PeerState::Connected);
        let were_all_up = self.handle.status().await.as_ref().is_some_and(are_all_up);
        match self.standing(Relay::USERS, Via::Quorum, identity).await {
            Ok(standing) => {
                self.peers_had_users.store(!matches!(standing, Standing::Off), Relaxed);
                standing
            }
            Err(Unanswered::Rejected(Rejection::NoSuchGroup)) => {
                let Some(node) = self.handle.status().await else { return Standing::Unknown };
                let has_asked = could_ask && self.handle.internal().can_relay().await;
                // Nothing is relayed over the legacy header, so waiting for such a peer would never end.
                let has_legacy_peer = node.peers.iter().any(|it| it.header_version == Some(0));
                let is_cut_off = !has_asked && !has_legacy_peer;
                let waits = node.groups.total == 0 && !node.peers.is_empty() && is_cut_off;
                // The group with the users may be on the very peers that are down.
                let expects_group =
                    self.default_group.is_some() || self.peers_had_users.load(Relaxed);
                let may_miss_it = expects_group && !(were_all_up && are_all_up(&node));
                if waits || may_miss_it { Standing::Unknown } else { Standing::Off }
            }
            Err(_) => Standing::Unknown,
        }
    }

    /// `None` if no such group of keys is here. Without a quorum this member's last state decides,
    /// or nobody could repair the group.
    async fn of_group(&self, group: GroupId, identity: &Identity) -> Option<Standing> {
        let status = self.kv_group(group).await.ok()?;
        // In a PBFT group a linearizable read is an entry, which would change the very log or
        // digest that is asked for.
        let mut may_lack_users = status.state == GroupState::Recovering;
        if Protocol::parse(&status.consensus_protocol) == Some(Protocol::Raft) {
            match self.standing(group, Via::Quorum, identity).await {
                Ok(standing) => return Some(standing),
                Err(Unanswered::Unavailable(Reason::Restoring)) => {
                    may_lack_users |= status.leader.is_some()
                }
                Err(_) => {}
            }
        }
        Some(match self.standing(group, Via::Disk, identity).await {
            Ok(Standing::Off) if may_lack_users => Standing::Unknown,
            Ok(standing) => standing,
            Err(Unanswered::Rejected(Rejection::NoSuchGroup)) => return None,
            Err(Unanswered::Rejected(Rejection::GroupFailed(_))) => Standing::Unknown,
            // Or a flood of requests would open the node to its own machine.
            Err(_) => Standing::Busy,
        })
    }

    /// Fails only if it is unknown whether authentication is enabled, or the group has no quorum.
    async fn standing(
        &self,
        group: GroupId,
        via: Via,
        identity: &Identity,
    ) -> Result<Standing, Unanswered> {
        if !self.are_on(group, via).await? {
            return Ok(Standing::Off);
        }
        let asker = match identity {
            Identity::Nobody => Ok(Err(AuthError::NoUserName)),
            Identity::Token(token) => {
                Ok(Ok(self.handle.internal().tokens().asker(self.jwt_of(None).as_ref(), token)))
            }
            Identity::Certificate(name) => Ok(Ok(Asker::Certificate(name.to_string()))),
            Identity::Password(credentials) => {
                let login = self.log_in(group, via, credentials).await;
                login.map(|login| login.map(|(token, _)| Asker::Token(token)))
            }
        };
        let answer = match asker {
            Ok(Ok(asker)) => self.ask(group, via, &asker, AuthRequest::ListUsers).await,
            Ok(Err(why)) => Ok(Err(why)),
            Err(rejection) => Err(rejection),
        };
        match answer {
            Ok(Ok(answer)) if answer.enabled => Ok(Standing::Root),
            Ok(Ok(_)) => Ok(Standing::Off),
            Ok(Err(why)) => Ok(Standing::NotRoot(why)),
            Err(rejection) if via == Via::Quorum => Err(rejection),
            // Authentication is enabled: no failure may make that unknown again.
            Err(_) => Ok(Standing::Busy),
        }
    }

    async fn are_on(&self, group: GroupId, via: Via) -> Result<bool, Unanswered> {
        let status = self.ask(group, via, &Asker::Node, AuthRequest::Status).await?;
        Ok(status.map_or(true, |status| status.enabled))
    }

    /// A token for the commands of a native client. The state machine checks it, so it is no JWT.
    pub(crate) async fn native_token(
        &self,
        group: GroupId,
        consistency: Consistency,
        credentials: &Credentials,
    ) -> Result<LoginAnswer, Rejection> {
        Ok(self.tokens(group, consistency, credentials).await?.map(|(own, _)| own))
    }

    /// A token for the header `Authorization`.
    pub(crate) async fn header_token(
        &self,
        group: GroupId,
        credentials: &Credentials,
    ) -> Result<LoginAnswer, Rejection> {
        let tokens = self.tokens(group, Consistency::Linearizable, credentials).await?;
        Ok(tokens.map(|(own, jwt)| jwt.unwrap_or(own)))
    }

    /// The group's own token, and a JWT where those are configured.
    async fn tokens(
        &self,
        group: GroupId,
        consistency: Consistency,
        credentials: &Credentials,
    ) -> Answer<(String, Option<String>)> {
        self.kv_group(group).await?;
        // If the group does not answer, the login says so.
        #[cfg(feature = "etcd")]
        if consistency == Consistency::Linearizable {
            let _ = timeout(QUERY_TIMEOUT, self.etcd.replace_due_key(group)).await;
        }
        let via = if consistency == Consistency::Stale { Via::Disk } else { Via::Quorum };
        let (token, revision) = match self.log_in(group, via, credentials).await? {
            Ok(login) => login,
            Err(why) => return Ok(Err(why)),
        };
        let sign = |jwt: &Jwt| {
            jwt.sign(credentials.user.clone(), revision).ok_or_else(|| {
                let why = "login is disabled on this node: no JWT signing key; add private_key under \
                     [jwt]";
                Rejection::Malformed(why.to_owned())
            })
        };
        Ok(Ok((token, self.jwt_of(Some(group)).as_ref().map(sign).transpose()?)))
    }

    /// The group's own token for a password, and the revision of its users.
    async fn log_in(
        &self,
        group: GroupId,
        via: Via,
        Credentials { user, password }: &Credentials,
    ) -> Answer<(String, u64)> {
        let failed = |why| {
            log_failed_login(group, user, why);
            Ok(Err(why))
        };
        let request = AuthRequest::Login(user.clone());
        let (login, revision) = match self.ask(group, via, &Asker::Node, request).await? {
            Ok(AuthResponse { login: Some(login), users_revision, .. }) => (login, users_revision),
            Ok(_) => return failed(AuthError::Failed),
            Err(why) => return failed(why),
        };
        if !self.verify(password, &login.password).await? {
            return failed(AuthError::Failed);
        }
        Ok(Ok((self.handle.internal().tokens().issue(login.token), revision)))
    }

    /// The operator whose name and password these are. No group is asked.
    pub(super) async fn operator(&self, given: &Credentials) -> Result<Option<Operator>, Refusal> {
        let operator = self.handle.internal().operator(&given.user);
        let Some(hash) = operator.as_ref().and_then(Operator::password) else { return Ok(None) };
        match self.verify(&given.password, hash).await {
            Ok(true) => Ok(operator),
            Err(Rejection::Busy(_)) => Err(Refusal::Busy),
            Ok(false) | Err(_) => {
                tracing::warn!(operator = given.user, "a login has failed");
                Ok(None)
            }
        }
    }

    /// The name that a caller claims.
    pub(super) fn name(&self, identity: &Identity) -> Option<String> {
        match identity {
            Identity::Nobody => None,
            Identity::Token(token) => jwt::asker(self.jwt_of(None).as_ref(), token).claimed_user(),
            Identity::Password(credentials) => Some(credentials.user.clone()),
            Identity::Certificate(name) => Some(name.to_string()),
        }
    }

    async fn verify(&self, password: &str, hash: &str) -> Result<bool, Rejection> {
        let pair = Sha256::new().chain_update(Sha256::digest(hash));
        let pair = Some(pair.chain_update(password).finalize().into());
        let last_right = || self.last_right.lock();
        let is_known = *last_right() == pair;
        if !is_known && (password.is_empty() || !self.is_right(password, hash.to_owned()).await?) {
            return Ok(false);
        }
        *last_right() = pair;
        Ok(true)
    }

    #[cfg(feature = "etcd")]
    async fn is_right(&self, password: &str, hash: String) -> Result<bool, Rejection> {
        let checked = self.passwords.is_right(password.to_owned(), hash).await;
        checked.ok_or(Rejection::Busy("too many password checks are queued"))
    }

    #[cfg(not(feature = "etcd"))]
    fn is_right(&self, _: &str, _: String) -> std::future::Ready<Result<bool, Rejection>> {
        std::future::ready(Err(Rejection::Malformed(roadstead_net::port::NO_PASSWORDS.to_owned())))
    }

    async fn kv_group(&self, group: GroupId) -> Result<GroupStatus, Rejection> {
        match self.handle.group(group).await {
            Some(status) if status.service == roadstead_services::DEFAULT => Ok(status),
            Some(_) => Err(Rejection::Malformed("only kv groups have users".to_owned())),
            None => Err(Rejection::NoSuchGroup),
        }
    }

    async fn ask(
        &self,
        group: GroupId,
        via: Via,
        asker: &Asker,
        request: AuthRequest,
    ) -> Answer<AuthResponse> {
        let bytes = Request::Auth(request).encode_for(asker);
        let mut target = Target::new(group, QUERY_TIMEOUT).without_waiting();
        if cfg!(feature = "etcd") && (group == Relay::USERS || via != Via::Quorum) {
            target.scope = Scope::Relay;
        }
        let answer = match via {
            Via::Quorum => self.query(target, bytes).await?,
            Via::Disk => self.read_disk(group, bytes).await?,
            Via::Closed => self.query(target, Message::Users(bytes).encode()).await?,
        };
        match kv::decode::<kv::Answer>(&answer) {
            Ok(Ok(kv::Response::Auth(answer))) => Ok(Ok(answer)),
            Ok(Err(KvError::Auth(why))) => Ok(Err(why)),
            _ => Err(UNREADABLE.into()),
        }
    }

    async fn read_disk(&self, group: GroupId, query: Bytes) -> Result<Bytes, Rejection> {
        timeout(DISK_QUERY_TIMEOUT, self.handle.internal().stored_users(group, query))
            .await
            .unwrap_or(Err(UNREADABLE))
    }

    async fn query(&self, target: Target, bytes: Bytes) -> Result<Bytes, Unanswered> {
        let query = Operation::Query { bytes, consistency: Consistency::Linearizable };
        match timeout(QUERY_TIMEOUT, self.handle.internal().send(target, query)).await {
            Ok(Outcome::Unavailable(reason)) => Err(Unanswered::Unavailable(reason)),
            Ok(Outcome::Plain(Response::Answered { answer, .. })) => Ok(answer),
            Ok(Outcome::Plain(Response::Rejected(why))) if why != Rejection::DeadlineExceeded => {
                Err(why.into())
            }
            _ => Err(UNREADABLE.into()),
        }
    }

    /// For a node whose peers need no certificate: warns once that this undoes users and the token.
    pub(crate) async fn warn_of_open_peers(self: Arc<Self>, has_token: bool) {
        loop {
            sleep(WARNING_INTERVAL).await;
            let is_guarded = match self.default_group.filter(|_| !has_token) {
                Some(group) => self.are_on(group, Via::Disk).await.unwrap_or(false),
                None => has_token,
            };
            if is_guarded && self.handle.status().await.is_some_and(|it| !it.peers.is_empty()) {
                return tracing::warn!(
                    "authentication or an admin token is enabled, but peers need no certificate: \
                     anyone who can reach the port can pose as a peer, and read and modify all \
                     data; enable mutual TLS between nodes (docs/operate/tls.md, SECURITY.md)"
                );
            }
        }
    }
}
