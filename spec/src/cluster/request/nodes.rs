//! Requests about nodes.

use super::{Cluster, Decision};
use crate::{
    NodeId,
    cluster::{
        Group, Node, NodeState, Presence, Production, Record, Refusal, intent::without, leaders,
        placement::Planner,
    },
};
use alloc::{vec, vec::Vec};

impl Cluster<'_> {
    pub(super) fn check_up(self, node: NodeId) -> Result<(), Refusal> {
        if !self.intent.nodes().contains_key(&node) || self.intent.is_leaving(node) {
            Err(Refusal::NoSuchNode(node))
        } else if self.observed.presence(node) != Presence::Up {
            Err(Refusal::NodeDown(node))
        } else {
            Ok(())
        }
    }

    pub(super) fn add_node(self, id: NodeId, address: &str) -> Decision {
        let before = self.intent.nodes().get(&id);
        if !id.is_valid() {
            return Err(Refusal::InvalidNode(id));
        }
        if let Some(it) = before.filter(|it| it.state == NodeState::Active && it.address != address)
        {
            return Err(Refusal::NodeExists(id, it.address.clone()));
        }
        let (address, state) = (address.into(), NodeState::Active);
        Ok(vec![Record::Node(id, Node { address, state, ..before.cloned().unwrap_or_default() })])
    }

    pub(super) fn remove_node(self, node: NodeId, successor: Option<NodeId>) -> Decision {
        let Self { intent, observed } = self;
        let before = intent.nodes().get(&node).ok_or(Refusal::NoSuchNode(node))?;
        // A caller that has missed the response repeats its request.
        if before.state == NodeState::Removed {
            return Ok(Vec::new());
        }
        successor.map_or(Ok(()), |it| self.check_up(it))?;
        let mut planner = Planner::new::<Production>(intent, observed);
        planner.targets.retain(|it| *it != node);
        let mut records = Vec::new();
        for (&id, group) in intent.groups().iter().filter(|(_, it)| it.is_listed()) {
            let mut goal = group.planned().clone();
            // A change that waits for this very node would never end.
            if let Some((_, it)) = observed.newest(id, Some(group))
                && goal.voters.contains(node)
                && !it.voters.contains(node)
                && successor.is_none()
            {
                goal.voters = it.voters.clone();
            }
            let (votes, learns) = (goal.voters.contains(node), goal.learners.contains(node));
            goal.learners = without(&goal.learners, node);
            // Balancing may have given the successor a replica already. Then any node will do.
            let voter = successor.filter(|new| goal.voters.contains(*new));
            let taken = voter.map(|new| Refusal::AlreadyVoter { id, old: node, new });
            let successor = successor.filter(|_| voter.is_none());
            match successor.filter(|_| votes || learns) {
                Some(new) if learns => _ = goal.learners.insert(new),
                Some(new) => goal.learners = without(&goal.learners, new),
                None => {}
            }
            let mut draft = planner.draft(id, group, goal);
            draft.allowed.retain(|it| successor.is_none_or(|new| new == *it));
            if learns && successor.is_some_and(|new| !planner.admit(&draft, new)) {
                return Err(Refusal::NoSpace { id, node });
            }
            if votes && !planner.evacuate(&mut draft, node) {
                if draft.candidates().next().is_some() {
                    return Err(Refusal::NoSpace { id, node });
                }
                let voters = draft.goal.voters.len();
                return Err(taken.unwrap_or(Refusal::NoReplacement { id, voters, node }));
            }
            if draft.goal != *group.planned() {
                records
                    .push(Record::Group(id, Group { target: Some(draft.goal), ..group.clone() }));
            }
        }
        if intent.nodes().keys().all(|it| *it == node || intent.is_leaving(*it)) {
            return Err(Refusal::LastNode(node));
        }
        records.push(Record::Node(node, Node { state: NodeState::Draining, ..before.clone() }));
        Ok(records)
    }

    pub(super) fn drain_leaders(self, node: NodeId) -> Decision {
        if self.observed.presence(node) != Presence::Up {
            return Err(Refusal::NodeDown(node));
        }
        let led = self.intent.groups().iter().filter(|(id, group)| {
            group.is_listed() && self.observed.replica(**id, node).is_some_and(|it| it.leads)
        });
        let transfer = |(&id, group): (_, &Group)| {
            let candidates = leaders::candidates(self.observed, id, group, Some(node));
            let next_leader = Some(*candidates.first().ok_or(Refusal::NoSuccessor(id))?);
            Ok(Record::Group(id, Group { next_leader, ..group.clone() }))
        };
        led.map(transfer).collect()
    }
}
