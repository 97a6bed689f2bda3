//! A step of the Raft model, in the terms of the Raft paper.

use super::{
    Action, Body, Bounds, Disk, Group, NOBODY, OUTSIDER, Packet, Strange,
    group::{Live, Member, id_at, place_of},
    notation,
};
use crate::step::{Step, server};
use roadstead_spec::{Term, raft::Role};

pub(super) fn legend(bounds: &Bounds, initial: &Group) -> String {
    let servers = if bounds.voters == 1 { "server" } else { "servers" };
    let mut text = format!("{} {servers}; log entries are index@term", bounds.voters);
    if let (Some(changes), Some(first)) = (&bounds.changes, initial.live(0)) {
        let founders = Vec::from_iter((0..changes.founders.into()).map(id_at));
        text += &format!(
            "; S1 starts as {} of C={} with {}",
            notation::role(&first.state.role),
            notation::servers(&founders),
            notation::log(&first.state.log)
        );
    }
    text
}

pub(super) fn describe(bounds: &Bounds, before: &Group, action: Action, after: &Group) -> Step {
    let mut step = event(bounds, before, action);
    if let Action::Campaign { member, .. } = action
        && let Some(live) = after.live(member.into())
        && matches!(live.state.role, Role::Follower { .. } | Role::PreCandidate { .. })
    {
        step.event += " and fails to win a PreVote";
    }
    let received = action.packet().and_then(|place| before.network.get(place));
    let term = received.and_then(Packet::term);
    for (at, (old, new)) in before.members.iter().zip(&after.members).enumerate() {
        if step.actor == Some(server(at)) {
            changes(old, new, term, &mut step);
        } else {
            let mut other = Step::default();
            changes(old, new, None, &mut other);
            let all = [other.effects, other.details].concat();
            if !all.is_empty() {
                step.details.push(format!("{}: {}", server(at), all.join(", ")));
            }
        }
    }
    let mut old: Vec<&Packet> = before.network.iter().collect();
    for packet in after.network.iter() {
        match old.iter().position(|other| *other == packet) {
            Some(place) => drop(old.swap_remove(place)),
            None => step.details.push(format!("sends to S{}: {}", packet.to, body(&packet.body))),
        }
    }
    step
}

fn event(bounds: &Bounds, before: &Group, action: Action) -> Step {
    let name = |at: u8| server(at.into());
    let local = |at: u8, event: &str| Step::local(&name(at), event);
    match action {
        Action::Deliver(place) => arrival(before, place),
        Action::Duplicate(place) => {
            let step = arrival(before, place);
            Step { event: format!("{}, duplicated", step.event), ..step }
        }
        Action::Drop(place) => Step { lost: true, ..arrival(before, place) }.routine(),
        Action::ElectionTimeout(at) => local(at, "times out"),
        Action::MinimumTimeout(at) => local(at, "minimum election timeout elapses").routine(),
        Action::Campaign { member, with } => {
            let asked = Vec::from_iter((0..8).filter(|at| with >> at & 1 == 1).map(id_at));
            let details = vec![format!("PreVote round with {}", notation::servers(&asked))];
            Step { details, ..local(member, "times out") }
        }
        Action::Heartbeat(at) => local(at, "heartbeat timer fires").routine(),
        Action::Propose(at) => local(at, "receives a client write"),
        Action::Read(at) => local(at, "receives a client read"),
        Action::Sync(at) => local(at, "fsync completes").routine(),
        Action::Apply(at) => local(at, "applies committed entries"),
        Action::Crash { member, lost } => {
            let when = if lost == 0 { "" } else { " before fsync" };
            let then = if bounds.stays_down { "" } else { " and restarts" };
            let details = vec![format!("unsynced writes lost: {lost}")];
            Step { details, ..local(member, &format!("crashes{when}{then}")) }
        }
        Action::Restart(at) => local(at, "restarts"),
        Action::Lose { member, kept: 0 } => local(member, "restarts with an empty disk"),
        Action::Lose { member, .. } => local(member, "restarts with an older copy of its disk"),
        Action::Checkpoint(at) => local(at, "takes a snapshot"),
        Action::SnapshotFailed { member, to } => {
            local(member, &format!("InstallSnapshot to {} fails", name(to)))
        }
        Action::Unreachable { member, peer } => {
            local(member, &format!("loses its connection to {}", name(peer)))
        }
        Action::DiskStalled(at) => local(at, "disk stalls"),
        Action::Transfer { member, to } => {
            local(member, &format!("is asked to transfer leadership to {}", name(to)))
        }
        Action::Change { member, goal, late } => {
            let goal = bounds.changes.as_ref().expect("the action is possible").goal(goal);
            let voters = notation::servers(&Vec::from_iter(goal.voters.iter()));
            let stale = if late { ", based on a stale configuration" } else { "" };
            local(member, &format!("is asked for C_new={voters}{stale}"))
        }
        Action::Delete(at) => local(at, "deletes its log and state machine"),
        Action::Stranger { to, from, says } => {
            let sender = match from {
                OUTSIDER => "non-member".to_owned(),
                _ => format!("former {}", name(from)),
            };
            let message = match says {
                Strange::Votes => "RequestVote reply(voteGranted=true)",
                Strange::Asks => "RequestVote for the next term, with a longer log",
                Strange::Holds => "AppendEntries reply(success=true) for the whole log",
            };
            Step::message(&sender, &name(to), message)
        }
        Action::Liveness { without: NOBODY, .. } => Step::global("all faults stop"),
        Action::Liveness { without, stalled } => {
            let fault = if stalled { "has a stalled disk" } else { "is unreachable" };
            Step::global(&format!("all faults stop, except that {} {fault}", name(without)))
        }
    }
}

