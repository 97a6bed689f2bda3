//! Changes the permissions of one guest after the other, and compares what each may do with a
//! model. A guest is abandoned after a change that fails, since that may still take effect.

use super::{
    Etcd, Space, chance,
    connection::{PATIENCE, Session, User, rpc},
    error::Error::{self, Denied, LoginFailed, Unauthenticated},
    keys::may_lag,
    model::{covers, operations},
    pause, pick,
    requests::{KEYS, Range},
    users::PASSWORD,
    watch_stream::{Update, WatchStream, revision_of},
    watches::watch,
};
use crate::sim::{
    tally::Check,
    workload::{check, draw, now, think},
};
use futures_util::future::{join_all, join3};
use roadstead_proto::{
    authpb::{Permission, permission::Type},
    etcdserverpb::{
        self as pb, auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient,
        maintenance_client::MaintenanceClient, request_op::Request,
    },
    v3electionpb::{LeaderRequest, election_client::ElectionClient},
};
use std::collections::BTreeMap;

/// A user with a role of the same name.
struct Guest<'a> {
    etcd: &'a Etcd,
    space: &'a Space,
    name: String,
    user: User,
    permissions: BTreeMap<Range, Type>,
    has_role: bool,
    is_token_valid: bool,
}

impl Etcd {
    pub(super) async fn host_guests(&self) {
        let mut root = self.session();
        while think(200).await {
            if self.is_protected.get() {
                let guest = Guest {
                    etcd: self,
                    space: &self.space,
                    name: format!("guest-{}", self.unique()),
                    user: User::Guest(None),
                    permissions: BTreeMap::new(),
                    has_role: true,
                    is_token_valid: true,
                };
                let _ = guest.run(&mut root).await;
            }
        }
    }
}

impl<'a> Guest<'a> {
    async fn run(mut self, root: &mut Session<'_>) -> Result<(), Error> {
        root.add_user(&self.name).await?;
        rpc!(root, AuthClient::role_add(pb::AuthRoleAddRequest { name: self.name.clone() }))
            .await?;
        root.grant_role(&self.name).await?;
        self.user = self.log_in(PASSWORD, true).await?;
        self.grant(root).await?;
        while self.is_token_valid && think(50).await {
            let mut ranges = Vec::from_iter(self.permissions.keys().cloned());
            ranges.extend((ranges.is_empty() || chance(3)).then(|| self.space.any_range()));
            let range = pick(&ranges);
            let visits = join_all((0..3).map(|_| self.visit()));
            let (stream, ..) = join3(self.open_watch(&range), visits, self.trespass(root)).await;
            self.change(root).await?;
            let watch = async { self.check_watch(stream?, &range).await };
            join3(watch, self.visit(), self.compare(root)).await;
        }
        Ok(())
    }

