//! Whether a request may be carried out. Source: etcd's `server/etcdserver/apply_auth.go`.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::{
    Access, Asker, AuthError, AuthRequest, AuthResponse, Permission, ROOT,
    ranges::{Ranges, Union},
    users::{User, Users},
};
use crate::{
    service::kv::{
        command::{DeleteRangeRequest, PutRequest, Request, RequestOp, TxnRequest},
        item::corrupt,
        leases::{LeaseRequest, Leases},
    },
    state_machine::{StateMachineError, StateRead, StateWrite},
};

/// Where users and roles are stored; it sorts before all items.
const RECORD: &[u8] = b"\0auth";

/// The users of a group, and what their roles open.
#[derive(Debug, Default)]
pub(in super::super) struct Auth {
    users: Users,
    opens: BTreeMap<String, Opens>,
}

/// The keys that a role opens.
#[derive(Debug, Default)]
struct Opens {
    readable: Ranges,
    writable: Ranges,
}

/// Who asks.
enum Who<'a> {
    /// Somebody who may do everything.
    Root,
    /// Another user.
    User(String, &'a User),
}

impl Auth {
    /// What the store says.
    pub(in super::super) fn load(state: &dyn StateRead) -> Result<Self, StateMachineError> {
        let Some(bytes) = state.get(RECORD)? else { return Ok(Self::default()) };
        let users = postcard::from_bytes(&bytes)
            .map_err(|error| corrupt(format_args!("users and roles cannot be read: {error}")))?;
        Ok(Self::new(users))
    }

    fn new(users: Users) -> Self {
        let mut opens = BTreeMap::<String, Opens>::new();
        for (name, role) in &users.roles {
            let opens = opens.entry(name.clone()).or_default();
            for ((key, range_end), access) in &role.0 {
                if *access != Access::Write {
                    opens.readable.insert(key, range_end);
                }
                if *access != Access::Read {
                    opens.writable.insert(key, range_end);
                }
            }
        }
        Self { users, opens }
    }

    /// Users and roles, if there ever were some.
    pub(in super::super) fn users(&self) -> Option<Box<Users>> {
        (self.users.revision > 0).then(|| Box::new(self.users.clone()))
    }

    /// Whether a request that passed its own checks may be carried out.
    pub(in super::super) fn permit(
        &self,
        asker: Option<&Asker<&str>>,
        request: &Request<&[u8]>,
        leases: &Leases,
    ) -> Result<(), AuthError> {
        if matches!(asker, Some(Asker::Node)) {
            return Ok(());
        }
        if let Request::Auth(
            AuthRequest::Login(_) | AuthRequest::Read { .. } | AuthRequest::Install(_),
        ) = request
        {
            return Err(AuthError::NodesOnly);
        }
        if !self.users.enabled {
            return Ok(());
        }
        match self.who(asker)? {
            Who::Root => Ok(()),
            Who::User(name, user) => Permits::new(self, user).request(&name, request, leases),
        }
    }

    fn who(&self, asker: Option<&Asker<&str>>) -> Result<Who<'_>, AuthError> {
        let name = match asker {
            Some(Asker::Node) => return Ok(Who::Root),
            Some(Asker::Token(text)) => self.users.read_token(text)?,
            Some(Asker::Jwt { user, revision }) => self.users.with_password_of(user, *revision)?,
            Some(Asker::Certificate(name)) if !name.is_empty() => (*name).to_owned(),
            Some(Asker::Certificate(_)) | None => return Err(AuthError::NoUserName),
        };
        // A certificate may name somebody who is no user here.
        let user = self.users.user(&name).map_err(|_| AuthError::Denied)?;
        Ok(if user.roles.contains(ROOT) { Who::Root } else { Who::User(name, user) })
    }

    /// Carries a request out that was permitted.
    pub(in super::super) fn change(
        &mut self,
        request: &AuthRequest,
        state: &mut dyn StateWrite,
    ) -> Result<AuthResponse, AuthError> {
        if let Some((users, bytes)) = self.users.changed(request)? {
            state.put(Bytes::from_static(RECORD), bytes);
            *self = Self::new(users);
        }
        self.read(request)
    }

    /// The answer to a request, without the revision of the data.
    pub(in super::super) fn read(&self, request: &AuthRequest) -> Result<AuthResponse, AuthError> {
        let users = &self.users;
        let mut answer = AuthResponse {
            enabled: users.enabled,
            users_revision: users.revision,
            ..AuthResponse::default()
        };
        match request {
            AuthRequest::GetUser(name) => {
                answer.names = users.user(name)?.roles.iter().cloned().collect();
            }
            AuthRequest::ListUsers => answer.names = users.user_names(),
            AuthRequest::GetRole(name) => answer.permissions = permissions(users, name)?,
            AuthRequest::ListRoles => answer.names = users.role_names(),
            AuthRequest::Login(name) => answer.login = Some(users.login(name)?),
            AuthRequest::Read { newer_than } if users.revision > *newer_than => {
                answer.users = Some(Box::new(users.clone()));
            }
            _ => {}
        }
        Ok(answer)
    }
}

