//! Turns an operator's request into records. Every request is idempotent.

mod groups;
mod nodes;
mod tenants;

pub use tenants::decide_tenant;

use super::{
    Intent, Observed, Operator, Production, Record, Refusal, Settings, Tenant, rebalance,
    reconcile::node_records,
};
use crate::{GroupId, Incarnation, NodeId, raft::NodeSet, tenant::TENANT};
use alloc::{boxed::Box, string::String, vec, vec::Vec};
use serde::{Deserialize, Serialize};

/// The most ids in a range.
pub const GROUPS_MAX: i32 = 100_000;

/// What an operator can ask for. Ranges include both ends, and `None` leaves a setting as it is.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Request {
    /// Records all nodes and groups that are not listed. The groups are pinned.
    Adopt,
    /// Creates groups.
    AddGroups(NewGroups),
    /// Changes groups. A replica count unpins them, and pinning keeps the members that they have.
    SetGroups {
        first: GroupId,
        last: GroupId,
        replicas: Option<usize>,
        is_pinned: Option<bool>,
        is_public: Option<bool>,
    },
    /// Deletes groups with their data.
    RemoveGroups { first: GroupId, last: GroupId },
    /// Deletes a group, unless its id belongs to another incarnation by now.
    RemoveIncarnation { id: GroupId, incarnation: Incarnation },
    /// Evens out leaders and, unless `leaders_only`, replicas. Pinned groups move too.
    Balance { leaders_only: bool },
    /// Transfers the leadership of all groups that a node leads.
    DrainLeaders { node: NodeId },
    /// Admits a node, or takes back one that was removed or is draining.
    AddNode { node: NodeId, address: String },
    /// Moves all replicas off a node, to `successor` if there is one, and then removes it.
    RemoveNode { node: NodeId, successor: Option<NodeId> },
    /// Changes the [`Settings`].
    Set { is_paused: Option<bool>, replace_after_ms: Option<u64>, moves: Option<u16> },
    /// Adds or changes an operator, or removes it.
    SetOperator { name: String, operator: Option<Operator> },
    /// Gives a group that is being restored the record of its tenant from the backup.
    #[doc(hidden)]
    RestoreTenant { group: GroupId, tenant: Box<Tenant> },
}

/// Groups that differ only in their ids and members.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct NewGroups {
    /// The first id.
    pub first: GroupId,
    /// The last id.
    pub last: GroupId,
    /// Must exceed that of a deleted group with the same id.
    pub generation: u64,
    /// What they replicate.
    pub service: String,
    /// Whether they run PBFT rather than Raft.
    #[serde(default)]
    pub is_pbft: bool,
    /// Their genesis.
    #[serde(default)]
    pub genesis: String,
    /// Their pinned members. If there are none, each gets `replicas` members.
    #[serde(default)]
    pub members: NodeSet,
    /// See `members`.
    #[serde(default)]
    pub replicas: usize,
    /// Whether they stay open to all clients when authentication is enabled.
    #[serde(default)]
    pub is_public: bool,
    /// The first argument of [`Incarnation::of`], which the driver computes.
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
    match *request {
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
        Request::Set { replace_after_ms: Some(..1_000), .. }
        | Request::Set { moves: Some(0 | 257..), .. } => Err(Refusal::Settings),
        Request::Set { is_paused, replace_after_ms, moves } => {
            let before = intent.settings();
            let is_paused = is_paused.unwrap_or(before.is_paused);
            Ok(vec![Record::Settings(Settings {
                is_paused,
                is_restored: before.is_restored && is_paused,
                may_lack_tenants: before.may_lack_tenants,
                replace_after_ms: replace_after_ms.or(before.replace_after_ms),
                moves: moves.or(before.moves),
            })])
        }
        Request::SetOperator { ref name, operator: None }
            if !intent.operators().contains_key(name) =>
        {
            Err(Refusal::NoSuchOperator(name.clone()))
        }
        Request::SetOperator { ref name, ref operator } => {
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
