//! Counterexamples in words.

use super::{
    Controllers, Event, Turn,
    cluster::{GROUPS, NODES, Progress, Raft},
    state::{Message, State},
};
use crate::Step;
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{Operation, Request},
    raft::NodeSet,
};

pub(super) fn legend(state: &State) -> String {
    let groups = state.cluster.groups.iter().map(|it| format!("; {}", members(it)));
    format!("N1 to N4 are in zones a, b, b, c{}", String::from_iter(groups))
}

pub(super) fn step(model: &Controllers, before: &State, event: Event, after: &State) -> Step {
    let at = |node: NodeId, what: &str| Step::local(&format!("N{node}"), what);
    let name = |turn: Turn| if turn.is_deposed { "deposed" } else { "controller" };
    let arrival =
        |from, it: &Message| Step::message(from, &format!("N{}", it.action.node), &action(it));
    let mut step = match event {
        Event::Request => Step::local("operator", &request(&model.requests[before.requests])),
        Event::Record(turn) => Step::local(name(turn), "commits a record"),
        Event::Act(turn, nth) => arrival(name(turn), &model.message(before, turn, nth)),
        Event::Delay(turn, nth) => {
            let sent = action(&model.message(before, turn, nth));
            Step::local(name(turn), &format!("sends {sent}, which is delayed"))
        }
        Event::Deliver => {
            arrival("network", before.delayed.as_ref().expect("an action is delayed"))
        }
        Event::Group(nth, progress) => {
            let id = before.cluster.groups[nth].id;
            match progress {
                Progress::Elect(node) => at(node, &format!("becomes the leader of G{id}")),
                Progress::Join(node) => at(node, &format!("joins G{id}")),
                Progress::Leave(node) => at(node, &format!("leaves G{id}")),
                Progress::Advance => Step::global(&format!("G{id} commits its configuration")),
            }
        }
        Event::Crash(node) => at(node, "crashes"),
        Event::Silence(node) => at(node, "stops answering the controller"),
        Event::Return(node) => at(node, "answers again"),
        Event::Wipe(node) => at(node, "restarts with a new disk"),
        Event::Stall(Some(node)) => at(node, "has its reports delayed"),
        Event::Stall(None) => Step::global("all reports are delayed"),
        Event::Poll => Step::local("controller", "gets fresh reports"),
        Event::Depose => Step::local("controller", "is deposed, and keeps running"),
        Event::Backup => Step::local("operator", "backs up the catalog"),
        Event::Restore => Step::local("operator", "restores the catalog"),
        Event::Resume => Step::local("operator", "resumes moves"),
        Event::StopFaults => Step::global("faults stop"),
        Event::Settle => Step::global("the cluster runs until it is idle"),
    };
    for node in NODES {
        step.change(&node_record(before, node), &node_record(after, node));
    }
    for id in GROUPS {
        step.change(&group_record(before, id), &group_record(after, id));
    }
    for (before, after) in before.cluster.groups.iter().zip(&after.cluster.groups) {
        step.change(&members(before), &members(after));
    }
    step
}

fn list(nodes: &NodeSet) -> String {
    format!("{:?}", Vec::from_iter(nodes.iter().map(|it| it.0)))
}

fn members(group: &Raft) -> String {
    format!("G{}=[{}]@{}", group.id, group.config, group.index)
}

fn node_record(state: &State, node: NodeId) -> String {
    let record = state.catalog.intent.nodes().get(&node).cloned().unwrap_or_default();
    format!("N{node} {:?}{}", record.state, if record.is_dead { " and dead" } else { "" })
}

fn group_record(state: &State, id: GroupId) -> String {
    let Some(it) = state.catalog.group(id) else { return format!("G{id} unlisted") };
    let target = it.target.as_ref().map(|it| format!(", target={}", list(&it.voters)));
    let (members, target) = (list(&it.members.voters), target.unwrap_or_default());
    format!("G{id} {:?} on {members}, replicas={}{target}", it.state, it.replicas)
}

fn action(message: &Message) -> String {
    let id = message.action.group;
    match &message.action.operation {
        Operation::Change { on, goal } => format!("Change(G{id}, on={on}, {})", list(&goal.voters)),
        Operation::Lead(to) => format!("Lead(G{id}, N{to})"),
        other => format!("{other:?}(G{id})"),
    }
}

fn request(request: &Request) -> String {
    match request {
        Request::AddGroups(it) => format!("adds G{} in generation {}", it.first, it.generation),
        Request::SetGroups { first, .. } => format!("sets the replica count of G{first}"),
        Request::RemoveGroups { first, .. } => format!("removes G{first}"),
        Request::RemoveNode { node, .. } => format!("removes N{node}"),
        other => format!("{other:?}"),
    }
}
