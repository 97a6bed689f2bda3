//! The decisions that the controller's safety rests on. The model's mutants override one each.

use super::{
    Action, Group, GroupState, Intent, Observed, Operation, Presence, Replica, ReplicaState,
    Tenant, TenantRefusal, intent::members, tenant::unlisted,
};
use crate::{
    GroupId, Index, NodeId,
    raft::{Goal, NodeSet},
    tenant::Policy,
};

/// The rules that production uses.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Production;

impl Rules for Production {}

/// See the [module](super).
pub trait Rules {
    /// Only a tombstone deletes a replica. A missing record may be that of a restored catalog.
    fn deletes(record: Option<&Group>, replica: &Replica) -> bool {
        record.is_some_and(|it| it.tombstones.contains(&replica.incarnation))
    }

    /// Whether founders that lack the group may create it. Once it has served, only a replica can
    /// show that they would join the existing group, rather than start an empty one. That replica
    /// need not lead, since the group may lack a quorum without them.
    fn creates(record: &Group, newest: Option<&Replica>) -> bool {
        let has_founders = |it: &Replica| {
            (it.incarnation, it.index) == (record.incarnation, Index(0))
                && it.state != ReplicaState::Failed
        };
        let is_new = record.state == GroupState::Creating && !newest.is_some_and(|it| it.leads);
        record.genesis.is_some() && (is_new || newest.is_some_and(has_founders))
    }

    /// The goal of the change that leads to `target`. It is one change, so that the new voters have
    /// caught up before the old ones lose their votes.
    fn next_goal(_leader: &Replica, target: &Goal) -> Goal {
        target.clone()
    }

    /// Whether the current voters and those of `goal` both have a quorum that runs.
    fn keeps_quorum(observed: &Observed, group: GroupId, leader: &Replica, goal: &Goal) -> bool {
        let counts = |node: &NodeId| {
            observed.runs(group, leader.incarnation, *node)
                || (!leader.voters.contains(*node) && observed.presence(*node) == Presence::Up)
        };
        let has_quorum =
            |voters: &NodeSet| voters.iter().filter(counts).count() >= leader.quorum(voters.len());
        has_quorum(&leader.voters) && has_quorum(&goal.voters)
    }

    /// A node's zone. It keeps that while it is down.
    fn zone<'a>(intent: &'a Intent, _observed: &'a Observed, node: NodeId) -> Option<&'a str> {
        intent.nodes().get(&node)?.zone.as_deref()
    }

    /// The bytes that a new replica of a group needs: as many as its largest one has.
    fn size(observed: &Observed, group: GroupId, record: &Group) -> u64 {
        let current = observed.replicas(group).filter(|it| it.1.incarnation == record.incarnation);
        current.map(|it| it.1.bytes).max().unwrap_or(0)
    }

    /// The nodes that are still to receive a group's data: new members, whether recorded or added
    /// by hand, and members that do not keep up.
    fn receivers(observed: &Observed, group: GroupId, record: &Group) -> NodeSet {
        let newest = observed.newest(group, Some(record));
        let joining = newest.into_iter().flat_map(|it| members(&it.1.goal));
        let has_data = |node: NodeId| {
            members(&record.members).any(|it| it == node)
                && observed.runs(group, record.incarnation, node)
        };
        members(record.planned()).chain(joining).filter(|it| !has_data(*it)).collect()
    }

    /// Whether a tenant's next version may be recorded. Several unconfirmed versions could overtake
    /// one that the catalog has lost, and so undo a revocation.
    fn may_change(tenant: &Tenant) -> bool {
        tenant.is_effective()
    }

    /// Whether the catalog takes over a group's policy. If the group would still accept the wanted
    /// one, its response is outdated, or it has gone back in time.
    fn follows(wanted: &Policy, effective: &Policy) -> bool {
        !effective.accepts(wanted)
    }

    /// Whether another tenant may have this one's name. Until its group is sealed, a node with a
    /// stale catalog would still write to it.
    fn frees_name(tenant: &Tenant) -> bool {
        tenant.is_sealed()
    }

    /// Checks that a name which the catalog does not list is unused.
    ///
    /// # Errors
    /// If the catalog may have lost a tenant.
    fn check_names(intent: &Intent, observed: &Observed) -> Result<(), TenantRefusal> {
        unlisted(intent, observed).map_or(Ok(()), Err)
    }

    /// Whether a node executes an action, given its own copy of the group's record and its own
    /// replica. It also never creates an incarnation that it has hosted before.
    ///
    /// A Byzantine node can forge the catalog, so that neither changes nor deletes a PBFT group.
    fn accepts(record: Option<&Group>, replica: Option<&Replica>, action: &Action) -> bool {
        let Some(replica) = replica else {
            let founds = |it: &Group| {
                it.incarnation == action.incarnation
                    && it.genesis.is_some()
                    && it.members.voters.contains(action.node)
            };
            return action.operation == Operation::Create && record.is_some_and(founds);
        };
        replica.incarnation == action.incarnation
            && match &action.operation {
                Operation::Create => false,
                Operation::Delete => !replica.is_pbft && Self::deletes(record, replica),
                Operation::Change { on, goal } => {
                    let target = record.and_then(|it| it.target.as_ref());
                    !replica.is_pbft
                        && *on == replica.index
                        && target.is_some_and(|it| Self::next_goal(replica, it) == *goal)
                }
                Operation::Lead(_) => replica.leads,
                Operation::Campaign => true,
            }
    }
}
