//! Evens out how many groups each node leads.

use super::{Group, Observed, Presence, placement::Counts};
use crate::{GroupId, NodeId, balance::preference};
use alloc::vec::Vec;

/// The planned voters that may lead a group, other than `except`: those of the highest priority
/// that run or are about to, with the preferred one first.
pub(super) fn candidates(
    observed: &Observed,
    id: GroupId,
    record: &Group,
    except: Option<NodeId>,
) -> Vec<NodeId> {
    let priority = |node: &NodeId| if record.is_pbft { 1 } else { observed.priority(*node, id) };
    let will_run = |node: NodeId| {
        (record.genesis.is_some() || !record.members.voters.contains(node))
            && observed.presence(node) == Presence::Up
    };
    let voters = &record.planned().voters;
    let mut all = preference(id, voters).to_vec();
    all.retain(|&it| {
        Some(it) != except && (observed.runs(id, record.incarnation, it) || will_run(it))
    });
    let highest = all.iter().map(priority).fold(1, u8::max);
    all.retain(|it| priority(it) == highest);
    all
}

/// Picks one of each group's candidates. `load` counts the leaders of all other groups.
///
/// Each group goes to its preferred leader, unless that would lead two groups more than another
/// candidate. A restarted node gets back the groups that prefer it, so no other choice would last.
pub(super) fn balance(mut load: Counts, groups: &[Vec<NodeId>]) -> Vec<Option<NodeId>> {
    let mut leaders = Vec::from_iter(groups.iter().map(|it| it.first().copied()));
    load.add(leaders.iter().flatten().copied(), 1);
    for gap in load.gaps() {
        let mut has_moved = true;
        while core::mem::take(&mut has_moved) {
            for (candidates, leader) in groups.iter().zip(&mut leaders) {
                let least = candidates.iter().copied().min_by_key(|it| load.of(*it));
                if leader.zip(least).is_some_and(|(from, to)| load.of(from) - load.of(to) >= gap) {
                    load.add(*leader, -1);
                    load.add(least, 1);
                    (*leader, has_moved) = (least, true);
                }
            }
        }
    }
    leaders
}
