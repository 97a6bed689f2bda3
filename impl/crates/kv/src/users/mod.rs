//! Users, roles and callers as plain data, and the requests that read and change them.
//!
//! [`auth`](crate::auth) checks requests against them.

mod provenance;
mod stored;
pub(crate) mod token;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub use self::provenance::{Decider, Origin, Provenance, UsersVersion};
pub(crate) use self::stored::StoredUser;
pub use self::stored::{Users, accounts};

/// The name of the user that is required to enable authentication, and of the role that has all
/// permissions.
pub const ROOT: &str = "root";

/// The maximum total size of a group's users and roles in bytes. They must fit in one command.
pub const USERS_BYTES_MAX: usize = 1 << 20;

/// The identity of a request's caller.
///
/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Asker<S = String> {
    /// A caller with a token from [`Login`].
    Token(S),
    /// The user whose certificate a node has verified. Accepted only from nodes.
    Certificate(S),
    /// A cluster node, which has all permissions. Accepted only from nodes.
    Node,
    /// The user whose [JWT](crate::jwt) a node has verified. Accepted only from nodes.
    Jwt {
        /// The user.
        user: S,
        /// The revision of [`Users`] when the token was issued. A later password change invalidates
        /// the token.
        revision: u64,
    },
}

impl<S> Asker<S> {
    /// Whether only a node may say so.
    pub(crate) fn is_for_nodes(&self) -> bool {
        !matches!(self, Self::Token(_))
    }
}

impl<S: AsRef<str>> Asker<S> {
    /// The user that the caller claims to be. A token is not verified.
    pub fn claimed_user(&self) -> Option<String> {
        match self {
            Self::Token(text) => token::claimed_user(text.as_ref()),
            Self::Certificate(user) | Self::Jwt { user, .. } => Some(user.as_ref().to_owned()),
            Self::Node => None,
        }
    }
}

/// The kind of access that a permission grants. The order of the variants is part of the stored
/// format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Access {
    /// Reading and watching.
    Read,
    /// Setting and deleting.
    Write,
    /// Both read and write access.
    ReadWrite,
}

/// Grants access to a range of keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permission {
    /// The kind of access.
    pub access: Access,
    /// First key.
    pub key: Bytes,
    /// As in [`crate::RangeRequest::range_end`].
    pub range_end: Bytes,
}

/// A request to manage users and roles, modeled on etcd's `Auth` service. While authentication is
/// enabled, these requests require the [`ROOT`] role unless noted otherwise.
///
/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthRequest {
    /// Enables authentication. The user [`ROOT`] must exist and have the root role.
    Enable {
        /// Random bytes that tokens are signed with.
        secret: [u8; 32],
    },
    /// Disables authentication.
    Disable,
    /// Adds a user without roles.
    AddUser {
        /// The user name. Must not be empty.
        name: String,
        /// The bcrypt hash of the password, or `None` for a user who authenticates only by
        /// certificate.
        password: Option<String>,
    },
    /// Deletes a user.
    DeleteUser(String),
    /// Changes a user's password. A user who was created without a password remains without one.
    SetPassword {
        /// The user.
        name: String,
        /// The bcrypt hash of the user's password.
        password: String,
    },
    /// Grants a role to a user.
    GrantRole {
        /// The user.
        user: String,
        /// The role. [`ROOT`] need not have been added.
        role: String,
    },
    /// Revokes a role from a user.
    RevokeRole {
        /// The user.
        user: String,
        /// The role.
        role: String,
    },
    /// Adds a role without permissions.
    AddRole(String),
    /// Deletes a role, and revokes it from all users.
    DeleteRole(String),
    /// Adds a permission to a role, or changes its access.
    GrantPermission {
        /// The role.
        role: String,
        /// The permission.
        permission: Permission,
    },
    /// Revokes a permission from a role.
    RevokePermission {
        /// The role.
        role: String,
        /// First key of the permission.
        key: Bytes,
        /// End of its range.
        range_end: Bytes,
    },
    /// Returns whether authentication is enabled. This and the following requests are read-only,
    /// except [`Self::Install`].
    Status,
    /// Returns a user's roles. Users may also query themselves.
    GetUser(String),
    /// Lists the names of all users.
    ListUsers,
    /// Returns a role's permissions. Users may also query their own roles.
    GetRole(String),
    /// Lists the names of all roles.
    ListRoles,
    /// Succeeds if the caller may read these keys.
    MayRead {
        /// First key.
        key: Bytes,
        /// End of the range.
        range_end: Bytes,
    },
    /// Returns the data needed to authenticate a user. Accepted only from nodes.
    Login(String),
    /// Returns all [`Users`] if they are newer than the given revision. Accepted only from nodes.
    Read {
        /// The revision that the caller already has, or 0 for none.
        newer_than: u64,
    },
    /// Installs the users of another group if they are newer than the current ones. Accepted only
    /// from nodes.
    Install(Box<Users>),
}

