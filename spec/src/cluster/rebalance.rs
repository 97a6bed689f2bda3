//! Plans the moves that relieve nearly full nodes, and even out zones, replicas and leaders. It
//! looks at all groups, so it runs only on request, or when the nodes have changed.

use super::{
    CATALOG, Group, GroupState, Intent, Observed, Record, ReplicaState, Rules, disks::Margin,
    leaders, placement::Planner,
};
use crate::{GroupId, NodeId};
use alloc::{collections::BTreeMap, vec::Vec};

/// New targets for the groups for which `moves_members`, and new leaders for those that get one, or
/// for which `moves_leader`. Replicas move only to nodes for which `is_target`.
pub fn rebalance<R: Rules>(
    intent: &Intent,
    observed: &Observed,
    is_target: impl Fn(NodeId) -> bool,
    moves_members: impl Fn(&Group) -> bool,
    moves_leader: impl Fn(&Group) -> bool,
) -> Vec<Record> {
    let mut planner = Planner::new::<R>(intent, observed);
    planner.targets.retain(|it| is_target(*it));
    planner.margin = Margin::Balance;
    let serving = intent.groups().iter().filter(|(_, it)| it.state == GroupState::Serving);
    let led = Vec::from_iter(serving.filter_map(|(&id, record)| {
        let (node, leader) = observed.newest(id, Some(record))?;
        (leader.leads && leader.incarnation == record.incarnation)
            .then_some((id, record, node, leader))
    }));

    let (mut drafts, mut catalog) = (Vec::new(), Vec::new());
    let mut laggards = BTreeMap::<GroupId, NodeId>::new();
    for &(id, record, _, leader) in &led {
        // A move takes a voter away, so it needs all the others.
        let mut unfit =
            leader.voters.iter().filter(|it| !observed.runs(id, record.incarnation, *it));
        // A replica may lag because its disk is full, and then catches up only elsewhere.
        let lacks_space = |node: NodeId| {
            observed.is_nearly_full(node)
                && observed.replica(id, node).is_some_and(|it| it.state == ReplicaState::Recovering)
        };
        let laggard = unfit.next();
        let may_move = laggard.is_none_or(lacks_space) && unfit.next().is_none();
        let is_still =
            record.target.is_none() && !leader.is_changing && leader.goal == record.members;
        if may_move && is_still && moves_members(record) {
            laggards.extend(laggard.map(|node| (id, node)));
            let list = if record.service == CATALOG { &mut catalog } else { &mut drafts };
            list.push(planner.draft(id, record, record.members.clone()));
        }
    }
    planner.relieve(&mut drafts, |id, from| laggards.get(&id).is_none_or(|it| *it == from));
    let (lagging, mut whole): (Vec<_>, Vec<_>) =
        drafts.into_iter().partition(|it| laggards.contains_key(&it.id));
    planner.balance(&mut whole);
    catalog.retain(|it| !laggards.contains_key(&it.id));
    catalog.iter_mut().for_each(|it| planner.spread(it));
    let drafts = whole.into_iter().chain(lagging).chain(catalog);
    let mut changed = BTreeMap::from_iter(drafts.filter_map(|it| {
        let record = intent.groups().get(&it.id).filter(|record| record.members != it.goal)?;
        Some((it.id, Group { target: Some(it.goal), ..record.clone() }))
    }));

    let (mut load, mut groups, mut choices) = (observed.leaders.clone(), Vec::new(), Vec::new());
    for (id, record, node, _) in led {
        if record.is_listed() && (moves_leader(record) || changed.contains_key(&id)) {
            let record = changed.get(&id).unwrap_or(record);
            let candidates = leaders::candidates(observed, id, record, None);
            // A leader that is outranked transfers by itself, and knows better when.
            if record.target.is_some() || candidates.contains(&node) {
                load.add([node], -1);
                groups.push((id, node, record.clone()));
                choices.push(candidates);
            }
        }
    }
    for ((id, node, record), to) in groups.into_iter().zip(leaders::balance(load, &choices)) {
        let next_leader = to.filter(|to| *to != node || record.target.is_some());
        if next_leader != record.next_leader {
            changed.insert(id, Group { next_leader, ..record });
        }
    }
    changed.into_iter().map(|(id, group)| Record::Group(id, group)).collect()
}
