//! Authentication and role-based access control as in etcd: users, roles and key range permissions.
//!
//! A request names its caller ([`Asker`]). Permission is checked when the request is applied,
//! against the users of that moment, so there is no gap between check and use. While authentication
//! is off, everything is allowed.
//!
//! A user sends a password once and a token from then on. The state machine signs and verifies
//! tokens with a replicated secret, so no member has to store them. A token is valid until its
//! user's password changes, the user is deleted, or the secret is replaced, as each *enable* does.
//! No clock is read.

mod permits;
mod provenance;
mod ranges;
mod restored;
mod token;
mod users;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

pub(super) use self::permits::{Auth, PROVENANCE, RECORD, Rules};
#[doc(hidden)]
pub use self::provenance::{Decider, Origin, Provenance, UsersVersion};
pub use self::users::Users;

/// The user that authentication needs, and the role that may do everything.
pub const ROOT: &str = "root";
/// Users and roles of a group take so many bytes at most; they must fit one command.
pub const USERS_BYTES_MAX: usize = 1 << 20;

/// On whose behalf a request is made.
///
/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Asker<S = String> {
    /// Somebody with a token of [`Login`].
    Token(S),
    /// The user whose certificate a node has checked. Taken from nodes only.
    Certificate(S),
    /// A node itself, which may do everything. Taken from nodes only.
    Node,
    /// The user whose [JWT](crate::jwt) a node has checked. Taken from nodes only.
    Jwt {
        /// The user.
        user: S,
        /// Of [`Users`], when the token was made. A later password ends the token.
        revision: u64,
    },
}

impl<S> Asker<S> {
    /// Whether only a node may say so.
    pub(super) fn is_for_nodes(&self) -> bool {
        !matches!(self, Self::Token(_))
    }
}

impl Asker {
    /// The user that the caller claims to be. A token is not verified.
    #[doc(hidden)]
    pub fn claimed_user(&self) -> Option<String> {
        match self {
            Self::Token(text) => token::claimed_user(text),
            Self::Certificate(user) | Self::Jwt { user, .. } => Some(user.clone()),
            Self::Node => None,
        }
    }
}

/// What a permission opens. The order of the variants is part of the stored format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Access {
    /// Reading and watching.
    Read,
    /// Setting and deleting.
    Write,
    /// Both.
    ReadWrite,
}

/// Opens a range of keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Permission {
    /// For what.
    pub access: Access,
    /// First key.
    pub key: Bytes,
    /// As in [`super::RangeRequest::range_end`].
    pub range_end: Bytes,
}

/// What is asked about users and roles. While authentication is on, all of it is for users with the
/// role [`ROOT`], unless it says otherwise. Source: etcd's service `Auth`.
///
/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AuthRequest {
    /// From now on requests need permission. There must be a user [`ROOT`] with that role.
    Enable {
        /// Random bytes that tokens are signed with.
        secret: [u8; 32],
    },
    /// From now on they need none.
    Disable,
    /// Adds a user without roles.
    AddUser {
        /// Its name; not empty.
        name: String,
        /// The hash of its password, by bcrypt; `None` if it only comes with a certificate.
        password: Option<String>,
    },
    /// Deletes a user.
    DeleteUser(String),
    /// Gives a user another password; one that has none keeps having none.
    SetPassword {
        /// The user.
        name: String,
        /// The hash, by bcrypt.
        password: String,
    },
    /// Gives a user a role.
    GrantRole {
        /// The user.
        user: String,
        /// The role. [`ROOT`] need not have been added.
        role: String,
    },
    /// Takes a role from a user.
    RevokeRole {
        /// The user.
        user: String,
        /// The role.
        role: String,
    },
    /// Adds a role that opens nothing.
    AddRole(String),
    /// Deletes a role, and takes it from all users.
    DeleteRole(String),
    /// Adds a permission to a role, or changes its access.
    GrantPermission {
        /// The role.
        role: String,
        /// The permission.
        permission: Permission,
    },
    /// Takes a permission from a role.
    RevokePermission {
        /// The role.
        role: String,
        /// First key of the permission.
        key: Bytes,
        /// End of its range.
        range_end: Bytes,
    },
    /// Whether authentication is on. Changes nothing, as all that follow but the last.
    Status,
    /// The roles of a user; for that user, too.
    GetUser(String),
    /// The names of all users.
    ListUsers,
    /// The permissions of a role; for users who have it, too.
    GetRole(String),
    /// The names of all roles.
    ListRoles,
    /// Nothing, if the asker may read these keys.
    MayRead {
        /// First key.
        key: Bytes,
        /// End of the range.
        range_end: Bytes,
    },
    /// What a node needs to let a user in. For nodes only.
    Login(String),
    /// Everything, if there is something newer than this revision of [`Users`]. For nodes only.
    Read {
        /// The revision that is known; 0 for none.
        newer_than: u64,
    },
    /// Takes over the users of another group, if they are newer than what is there. For nodes only.
    Install(Box<Users>),
}

