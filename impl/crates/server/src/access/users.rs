//! Authenticates HTTP callers against the users of `kv` groups: whether the password is right, and
//! whether the caller is root.

use axum::body::Bytes;
use roadstead_base::{
    api_types::{GroupState, GroupStatus, NodeStatus, PeerState},
    outcome::{Outcome, Reason, public_rejection},
    response::{Rejection, Response},
    restore::Message,
};
use roadstead_config::Protocol;
use roadstead_http::refusal::Refusal;
use roadstead_kv as kv;
use roadstead_kv::{
    Asker, AuthError, AuthRequest, AuthResponse, KvError, LoginAnswer, Request, jwt, jwt::Jwt,
};
use roadstead_net::{access::Credentials, tls::ClientName};
use roadstead_node::{
    Handle, NodeOptions,
    router::{Scope, Target},
};
use roadstead_rt::time::{sleep, timeout};
use roadstead_shard::Operation;
use roadstead_spec::{
    GroupId,
    cluster::Operator,
    wire::body::{Consistency, Relay},
};
use sha2::{Digest, Sha256};
use std::{
    sync::{
        Arc, Mutex, PoisonError,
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
    Refused(Refusal),
}

/// How a group's users are read.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Via {
    /// Linearizably, from a group that serves clients.
    Quorum,
    /// From this member's stored state, which also a stopped group has.
    Disk,
    /// On any node, even behind a gate or during a restore.
    Closed(Consistency),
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
    /// The groups that keys are routed to; the first decides what happens to users.
    routed: Vec<GroupId>,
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
            #[cfg(feature = "etcd")]
            routed: etcd.routed_groups(),
            #[cfg(not(feature = "etcd"))]
            routed: Vec::new(),
            jwt: options.etcd.jwt.clone(),
            #[cfg(feature = "etcd")]
            passwords: etcd.password_check(),
            #[cfg(feature = "etcd")]
            etcd: etcd.clone(),
            last_right: Mutex::default(),
            peers_had_users: AtomicBool::default(),
        }
    }

    /// What the cluster's users say, and from which group.
    pub(super) async fn of_cluster(&self, identity: &Identity) -> (Option<GroupId>, Standing) {
        let found = match self.of_routed(identity).await {
            (group, Standing::Unknown) => (group, self.of_closed(identity).await),
            found => found,
        };
        match found {
            // The default group was lost or rolled back; nobody has disabled authentication.
            (group, Standing::Off) if self.handle.internal().is_auth_enabled() => {
                (group, Standing::Unknown)
            }
            found => found,
        }
    }

    /// What the routed groups say if they serve no clients. A restore closes the default group, and
    /// the others wait for it, so neither may stand in the way of the restore's next step.
    async fn of_closed(&self, identity: &Identity) -> Standing {
        let (first, others) = self.routed.split_first().unwrap_or((&Relay::USERS, &[]));
        let standing = self.of_closed_group(*first, identity).await;
        if !matches!(standing, Standing::Off) {
            return standing;
        }
        // A recreated default group has no users, but their copies still count.
        for group in others {
            let copy = self.standing(*group, Via::Closed(Consistency::Stale), identity).await;
            if let Ok(standing @ (Standing::Root | Standing::Refused(_))) = copy {
                return standing;
            }
        }
        Standing::Off
    }

    /// What one group's quorum says, even if the group serves no clients.
    pub(super) async fn of_closed_group(&self, group: GroupId, identity: &Identity) -> Standing {
        let via = Via::Closed(Consistency::Linearizable);
        self.standing(group, via, identity).await.unwrap_or(Standing::Unknown)
    }

    /// Whether the catalog's cluster is known to have authentication enabled.
    pub(super) fn is_known_enabled(&self) -> bool {
        self.handle.internal().is_auth_enabled()
    }

    /// What the first routed group says that is here and can tell, and which that is.
    async fn of_routed(&self, identity: &Identity) -> (Option<GroupId>, Standing) {
        let mut found = (None, Standing::Off);
        for group in &self.routed {
            match self.of_group(*group, identity).await {
                Some(Standing::Unknown) => found = (Some(*group), Standing::Unknown),
                // It may only lack its copy of what the one before cannot tell.
                Some(Standing::Off) if found.0.is_some() => {}
                Some(standing) => return (Some(*group), standing),
                None => {}
            }
        }
        if found.0.is_none() { (None, self.of_peers(identity).await) } else { found }
    }

    /// What the peers say, of a node that has no routed group: it is new, has lost its disk, or the
    /// groups have moved away. What an operator does here reaches them, as addresses do.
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
                let expects_group = !self.routed.is_empty() || self.peers_had_users.load(Relaxed);
                let may_miss_it = expects_group && !(were_all_up && are_all_up(&node));
                if waits || may_miss_it { Standing::Unknown } else { Standing::Off }
            }
            Err(_) => Standing::Unknown,
        }
    }

    /// `None` if no such group of keys is here. Without a quorum this member's last state decides,
    /// or nobody could repair the group.
    pub(super) async fn of_group(&self, group: GroupId, identity: &Identity) -> Option<Standing> {
        let status = self.kv_group(group).await.ok()?;
        // In a PBFT group a linearizable read is an entry, which would change the very log or
        // digest that is asked for.
        let mut may_lack_users = status.state == GroupState::Recovering;
        if Protocol::parse(&status.consensus_protocol) == Some(Protocol::Raft) {
            match self.standing(group, Via::Quorum, identity).await {
                Ok(standing) => return Some(standing),
                Err(Unanswered::Unavailable(Reason::AwaitsUsers | Reason::Restoring)) => {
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
            Err(_) => Standing::Refused(Refusal::Busy),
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
            Identity::Token(token) => Ok(Ok(jwt::asker(self.jwt.as_ref(), token))),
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
            Ok(Err(why)) => Ok(Standing::Refused(Refusal::NotRoot(why))),
            Err(rejection) if via == Via::Quorum => Err(rejection),
            // Authentication is enabled: no failure may make that unknown again.
            Err(_) => Ok(Standing::Refused(Refusal::Busy)),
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
        // A JWT holds in every group, so only a password of the first one may earn it.
        let group = self.routed.first().filter(|_| self.jwt.is_some()).map_or(group, |it| *it);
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
        // A stale login bypasses the gate, and would be checked against outdated users.
        #[cfg(feature = "etcd")]
        self.etcd.prepare(group).await.map_err(|_| Unanswered::Unavailable(Reason::AwaitsUsers))?;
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
        Ok(Ok((token, self.jwt.as_ref().map(sign).transpose()?)))
    }

    /// The group's own token for a password, and the revision of its users.
    async fn log_in(
        &self,
        group: GroupId,
        via: Via,
        Credentials { user, password }: &Credentials,
    ) -> Answer<(String, u64)> {
        let request = AuthRequest::Login(user.clone());
        let (login, revision) = match self.ask(group, via, &Asker::Node, request).await? {
            Ok(AuthResponse { login: Some(login), users_revision, .. }) => (login, users_revision),
            Ok(_) => return Ok(Err(AuthError::Failed)),
            Err(why) => return Ok(Err(why)),
        };
        let is_right = self.verify(password, login.password).await?;
        Ok(is_right.then_some((login.token, revision)).ok_or(AuthError::Failed))
    }

    /// The operator of this name in the local copy of the catalog.
    pub(super) fn listed(&self, name: &str) -> Option<Operator> {
        self.handle.internal().with_catalog(|it| it.intent.operators().get(name).cloned())?
    }

    /// Whether the local copy of the catalog lists the caller as an operator. No group is asked.
    pub(super) async fn is_operator(&self, identity: &Identity) -> Result<bool, Refusal> {
        match (identity, self.name(identity).and_then(|name| self.listed(&name))) {
            (Identity::Certificate(_), Some(Operator::Certificate)) => Ok(true),
            (Identity::Password(given), Some(Operator::Password(hash))) => {
                match self.verify(&given.password, hash).await {
                    Err(Rejection::Busy(_)) => Err(Refusal::Busy),
                    verified => Ok(verified.unwrap_or(false)),
                }
            }
            _ => Ok(false),
        }
    }

    /// The name that a caller claims.
    pub(super) fn name(&self, identity: &Identity) -> Option<String> {
        match identity {
            Identity::Nobody => None,
            Identity::Token(token) => jwt::asker(self.jwt.as_ref(), token).claimed_user(),
            Identity::Password(credentials) => Some(credentials.user.clone()),
            Identity::Certificate(name) => Some(name.to_string()),
        }
    }

    async fn verify(&self, password: &str, hash: String) -> Result<bool, Rejection> {
        let pair = Sha256::new().chain_update(Sha256::digest(&hash));
        let pair = Some(pair.chain_update(password).finalize().into());
        let last_right = || self.last_right.lock().unwrap_or_else(PoisonError::into_inner);
        let is_known = *last_right() == pair;
        if !is_known && (password.is_empty() || !self.is_right(password, hash).await?) {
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
            Via::Quorum => self.query(target, bytes, Consistency::Linearizable).await?,
            Via::Disk => self.read_disk(group, bytes).await?,
            Via::Closed(consistency) => {
                self.query(target, Message::Users(bytes).encode(), consistency).await?
            }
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

    async fn query(
        &self,
        target: Target,
        bytes: Bytes,
        consistency: Consistency,
    ) -> Result<Bytes, Unanswered> {
        let query = Operation::Query { bytes, consistency };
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
            let mut is_guarded = has_token;
            for group in &self.routed {
                if !is_guarded && let Ok(are_on) = self.are_on(*group, Via::Disk).await {
                    is_guarded = are_on;
                    break;
                }
            }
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
