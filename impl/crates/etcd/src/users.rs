//! Handles logins, and client requests that read or change users and roles.

mod service;

use super::{
    asked::Asked,
    connection::Connection,
    error::{self, Cause},
    groups::{Answered, Groups, QUORUM_WAIT},
    passwords::{Passwords, Requester},
};
use roadstead_env::random;
use roadstead_kv as kv;
use roadstead_kv::{
    AuthError, AuthRequest, AuthResponse, NodeRequest, Provenance, Request, UsersVersion,
    tenant::Refusal,
};
use roadstead_proto::etcdserverpb as pb;
use roadstead_spec::GroupId;
use std::sync::Arc;
use tonic::Status;

/// The users and roles of each group.
#[derive(Clone, Debug)]
pub(super) struct Users {
    groups: Arc<Groups>,
    passwords: Arc<Passwords>,
}

impl Users {
    pub(super) fn new(groups: &Arc<Groups>, passwords: &Arc<Passwords>) -> Self {
        Self { groups: Arc::clone(groups), passwords: Arc::clone(passwords) }
    }

    /// The account that is charged while a request's password waits to be hashed.
    fn password_account<T>(&self, request: &tonic::Request<T>) -> Requester {
        let connection = request.extensions().get::<Connection>();
        connection.map_or_else(|| self.passwords.account(), |it| it.passwords.clone())
    }

    /// Asks or changes users and roles.
    async fn users(
        &self,
        asked: &Asked,
        request: AuthRequest,
    ) -> Result<(Option<pb::ResponseHeader>, AuthResponse), Status> {
        let (group, request) = (self.groups.group_of(asked)?, Request::Auth(request));
        answer(&if request.is_read_only() {
            self.groups.query_anywhere(asked, group, &request, false).await?
        } else {
            self.groups.write_anywhere(asked, group, &request).await?
        })
    }

    /// Enables or disables authentication. That of the default group concerns the whole cluster.
    async fn switch_users(
        &self,
        asked: &Asked,
        request: AuthRequest,
    ) -> Result<Option<pb::ResponseHeader>, Status> {
        let group = self.groups.group_of(asked)?;
        if self.groups.is_tenant() || self.groups.policy.default_group != Some(group) {
            return Ok(self.users(asked, request).await?.0);
        }
        let before = users_version(&self.groups, &asked.by_node(), group, false).await?;
        let (header, now) = self.users(asked, request).await?;
        // Anybody can disable what is disabled, as in a default group that has lost its users.
        if now.enabled || before.enabled {
            self.groups
                .handle
                .internal()
                .record_authentication(now.enabled, now.users_revision)
                .await;
        }
        Ok(header)
    }

    /// Logs in by the users of one group. This node asks, and waits for a leader as the client would.
    async fn login(
        &self,
        asked: &Asked,
        group: GroupId,
        by: &Requester,
        name: String,
        password: String,
    ) -> Result<(Option<pb::ResponseHeader>, String), Status> {
        let request = Request::Auth(AuthRequest::Login(name.clone()));
        // Root needs a token to save what is left of a cluster. A stale replica may not know the
        // newest password, so it rejects nobody; and current members reject a token for an old one.
        if name == kv::ROOT
            && !self.groups.is_tenant()
            && let Some((header, answer)) = self.login_without_quorum(asked, group, &request).await
            && let Some(login) = answer.login
            && self.passwords.is_right(by, password.clone(), login.password).await?
        {
            return Ok((header, self.token(group, name, answer.users_revision, login.token)?));
        }
        let answered = self.read_login(asked, group, &request).await?;
        let (header, answer) = answer(&answered)?;
        let login = answer.login.ok_or_else(|| answered.foreign())?;
        if !self.passwords.is_right(by, password, login.password).await? {
            return Err(error::of_users(AuthError::Failed));
        }
        Ok((header, self.token(group, name, answer.users_revision, login.token)?))
    }

    /// The group's response to a login, once it has a key for tokens.
    async fn read_login(
        &self,
        asked: &Asked,
        group: GroupId,
        login: &Request,
    ) -> Result<Answered, Status> {
        if !self.groups.is_tenant() {
            replace_key(&self.groups, asked, group, false).await?;
        }
        let read = || self.groups.query_anywhere(asked, group, login, false);
        match read().await {
            // A restore discards the key, and a state machine has no random bytes for the next one.
            Err(why)
                if self.groups.is_tenant()
                    && Cause::of(&why) == Some(Cause::Tenant(Refusal::NoTokenKey)) =>
            {
                let set = NodeRequest::SetTokenKey(new_secret()?);
                self.groups.node_write::<()>(asked, group, &set).await?;
                read().await
            }
            answered => answered,
        }
    }

    /// The local replica's response to a login, if no quorum responds.
    async fn login_without_quorum(
        &self,
        asked: &Asked,
        group: GroupId,
        login: &Request,
    ) -> Option<(Option<pb::ResponseHeader>, AuthResponse)> {
        self.groups.replicas().member(group).filter(|_| !asked.require_leader)?;
        let asked = &Asked { timeout: asked.timeout.min(QUORUM_WAIT), ..asked.clone() };
        users_version(&self.groups, asked, group, false).await.err()?;
        users_version(&self.groups, asked, group, true).await.ok().filter(|it| !it.needs_key())?;
        answer(&self.groups.query_here(asked, group, login).await.ok()?).ok()
    }

    /// A JWT if the node uses them, or else the group's `own` token.
    fn token(
        &self,
        group: GroupId,
        name: String,
        revision: u64,
        own: String,
    ) -> Result<String, Status> {
        let Some(jwt) = self.groups.policy.jwt_of(Some(group)) else {
            return Ok(self.groups.policy.tokens.issue(own));
        };
        jwt.sign(name, revision).ok_or_else(|| {
            self.groups.replicas().redact(Status::failed_precondition(
                "roadstead: this node can verify JWTs but has no key to sign them; get a token \
                 from your token issuer, or add private_key to [jwt] or priv-key to --auth-token",
            ))
        })
    }
}

/// Replaces the key that signs tokens, if others may know it.
pub(super) async fn replace_key(
    groups: &Groups,
    asked: &Asked,
    group: GroupId,
    serializable: bool,
) -> Result<(), Status> {
    while users_version(groups, asked, group, serializable).await?.needs_key() {
        let (seen, users): (UsersVersion, Box<kv::Users>) =
            groups.node_query(asked, group, &NodeRequest::Users, false).await?;
        if !seen.needs_key() {
            break;
        }
        let users = Box::new(users.with_secret(new_secret()?));
        let replace = NodeRequest::ReplaceUsers { seen, provenance: Provenance::own(true), users };
        if groups.node_write(asked, group, &replace).await? {
            roadstead_base::group_info!(%group, "rotated the signing key for auth tokens; clients must authenticate again");
            break;
        }
    }
    Ok(())
}

async fn users_version(
    groups: &Groups,
    asked: &Asked,
    group: GroupId,
    serializable: bool,
) -> Result<UsersVersion, Status> {
    groups.node_query(asked, group, &NodeRequest::UsersVersion, serializable).await
}

fn answer(answered: &Answered) -> Result<(Option<pb::ResponseHeader>, AuthResponse), Status> {
    match answered.response()? {
        kv::Response::Auth(answer) => Ok((answered.from.header(answer.revision), answer)),
        _ => Err(answered.foreign()),
    }
}

/// A key for tokens.
fn new_secret() -> Result<[u8; 32], Status> {
    let mut secret = [0; 32];
    random::fill(&mut secret).map_err(error::no_randomness)?;
    Ok(secret)
}
