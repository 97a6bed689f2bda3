//! Enables authentication while the clients are at work, and disables it in the end.

use super::{
    Etcd,
    connection::{Session, User, rpc},
    error::{Error, PRECONDITION},
    requests::{only, read},
};
use crate::sim::{
    tally::Check,
    workload::{check, retry},
};
use roadstead_proto::etcdserverpb::{self as pb, auth_client::AuthClient};

pub(super) const ROOT: &str = "root";
pub(super) const PASSWORD: &str = "secret";

impl Session<'_> {
    pub(super) async fn add_user(&mut self, name: &str) -> Result<(), Error> {
        self.add_user_with(name, PASSWORD).await
    }

    async fn add_user_with(&mut self, name: &str, password: &str) -> Result<(), Error> {
        let user = pb::AuthUserAddRequest {
            name: name.into(),
            password: password.into(),
            ..Default::default()
        };
        // It exists if an earlier attempt has added it.
        match rpc!(self, AuthClient::user_add(user), PRECONDITION).await {
            Ok(_) | Err(PRECONDITION) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Grants a user the role of the same name.
    pub(super) async fn grant_role(&mut self, name: &str) -> Result<(), Error> {
        let grant = pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() };
        rpc!(self, AuthClient::user_grant_role(grant)).await.map(drop)
    }

    /// Adds `root`, and enables authentication.
    pub(super) async fn protect(&mut self, password: &str) {
        retry(async || self.add_user_with(ROOT, password).await.ok()).await;
        retry(async || self.grant_role(ROOT).await.ok()).await;
        retry(async || rpc!(self, AuthClient::auth_enable(pb::AuthEnableRequest {})).await.ok())
            .await;
    }
}

impl Etcd {
    pub(super) async fn enable_authentication(&self) {
        self.session().protect(PASSWORD).await;
        self.is_protected.set(true);
        self.check_anonymous(true).await;
    }

    pub(super) async fn disable_authentication(&self) {
        let mut root = self.session();
        self.check_anonymous(true).await;
        retry(async || rpc!(root, AuthClient::auth_disable(pb::AuthDisableRequest {})).await.ok())
            .await;
        self.check_anonymous(false).await;
    }

    async fn check_anonymous(&self, is_enabled: bool) {
        if let Ok(status) =
            rpc!(self.session(), AuthClient::auth_status(pb::AuthStatusRequest {})).await
        {
            check(Check::EtcdPermission, status.enabled == is_enabled, || format!("{status:?}"));
        }
        let space = &self.space;
        let mut session = self.session().with_user(&User::Guest(None));
        let error = session.send(space, read(only(&space.key(0)))).await.err();
        let wrong = if is_enabled { None } else { Some(Error::Unauthenticated) };
        check(Check::EtcdPermission, error != wrong, || {
            format!("an anonymous read of {} ends with {error:?}", space.prefix)
        });
    }
}
