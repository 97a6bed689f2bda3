//! Users and roles are the same in all groups that keys are routed to.
//!
//! The first of these groups decides. What it has decided is copied to the others: at once by the
//! node that was asked, and by every node that finds a group behind, for example one that keys were
//! not routed to before. A copy only ever replaces an older one.

use super::{Etcd, asked::Asked, error, shared::Answered};
use crate::{
    budget::Taker,
    service::kv::{self, AuthError, AuthRequest, AuthResponse, Request, Users},
};
use roadstead_proto::etcdserverpb as pb;
use roadstead_spec::GroupId;
use std::{sync::Arc, time::Duration};
use tonic::{Status, metadata::MetadataMap};

/// How often a node compares its groups.
const INTERVAL: Duration = Duration::from_secs(1);

/// Compares this node's groups for as long as it serves.
pub(super) fn keep_alike(etcd: &Etcd) {
    let shared = Arc::downgrade(&etcd.0);
    tokio::spawn(async move {
        let mut rounds = tokio::time::interval(INTERVAL);
        rounds.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            rounds.tick().await;
            let Some(shared) = shared.upgrade() else { return };
            // What fails is repeated in the next round.
            let _ = Etcd(shared).compare_groups().await;
        }
    });
}

impl Etcd {
    /// Asks or changes users and roles.
    pub(super) async fn users(
        &self,
        metadata: &MetadataMap,
        request: AuthRequest,
    ) -> Result<(Option<pb::ResponseHeader>, AuthResponse), Status> {
        let asked = &Asked::read(metadata, &self.0.policy)?;
        if asked.group.is_some() {
            return Err(Status::invalid_argument(
                "roadstead: users and roles are the same in all groups that keys are routed to; \
                 leave roadstead-group out",
            ));
        }
        let groups = self.0.all_groups()?;
        let first = *groups.first().ok_or_else(error::stopped)?;
        let request = Request::Auth(request);
        if request.is_read_only() {
            return answer(&self.0.query(asked, first, &request, false).await?);
        }
        let answer = answer(&self.0.write(asked, first, &request).await?)?;
        if groups.len() > 1
            && let Some(users) = self.read_users(first, 0, false).await?.users
        {
            for group in groups.into_iter().filter(|group| *group != first) {
                self.install(group, &users).await.map_err(|status| {
                    Status::unavailable(format!(
                        "roadstead: this is done, but group {group} has not heard of it yet, and \
                         will when it can: {}",
                        status.message()
                    ))
                })?;
            }
        }
        Ok(answer)
    }

    /// A token for a password.
    pub(super) async fn login(
        &self,
        by: &Taker,
        name: String,
        password: String,
    ) -> Result<(Option<pb::ResponseHeader>, String), Status> {
        let first = *self.0.all_groups()?.first().ok_or_else(error::stopped)?;
        let request = Request::Auth(AuthRequest::Login(name.clone()));
        let asked = &Asked::by_this_node();
        let (header, answer) = answer(&self.0.query(asked, first, &request, false).await?)?;
        let login = answer.login.ok_or_else(|| error::foreign_answer(first))?;
        if !self.0.passwords.is_right(by, password, login.password).await? {
            return Err(error::of_users(AuthError::Failed));
        }
        let Some(jwt) = &self.0.policy.jwt else { return Ok((header, login.token)) };
        let token = jwt.sign(name, answer.users_revision).ok_or_else(|| {
            Status::failed_precondition(
                "roadstead: this node checks tokens and signs none; get one from their issuer, or \
                 add private_key to [jwt]",
            )
        })?;
        Ok((header, token))
    }

    async fn read_users(
        &self,
        group: GroupId,
        newer_than: u64,
        serializable: bool,
    ) -> Result<AuthResponse, Status> {
        let (asked, request) =
            (&Asked::by_this_node(), Request::Auth(AuthRequest::Read { newer_than }));
        Ok(answer(&self.0.query(asked, group, &request, serializable).await?)?.1)
    }

    async fn install(&self, group: GroupId, users: &Users) -> Result<(), Status> {
        let request = Request::Auth(AuthRequest::Install(Box::new(users.clone())));
        answer(&self.0.write(&Asked::by_this_node(), group, &request).await?).map(drop)
    }

    async fn compare_groups(&self) -> Result<(), Status> {
        let groups = self.0.all_groups()?;
        if groups.len() < 2 {
            return Ok(());
        }
        let (mut newest, mut revision, mut found) = (None, 0, Vec::new());
        for group in groups {
            // A group that is not here is the business of those who have it.
            let Ok(answer) = self.read_users(group, revision, true).await else { continue };
            found.push((group, answer.users_revision));
            if let Some(users) = answer.users {
                (newest, revision) = (Some(users), answer.users_revision);
            }
        }
        let Some(newest) = newest else { return Ok(()) };
        for (group, _) in found.into_iter().filter(|(_, has)| *has < revision) {
            self.install(group, &newest).await?;
        }
        Ok(())
    }
}

fn answer(answered: &Answered) -> Result<(Option<pb::ResponseHeader>, AuthResponse), Status> {
    match answered.response()? {
        kv::Response::Auth(answer) => Ok((answered.from.header(answer.revision), answer)),
        _ => Err(answered.foreign()),
    }
}
