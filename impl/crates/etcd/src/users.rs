//! Handles logins, and client requests that read or change users and roles.
//!
//! The first routed group owns them. The others hold [copies](super::copies).

use super::{
    Etcd,
    asked::{Asked, left},
    copies::needs_key,
    error,
    passwords::Requester,
    routed::{QUORUM_WAIT, SHORT_WAIT},
    shared::Answered,
    unrouted::ON_DEMAND,
};
use futures_util::future::{join, join_all};
use roadstead_kv as kv;
use roadstead_kv::{AuthError, AuthRequest, AuthResponse, Origin, Request, UsersVersion};
use roadstead_node::router::Retry;
use roadstead_proto::etcdserverpb as pb;
use roadstead_rt::time::Instant;
use roadstead_spec::GroupId;
use std::sync::PoisonError;
use tonic::Status;

impl Etcd {
    /// Asks or changes users and roles.
    pub(super) async fn users(
        &self,
        asked: &Asked,
        request: AuthRequest,
    ) -> Result<(Option<pb::ResponseHeader>, AuthResponse), Status> {
        if asked.group.is_some() {
            return Err(Status::invalid_argument(
                "roadstead: users and roles are shared by all groups that keys are routed to; \
                 remove roadstead-group from the request metadata",
            ));
        }
        // A client that gives up first would not hear which groups lack its change.
        let (first, deadline) = (self.0.first_group()?, Instant::now() + asked.left() * 3 / 4);
        let request = Request::Auth(request);
        if request.is_read_only() {
            return answer(&self.0.query_anywhere(asked, first, &request, false).await?);
        }
        // A tenant's users are not copied to any group, and no node needs to know of them.
        if self.0.is_tenant() {
            return answer(&self.0.write_anywhere(asked, first, &request).await?);
        }
        self.0.check_default(asked).await?;
        // A key that is made before this step is replaced later, with all its tokens. What keeps
        // the group from taking the step, the write will say.
        let _ = self.decide(&asked.by_node(), first).await;
        let answer = answer(&self.0.write_anywhere(asked, first, &request).await?)?;
        let hand_over = async |group| {
            let why = self.hand_over(group, deadline).await.err()?;
            let is_deleted =
                error::is_absent(&why) && self.0.handle.internal().was_deleted(group).await;
            (!is_deleted).then(|| format!("group {group} ({})", why.message()))
        };
        let routed = join_all(self.0.other_groups().into_iter().map(hand_over));
        let unrouted = self.announce_users(answer.1.users_revision, Retry::within(left(deadline)));
        let (routed, unrouted) = join(routed, unrouted).await;
        let unrouted = unrouted.err().map(|why| format!("the unrouted groups ({})", why.message()));
        let lacking: Vec<String> = routed.into_iter().flatten().chain(unrouted).collect();
        if lacking.is_empty() {
            return Ok(answer);
        }
        Err(Status::unavailable(format!(
            "roadstead: the auth change was applied in group {first}, but not yet in {}; those \
             groups will fetch it automatically, and use their previous users and roles until \
             then",
            lacking.join(", ")
        )))
    }

    /// `AuthDisable` for one group, by a root of that group. A routed or closed group takes the users
    /// of the first one instead of those that it has; any other one turns its users off.
    pub(super) async fn give_up_users(
        &self,
        asked: &Asked,
        group: GroupId,
    ) -> Result<Option<pb::ResponseHeader>, Status> {
        if self.0.first_group().is_ok_and(|first| first == group) {
            return Err(Status::invalid_argument(format!(
                "roadstead: group {group} controls authentication for all groups that keys are \
                 routed to; to disable it for all of them, remove roadstead-group from the \
                 request metadata"
            )));
        }
        let list = Request::Auth(AuthRequest::ListUsers);
        let (header, _) = answer(&self.0.query(asked, group, &list, false).await?)?;
        let own = &asked.by_node();
        if self.0.is_other(group) {
            let versions = self.compare(own, group).await?;
            let is_done = self.copy(own, group, versions, true).await?;
            return is_done.then_some(header).ok_or_else(error::too_many_requests);
        }
        if self.is_closed(group).await {
            self.0.status(group).await?;
            let seen = self.users_version(own, group, false).await?;
            let is_done = self.install_copy(group, seen, ON_DEMAND).await?;
            return is_done.then_some(header).ok_or_else(error::too_many_requests);
        }
        self.detach(own, group).await?;
        Ok(answer(&self.0.write(asked, group, &Request::Auth(AuthRequest::Disable)).await?)?.0)
    }

