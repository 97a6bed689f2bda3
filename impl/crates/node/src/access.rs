//! Collects the inputs of [the access rule](roadstead_spec::access), and applies it to native clients.

mod authentication;

use crate::{Handle, Internal, NodeOptions};
use parking_lot::Mutex;
use roadstead_api::catalog::{Catalog, Head};
use roadstead_env::rt::time::Instant;
use roadstead_kv::{AuthError, Tokens};
use roadstead_net::{
    port::{ClientGuard, Port},
    tls::{Proof, Protection},
};
use roadstead_spec::{
    GroupId, NodeId,
    access::{self, Action, Caller, Certificate, Cluster, Denial, Group, Membership, Mode, Role},
    cluster::{Intent, Operator},
    tenant::{TENANT, is_confirmed},
    version::Release,
};
use std::{pin::Pin, sync::Arc};

/// The common name of the certificate that comes with a new CA.
const INITIAL_NAME: &str = "client";
/// Callers choose the names that are logged.
const NAME_BYTES_MAX: usize = 64;

/// What a node's configuration says about access.
#[derive(Debug, Default)]
pub(crate) struct Shared {
    node: NodeId,
    default_group: Option<GroupId>,
    operators: Option<Vec<String>>,
    /// The cluster is known to have a catalog, even before this node has heard from it.
    expects_catalog: bool,
    has_token: bool,
    has_etcd_flags: bool,
    /// It is meant for more than its own machine.
    is_exposed: bool,
    authentication: authentication::Local,
    tokens: Arc<Tokens>,
    /// When [`Internal::confirm_catalog`] last asked the catalog, and whether it responded.
    confirmation: Mutex<Option<(Instant, bool)>>,
}

impl Shared {
    pub(crate) fn open(options: &NodeOptions) -> Self {
        Self {
            node: options.node,
            default_group: options.default_group(),
            operators: options.catalog.operators.clone(),
            expects_catalog: options.catalog.exists || !options.catalog.founders.is_empty(),
            has_token: options.admin_token.is_some(),
            has_etcd_flags: options.etcd.member.is_some(),
            is_exposed: options.tls.is_some() || !options.listen.ip().is_loopback(),
            authentication: authentication::Local::open(&options.data),
            tokens: Arc::new(Tokens::new(options.etcd.token_ttl)),
            confirmation: Mutex::default(),
        }
    }

    fn cluster(&self, copy: Option<&Catalog>) -> Cluster {
        let has_catalog = self.expects_catalog || copy.is_some();
        let intent = intent(copy);
        let settings = intent.map(Intent::settings);
        let mode = if self.operators.is_some() || settings.is_some_and(|it| it.is_closed) {
            Mode::Closed
        } else if has_catalog
            && self.authentication.is_enabled(settings.and_then(|it| it.authentication))
        {
            Mode::Authenticated
        } else {
            Mode::Open
        };
        Cluster {
            mode,
            awaits_catalog: has_catalog && intent.is_none(),
            has_tenants: intent.is_some_and(Intent::has_tenants),
            has_token: self.has_token,
            is_like_etcd: self.has_etcd_flags || !has_catalog,
        }
    }

    fn group(&self, id: Option<GroupId>, copy: Option<&Catalog>) -> Group {
        match intent(copy).and_then(|it| it.groups().get(&id?)).filter(|it| it.is_listed()) {
            Some(it) if it.is_public && it.service != TENANT => Group::Public,
            _ if self.default_group == id => Group::Default,
            // A tenant's group must look like none.
            Some(it) if ![roadstead_services::DEFAULT, TENANT].contains(&&*it.service) => {
                Group::Other
            }
            _ => Group::Keys,
        }
    }
}

/// `None` also for a copy that was damaged.
fn intent(copy: Option<&Catalog>) -> Option<&Intent> {
    copy.filter(|it| it.head != Head::default()).map(|it| &it.intent)
}

struct Guard(Handle);

impl ClientGuard for Guard {
    fn admits(&self, proof: &Proof, is_local: bool, group: GroupId) -> Option<bool> {
        let node = self.0.internal();
        match node.may_use(Some(group), || node.caller(proof, is_local)) {
            Err(why) if why.is_uncertain() => None,
            decided => Some(decided.is_ok()),
        }
    }

    fn refresh(&self) -> Pin<Box<dyn Future<Output = bool> + '_>> {
        Box::pin(async { self.0.internal().cluster().refresh_catalog().await })
    }
}

/// Has the port check native clients, and starts to follow the default group's authentication.
pub(crate) fn start(handle: &Handle, port: &Port) {
    port.guard_clients(Box::new(Guard(handle.clone())));
    roadstead_env::rt::spawn(authentication::follow(handle.clone()));
    let (mut copies, tokens) = (handle.internal().watch_catalog(), handle.internal().tokens());
    let was_older = handle.catalog().version() < Release::CURRENT;
    roadstead_env::rt::spawn(async move {
        let is_current = |it: &Catalog| it.intent.version() == Release::CURRENT;
        if copies.wait_for(|it| it.as_ref().is_some_and(is_current)).await.is_ok() {
            tokens.enable(was_older);
        }
    });
}