    fn session(&self) -> Session<'a> {
        self.etcd.session().with_user(&self.user)
    }

    async fn log_in(&self, password: &str, is_right: bool) -> Result<User, Error> {
        let login = pb::AuthenticateRequest { name: self.name.clone(), password: password.into() };
        let result = rpc!(self.session(), AuthClient::authenticate(login), LoginFailed).await;
        let holds = if is_right { result != Err(LoginFailed) } else { result.is_err() };
        check(Check::EtcdPermission, holds, || {
            format!("a login with {password:?} gets {result:?}")
        });
        Ok(User::Guest(result?.token.parse().ok()))
    }

    async fn grant(&mut self, root: &mut Session<'_>) -> Result<(), Error> {
        let range = if chance(3) {
            (self.space.key(0), self.space.key(KEYS))
        } else {
            self.space.any_range()
        };
        let access = pick(&[Type::Read, Type::Write, Type::Readwrite]);
        let grant = pb::AuthRoleGrantPermissionRequest {
            name: self.name.clone(),
            perm: Some(permission((&range, &access))),
        };
        self.permissions.insert(range, access);
        rpc!(root, AuthClient::role_grant_permission(grant)).await.map(drop)
    }

    async fn change(&mut self, root: &mut Session<'_>) -> Result<(), Error> {
        let (name, role) = (self.name.clone(), self.name.clone());
        match draw(0..12) {
            _ if !self.has_role => {
                root.grant_role(&name).await?;
                self.has_role = true;
            }
            0 => {
                rpc!(root, AuthClient::user_delete(pb::AuthUserDeleteRequest { name })).await?;
                self.is_token_valid = false;
            }
            1 => {
                let change = pb::AuthUserChangePasswordRequest {
                    name,
                    password: "new".into(),
                    ..Default::default()
                };
                rpc!(root, AuthClient::user_change_password(change)).await?;
                self.is_token_valid = false;
                self.log_in("new", true).await?;
            }
            2 => {
                rpc!(
                    root,
                    AuthClient::user_revoke_role(pb::AuthUserRevokeRoleRequest { name, role })
                )
                .await?;
                self.has_role = false;
            }
            3 => {
                rpc!(root, AuthClient::role_delete(pb::AuthRoleDeleteRequest { role })).await?;
                rpc!(root, AuthClient::role_add(pb::AuthRoleAddRequest { name })).await?;
                (self.has_role, self.permissions) = (false, BTreeMap::new());
            }
            4..8 if !self.permissions.is_empty() => {
                let range = pick(&Vec::from_iter(self.permissions.keys().cloned()));
                self.permissions.remove(&range);
                let revoke =
                    pb::AuthRoleRevokePermissionRequest { role, key: range.0, range_end: range.1 };
                rpc!(root, AuthClient::role_revoke_permission(revoke)).await?;
            }
            _ => self.grant(root).await?,
        }
        Ok(())
    }

    /// Compares what the cluster reports about the guest with the model.
    async fn compare(&self, root: &mut Session<'_>) -> Option<()> {
        let name = self.name.clone();
        let holds = match draw(0..4) {
            _ if !self.is_token_valid => return self.log_in(PASSWORD, false).await.ok().map(drop),
            0 => rpc!(root, AuthClient::user_list(pb::AuthUserListRequest {}))
                .await
                .ok()?
                .users
                .contains(&name),
            1 => rpc!(root, AuthClient::role_list(pb::AuthRoleListRequest {}))
                .await
                .ok()?
                .roles
                .contains(&name),
            2 => {
                let user =
                    rpc!(root, AuthClient::user_get(pb::AuthUserGetRequest { name })).await.ok()?;
                user.roles.iter().eq(self.has_role.then_some(&self.name))
            }
            _ => {
                let role = rpc!(root, AuthClient::role_get(pb::AuthRoleGetRequest { role: name }))
                    .await
                    .ok()?;
                role.perm.into_iter().eq(self.permissions.iter().map(permission))
            }
        };
        check(Check::EtcdPermission, holds, || format!("{} is reported wrongly", self.name));
        Some(())
    }

    /// Ranges begin and end at shared keys, so one more key stands for all between two of them.
    fn may(&self, access: Type, start: &[u8], end: &[u8]) -> bool {
        let keys = (0..KEYS).flat_map(|it| [self.space.key(it), self.space.key(format!("{it}+"))]);
        let granted = self.permissions.iter().filter(|it| [access, Type::Readwrite].contains(it.1));
        self.has_role
            && keys
                .filter(|key| covers(start, end, key))
                .all(|key| granted.clone().any(|((start, end), _)| covers(start, end, &key)))
    }

    fn permits(&self, request: &Request) -> bool {
        let may_write = |start, end, prev_kv: bool| {
            self.may(Type::Write, start, end) && (!prev_kv || self.may(Type::Read, start, end))
        };
        match request {
            Request::RequestRange(it) => self.may(Type::Read, &it.key, &it.range_end),
            Request::RequestPut(it) => may_write(&it.key, &[], it.prev_kv),
            Request::RequestDeleteRange(it) => may_write(&it.key, &it.range_end, it.prev_kv),
            Request::RequestTxn(txn) => {
                txn.compare.iter().all(|it| self.may(Type::Read, &it.key, &it.range_end))
                    && operations(txn).all(|it| self.permits(it))
            }
        }
    }

    fn judge(&self, is_permitted: bool, error: Option<Error>, what: impl std::fmt::Debug) {
        let holds = match error {
            None => is_permitted && self.is_token_valid,
            Some(Denied) => !is_permitted || !self.is_token_valid,
            // A member that was absent at first causes a rotation of the signing key.
            Some(Unauthenticated) => !self.is_token_valid || !self.etcd.is_calm(now()),
            Some(_) => return,
        };
        check(Check::EtcdPermission, holds, || {
            let Self { permissions, has_role, is_token_valid, .. } = self;
            format!(
                "{error:?} for {what:?} with {permissions:?}, role: {has_role}, token: {is_token_valid}"
            )
        });
    }

    async fn visit(&self) {
        let request = self.etcd.any_request(self.space, 0);
        // A stale read obeys stale permissions.
        if !may_lag(&request) {
            let error = self.session().send(self.space, request.clone()).await.err();
            self.judge(self.permits(&request), error, request);
        }
    }

    /// Tries something that no guest may do.
    async fn trespass(&self, root: &mut Session<'_>) -> Option<()> {
        let (mut session, begun, private) = (self.session(), now(), self.space.key("private"));
        // The other requests may be checked by a replica that lags.
        const LINEARIZABLE: u32 = 3;
        let kind = draw(0..if self.etcd.is_calm(begun) { 12 } else { LINEARIZABLE });
        let error = match kind {
            0 => rpc!(session, AuthClient::user_list(pb::AuthUserListRequest {})).await.err(),
            1 => rpc!(session, AuthClient::auth_disable(pb::AuthDisableRequest {})).await.err(),
            2 => rpc!(session, ElectionClient::leader(LeaderRequest { name: private })).await.err(),
            3 => rpc!(session, KvClient::compact(pb::CompactionRequest::default())).await.err(),
            4 => rpc!(session, MaintenanceClient::defragment(pb::DefragmentRequest {})).await.err(),
            5 => session
                .alarm(pb::alarm_request::AlarmAction::Deactivate, pb::AlarmMember::default())
                .await
                .err(),
            6 => session.snapshot().await.err(),
            _ => {
                // A lease is protected by its keys.
                let (id, space) = (root.grant().await?, self.space);
                root.put(space, &space.key(format!("lease/{id}")), id).await.ok()?;
                pause(300).await;
                match kind {
                    7 => session.revoke(id).await.err(),
                    8 => session.renew(&[id]).await.err(),
                    9 => session.time_to_live(id).await.err(),
                    10 => session.put(self.space, &self.space.key(draw(0..KEYS)), id).await.err(),
                    _ => rpc!(session, LeaseClient::lease_leases(pb::LeaseLeasesRequest {}))
                        .await
                        .err(),
                }
            }
        };
        (kind < LINEARIZABLE || self.etcd.is_calm(begun))
            .then(|| self.judge(false, error, format!("trespass {kind}")))
    }

    async fn open_watch(&self, range: &Range) -> Option<WatchStream<'a>> {
        let mut stream = WatchStream::open(self.session()).await?;
        stream.create(self.space, watch(range.clone(), 0));
        let error =
            if let Update::Canceled(error) = stream.next(PATIENCE).await? { error } else { None };
        // A replica that has not heard of authentication yet accepts every watch, and cancels it later.
        if error.is_some() || self.etcd.is_calm(stream.opened) {
            self.judge(self.may(Type::Read, &range.0, &range.1), error, ("a new watch", range));
        }
        (error.is_none() && self.may(Type::Read, &range.0, &range.1)).then_some(stream)
    }

    /// A watch from before the change delivers a later write only if it is still permitted.
    async fn check_watch(&self, mut stream: WatchStream<'_>, range: &Range) -> Option<()> {
        let written = self.etcd.session().put(self.space, &range.0, 0).await.ok()?;
        let error = loop {
            match stream.next(PATIENCE / 2).await? {
                Update::Events(events) if events.iter().any(|it| revision_of(it) >= written) => {
                    break None;
                }
                Update::Canceled(error) => break error,
                _ => {}
            }
        };
        self.judge(self.may(Type::Read, &range.0, &range.1), error, ("an open watch", range));
        Some(())
    }
}

fn permission(((key, range_end), access): (&Range, &Type)) -> Permission {
    Permission { perm_type: (*access).into(), key: key.clone(), range_end: range_end.clone() }
}