impl AuthRequest {
    pub(crate) fn is_read_only(&self) -> bool {
        matches!(
            self,
            Self::Status
                | Self::GetUser(_)
                | Self::ListUsers
                | Self::GetRole(_)
                | Self::ListRoles
                | Self::MayRead { .. }
                | Self::Login(_)
                | Self::Read { .. }
        )
    }
}

/// The response to an [`AuthRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthResponse {
    /// The store's current revision.
    pub revision: i64,
    /// Whether authentication is enabled.
    pub enabled: bool,
    /// Revision of [`Users`].
    pub users_revision: u64,
    /// The requested user or role names, sorted.
    pub names: Vec<String>,
    /// The result of [`AuthRequest::GetRole`].
    pub permissions: Vec<Permission>,
    /// The result of [`AuthRequest::Login`].
    pub login: Option<Login>,
    /// The result of [`AuthRequest::Read`], if there is something newer.
    pub users: Option<Box<Users>>,
}

/// The data that a node needs to authenticate a user.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    /// The bcrypt hash of the user's password.
    pub password: String,
    /// The token to return if the password is correct.
    pub token: String,
}

/// An authentication, authorization or user management error. The messages are etcd's own: clients
/// match on them. Source: etcd's `rpctypes/error.go`.
///
/// The order of the variants is part of the wire format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum AuthError {
    /// Authentication cannot be enabled, because the root user does not exist.
    #[error("etcdserver: root user does not exist")]
    NoRootUser,
    /// Authentication cannot be enabled, because the root user lacks the root role.
    #[error("etcdserver: root user does not have root role")]
    NoRootRole,
    /// A user with this name already exists.
    #[error("etcdserver: user name already exists")]
    UserExists,
    /// The user name is empty, or authentication is enabled and the request has no credentials.
    #[error("etcdserver: user name is empty")]
    NoUserName,
    /// No such user.
    #[error("etcdserver: user name not found")]
    UserNotFound,
    /// A role with this name already exists.
    #[error("etcdserver: role name already exists")]
    RoleExists,
    /// The role name is empty.
    #[error("etcdserver: role name is empty")]
    NoRoleName,
    /// No such role.
    #[error("etcdserver: role name not found")]
    RoleNotFound,
    /// The user does not exist, or the password is wrong.
    #[error("etcdserver: authentication failed, invalid user ID or password")]
    Failed,
    /// The user's roles do not grant access to these keys, or the request requires the [`ROOT`]
    /// role.
    #[error("etcdserver: permission denied")]
    Denied,
    /// The user does not have this role.
    #[error("etcdserver: role is not granted to the user")]
    RoleNotGranted,
    /// The role does not have this permission.
    #[error("etcdserver: permission is not granted to the role")]
    PermissionNotGranted,
    /// Login failed because authentication is not enabled.
    #[error("etcdserver: authentication is not enabled")]
    NotEnabled,
    /// The token's signature is invalid, or the user's password has changed since it was issued.
    #[error("etcdserver: invalid auth token")]
    InvalidToken,
    /// The change would leave no user who can disable authentication.
    #[error("etcdserver: invalid auth management")]
    InvalidManagement,
    /// All users and roles together would exceed [`USERS_BYTES_MAX`].
    #[error("roadstead: users and roles exceed the size limit of 1 MiB; delete some first")]
    TooMany,
    /// A client sent a request that only nodes may send.
    #[error("roadstead: this request is internal; only cluster nodes may send it")]
    NodesOnly,
    /// A password was given for a user who has none.
    #[error("auth: authentication failed, password was given for no password user")]
    NoPassword,
}

/// The answer to a frame `login`: a token, or why there is none.
pub type LoginAnswer = Result<String, AuthError>;

/// A user of another system: name, hash of the password by bcrypt, and roles.
pub type User = (String, Option<String>, Vec<String>);

/// Users and roles, each sorted by name. The key that signs tokens is not exported.
#[derive(Debug)]
pub struct Accounts {
    /// Whether authentication is enabled.
    pub is_enabled: bool,
    /// All users.
    pub users: Vec<User>,
    /// All roles, by name.
    pub roles: Vec<(String, Vec<Permission>)>,
}