/// Logs that a password was not accepted.
pub fn log_failed_login(group: GroupId, user: &str, why: AuthError) {
    // Clients try to log in whenever they have a password.
    if why != AuthError::NotEnabled {
        let user = &user[..user.floor_char_boundary(NAME_BYTES_MAX)];
        roadstead_base::group_warn!(%group, ?user, "a login has failed");
    }
}

impl Internal<'_> {
    fn with_copy<T>(self, read: impl Fn(&Shared, Option<&Catalog>) -> T) -> T {
        let shared = &*self.0.access;
        self.with_catalog(|it| read(shared, Some(it))).unwrap_or_else(|| read(shared, None))
    }

    /// Brings this node's copy of the catalog up to date, if it has one, and returns whether that has
    /// succeeded. The outcome counts for a few seconds, so that a repair does not wait for each request.
    pub async fn confirm_catalog(self) -> bool {
        let last = || self.0.access.confirmation.lock();
        let recent = last().filter(|(at, _)| is_confirmed(Some(at.elapsed())));
        if let Some((_, is_current)) = recent {
            return is_current;
        }
        if self.with_copy(|_, copy| intent(copy).is_none()) {
            return true;
        }
        let is_current = self.cluster().refresh_catalog().await;
        *last() = Some((Instant::now(), is_current));
        is_current
    }

    /// The tokens that this node issues and accepts.
    pub fn tokens(self) -> Arc<Tokens> {
        self.0.access.tokens.clone()
    }

    /// What this node knows of its cluster now.
    pub fn cluster_access(self) -> Cluster {
        let cluster = self.with_copy(Shared::cluster);
        Cluster { has_tenants: self.has_tenants(), ..cluster }
    }

    /// The action of a client's request to a group, or to a default group that this node lacks.
    pub fn use_of(self, group: Option<GroupId>) -> Action {
        Action::Use(self.with_copy(|shared, copy| shared.group(group, copy)))
    }

    /// Whether a group serves a caller, who is examined only if it does not serve everybody.
    pub fn may_use(
        self,
        group: Option<GroupId>,
        caller: impl FnOnce() -> Caller,
    ) -> Result<(), Denial> {
        let (action, cluster) = self.with_copy(|shared, copy| {
            (Action::Use(shared.group(group, copy)), shared.cluster(copy))
        });
        access::decide(&Caller::ANONYMOUS, action, &cluster)
            .or_else(|_| access::decide(&caller(), action, &self.cluster_access()))
    }

    /// The operator of this name.
    pub fn operator(self, name: &str) -> Option<Operator> {
        self.with_copy(|shared, copy| {
            let intent = intent(copy);
            let configured = shared.operators.iter().flatten().any(|it| it == name)
                && !intent.is_some_and(|it| it.settings().is_closed);
            let listed = intent.and_then(|it| it.operators().get(name).cloned());
            listed.or(configured.then_some(Operator::Certificate))
        })
    }

    /// A caller, as far as its connection tells.
    pub fn caller(self, proof: &Proof, is_local: bool) -> Caller {
        let membership = self.with_copy(|shared, copy| {
            proof.nodes.iter().map(|it| Membership::of(*it, shared.node, intent(copy))).max()
        });
        let name = proof.client.as_ref().map(|it| &*it.0);
        let certificate = match (membership, name) {
            _ if proof.protection != Protection::Certificate => None,
            (Some(it), _) => Some(Certificate::Node(it)),
            (_, Some(INITIAL_NAME)) => Some(Certificate::Initial),
            (_, Some(roadstead_kv::ROOT)) => Some(Certificate::Root),
            _ => Some(Certificate::Application),
        };
        let listed = name.filter(|_| membership.is_none()).and_then(|it| self.operator(it));
        let role = listed.filter(|it| it.password().is_none()).as_ref().map(Role::of);
        Caller { certificate, role, is_local, ..Caller::ANONYMOUS }
    }

    /// Whether the cluster should be closed, and is not. Under etcd's flags, those decide.
    pub(crate) fn is_open(self) -> bool {
        let cluster = self.cluster_access();
        self.0.access.is_exposed
            && cluster.mode != Mode::Closed
            && !cluster.is_like_etcd
            && !cluster.awaits_catalog
    }

    /// The groups that admit a client without any credentials, other than those of tenants.
    pub(crate) fn anonymous_groups(self) -> Vec<GroupId> {
        self.with_copy(|shared, copy| {
            let (cluster, groups) =
                (shared.cluster(copy), intent(copy).into_iter().flat_map(Intent::groups));
            let ids =
                groups.filter(|(_, it)| it.is_listed() && it.service != TENANT).map(|it| *it.0);
            let admits = |id: &GroupId| match shared.group(Some(*id), copy) {
                // It asks for a login.
                Group::Default if cluster.mode == Mode::Authenticated => false,
                group => access::decide(&Caller::ANONYMOUS, Action::Use(group), &cluster).is_ok(),
            };
            ids.filter(admits).collect()
        })
    }
}
