//! A client's session. It reconnects after a failure, and judges every error.

use super::{
    Etcd, GROUPS, chance, conditions,
    error::{Error, PRECONDITION},
    members::ADMIN_TOKEN,
    pick,
    tenants::Tenant,
    transport::{Channel, Encoding},
    users::{PASSWORD, ROOT},
};
use crate::sim::{
    plan::{FaultKind, Micros, SECOND},
    tally::Check,
    workload::{any_node, check, draw, now},
};
use futures_util::future::LocalBoxFuture;
use hyper::header::HeaderValue;
use roadstead_env::rt::time::timeout;
use roadstead_proto::etcdserverpb::{AuthenticateRequest, auth_client::AuthClient};
use roadstead_spec::NodeId;
use std::{collections::BTreeMap, rc::Rc, time::Duration};
use tonic::{Code, Status};

pub(super) const PATIENCE: Duration = Duration::from_secs(2);

/// `rpc!(session, KvClient::put(request), errors...)`; see [`Session::call`].
macro_rules! rpc {
    ($session:expr, $client:ident::$method:ident($request:expr) $(, $error:expr)* $(,)?) => {
        $session.call(stringify!($method), &[$($error),*], async |channel| {
            $client::new(channel).$method($request).await
        })
    };
}
pub(super) use rpc;

#[derive(Clone)]
pub(super) enum User {
    /// Logs in whenever that is necessary.
    Root,
    /// The `root` of another group than the default one. It logs in on each connection.
    RootOf(i32),
    /// The `root` of a tenant, which it selects by the server name.
    Tenant(Rc<Tenant>),
    /// Keeps its token, if it has one. The caller judges whether it is refused.
    Guest(Option<HeaderValue>),
}

pub(super) struct Session<'a> {
    pub(super) etcd: &'a Etcd,
    pub(super) user: User,
    /// Where the next call goes.
    pub(super) node: NodeId,
    is_pinned: bool,
    /// For the metadata `roadstead-group`.
    pub(super) group: Option<i32>,
    pub(super) patience: Duration,
    /// Whether some calls require a leader, or have a short deadline.
    pub(super) is_hasty: bool,
    /// Whether it presents the admin token besides its user's.
    pub(super) is_admin: bool,
    /// Each group's last write on this connection, which stale reads must show.
    pub(super) written: BTreeMap<i32, i64>,
    channel: Option<Channel>,
}

/// Prefers nodes that are cut off or have just restarted: their replicas lag.
pub(super) fn choose_node() -> NodeId {
    let mut faults = conditions::faults();
    faults.retain(|it| now() < it.at + it.lasts + SECOND / 2);
    match (!faults.is_empty() && chance(2)).then(|| pick(&faults)).map(|it| (it.kind, it.node)) {
        Some((FaultKind::Partition { other }, node)) => pick(&[node, other]),
        Some((FaultKind::Kill | FaultKind::Restart | FaultKind::SlowDisk { .. }, node)) => node,
        _ => any_node(),
    }
}

impl Etcd {
    pub(super) fn session(&self) -> Session<'_> {
        Session { is_pinned: false, ..self.session_at(choose_node()) }
    }

    pub(super) fn session_at(&self, node: NodeId) -> Session<'_> {
        Session {
            etcd: self,
            user: User::Root,
            node,
            is_pinned: true,
            group: None,
            patience: PATIENCE,
            is_hasty: false,
            is_admin: false,
            written: BTreeMap::new(),
            channel: None,
        }
    }
}

