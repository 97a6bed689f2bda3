//! Who may do what in a cluster. [`decide`] is the only rule, for every interface.
//!
//! It admits a caller to a group. What the caller may do with the group's keys is then up to that
//! group's own users. A connection that [selects a tenant](crate::tenant::select) reaches only that
//! tenant, whose [policy](crate::tenant::Policy) admits it. The invariants are I-A1 to I-A9.

#[cfg(test)]
mod tests;

use crate::{
    NodeId,
    cluster::{Intent, NodeState, Operator},
};

/// What an operator in the catalog may do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Reads the status and the metrics.
    ReadOnly,
    /// Does everything.
    Administrator,
}

impl Role {
    /// That of an operator.
    pub const fn of(operator: &Operator) -> Self {
        if operator.is_read_only() { Self::ReadOnly } else { Self::Administrator }
    }
}

/// What the catalog says of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Membership {
    /// It was removed.
    Removed,
    /// It has not joined.
    New,
    /// It is a member.
    Member,
    /// It is the node that decides, and a member.
    Own,
}

impl Membership {
    /// That of `node`, as the node `own` sees it. Without recorded nodes, the CA decides alone.
    pub fn of(node: NodeId, own: NodeId, intent: Option<&Intent>) -> Self {
        let nodes = intent.map(Intent::nodes).filter(|it| !it.is_empty());
        match nodes.map(|it| it.get(&node).map(|it| it.state)) {
            // Its own machine must be able to inspect it and to clean it up.
            _ if node == own => Self::Own,
            Some(Some(NodeState::Removed)) => Self::Removed,
            Some(None) => Self::New,
            Some(Some(_)) | None => Self::Member,
        }
    }
}

/// A certificate from the cluster's CA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Certificate {
    /// A node's.
    Node(Membership),
    /// The one that comes with a new CA, whose common name is `client`.
    Initial,
    /// One whose common name is `root`.
    Root,
    /// Any other.
    Application,
}

/// What the default group's users say of a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Login {
    /// Authentication is disabled.
    Disabled,
    /// The group cannot be asked.
    Unknown,
    /// The caller has the `root` role.
    Root,
    /// It has not. This grants the least, so what it allows needs no look at the users.
    Other,
}

/// What a node has established about a caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The certificate whose key it holds.
    pub certificate: Option<Certificate>,
    /// The role under which the catalog lists its certificate or its password.
    pub role: Option<Role>,
    /// It has shown the node's admin token.
    pub has_token: bool,
    /// It is on the node's machine, and the node asks operators for no certificate.
    pub is_local: bool,
    /// See [`Login`].
    pub login: Login,
}

impl Caller {
    /// One that has shown nothing.
    pub const ANONYMOUS: Self = Self {
        certificate: None,
        role: None,
        has_token: false,
        is_local: false,
        login: Login::Other,
    };

    /// Whether it shows what neither a tenant nor an application has.
    const fn is_insider(&self) -> bool {
        self.is_local || matches!(self.certificate, Some(Certificate::Initial | Certificate::Root))
    }

    const fn has_client_certificate(&self) -> bool {
        !matches!(self.certificate, None | Some(Certificate::Node(_)))
    }
}

/// Who a cluster's operators are, and whom its private groups serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// As in etcd, the default group's `root` is an operator, and without authentication so is any
    /// certificate. All groups serve everybody.
    Open,
    /// The same, but the default group has authentication enabled. Its users mean nothing to other
    /// `kv` groups, so the private ones serve only operators.
    Authenticated,
    /// The catalog lists the operators, and private groups serve only its administrators.
    Closed,
}

/// What a node knows of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cluster {
    /// See [`Mode`].
    pub mode: Mode,
    /// The cluster has a catalog, and the node has no copy. Its configuration gives the mode.
    pub awaits_catalog: bool,
    /// The cluster may have tenants.
    pub has_tenants: bool,
    /// The node has an admin token.
    pub has_token: bool,
    /// The node has no catalog or was started with etcd's flags, so `client` may be anybody's name.
    pub is_like_etcd: bool,
}

/// The kinds of group that differ in whom they serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Group {
    /// The catalog marks it as public.
    Public,
    /// The private default group.
    Default,
    /// Another private `kv` group, or one that the catalog does not list.
    Keys,
    /// A private group of another service.
    Other,
}

/// What a request does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// It reads what every client needs to find a working node.
    Probe,
    /// It reads the status, the metrics or the console.
    Status,
    /// It is a client's request to a group.
    Use(Group),
    /// It adds a node.
    Join,
    /// It changes the cluster, or reads all of a group.
    Administer,
    /// It creates tenants or operators, which outlast the caller's rights.
    Entrust,
    /// It gives this node's consent to a change of a PBFT group.
    Approve,
}

/// Why a request is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Denial {
    /// The node cannot tell without a copy of the catalog.
    NoCatalog,
    /// The node cannot tell without the default group's users.
    UsersUnknown,
    /// The cluster is closed, and the caller is not an operator.
    NotListed,
    /// The caller is a read-only operator.
    ReadOnly,
    /// The caller's certificate is that of a node which is not a member.
    NotMember,
    /// The group is private.
    Private,
    /// The caller could be a tenant or an application.
    Unidentified,
    /// Authentication is enabled, and the caller is not `root`.
    NotRoot,
    /// The node has an admin token, and the caller has not shown it.
    NoToken,
    /// The caller is on another machine, and has shown nothing.
    Anonymous,
    /// The caller shows only what another member of a PBFT group may have too.
    NotOwner,
}

