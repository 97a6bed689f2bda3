//! etcd's gRPC service `Auth`.

use super::{Users, new_secret};
use crate::{
    asked::Asked,
    error::{self, Cause},
    monitor::outlast_election,
    permission::is_root,
};
use roadstead_kv::{Access, AuthError, AuthRequest, KvError, Permission};
use roadstead_node::log_failed_login;
use roadstead_proto::{
    authpb::{self, permission::Type},
    etcdserverpb::{self as pb, auth_server},
};
use tonic::{Request, Response, Status, async_trait};

type Answer<T> = Result<Response<T>, Status>;

impl Users {
    fn asked<T>(&self, request: &Request<T>) -> Result<Asked, Status> {
        Asked::of(request, &self.groups.policy).map(Asked::unshared)
    }
}

#[async_trait]
impl auth_server::Auth for Users {
    async fn auth_enable(
        &self,
        request: Request<pb::AuthEnableRequest>,
    ) -> Answer<pb::AuthEnableResponse> {
        let enable = AuthRequest::Enable { secret: new_secret()? };
        let header = self.switch_users(&self.asked(&request)?, enable).await?;
        Ok(Response::new(pb::AuthEnableResponse { header }))
    }

    async fn auth_disable(
        &self,
        request: Request<pb::AuthDisableRequest>,
    ) -> Answer<pb::AuthDisableResponse> {
        let header = self.switch_users(&self.asked(&request)?, AuthRequest::Disable).await?;
        Ok(Response::new(pb::AuthDisableResponse { header }))
    }

    async fn auth_status(
        &self,
        request: Request<pb::AuthStatusRequest>,
    ) -> Answer<pb::AuthStatusResponse> {
        let (header, answer) = self.users(&self.asked(&request)?, AuthRequest::Status).await?;
        let (enabled, auth_revision) = (answer.enabled, answer.users_revision);
        Ok(Response::new(pb::AuthStatusResponse { header, enabled, auth_revision }))
    }

    /// The token is for the metadata of further calls.
    async fn authenticate(
        &self,
        request: Request<pb::AuthenticateRequest>,
    ) -> Answer<pb::AuthenticateResponse> {
        let by = self.password_account(&request);
        let client = Asked::of(&request, &self.groups.policy)?;
        let group = self.groups.group_of(&client)?;
        let Asked { timeout, deadline, require_leader, connection, scope, .. } = client;
        let asked = &Asked { timeout, deadline, require_leader, scope, ..Asked::by_this_node() };
        let pb::AuthenticateRequest { name, password } = request.into_inner();
        // etcd's client logs in whenever it opens a stream, also to resume its watches.
        let login = || self.login(asked, group, &by, name.clone(), password.clone());
        let (header, token) = outlast_election(asked, login).await.inspect_err(|why| {
            if let Some(Cause::Service(KvError::Auth(why))) = Cause::of(why) {
                log_failed_login(group, &name, why);
            }
        })?;
        if let Some(limiter) = connection.as_ref().and_then(|it| it.limiter.as_ref()) {
            limiter.prove_login(asked.left()).await?;
        }
        Ok(Response::new(pb::AuthenticateResponse { header, token }))
    }

    async fn user_add(
        &self,
        request: Request<pb::AuthUserAddRequest>,
    ) -> Answer<pb::AuthUserAddResponse> {
        let by = self.password_account(&request);
        let (asked, request) = (self.asked(&request)?, request.into_inner());
        let pb::AuthUserAddRequest { name, password, options, hashed_password } = request;
        let password = match options {
            Some(authpb::UserAddOptions { no_password: true }) => None,
            _ => Some(self.passwords.stored(&by, password, &hashed_password).await?),
        };
        let add = AuthRequest::AddUser { name, password };
        let (header, _) = self.users(&asked, add).await?;
        Ok(Response::new(pb::AuthUserAddResponse { header }))
    }

    async fn user_get(
        &self,
        request: Request<pb::AuthUserGetRequest>,
    ) -> Answer<pb::AuthUserGetResponse> {
        let (asked, request) = (self.asked(&request)?, request.into_inner());
        let (header, answer) = self.users(&asked, AuthRequest::GetUser(request.name)).await?;
        Ok(Response::new(pb::AuthUserGetResponse { header, roles: answer.names }))
    }

    async fn user_list(
        &self,
        request: Request<pb::AuthUserListRequest>,
    ) -> Answer<pb::AuthUserListResponse> {
        let (header, answer) = self.users(&self.asked(&request)?, AuthRequest::ListUsers).await?;
        Ok(Response::new(pb::AuthUserListResponse { header, users: answer.names }))
    }

    async fn user_delete(
        &self,
        request: Request<pb::AuthUserDeleteRequest>,
    ) -> Answer<pb::AuthUserDeleteResponse> {
        let (asked, request) = (self.asked(&request)?, request.into_inner());
        let (header, _) = self.users(&asked, AuthRequest::DeleteUser(request.name)).await?;
        Ok(Response::new(pb::AuthUserDeleteResponse { header }))
    }

