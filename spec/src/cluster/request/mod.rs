//! Turns an operator's request into records. Every request is idempotent.

mod groups;
mod nodes;
mod tenants;

pub use tenants::decide_tenant;

use super::{
    Authentication, BackupChange, Intent, Observed, Operator, Production, Record, Refusal,
    Settings, SharedSettings, Tenant, backup, rebalance, reconcile::node_records, shared,
};
use crate::{
    GroupId, Incarnation, NodeId,
    raft::NodeSet,
    tenant::{Domain, TENANT},
    version::Release,
};
use alloc::{boxed::Box, string::String, vec, vec::Vec};
use serde::{Deserialize, Serialize};

/// The most ids in a range.
pub const GROUPS_MAX: i32 = 100_000;

/// An operator's request to change the cluster. Ranges are inclusive, and `None` leaves a setting
/// unchanged.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Request {
    /// Adds all unlisted nodes and groups to the catalog. The groups are pinned: their members
    /// change only on request.
    Adopt,
    /// Creates groups.
    AddGroups(NewGroups),
    /// Changes the settings of groups. Setting `replicas` unpins them. Pinning a group keeps its
    /// current members.
    SetGroups {
        first: GroupId,
        last: GroupId,
        replicas: Option<usize>,
        is_pinned: Option<bool>,
        is_public: Option<bool>,
    },
    /// Deletes groups with their data.
    RemoveGroups { first: GroupId, last: GroupId },
    /// Deletes a group, unless its id now belongs to another incarnation.
    RemoveIncarnation { id: GroupId, incarnation: Incarnation },
    /// Rebalances leaders and, unless `leaders_only` is set, replicas. This also moves pinned
    /// groups.
    Balance { leaders_only: bool },
    /// Transfers the leadership of all groups that a node leads.
    DrainLeaders { node: NodeId },
    /// Adds a node, or readmits one that was removed or is draining.
    AddNode { node: NodeId, address: String },
    /// Moves all replicas off a node, to `successor` if there is one, and then removes it.
    RemoveNode { node: NodeId, successor: Option<NodeId> },
    /// Changes the [`Settings`].
    Set { is_paused: Option<bool>, replace_after_ms: Option<u64>, moves: Option<u16> },
    /// Changes what all nodes apply in place of their configuration: the tenants' domain, how long
    /// old revisions are kept, and the default group's storage quota. 0 means unlimited.
    SetShared { tenant_domain: Option<Domain>, history_ms: Option<u64>, quota_bytes: Option<u64> },
    /// Changes where the cluster is backed up, and for how long.
    SetBackup(BackupChange),
    /// Adds or updates an operator, or removes it if `operator` is `None`.
    SetOperator { name: String, operator: Option<Operator> },
    /// Closes the cluster, and lists the certificates with these common names as administrators.
    /// From then on only listed operators administer it, and use its groups that are not public.
    Close { operators: Vec<String> },
    /// Records that the default group has enabled or disabled authentication.
    #[doc(hidden)]
    SetAuthentication(Authentication),
    /// Gives a group that is being restored the record of its tenant from the backup.
    #[doc(hidden)]
    RestoreTenant { group: GroupId, tenant: Box<Tenant> },
}

/// A range of groups to create, which differ only in their ids and members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NewGroups {
    /// The first id.
    pub first: GroupId,
    /// The last id.
    pub last: GroupId,
    /// The groups' generation, which must exceed that of any deleted group with the same id.
    pub generation: u64,
    /// The name of the groups' service (state machine).
    pub service: String,
    /// Whether they run PBFT rather than Raft.
    #[serde(default)]
    pub is_pbft: bool,
    /// The groups' genesis (initial settings), if the service uses one.
    #[serde(default)]
    pub genesis: String,
    /// The members to pin the groups to. If empty, the controller chooses `replicas` members for
    /// each group.
    #[serde(default)]
    pub members: NodeSet,
    /// The number of members per group. Used only if `members` is empty.
    #[serde(default)]
    pub replicas: usize,
    /// Whether they serve all clients, and not only operators.
    #[serde(default)]
    pub is_public: bool,
    /// The first argument of [`Incarnation::of`]. The node computes it, so callers need not set it.
    #[serde(skip)]
    pub salt: u128,
}

