//! Permission checks for requests. Source: etcd 3.5.33, `apply_auth.go`, `v3_server.go` and
//! `api/v3rpc` in `server/etcdserver`.

use super::{
    Rules,
    ranges::{Ranges, Union},
};
use crate::{
    error::corrupt,
    leases::Leases,
    message::{DeleteRangeRequest, LeaseRequest, PutRequest, Request, RequestOp, TxnRequest},
    users::{
        Access, Asker, AuthError, AuthRequest, AuthResponse, Permission, Provenance, ROOT,
        StoredUser, Users, UsersVersion,
    },
};
use bytes::Bytes;
use roadstead_base::state_machine::{StateMachineError, StateRead, StateWrite};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

/// Where users and roles are stored; it sorts before all items.
pub(in super::super) const RECORD: &[u8] = b"\0auth";
/// The same for their [`Provenance`].
pub(in super::super) const PROVENANCE: &[u8] = b"\0lease";

/// The users of a group, and what their roles open.
#[derive(Debug, Default)]
pub(in super::super) struct Auth {
    users: Users,
    version: UsersVersion,
    opens: BTreeMap<String, Opens>,
    stored_bytes: u64,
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
    User(String, &'a StoredUser),
}

impl Auth {
    /// What the store says.
    pub(in super::super) fn load(state: &dyn StateRead) -> Result<Self, StateMachineError> {
        let Some(bytes) = state.get(RECORD)? else { return Ok(Self::default()) };
        let unread = |error| corrupt(format_args!("users and roles cannot be read: {error}"));
        let users = postcard::from_bytes(&bytes).map_err(unread)?;
        let provenance = state.get(PROVENANCE)?.map(|bytes| postcard::from_bytes(&bytes));
        Ok(Self::new(users, &bytes, provenance.transpose().map_err(unread)?))
    }

    fn new(users: Users, stored: &[u8], provenance: Option<Provenance>) -> Self {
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
        let digest = if users.revision == 0 { [0; 32] } else { Sha256::digest(stored).into() };
        let (revision, enabled) = (users.revision, users.enabled);
        let version = UsersVersion { provenance, revision, enabled, digest };
        Self { users, version, opens, stored_bytes: stored.len() as u64 }
    }

    /// For a tenant, whose commands are never [lenient](Rules::Lenient).
    pub(in super::super) fn assume_strict(&mut self) {
        self.version.provenance.get_or_insert(Provenance::own(false));
    }

    pub(in super::super) const fn stored_bytes(&self) -> u64 {
        self.stored_bytes
    }

    pub(in super::super) fn growth(&self, request: &AuthRequest) -> usize {
        self.users.growth(request)
    }

    pub(in super::super) const fn version(&self) -> UsersVersion {
        self.version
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
        rules: Rules,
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
        if self.version.is_copy() && matches!(request, Request::Auth(it) if !it.is_read_only()) {
            return Err(AuthError::NodesOnly);
        }
        if !self.users.enabled {
            return Ok(());
        }
        match self.who(asker)? {
            Who::Root => Ok(()),
            Who::User(..) if rules.exempts(request) => Ok(()),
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
        // A copy is only replaced as a whole: a restored backup does not bring its users.
        if !self.version.is_copy()
            && let Some(users) = self.users.changed(request)?
        {
            let mut provenance = self.version.provenance;
            if let Some(provenance) = &mut provenance
                && users.secret != self.users.secret
            {
                provenance.has_private_key = matches!(request, AuthRequest::Enable { .. });
            }
            self.replace(users, provenance, state)?;
        }
        self.read(request)
    }

    /// Takes the users of a backup, whose key for tokens is known to whoever has the file. They
    /// turn none off that are on, and a copy that is on stays that of its cluster.
    pub(in super::super) fn restore(
        &mut self,
        users: Users,
        state: &mut dyn StateWrite,
    ) -> Result<(), AuthError> {
        if self.version.enabled && (!users.enabled || self.version.is_copy()) {
            return Ok(());
        }
        let provenance =
            self.version.provenance.map(|it| Provenance { has_private_key: false, ..it });
        self.replace(users, provenance, state)
    }

    /// Stores other users.
    pub(in super::super) fn replace(
        &mut self,
        users: Users,
        provenance: Option<Provenance>,
        state: &mut dyn StateWrite,
    ) -> Result<(), AuthError> {
        let stored = users.encode()?;
        if let Some(provenance) = provenance {
            let bytes = postcard::to_allocvec(&provenance).map_err(|_| AuthError::TooMany)?;
            state.put(Bytes::from_static(PROVENANCE), bytes.into());
        }
        *self = Self::new(users, &stored, provenance);
        state.put(Bytes::from_static(RECORD), stored);
        Ok(())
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
    user: &'a StoredUser,
    readable: Union<'a>,
    writable: Union<'a>,
}

impl<'a> Permits<'a> {
    fn new(auth: &'a Auth, user: &'a StoredUser) -> Self {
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
            Request::Compact(_)
            | Request::Sweep
            | Request::HashKv(_)
            | Request::Export(_)
            | Request::Import(_)
            | Request::Alarm(_) => Err(AuthError::Denied),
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
            LeaseRequest::Renew { ids } => ids.iter().try_for_each(|id| self.revoke(*id, leases)),
            LeaseRequest::Get { id, keys: true } => self.read_keys(*id, leases),
            LeaseRequest::List => {
                leases.ids().into_iter().try_for_each(|id| self.read_keys(id, leases))
            }
            LeaseRequest::Expire { .. } => Err(AuthError::Denied),
            LeaseRequest::Grant { .. } | LeaseRequest::Get { keys: false, .. } => Ok(()),
        }
    }

    fn read_keys(&self, id: i64, leases: &Leases) -> Result<(), AuthError> {
        permitted(leases.keys(id).is_none_or(|keys| self.readable.covers_all(keys)))
    }

    fn revoke(&self, id: i64, leases: &Leases) -> Result<(), AuthError> {
        permitted(leases.keys(id).is_none_or(|keys| self.writable.covers_all(keys)))
    }
}

const fn permitted(is_so: bool) -> Result<(), AuthError> {
    if is_so { Ok(()) } else { Err(AuthError::Denied) }
}