    /// Whether a group authenticates with users other than the first group's. A JWT is valid in
    /// every group, so only a password of the first group may obtain one.
    pub(super) async fn has_logins_of_its_own(&self, group: GroupId) -> bool {
        if self.0.policy.jwt.is_some() {
            return false;
        }
        let asked = &Asked::by_this_node();
        let Ok(own) = self.users_version(asked, group, true).await else { return false };
        let Ok(first) = self.0.first_group() else { return own.enabled };
        let theirs = self.users_version(asked, first, true).await.ok().and_then(|it| it.origin());
        let is_copy = matches!(
            (own.origin(), theirs),
            (Some(Origin::Copy(ours)), Some(Origin::Decides(theirs))) if ours == theirs
        );
        own.enabled && !is_copy && own.origin() != Some(ON_DEMAND)
    }

    /// Gives the routed groups a moment to get these users, whose tokens they might refuse.
    /// A group that had them at an earlier login is not asked again. `before`: the users as they were
    /// read ahead of the login.
    async fn hurry_copies(&self, asked: &Asked, before: UsersVersion, revision: u64) {
        let asked = &asked.own().within(SHORT_WAIT);
        let hurry = async |group| {
            let has_them = match self.users_version(asked, group, true).await {
                Ok(copy) if copy.revision < revision => {
                    let _ = self.hand_over(group, Instant::now() + 2 * SHORT_WAIT).await;
                    false
                }
                copy => copy.is_ok(),
            };
            (!has_them).then_some(group)
        };
        let last = || self.0.lagging_copies.lock().unwrap_or_else(PoisonError::into_inner);
        let known =
            last().clone().filter(|it| it.0 == before.digest && before.revision == revision);
        let groups = known.map_or_else(|| self.0.other_groups(), |(_, lagging)| lagging);
        let lagging = join_all(groups.into_iter().map(hurry)).await;
        *last() = Some((before.digest, lagging.into_iter().flatten().collect()));
    }

    /// Before a login: a token of a key that is about to be replaced would end within seconds.
    pub async fn replace_due_key(&self, group: GroupId) -> Result<(), Status> {
        self.replace_key_if_due(&Asked::by_this_node(), group).await.map(drop)
    }

    async fn replace_key_if_due(
        &self,
        asked: &Asked,
        group: GroupId,
    ) -> Result<UsersVersion, Status> {
        let version = self.users_version(asked, group, false).await?;
        if needs_key(version) && !matches!(version.origin(), Some(Origin::Copy(_))) {
            let _ = if self.0.first_group().is_ok_and(|first| first == group) {
                self.decide(asked, group).await
            } else {
                self.replace_key(asked, group, version).await
            };
        }
        Ok(version)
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
            return Ok((header, self.token(name, answer.users_revision, login.token)?));
        }
        let before = self.replace_key_if_due(asked, group).await?;
        let (header, answer) =
            answer(&self.0.query_anywhere(asked, group, &request, false).await?)?;
        let login = answer.login.ok_or_else(|| error::foreign_answer(group))?;
        if !self.0.passwords.is_right(by, password, login.password).await? {
            return Err(error::of_users(AuthError::Failed));
        }
        if self.known_version().is_some_and(|it| it.revision < answer.users_revision) {
            // The key may just have been rotated.
            let _ = self.announce_users(answer.users_revision, Retry::within(SHORT_WAIT)).await;
        }
        self.hurry_copies(asked, before, answer.users_revision).await;
        Ok((header, self.token(name, answer.users_revision, login.token)?))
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
        self.users_version(asked, group, true).await.ok().filter(|it| !needs_key(*it))?;
        answer(&self.0.query_here(asked, group, login).await.ok()?).ok()
    }

    /// A JWT if the node uses them, or else the group's `own` token.
    pub(super) fn token(&self, name: String, revision: u64, own: String) -> Result<String, Status> {
        let Some(jwt) = &self.0.policy.jwt else { return Ok(own) };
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