fn arrival(before: &Group, place: u8) -> Step {
    let packet = before.network.get(place.into()).expect("the action is possible");
    let (from, to) = (place_of(packet.from), place_of(packet.to));
    let step = Step::message(&server(from), &server(to), &body(&packet.body));
    Step { lost: before.live(to).is_none(), ..step }
}

fn body(body: &Body) -> String {
    match body {
        Body::Message(message) => notation::message(message),
        Body::Snapshot { term, at, .. } => {
            format!("InstallSnapshot(term={term}, {})", notation::position("lastIncluded", *at))
        }
    }
}

/// `received` is the term of the message that arrived, if any.
fn changes(old: &Member, new: &Member, received: Option<Term>, step: &mut Step) {
    match (&old.live, &new.live) {
        (Some(was), Some(is)) if old.boot == new.boot => in_memory(was, is, received, step),
        (_, Some(is)) => {
            step.effects.push(notation::hard(is.state.hard));
            step.effects.push(notation::log(&is.state.log));
        }
        (_, None) => {}
    }
    if old.disk != new.disk {
        let Disk { hard, log, snapshot, .. } = &new.disk;
        step.details.push(format!("on disk: {}, {}", notation::hard(*hard), notation::log(log)));
        if old.disk.snapshot != *snapshot {
            step.details.push(format!("on disk: snapshot({snapshot})"));
        }
    }
}

fn in_memory(old: &Live, new: &Live, received: Option<Term>, step: &mut Step) {
    let (was, is) = (&old.state, &new.state);
    let mut add = |is_implied: bool, change: String| {
        if is_implied { step.details.push(change) } else { step.effects.push(change) }
    };
    let is_later = is.hard.term > was.hard.term;
    let campaigns = is_later && matches!(is.role, Role::Candidate { .. });
    if campaigns || notation::role(&was.role) != notation::role(&is.role) {
        add(false, notation::role(&is.role).to_owned());
    }
    // Every reader knows that a server adopts a later term, that a new term clears the vote, and
    // that a candidate votes for itself. Any other change may be the bug.
    if was.hard.term != is.hard.term {
        add(is_later && received == Some(is.hard.term), format!("currentTerm={}", is.hard.term));
    }
    if was.hard.vote != is.hard.vote || is_later && is.hard.vote.is_some() {
        add(is_later && is.hard.vote.is_none_or(|id| id == is.id), notation::vote(is.hard.vote));
    }
    if old.machine != new.machine {
        add(was.commit != is.commit, format!("lastApplied={}", new.machine));
    }
    if let Role::Candidate { granted } | Role::PreCandidate { granted } = &is.role
        && was.role != is.role
    {
        add(granted.len() < 2, format!("votes={}", granted.len()));
    }
    if new.jobs.len() > old.jobs.len() {
        add(true, format!("unsynced writes: {}", new.jobs.len()));
    }
    step.change(&notation::log(&was.log), &notation::log(&is.log));
    let config = |live: &Live| match live.state.log.configs().newest() {
        Some((_, config)) => notation::config(config),
        None => "initial configuration".to_owned(),
    };
    step.change(&config(old), &config(new));
    if was.commit != is.commit {
        step.effects.push(format!("commitIndex={}", is.commit));
    }
}