    async fn user_change_password(
        &self,
        request: Request<pb::AuthUserChangePasswordRequest>,
    ) -> Answer<pb::AuthUserChangePasswordResponse> {
        let by = self.password_account(&request);
        let (asked, request) = (self.asked(&request)?, request.into_inner());
        let password =
            self.passwords.stored(&by, request.password, &request.hashed_password).await?;
        let set = AuthRequest::SetPassword { name: request.name, password };
        let (header, _) = self.users(&asked, set).await?;
        Ok(Response::new(pb::AuthUserChangePasswordResponse { header }))
    }

    async fn user_grant_role(
        &self,
        request: Request<pb::AuthUserGrantRoleRequest>,
    ) -> Answer<pb::AuthUserGrantRoleResponse> {
        let (asked, pb::AuthUserGrantRoleRequest { user, role }) =
            (self.asked(&request)?, request.into_inner());
        let (header, _) = self.users(&asked, AuthRequest::GrantRole { user, role }).await?;
        Ok(Response::new(pb::AuthUserGrantRoleResponse { header }))
    }

    async fn user_revoke_role(
        &self,
        request: Request<pb::AuthUserRevokeRoleRequest>,
    ) -> Answer<pb::AuthUserRevokeRoleResponse> {
        let (asked, request) = (self.asked(&request)?, request.into_inner());
        let revoke = AuthRequest::RevokeRole { user: request.name, role: request.role };
        let (header, _) = self.users(&asked, revoke).await?;
        Ok(Response::new(pb::AuthUserRevokeRoleResponse { header }))
    }

    async fn role_add(
        &self,
        request: Request<pb::AuthRoleAddRequest>,
    ) -> Answer<pb::AuthRoleAddResponse> {
        let (asked, request) = (self.asked(&request)?, request.into_inner());
        let (header, _) = self.users(&asked, AuthRequest::AddRole(request.name)).await?;
        Ok(Response::new(pb::AuthRoleAddResponse { header }))
    }

    async fn role_get(
        &self,
        request: Request<pb::AuthRoleGetRequest>,
    ) -> Answer<pb::AuthRoleGetResponse> {
        let (asked, request) = (self.asked(&request)?, request.into_inner());
        let (header, answer) = self.users(&asked, AuthRequest::GetRole(request.role)).await?;
        let perm = answer.permissions.into_iter().map(told).collect();
        Ok(Response::new(pb::AuthRoleGetResponse { header, perm }))
    }

    async fn role_list(
        &self,
        request: Request<pb::AuthRoleListRequest>,
    ) -> Answer<pb::AuthRoleListResponse> {
        let (header, answer) = self.users(&self.asked(&request)?, AuthRequest::ListRoles).await?;
        Ok(Response::new(pb::AuthRoleListResponse { header, roles: answer.names }))
    }

    async fn role_delete(
        &self,
        request: Request<pb::AuthRoleDeleteRequest>,
    ) -> Answer<pb::AuthRoleDeleteResponse> {
        let (asked, request) = (self.asked(&request)?, request.into_inner());
        let (header, _) = self.users(&asked, AuthRequest::DeleteRole(request.role)).await?;
        Ok(Response::new(pb::AuthRoleDeleteResponse { header }))
    }

    async fn role_grant_permission(
        &self,
        request: Request<pb::AuthRoleGrantPermissionRequest>,
    ) -> Answer<pb::AuthRoleGrantPermissionResponse> {
        let (asked, request) = (self.asked(&request)?, request.into_inner());
        let permission = request.perm.ok_or_else(error::no_permission)?;
        let permission = asked_for(permission)?;
        if !is_range(&permission) {
            is_root(&self.groups, &asked).await?;
            return Err(error::of_users(AuthError::InvalidManagement));
        }
        let grant = AuthRequest::GrantPermission { role: request.name, permission };
        let (header, _) = self.users(&asked, grant).await?;
        Ok(Response::new(pb::AuthRoleGrantPermissionResponse { header }))
    }

    async fn role_revoke_permission(
        &self,
        request: Request<pb::AuthRoleRevokePermissionRequest>,
    ) -> Answer<pb::AuthRoleRevokePermissionResponse> {
        let (asked, request) = (self.asked(&request)?, request.into_inner());
        let pb::AuthRoleRevokePermissionRequest { role, key, range_end } = request;
        let revoke = AuthRequest::RevokePermission { role, key, range_end };
        let (header, _) = self.users(&asked, revoke).await?;
        Ok(Response::new(pb::AuthRoleRevokePermissionResponse { header }))
    }
}

/// Source: etcd's `isValidPermissionRange`.
fn is_range(Permission { key, range_end, .. }: &Permission) -> bool {
    !key.is_empty() && (matches!(range_end[..], [] | [0]) || key < range_end)
}

fn asked_for(permission: authpb::Permission) -> Result<Permission, Status> {
    let access = match Type::try_from(permission.perm_type) {
        Ok(Type::Read) => Access::Read,
        Ok(Type::Write) => Access::Write,
        Ok(Type::Readwrite) => Access::ReadWrite,
        Err(_) => return Err(error::unknown_value("permission type", permission.perm_type)),
    };
    Ok(Permission { access, key: permission.key, range_end: permission.range_end })
}

fn told(permission: Permission) -> authpb::Permission {
    let access = match permission.access {
        Access::Read => Type::Read,
        Access::Write => Type::Write,
        Access::ReadWrite => Type::Readwrite,
    };
    let Permission { key, range_end, .. } = permission;
    authpb::Permission { perm_type: access as i32, key, range_end }
}