impl AuthRequest {
    pub(super) fn is_read_only(&self) -> bool {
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

/// The answer to an [`AuthRequest`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AuthResponse {
    /// Newest revision of the data.
    pub revision: i64,
    /// Whether authentication is on.
    pub enabled: bool,
    /// Revision of [`Users`].
    pub users_revision: u64,
    /// The users, or the roles, that were asked for, in order.
    pub names: Vec<String>,
    /// To [`AuthRequest::GetRole`].
    pub permissions: Vec<Permission>,
    /// To [`AuthRequest::Login`].
    pub login: Option<Login>,
    /// To [`AuthRequest::Read`], if there is something newer.
    pub users: Option<Box<Users>>,
}

/// What a node needs to let a user in.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Login {
    /// The hash of the user's password, by bcrypt.
    pub password: String,
    /// What the user gets for the password.
    pub token: String,
}

/// Why somebody may not do something, or why users and roles cannot be changed so. The texts are
/// etcd's own: clients match on them. Source: etcd's `rpctypes/error.go`.
///
/// The order of the variants is part of the wire format: append only.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum AuthError {
    /// To enable authentication somebody must be able to disable it.
    #[error("etcdserver: root user does not exist")]
    NoRootUser,
    /// The same.
    #[error("etcdserver: root user does not have root role")]
    NoRootRole,
    /// A second user of a name.
    #[error("etcdserver: user name already exists")]
    UserExists,
    /// A user without a name; or nobody says who asks, and authentication is on.
    #[error("etcdserver: user name is empty")]
    NoUserName,
    /// No such user.
    #[error("etcdserver: user name not found")]
    UserNotFound,
    /// A second role of a name.
    #[error("etcdserver: role name already exists")]
    RoleExists,
    /// A role without a name.
    #[error("etcdserver: role name is empty")]
    NoRoleName,
    /// No such role.
    #[error("etcdserver: role name not found")]
    RoleNotFound,
    /// No such user, or another password.
    #[error("etcdserver: authentication failed, invalid user ID or password")]
    Failed,
    /// The user's roles do not open these keys, or it is not for users without [`ROOT`].
    #[error("etcdserver: permission denied")]
    Denied,
    /// A role that the user does not have.
    #[error("etcdserver: role is not granted to the user")]
    RoleNotGranted,
    /// A permission that the role does not have.
    #[error("etcdserver: permission is not granted to the role")]
    PermissionNotGranted,
    /// There is nothing to log in to.
    #[error("etcdserver: authentication is not enabled")]
    NotEnabled,
    /// Not signed here, or the user has another password since.
    #[error("etcdserver: invalid auth token")]
    InvalidToken,
    /// Nobody could disable authentication any more.
    #[error("etcdserver: invalid auth management")]
    InvalidManagement,
    /// All users and roles together have more than [`USERS_BYTES_MAX`].
    #[error("roadstead: users and roles take more than 1 MiB; delete some first")]
    TooMany,
    /// A client of the port asks what only nodes may.
    #[error("roadstead: this is for nodes only")]
    NodesOnly,
    /// A password for a user who has none.
    #[error("auth: authentication failed, password was given for no password user")]
    NoPassword,
}

/// The answer to a frame `login`: a token, or why there is none.
#[doc(hidden)]
pub type LoginAnswer = Result<String, AuthError>;
