//! The composed model's invariants: each group makes the steps that it would make alone.

use super::{
    Action, Composed,
    decisions::group_id,
    sometimes,
    state::{GROUPS, Input, NODES, Node, State, node_id},
};
use crate::{Seen, model::Invariant, violation::broken};
use roadstead_spec::{
    NodeId,
    invariants::{Broken, check_pair, check_state},
    raft::{Event, Message},
    wire::Version,
};

pub(super) const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-F2",
        statement: "a group on a node takes exactly the steps that it would take in isolation, or \
                    none",
        source: "docs/verify/model.md, how the models compose",
    },
    Invariant {
        id: "I-D1",
        statement: "a frame is routed to its own group only",
        source: "docs/reference/wire.md, dispatch",
    },
    Invariant {
        id: "I-D4",
        statement: "a running group stays registered, whatever happens to other groups",
        source: "docs/reference/wire.md, dispatch",
    },
    Invariant {
        id: "I-W3",
        statement: "version 0 carries only the default group's traffic",
        source: "docs/reference/wire.md, version 0",
    },
    Invariant::local("I-R1"),
    Invariant::local("I-R3"),
    Invariant::local("I-R5"),
    Invariant::local("I-R11"),
    Invariant::local("I-R12"),
    Invariant::local("I-R16"),
    Invariant::local("I-R17"),
    Invariant::local("I-R9b"),
    Invariant::local("I-N3"),
];

/// What each member should be given by an action, as an observer knows who knows nothing of ports
/// and registries.
pub(super) struct Inputs(Vec<(usize, usize, Input)>);

impl Inputs {
    pub(super) fn of(model: &Composed, state: &State, action: Action) -> Self {
        let one = |node: u8, group: u8, event| {
            vec![(usize::from(node), usize::from(group), Input::Event(event))]
        };
        Self(match action {
            Action::Timeout { node, group } => one(node, group, Event::ElectionTimeout),
            Action::Propose { node, group } => one(node, group, Event::Propose { count: 1 }),
            Action::Heartbeat { node, group } => one(node, group, Event::HeartbeatTimeout),
            Action::Sync(node) => {
                let node = usize::from(node);
                let wrote = state.wrote(node);
                (0..usize::from(model.groups))
                    .filter(|group| wrote[*group])
                    .map(|group| (node, group, Input::Durable))
                    .collect()
            }
            Action::Deliver { from, to } => {
                let (from, to) = (usize::from(from), usize::from(to));
                let receive = |message: Message| {
                    Input::Event(Event::Receive { from: node_id(from), message })
                };
                Composed::oldest(state, from, to)
                    .into_iter()
                    .map(|(group, message)| (to, usize::from(group), receive(message)))
                    .collect()
            }
            Action::Break { from, to, .. } => {
                let unreachable =
                    || Input::Event(Event::Unreachable { peer: node_id(usize::from(to)) });
                let runs = |group: &usize| state.runs(usize::from(from), *group);
                (0..usize::from(model.groups))
                    .filter(runs)
                    .map(|group| (usize::from(from), group, unreachable()))
                    .collect()
            }
            Action::Flush { .. } | Action::Stop { .. } => Vec::new(),
        })
    }

    /// Every member is what those inputs make of it, one group at a time.
    pub(super) fn check(
        self,
        model: &Composed,
        mut nodes: Vec<Node>,
        state: &State,
    ) -> Result<(), Broken> {
        let mut sends: Vec<(NodeId, Message)> = Vec::new();
        for (node, group, input) in self.0 {
            nodes[node].members[group].take(&model.params, input, &mut sends);
        }
        for (node, (expected, found)) in nodes.iter().zip(&state.nodes).enumerate() {
            for group in 0..usize::from(model.groups) {
                if expected.members[group] != found.members[group] {
                    let values = format!(
                        "node {}, group {group}: expected {:?}, as in isolation; found {:?}",
                        node + 1,
                        expected.members[group].raft,
                        found.members[group].raft
                    );
                    return Err(broken("I-F2", values));
                }
            }
        }
        Ok(())
    }
}

/// Invariants of the state as it stands.
pub(super) fn stands(model: &Composed, state: &State, seen: &mut Seen) -> Result<(), Broken> {
    for (at, conn) in state.conns.iter().enumerate() {
        for frame in conn.writes.iter().flatten() {
            if conn.version == Version::Legacy && frame.group != 0 {
                return Err(broken(
                    "I-W3",
                    format!("connection {at}: {frame:?} is in flight over version 0"),
                ));
            }
            if frame.names != frame.group {
                return Err(broken(
                    "I-D1",
                    format!("connection {at}: {frame:?} names a group other than its sender's"),
                ));
            }
        }
    }
    let mut leaders = [None; GROUPS];
    for (group, leader) in leaders.iter_mut().enumerate().take(usize::from(model.groups)) {
        for node in 0..NODES {
            let member = &state.nodes[node].members[group];
            if state.runs(node, group) != state.nodes[node].registry.contains(group_id(group as u8))
            {
                return Err(broken(
                    "I-D4",
                    format!(
                        "node {}: group {group} runs and is not registered, or the other way round",
                        node + 1
                    ),
                ));
            }
            check_state(&model.params, &member.raft)?;
            if member.raft.as_leader().is_some() {
                *leader = Some(node);
            }
            seen.note_if(sometimes::COMMITTED, member.raft.commit.0 > 0);
            for other in node + 1..NODES {
                check_pair(&member.raft, &state.nodes[other].members[group].raft)?;
            }
        }
    }
    if let [Some(one), Some(other)] = leaders {
        seen.note(sometimes::BOTH_LED);
        seen.note_if(sometimes::APART, one != other);
    }
    Ok(())
}
