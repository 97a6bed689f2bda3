//! Users and roles as they are stored, and how requests change them. Source: etcd's
//! `server/auth/store.go`.

use super::{
    Access, Accounts, AuthError, AuthRequest, Login, Permission, ROOT, USERS_BYTES_MAX, User,
    token::Token,
};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// All users and roles, and whether authentication is enabled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Users {
    /// Grows with every change; 0 if there never was one.
    pub(crate) revision: u64,
    pub(crate) enabled: bool,
    pub(crate) secret: [u8; 32],
    users: BTreeMap<String, StoredUser>,
    pub(crate) roles: BTreeMap<String, Role>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StoredUser {
    /// By bcrypt; `None` for users who only come with a certificate.
    password: Option<String>,
    /// The revision that gave the user its password.
    since: u64,
    pub(crate) roles: BTreeSet<String>,
}

/// A role's permissions, by first key and end of range.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Role(pub(crate) BTreeMap<(Bytes, Bytes), Access>);

impl Users {
    /// Returns the auth revision, which starts at 0 and increases with every change.
    pub const fn revision(&self) -> u64 {
        self.revision
    }

    /// The next revision, in which another key signs tokens.
    pub fn with_secret(self, secret: [u8; 32]) -> Self {
        Self { revision: self.revision + 1, secret, ..self }
    }

    /// See [`crate::restore::users`].
    pub(crate) fn imported(
        users: Vec<User>,
        roles: impl Iterator<Item = (String, BTreeMap<(Bytes, Bytes), Access>)>,
        revision: u64,
        secret: Option<[u8; 32]>,
    ) -> Result<Self, AuthError> {
        let revision = revision.max(1);
        let user = |(name, password, roles)| {
            (
                name,
                StoredUser {
                    password,
                    since: revision,
                    roles: BTreeSet::from_iter::<Vec<_>>(roles),
                },
            )
        };
        let imported = Self {
            revision,
            enabled: secret.is_some(),
            secret: secret.unwrap_or_default(),
            users: users.into_iter().map(user).collect(),
            roles: roles.map(|(name, opens)| (name, Role(opens))).collect(),
        };
        imported.encode().map(|_| imported)
    }

    pub(crate) fn user(&self, name: &str) -> Result<&StoredUser, AuthError> {
        self.users.get(name).ok_or(AuthError::UserNotFound)
    }

    pub(crate) fn role(&self, name: &str) -> Result<&Role, AuthError> {
        self.roles.get(name).ok_or(AuthError::RoleNotFound)
    }

    pub(crate) fn user_names(&self) -> Vec<String> {
        self.users.keys().cloned().collect()
    }

    pub(crate) fn role_names(&self) -> Vec<String> {
        self.roles.keys().cloned().collect()
    }

    /// Whose token this is.
    pub(crate) fn read_token(&self, text: &str) -> Result<String, AuthError> {
        let token = Token::read(text, &self.secret).ok_or(AuthError::InvalidToken)?;
        let user = self.users.get(&token.user).filter(|user| user.since == token.password);
        user.map(|_| token.user).ok_or(AuthError::InvalidToken)
    }

    /// The user, if its password is still the one that it had at this revision.
    pub(crate) fn with_password_of(&self, name: &str, revision: u64) -> Result<String, AuthError> {
        let user = self.users.get(name).filter(|user| user.since <= revision);
        user.map(|_| name.to_owned()).ok_or(AuthError::InvalidToken)
    }

    /// What a node needs to let a user in.
    pub(crate) fn login(&self, name: &str) -> Result<Login, AuthError> {
        if !self.enabled {
            return Err(AuthError::NotEnabled);
        }
        let user = self.users.get(name).ok_or(AuthError::Failed)?;
        let password = user.password.clone().ok_or(AuthError::NoPassword)?;
        let token = Token { user: name.to_owned(), password: user.since }.sign(&self.secret);
        Ok(Login { password, token })
    }

    /// What a request makes of them; `None` if it changes nothing.
    pub(crate) fn changed(&self, request: &AuthRequest) -> Result<Option<Self>, AuthError> {
        let mut changed = self.clone();
        changed.revision += 1;
        let is_new = match request {
            AuthRequest::Install(users) => {
                changed = Self::clone(users);
                users.revision > self.revision
            }
            request => changed.change(request)?,
        };
        Ok(is_new.then_some(changed))
    }

    /// About how many bytes a request adds. A hash of the usual length replaces another for free.
    pub(crate) fn growth(&self, request: &AuthRequest) -> usize {
        match request {
            AuthRequest::AddUser { .. }
            | AuthRequest::AddRole(_)
            | AuthRequest::GrantRole { .. }
            | AuthRequest::GrantPermission { .. } => crate::codec::size(request),
            AuthRequest::SetPassword { name, password } => {
                let old = self.users.get(name).and_then(|user| user.password.as_ref());
                old.map_or(0, |old| password.len().saturating_sub(old.len()))
            }
            _ => 0,
        }
    }