impl Denial {
    /// Whether the same request may pass later. Clients give up for good on other denials.
    pub const fn is_uncertain(self) -> bool {
        matches!(self, Self::NoCatalog | Self::UsersUnknown)
    }
}

/// Whether a caller may do something.
///
/// # Errors
/// If it may not, or the node cannot tell.
pub fn decide(caller: &Caller, action: Action, cluster: &Cluster) -> Result<(), Denial> {
    // The catalog may say that the cluster is closed. Nodes read each other's status to create it.
    let may_be_closed = cluster.awaits_catalog
        && (cluster.mode == Mode::Closed || !(caller.is_insider() || action == Action::Status));
    if may_be_closed {
        let closed = Cluster { mode: Mode::Closed, ..*cluster };
        return by_mode(caller, action, &closed).or(Err(Denial::NoCatalog));
    }
    by_mode(caller, action, cluster)
}

fn by_mode(caller: &Caller, action: Action, cluster: &Cluster) -> Result<(), Denial> {
    let is_new_node = caller.certificate == Some(Certificate::Node(Membership::New));
    match action {
        Action::Probe => Ok(()),
        Action::Status | Action::Join if is_new_node => Ok(()),
        Action::Status if may_monitor(caller, cluster) => Ok(()),
        Action::Use(group) if is_shared(group, cluster.mode) => Ok(()),
        Action::Use(_) => administer(caller, false, cluster)
            .map_err(|why| if why.is_uncertain() { why } else { Denial::Private }),
        Action::Status | Action::Join | Action::Administer => administer(caller, false, cluster),
        Action::Entrust => administer(caller, true, cluster),
        Action::Approve => approve(caller, cluster),
    }
}

/// The status holds no data, but it names the tenants.
fn may_monitor(caller: &Caller, cluster: &Cluster) -> bool {
    let is_open = cluster.mode != Mode::Closed;
    caller.role.is_some()
        || caller.is_local
        || (is_open && (!cluster.has_tenants || caller.has_client_certificate()))
}

const fn is_shared(group: Group, mode: Mode) -> bool {
    match mode {
        Mode::Open => true,
        Mode::Authenticated => !matches!(group, Group::Keys),
        Mode::Closed => matches!(group, Group::Public),
    }
}

fn administer(caller: &Caller, entrusts: bool, cluster: &Cluster) -> Result<(), Denial> {
    let node = match caller.certificate {
        Some(Certificate::Node(membership)) => Some(membership),
        _ => None,
    };
    if caller.has_token
        || node >= Some(Membership::Member)
        || caller.role == Some(Role::Administrator)
    {
        return Ok(());
    }
    if caller.role == Some(Role::ReadOnly) {
        return Err(Denial::ReadOnly);
    }
    if node.is_some() {
        return Err(Denial::NotMember);
    }
    if cluster.mode == Mode::Closed {
        return Err(Denial::NotListed);
    }
    // Any client of an open default group can make itself root, which must not lock these out.
    let is_named = matches!(caller.certificate, Some(Certificate::Initial | Certificate::Root));
    if is_named && !cluster.is_like_etcd && !cluster.has_token {
        return Ok(());
    }
    if (entrusts || cluster.has_tenants) && !caller.is_insider() {
        return Err(Denial::Unidentified);
    }
    by_users(caller, cluster)
}

/// etcd's rule, with an admin token or a certificate in the place of disabled authentication.
fn by_users(caller: &Caller, cluster: &Cluster) -> Result<(), Denial> {
    let is_enabled = cluster.mode == Mode::Authenticated;
    // A default group that was lost or rolled back has no users, but nobody has disabled them.
    let is_unknown = caller.login == Login::Unknown || is_enabled;
    // `root` is an operator with authentication, and any certificate without.
    let is_root = caller.certificate == Some(Certificate::Root);
    match caller.login {
        Login::Root => Ok(()),
        Login::Other => Err(Denial::NotRoot),
        _ if is_unknown && is_root && (is_enabled || !cluster.has_token) => Ok(()),
        _ if cluster.has_token => Err(Denial::NoToken),
        _ if caller.is_local => Ok(()),
        _ if is_unknown => Err(Denial::UsersUnknown),
        _ if caller.certificate.is_some() => Ok(()),
        _ => Err(Denial::Anonymous),
    }
}

/// A Byzantine member has a node's certificate, and can forge the users and the catalog. So neither
/// counts without something that it lacks.
fn approve(caller: &Caller, cluster: &Cluster) -> Result<(), Denial> {
    if caller.has_token || caller.certificate == Some(Certificate::Node(Membership::Own)) {
        return Ok(());
    }
    let is_owner =
        caller.has_client_certificate() || (caller.is_local && caller.certificate.is_none());
    if cluster.has_token || !is_owner {
        return Err(Denial::NotOwner);
    }
    administer(caller, false, cluster)
}