fn permissions(users: &Users, role: &str) -> Result<Vec<Permission>, AuthError> {
    let permissions = users.role(role)?.0.iter();
    let permissions = permissions.map(|((key, range_end), access)| Permission {
        access: *access,
        key: key.clone(),
        range_end: range_end.clone(),
    });
    Ok(permissions.collect())
}

/// What the roles of one user open together.
struct Permits<'a> {
    user: &'a User,
    readable: Union<'a>,
    writable: Union<'a>,
}

impl<'a> Permits<'a> {
    fn new(auth: &'a Auth, user: &'a User) -> Self {
        let opens: Vec<&Opens> =
            user.roles.iter().filter_map(|role| auth.opens.get(role)).collect();
        Self {
            user,
            readable: Union(opens.iter().map(|opens| &opens.readable).collect()),
            writable: Union(opens.iter().map(|opens| &opens.writable).collect()),
        }
    }

    fn request(
        &self,
        name: &str,
        request: &Request<&[u8]>,
        leases: &Leases,
    ) -> Result<(), AuthError> {
        match request {
            Request::Range(request) => self.read(request.key, request.range_end),
            Request::Changes(request) => self.read(request.key, request.range_end),
            Request::Put(request) => self.put(request, leases),
            Request::DeleteRange(request) => self.delete(request),
            Request::Txn(request) => self.txn(request, leases),
            Request::Lease(request) => self.lease(request, leases),
            // Whoever may be here may forget the past: those who run on etcd compact it.
            Request::Compact(_) | Request::Sweep => Ok(()),
            Request::HashKv(_) | Request::Export(_) | Request::Import(_) | Request::Alarm(_) => {
                Err(AuthError::Denied)
            }
            Request::Auth(AuthRequest::GetUser(user)) => permitted(user == name),
            Request::Auth(AuthRequest::GetRole(role)) => permitted(self.user.roles.contains(role)),
            Request::Auth(AuthRequest::MayRead { key, range_end }) => self.read(key, range_end),
            Request::Auth(_) => Err(AuthError::Denied),
        }
    }

    fn read(&self, key: &[u8], range_end: &[u8]) -> Result<(), AuthError> {
        permitted(self.readable.covers(key, range_end))
    }

    fn write(&self, key: &[u8], range_end: &[u8]) -> Result<(), AuthError> {
        permitted(self.writable.covers(key, range_end))
    }

    fn put(&self, request: &PutRequest<&[u8]>, leases: &Leases) -> Result<(), AuthError> {
        self.write(request.key, &[])?;
        // The key would end with others that the user may not delete.
        self.revoke(request.lease, leases)?;
        if request.prev_kv { self.read(request.key, &[]) } else { Ok(()) }
    }

    fn delete(&self, request: &DeleteRangeRequest<&[u8]>) -> Result<(), AuthError> {
        self.write(request.key, request.range_end)?;
        if request.prev_kv { self.read(request.key, request.range_end) } else { Ok(()) }
    }

    /// All of it, whichever branch is taken: a refusal tells nothing about the data.
    fn txn(&self, request: &TxnRequest<&[u8]>, leases: &Leases) -> Result<(), AuthError> {
        request.compare.iter().try_for_each(|compare| self.read(compare.key, compare.range_end))?;
        request.success.iter().chain(&request.failure).try_for_each(|op| match op {
            RequestOp::Range(request) => self.read(request.key, request.range_end),
            RequestOp::Put(request) => self.put(request, leases),
            RequestOp::DeleteRange(request) => self.delete(request),
            RequestOp::Txn(request) => self.txn(request, leases),
        })
    }

    fn lease(&self, request: &LeaseRequest, leases: &Leases) -> Result<(), AuthError> {
        match request {
            LeaseRequest::Revoke { id } | LeaseRequest::MayRevoke { id } => {
                self.revoke(*id, leases)
            }
            LeaseRequest::Get { id, keys: true } => {
                permitted(leases.keys(*id).is_none_or(|keys| self.readable.covers_all(keys)))
            }
            LeaseRequest::Expire { .. } => Err(AuthError::Denied),
            LeaseRequest::Grant { .. }
            | LeaseRequest::Renew { .. }
            | LeaseRequest::Get { keys: false, .. }
            | LeaseRequest::List => Ok(()),
        }
    }

    fn revoke(&self, id: i64, leases: &Leases) -> Result<(), AuthError> {
        permitted(leases.keys(id).is_none_or(|keys| self.writable.covers_all(keys)))
    }
}

const fn permitted(is_so: bool) -> Result<(), AuthError> {
    if is_so { Ok(()) } else { Err(AuthError::Denied) }
}
