//! Logs in by a tenant's users.

use super::{Users, answer, new_secret};
use crate::{
    asked::Asked,
    error::{self, Cause},
    passwords::Requester,
};
use roadstead_kv::{AuthError, AuthRequest, NodeRequest, Request, tenant::Refusal};
use roadstead_proto::etcdserverpb as pb;
use roadstead_spec::GroupId;
use tonic::Status;

impl Users {
    /// [`Users::login`] for a tenant.
    pub(super) async fn login_to_tenant(
        &self,
        asked: &Asked,
        group: GroupId,
        by: &Requester,
        name: String,
        password: String,
    ) -> Result<(Option<pb::ResponseHeader>, String), Status> {
        let request = Request::Auth(AuthRequest::Login(name.clone()));
        let read = || self.groups.query_anywhere(asked, group, &request, false);
        let answered = match read().await {
            // A restore discards the key, and a state machine has no random bytes for the next one.
            Err(why) if Cause::of(&why) == Some(Cause::Tenant(Refusal::NoTokenKey)) => {
                let set = NodeRequest::SetTokenKey(new_secret()?);
                self.groups.node_write::<()>(asked, group, &set).await?;
                read().await?
            }
            answered => answered?,
        };
        let (header, answer) = answer(&answered)?;
        let login = answer.login.ok_or_else(|| answered.foreign())?;
        if !self.passwords.is_right(by, password, login.password).await? {
            return Err(error::of_users(AuthError::Failed));
        }
        let token =
            self.token(group, name, answer.users_revision, login.token).map_err(error::redact)?;
        Ok((header, token))
    }
}