impl Session<'_> {
    pub(super) fn in_group(self, group: i32) -> Self {
        // A tenant has only one, and may not name it.
        Self { group: (!matches!(self.user, User::Tenant(_))).then_some(group), ..self }
    }

    pub(super) fn with_user(self, user: &User) -> Self {
        Self { user: user.clone(), ..self }
    }

    /// Makes a call. An error is a violation unless it is `expected`, or a fault explains it.
    pub(super) async fn call<T>(
        &mut self,
        what: &str,
        expected: &[Error],
        call: impl AsyncFnOnce(Channel) -> tonic::Result<tonic::Response<T>>,
    ) -> Result<T, Error> {
        let (begun, patience) = (now(), self.patience + conditions::added_latency());
        let result = match self.channel().await {
            Some(channel) => timeout(patience, Box::pin(call(channel))).await.ok(),
            None => Some(Err(Status::unavailable("not connected"))),
        };
        let result = result.unwrap_or_else(|| Err(Status::deadline_exceeded("no response")));
        result.map(tonic::Response::into_inner).map_err(|status| {
            if let User::Tenant(tenant) = &self.user {
                tenant.note_failure(&status);
            }
            self.failed(Error::of(&status), expected, begun, &format!("{what}: {status}"))
        })
    }

    pub(super) fn failed(
        &mut self,
        error: Error,
        expected: &[Error],
        begun: Micros,
        what: &str,
    ) -> Error {
        let (etcd, node, is_root) = (self.etcd, self.node, matches!(self.user, User::Root));
        tracing::debug!(%node, what, "a call has failed");
        let is_explained = match error {
            _ if matches!(&self.user, User::Tenant(it) if it.explains(error, begun)) => true,
            Error::Unknown | Error::Unserved => !etcd.is_calm(begun),
            Error::NoSpace => etcd.had_alarm.get() || conditions::disk_was_full(),
            Error::Corrupt => etcd.had_alarm.get(),
            Error::Unauthenticated => {
                etcd.swarm.authentication && !matches!(self.user, User::Tenant(_))
            }
            Error::Denied => matches!(self.user, User::Guest(_)),
            Error::Other(Code::PermissionDenied) => {
                matches!(self.user, User::Guest(_)) && self.uses_private_group()
            }
            _ => false,
        };
        check(Check::EtcdError, is_explained || expected.contains(&error), || {
            format!("nothing explains {error:?} from node {node} ({what})")
        });
        if error == Error::Unauthenticated && is_root {
            etcd.token.take();
        }
        // A node that is cut off for good never hears that a tenant was resumed.
        if matches!(error, Error::Unknown | Error::Unserved | Error::Unauthenticated)
            || (error == Error::TenantClosed && chance(4))
            // A PBFT member with a full disk rejects writes, although its group could take them.
            || (error == Error::NoSpace && conditions::disk_stays_full(node))
        {
            self.disconnect();
        }
        error
    }

    fn uses_private_group(&self) -> bool {
        self.etcd.swarm.private_groups && self.group.is_some_and(|it| it != GROUPS[0].0)
    }

    pub(super) fn disconnect(&mut self) {
        self.channel = None;
        self.written.clear();
        if !self.is_pinned {
            self.node = choose_node();
        }
    }

    /// The connection, with the metadata of the next call.
    fn channel(&mut self) -> LocalBoxFuture<'_, Option<Channel>> {
        Box::pin(async {
            if self.channel.is_none() {
                // A tenant's client is admitted, logs in and reads. Each needs the leader.
                let patience = PATIENCE + 3 * conditions::added_latency();
                self.channel = timeout(patience, self.connect()).await.ok()?;
            }
            let mut channel = self.channel.clone()?;
            let timeout = (self.is_hasty && !self.etcd.is_calm(now()) && chance(8))
                .then(|| format!("{}m", draw(1..300)).parse().expect("it is ASCII"));
            let leader = (self.is_hasty && chance(4)).then(|| HeaderValue::from_static("true"));
            let group = self.group.map(HeaderValue::from);
            let admin = self.is_admin.then(admin_token);
            for (name, value) in [
                ("grpc-timeout", timeout),
                ("hasleader", leader),
                ("roadstead-group", group),
                ("authorization", admin),
            ] {
                value.map(|it| channel.metadata.insert(name, it));
            }
            Some(channel)
        })
    }

    async fn connect(&self) -> Option<Channel> {
        let encoding = match draw(0..12) {
            0 => Encoding::Gzip,
            1 | 2 => Encoding::Json,
            _ => Encoding::Plain,
        };
        let mut channel = Channel::connect(self.node, encoding).await?;
        let token = match &self.user {
            User::Guest(token) => token.clone(),
            User::Root => self.log_in(&channel).await.ok()?,
            User::Tenant(tenant) => return tenant.enter(channel).await,
            User::RootOf(group) => {
                channel.metadata.insert("roadstead-group", (*group).into());
                if self.uses_private_group() {
                    channel.metadata.insert("authorization", admin_token());
                }
                authenticate(&channel, PASSWORD).await.ok()?
            }
        };
        token.map(|it| channel.metadata.insert("token", it));
        Some(channel)
    }

    /// Most sessions share a token, and so keep working while the default group is down.
    async fn log_in(&self, channel: &Channel) -> tonic::Result<Option<HeaderValue>> {
        let Etcd { token, swarm, .. } = self.etcd;
        if swarm.authentication
            && (token.borrow().is_none() || chance(8))
            && let Some(new) = authenticate(channel, PASSWORD).await?
        {
            token.replace(Some(new));
        }
        Ok(token.borrow().clone())
    }
}

fn admin_token() -> HeaderValue {
    format!("Bearer {ADMIN_TOKEN}").parse().expect("it is ASCII")
}

/// Logs in as `root`. `None` if authentication is not enabled.
pub(super) async fn authenticate(
    channel: &Channel,
    password: &str,
) -> tonic::Result<Option<HeaderValue>> {
    let login = AuthenticateRequest { name: ROOT.into(), password: password.into() };
    match AuthClient::new(channel.clone()).authenticate(login).await {
        Ok(response) => Ok(response.into_inner().token.parse().ok()),
        Err(status) if Error::of(&status) == PRECONDITION => Ok(None),
        Err(status) => Err(status),
    }
}
