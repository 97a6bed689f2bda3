//! Handles logins, and client requests that read or change users and roles.

use super::{
    Etcd, anywhere::QUORUM_WAIT, asked::Asked, error, passwords::Requester, shared::Answered,
};
use roadstead_base::env::random;
use roadstead_kv as kv;
use roadstead_kv::{
    AuthError, AuthRequest, AuthResponse, NodeRequest, Provenance, Request, Users, UsersVersion,
};
use roadstead_proto::etcdserverpb as pb;
use roadstead_spec::GroupId;
use tonic::Status;

impl Etcd {
    /// Asks or changes users and roles.
    pub(super) async fn users(
        &self,
        asked: &Asked,
        request: AuthRequest,
    ) -> Result<(Option<pb::ResponseHeader>, AuthResponse), Status> {
        let (group, request) = (self.0.group_of(asked)?, Request::Auth(request));
        answer(&if request.is_read_only() {
            self.0.query_anywhere(asked, group, &request, false).await?
        } else {
            self.0.write_anywhere(asked, group, &request).await?
        })
    }

    /// Enables or disables authentication. That of the default group concerns the whole cluster.
    pub(super) async fn switch_users(
        &self,
        asked: &Asked,
        request: AuthRequest,
    ) -> Result<Option<pb::ResponseHeader>, Status> {
        let group = self.0.group_of(asked)?;
        if self.0.is_tenant() || self.0.default_group != Some(group) {
            return Ok(self.users(asked, request).await?.0);
        }
        let before = self.users_version(&asked.by_node(), group, false).await?;
        let (header, now) = self.users(asked, request).await?;
        // Anybody can disable what is disabled, as in a default group that has lost its users.
        if now.enabled || before.enabled {
            self.0.handle.internal().record_authentication(now.enabled, now.users_revision).await;
        }
        Ok(header)
    }

    async fn users_version(
        &self,
        asked: &Asked,
        group: GroupId,
        serializable: bool,
    ) -> Result<UsersVersion, Status> {
        self.0.node_query(asked, group, &NodeRequest::UsersVersion, serializable).await
    }

    /// Before a login: a token of a key that is about to be replaced would end within seconds.
    pub async fn replace_due_key(&self, group: GroupId) -> Result<(), Status> {
        self.replace_key(&Asked::by_this_node(), group, false).await
    }

    /// Replaces the key that signs tokens, if others may know it.
    pub(super) async fn replace_key(
        &self,
        asked: &Asked,
        group: GroupId,
        serializable: bool,
    ) -> Result<(), Status> {
        while self.users_version(asked, group, serializable).await?.needs_key() {
            let (seen, users): (UsersVersion, Box<Users>) =
                self.0.node_query(asked, group, &NodeRequest::Users, false).await?;
            if !seen.needs_key() {
                break;
            }
            let users = Box::new(users.with_secret(new_secret()?));
            let replace =
                NodeRequest::ReplaceUsers { seen, provenance: Provenance::own(true), users };
            if self.0.node_write(asked, group, &replace).await? {
                roadstead_base::group_info!(%group, "rotated the signing key for auth tokens; clients must authenticate again");
                break;
            }
        }
        Ok(())
    }

    /// Logs in by the users of one group. This node asks, and waits for a leader as the client would.
    pub(super) async fn login(
        &self,
        asked: &Asked,
        group: GroupId,
        by: &Requester,
        name: String,
        password: String,
    ) -> Result<(Option<pb::ResponseHeader>, String), Status> {
        if self.0.is_tenant() {
            return self.login_to_tenant(asked, group, by, name, password).await;
        }
        let request = Request::Auth(AuthRequest::Login(name.clone()));
        // Root needs a token to save what is left of a cluster. A stale replica may not know the
        // newest password, so it rejects nobody; and current members reject a token for an old one.
        if name == kv::ROOT
            && let Some((header, answer)) = self.login_without_quorum(asked, group, &request).await
            && let Some(login) = answer.login
            && self.0.passwords.is_right(by, password.clone(), login.password).await?
        {
            return Ok((header, self.token(group, name, answer.users_revision, login.token)?));
        }
        self.replace_key(asked, group, false).await?;
        let (header, answer) =
            answer(&self.0.query_anywhere(asked, group, &request, false).await?)?;
        let login = answer.login.ok_or_else(|| error::foreign_answer(group))?;
        if !self.0.passwords.is_right(by, password, login.password).await? {
            return Err(error::of_users(AuthError::Failed));
        }
        Ok((header, self.token(group, name, answer.users_revision, login.token)?))
    }

    /// The local replica's response to a login, if no quorum responds.
    async fn login_without_quorum(
        &self,
        asked: &Asked,
        group: GroupId,
        login: &Request,
    ) -> Option<(Option<pb::ResponseHeader>, AuthResponse)> {
        self.0.member(group).filter(|_| !asked.require_leader)?;
        let asked = &Asked { timeout: asked.timeout.min(QUORUM_WAIT), ..asked.clone() };
        self.users_version(asked, group, false).await.err()?;
        self.users_version(asked, group, true).await.ok().filter(|it| !it.needs_key())?;
        answer(&self.0.query_here(asked, group, login).await.ok()?).ok()
    }

    /// A JWT if the node uses them, or else the group's `own` token.
    pub(super) fn token(
        &self,
        group: GroupId,
        name: String,
        revision: u64,
        own: String,
    ) -> Result<String, Status> {
        let Some(jwt) = self.0.policy.jwt_of(Some(group)) else {
            return Ok(self.0.policy.tokens.issue(own));
        };
        jwt.sign(name, revision).ok_or_else(|| {
            Status::failed_precondition(
                "roadstead: this node can verify JWTs but has no key to sign them; get a token \
                 from your token issuer, or add private_key to [jwt] or priv-key to --auth-token",
            )
        })
    }
}

pub(super) fn answer(
    answered: &Answered,
) -> Result<(Option<pb::ResponseHeader>, AuthResponse), Status> {
    match answered.response()? {
        kv::Response::Auth(answer) => Ok((answered.from.header(answer.revision), answer)),
        _ => Err(answered.foreign()),
    }
}

/// A key for tokens.
pub(super) fn new_secret() -> Result<[u8; 32], Status> {
    let mut secret = [0; 32];
    random::fill(&mut secret).map_err(error::no_randomness)?;
    Ok(secret)
}
