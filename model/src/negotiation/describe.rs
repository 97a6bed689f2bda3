//! How a step of the negotiation model is reported.

use super::{ALL, Action, End, Negotiation, Phase, Said, Speaks, State};
use crate::Step;
use roadstead_spec::wire::Version;

const ENDS: [&str; 2] = ["dialer", "acceptor"];

pub(super) fn describe(model: &Negotiation, before: &State, action: Action, after: &State) -> Step {
    let [dialer, acceptor] = ENDS;
    let name = |end: u8| ENDS[usize::from(end) % 2];
    let on = |conn: u8, event: &str| {
        format!("{event} (connection {})", before.conns[usize::from(conn)].nonce)
    };
    let mut step = match action {
        Action::Start { end, program } => {
            let programs = [model.dialers, model.acceptors][usize::from(end) % 2];
            let End { speaks, node, cluster, store } = programs[usize::from(program)];
            let program = match speaks {
                Speaks::Ours(policy) => {
                    format!("node {node} of cluster {cluster}, data directory {store}, {policy:?}")
                }
                Speaks::NuRaft => "a NuRaft server".to_owned(),
                Speaks::Client => "a client".to_owned(),
                Speaks::Hostile => "a hostile peer".to_owned(),
            };
            Step::local(name(end), &format!("starts as {program}"))
        }
        Action::Dial => Step::local(dialer, &format!("opens connection {}", before.dialled)),
        Action::Arrive { conn, end, cut } => {
            let wire = &before.conns[usize::from(conn)].wires[usize::from(end) % 2];
            let frames = Vec::from_iter(wire.sent.iter().map(|sent| frame(sent.said))).join(", ");
            let part = if cut == ALL { "" } else { "part of: " };
            let step =
                Step::message(name(end + 1), name(end), &on(conn, &format!("{part}{frames}")));
            Step { details: vec![format!("{} bytes were in flight", wire.bytes.len())], ..step }
        }
        Action::End { conn, end } => Step::local(name(end), &on(conn, "reads EOF")),
        Action::Request { conn, group } => {
            Step::local(dialer, &on(conn, &format!("sends a request for group {group}")))
        }
        Action::Answer { conn, at } => {
            Step::local(acceptor, &on(conn, &format!("completes pending request {at}")))
        }
        Action::Flip { conn, end, spot } => Step::global(&on(
            conn,
            &format!("a bit flips in the {spot:?} field of a frame to the {}", name(end)),
        )),
        Action::Mix { conn } => {
            Step::global(&on(conn, "an earlier connection's hello reply replaces the real one"))
        }
        Action::Break { conn } => Step::global(&on(conn, "the network fails")),
        Action::Boast { conn } => Step::local(dialer, &on(conn, "announces a frame of a gigabyte")),
    };
    for conn in &after.conns {
        let was = before.conns.iter().find(|was| was.nonce == conn.nonce);
        for (end, half) in conn.halves.iter().enumerate() {
            if was.map(|was| phase(&was.halves[end].phase)) != Some(phase(&half.phase)) {
                step.effects.push(format!("{} {}", ENDS[end], phase(&half.phase)));
            }
        }
    }
    step
}

fn frame(said: Said) -> String {
    match said {
        Said::Offer => "hello".to_owned(),
        Said::Answer => "hello reply".to_owned(),
        Said::Foreign => "stale hello reply".to_owned(),
        Said::Request { group, number } => format!("request {number} for group {group}"),
        Said::Reply { number } => format!("response {number}"),
        Said::Boast => "oversized header".to_owned(),
    }
}

fn phase(phase: &Phase) -> &'static str {
    match phase {
        Phase::Dialing(_) => "sends hello",
        Phase::Accepting(_) => "waits",
        Phase::Foreign => "expects NuRaft frames",
        Phase::Open(Version::Legacy) => "uses version 0",
        Phase::Open(Version::Extended) => "uses version 1",
        Phase::Closed => "closes",
    }
}
