//! How a step of the composed model is reported.

use super::{
    Action, Member,
    state::{NODES, State},
};
use crate::{
    raft::notation,
    step::{Step, server},
};

pub(super) fn describe(before: &State, action: Action, after: &State) -> Step {
    let name = |node: u8| server(node.into());
    let local = |node, group, event| Step::local(&name(node), &format!("group {group} {event}"));
    let mut step = match action {
        Action::Timeout { node, group } => local(node, group, "times out"),
        Action::Propose { node, group } => local(node, group, "receives a client write"),
        Action::Heartbeat { node, group } => local(node, group, "sends heartbeats"),
        Action::Stop { node, group } => local(node, group, "stops"),
        Action::Sync(node) => Step::local(&name(node), "fsync completes").routine(),
        Action::Flush { from, to } => {
            Step::local(&name(from), &format!("flushes its frames for {}", name(to))).routine()
        }
        Action::Deliver { from, to } => {
            let conn = &before.conns[usize::from(from) * NODES + usize::from(to)];
            let mut frames = Vec::new();
            for frame in conn.writes.first().into_iter().flatten() {
                frames.push(format!(
                    "group {}: {}",
                    frame.names,
                    notation::message(&frame.message)
                ));
            }
            Step::message(&name(from), &name(to), &frames.join(", "))
        }
        Action::Break { from, to, legacy } => Step::local(
            &name(from),
            &format!("reconnects to {} with header version {}", name(to), u8::from(!legacy)),
        ),
    };
    for (was, is) in before.nodes.iter().zip(&after.nodes) {
        for (group, (was, is)) in was.members.iter().zip(&is.members).enumerate() {
            let changed = variables(was).into_iter().zip(variables(is)).filter(|(a, b)| a != b);
            let changed = Vec::from_iter(changed.map(|(_, now)| now));
            if !changed.is_empty() {
                step.effects.push(format!("group {group}: {}", changed.join(", ")));
            }
        }
    }
    step
}

fn variables(Member { raft, .. }: &Member) -> [String; 3] {
    let role = notation::role(&raft.role).to_owned();
    [role, notation::hard(raft.hard), format!("commitIndex={}", raft.commit)]
}