/// The records that express a request.
///
/// # Errors
/// If the request is invalid, or the cluster cannot fulfil it.
pub fn decide(
    intent: &Intent,
    observed: &Observed,
    request: &Request,
) -> Result<Vec<Record>, Refusal> {
    let cluster = Cluster { intent, observed };
    let is_new = match request {
        Request::SetOperator { operator: Some(it), .. } => it.is_read_only(),
        _ => matches!(request, Request::Close { .. } | Request::SetAuthentication(_)),
    };
    match *request {
        _ if is_new && intent.version() < Release::CURRENT => Err(Refusal::OldVersion),
        Request::Close { ref operators } => {
            let listed =
                |name: &String| Record::Operator(name.clone(), Some(Operator::Certificate));
            // The settings come last, since a request can be cut short.
            let closed = Settings { is_closed: true, ..intent.settings().clone() };
            Ok(operators.iter().map(listed).chain([Record::Settings(closed)]).collect())
        }
        Request::SetAuthentication(it) => Ok(vec![Record::Settings(Settings {
            authentication: Some(it),
            ..intent.settings().clone()
        })]),
        Request::Adopt => Ok([node_records(intent, observed), cluster.adopt_groups()].concat()),
        Request::AddGroups(ref new) if new.service == TENANT => Err(Refusal::TenantService),
        Request::AddGroups(ref new) => cluster.add_groups(new),
        Request::SetGroups { first, last, replicas, is_pinned, is_public } => {
            cluster.set_groups((first, last), replicas, is_pinned, is_public)
        }
        Request::RemoveGroups { first, last } => cluster.remove_groups((first, last), None),
        Request::RemoveIncarnation { id, incarnation } => {
            cluster.remove_groups((id, id), Some(incarnation))
        }
        Request::Balance { leaders_only } => {
            Ok(rebalance::<Production>(intent, observed, |_| true, |_| !leaders_only, |_| true))
        }
        Request::RestoreTenant { group, ref tenant } => cluster.restore_tenant(group, tenant),
        Request::DrainLeaders { node } => cluster.drain_leaders(node),
        Request::AddNode { node, ref address } => cluster.add_node(node, address),
        Request::RemoveNode { node, successor } => cluster.remove_node(node, successor),
        Request::SetShared { ref tenant_domain, history_ms, quota_bytes } => {
            let tenant_domain = tenant_domain.clone();
            Ok(vec![shared::set(
                intent,
                &SharedSettings { tenant_domain, history_ms, quota_bytes, backup: None },
            )?])
        }
        Request::SetBackup(ref change) => Ok(vec![backup::set(intent, change)?]),
        Request::Set { replace_after_ms: Some(..1_000), .. }
        | Request::Set { moves: Some(0 | 257..), .. } => Err(Refusal::Settings),
        Request::Set { is_paused, replace_after_ms, moves } => {
            let before = intent.settings();
            let is_paused = is_paused.unwrap_or(before.is_paused);
            Ok(vec![Record::Settings(Settings {
                is_paused,
                is_restored: before.is_restored && is_paused,
                replace_after_ms: replace_after_ms.or(before.replace_after_ms),
                moves: moves.or(before.moves),
                ..before.clone()
            })])
        }
        Request::SetOperator { ref name, operator: None }
            if !intent.operators().contains_key(name) =>
        {
            Err(Refusal::NoSuchOperator(name.clone()))
        }
        Request::SetOperator { ref name, ref operator } => {
            let administrators = intent.operators().iter().filter(|it| !it.1.is_read_only());
            if intent.settings().is_closed
                && operator.as_ref().is_none_or(Operator::is_read_only)
                && administrators.map(|it| it.0).eq([name])
            {
                return Err(Refusal::LastAdministrator(name.clone()));
            }
            Ok(vec![Record::Operator(name.clone(), operator.clone())])
        }
    }
}

#[derive(Clone, Copy)]
struct Cluster<'a> {
    intent: &'a Intent,
    observed: &'a Observed,
}

type Decision = Result<Vec<Record>, Refusal>;