    /// As they are stored.
    pub(crate) fn encode(&self) -> Result<Bytes, AuthError> {
        match postcard::to_allocvec(self) {
            Ok(bytes) if bytes.len() <= USERS_BYTES_MAX => Ok(bytes.into()),
            _ => Err(AuthError::TooMany),
        }
    }

    /// Whether there was something to change.
    fn change(&mut self, request: &AuthRequest) -> Result<bool, AuthError> {
        match request {
            AuthRequest::Enable { .. } if self.enabled => return Ok(false),
            AuthRequest::Enable { secret } => {
                let root = self.users.get(ROOT).ok_or(AuthError::NoRootUser)?;
                if !root.roles.contains(ROOT) {
                    return Err(AuthError::NoRootRole);
                }
                (self.enabled, self.secret) = (true, *secret);
            }
            AuthRequest::Disable => return Ok(std::mem::take(&mut self.enabled)),
            AuthRequest::AddUser { name, password } => self.add_user(name, password.clone())?,
            AuthRequest::DeleteUser(name) => {
                self.keeps_root(name == ROOT)?;
                self.users.remove(name).ok_or(AuthError::UserNotFound)?;
            }
            AuthRequest::SetPassword { name, password } => {
                let since = self.revision;
                let user = self.user_mut(name)?;
                user.since = since;
                user.password = user.password.is_some().then(|| password.clone());
            }
            AuthRequest::GrantRole { user, role } => {
                self.user(user)?;
                if role != ROOT {
                    self.role(role)?;
                }
                return Ok(self.user_mut(user)?.roles.insert(role.clone()));
            }
            AuthRequest::RevokeRole { user, role } => {
                self.keeps_root(user == ROOT && role == ROOT)?;
                if !self.user_mut(user)?.roles.remove(role) {
                    return Err(AuthError::RoleNotGranted);
                }
            }
            AuthRequest::AddRole(name) => self.add_role(name)?,
            AuthRequest::DeleteRole(name) => {
                self.keeps_root(name == ROOT)?;
                self.roles.remove(name).ok_or(AuthError::RoleNotFound)?;
                for user in self.users.values_mut() {
                    user.roles.remove(name);
                }
            }
            AuthRequest::GrantPermission { role, permission } => {
                let Permission { access, key, range_end } = permission.clone();
                self.role_mut(role)?.0.insert((key, range_end), access);
            }
            AuthRequest::RevokePermission { role, key, range_end } => {
                let permissions = &mut self.role_mut(role)?.0;
                let revoked = permissions.remove(&(key.clone(), range_end.clone()));
                revoked.ok_or(AuthError::PermissionNotGranted)?;
            }
            // These change nothing, and the last one is installed as it is.
            AuthRequest::Status
            | AuthRequest::GetUser(_)
            | AuthRequest::ListUsers
            | AuthRequest::GetRole(_)
            | AuthRequest::ListRoles
            | AuthRequest::MayRead { .. }
            | AuthRequest::Login(_)
            | AuthRequest::Read { .. }
            | AuthRequest::Install(_) => return Ok(false),
        }
        Ok(true)
    }

    fn add_user(&mut self, name: &str, password: Option<String>) -> Result<(), AuthError> {
        if name.is_empty() {
            return Err(AuthError::NoUserName);
        }
        if self.users.contains_key(name) {
            return Err(AuthError::UserExists);
        }
        let user = StoredUser { password, since: self.revision, roles: BTreeSet::new() };
        self.users.insert(name.to_owned(), user);
        Ok(())
    }

    fn add_role(&mut self, name: &str) -> Result<(), AuthError> {
        if name.is_empty() {
            return Err(AuthError::NoRoleName);
        }
        if self.roles.contains_key(name) {
            return Err(AuthError::RoleExists);
        }
        self.roles.insert(name.to_owned(), Role::default());
        Ok(())
    }

    fn user_mut(&mut self, name: &str) -> Result<&mut StoredUser, AuthError> {
        self.users.get_mut(name).ok_or(AuthError::UserNotFound)
    }

    fn role_mut(&mut self, name: &str) -> Result<&mut Role, AuthError> {
        self.roles.get_mut(name).ok_or(AuthError::RoleNotFound)
    }

    /// While authentication is on somebody must be able to turn it off.
    const fn keeps_root(&self, takes_root: bool) -> Result<(), AuthError> {
        if self.enabled && takes_root { Err(AuthError::InvalidManagement) } else { Ok(()) }
    }
}

/// The users and roles, for another system.
pub fn accounts(users: Users) -> Accounts {
    let user = |(name, it): (_, StoredUser)| (name, it.password, Vec::from_iter(it.roles));
    let permission = |((key, range_end), access)| Permission { access, key, range_end };
    let role = |(name, Role(all))| (name, all.into_iter().map(permission).collect());
    Accounts {
        is_enabled: users.enabled,
        users: users.users.into_iter().map(user).collect(),
        roles: users.roles.into_iter().map(role).collect(),
    }
}
