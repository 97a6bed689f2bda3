//! A step of the PBFT model, in the terms of Castro and Liskov's paper.

use super::{Action, Content, Group, Member, PbftModel, Said, signed::small};
use crate::Step;
use roadstead_spec::{
    Term,
    pbft::{Paper, Rules, Stage},
};

pub(super) fn legend(model: &PbftModel) -> String {
    let faulty = Vec::from_iter(model.bounds.liars.iter().map(|id| format!("R{id}")));
    format!(
        "{} replicas, Byzantine: {}; a digest d is shown as its log; 1a, 1b are batches of view 1",
        model.bounds.members,
        if faulty.is_empty() { "none".to_owned() } else { faulty.join(" and ") }
    )
}

pub(super) fn describe(model: &PbftModel, before: &Group, action: Action, after: &Group) -> Step {
    let (Action::Propose(member)
    | Action::Leave(member)
    | Action::Timeout(member)
    | Action::Fetched(member)
    | Action::Sync(member)
    | Action::Join { member, .. }
    | Action::Transfer { member, .. }
    | Action::Follow { member, .. }
    | Action::Hear { member, .. }
    | Action::Learn { member, .. }
    | Action::Begin { member, .. }
    | Action::Crash { member, .. }) = action;
    let (was, is) = (&before.members[usize::from(member)], &after.members[usize::from(member)]);
    let (name, view) = (format!("R{}", was.state.id), small(was.state.hard.view));
    let primary = |view: u8| Paper::primary(&model.params, Term(view.into()));
    let from_primary =
        |view, text: &str| Step::message(&format!("R{}", primary(view)), &name, text);
    let local = |event: &str| Step::local(&name, event);
    let mut step = match action {
        Action::Propose(_) => local("proposes a batch"),
        Action::Follow { log, .. } => from_primary(view, &message(Said::Proposal(view, log))),
        Action::Hear { stage, log, .. } => {
            let vote = Said::Vote(view, stage, log);
            local(&format!("has {} from {}", message(vote), signers(model, before, vote)))
        }
        Action::Learn { log, .. } => local(&format!("fetches the committed log {log}")),
        Action::Transfer { log, .. } => local(&format!("receives the state after {log}")),
        Action::Fetched(_) => local(&format!("fetches the log that view {view} begins with")),
        Action::Timeout(_) => local("times out"),
        Action::Join { view, .. } => local(&format!("has VIEW-CHANGEs for view {view} or later")),
        Action::Leave(_) if model.bounds.timeouts.is_some() => {
            let complaint = Said::Complaint(view);
            local(&format!("has {} from {}", message(complaint), signers(model, before, complaint)))
        }
        Action::Leave(_) => local(&format!("suspects the primary of view {view}")),
        Action::Begin { view, .. } if primary(view) == was.state.id => {
            local(&format!("collects VIEW-CHANGE(v={view})"))
        }
        Action::Begin { view, .. } => from_primary(view, &format!("NEW-VIEW(v={view})")),
        Action::Sync(_) => local("fsync completes").routine(),
        Action::Crash { kept, .. } if usize::from(kept) < was.writes.len() => {
            local("crashes before fsync and restarts")
        }
        Action::Crash { .. } => local("crashes and restarts"),
    };
    changes(was, is, action, &mut step);
    step
}

/// Byzantine replicas sign anything.
fn signers(model: &PbftModel, group: &Group, vote: Said) -> String {
    let mut names = Vec::new();
    for id in 1..=model.bounds.members {
        let correct = group.members.iter().find(|it| it.state.id.0 == u32::from(id));
        if correct.is_none_or(|it| it.said.contains(&vote)) {
            names.push(format!("R{id}"));
        }
    }
    names.join(" ")
}

fn changes(was: &Member, is: &Member, action: Action, step: &mut Step) {
    let subject = match action {
        Action::Follow { log, .. } | Action::Hear { log, .. } => Some(log),
        _ => None,
    };
    if was.log() != is.log() {
        let list = if subject == Some(is.log()) { &mut step.details } else { &mut step.effects };
        list.push(format!("log={}", is.log()));
    }
    for said in is.said.iter().filter(|said| !was.said.contains(said)) {
        step.effects.push(match *said {
            // The arguments are those of the message that it answers.
            Said::Vote(view, stage, log)
                if subject == Some(log) && view == small(was.state.hard.view) =>
            {
                format!("sends {}", phase(stage))
            }
            said => format!("sends {}", message(said)),
        });
    }
    let committed = |it: &Member| format!("committed={}", Content::of(it.state.log.committed()));
    step.change(&committed(was), &committed(is));
}

pub(super) fn message(said: Said) -> String {
    match said {
        Said::Proposal(view, log) => format!("PRE-PREPARE(v={view}, n={}, d={log})", log.len()),
        Said::Vote(view, stage, log) => {
            format!("{}(v={view}, n={}, d={log})", phase(stage), log.len())
        }
        Said::Change(view, 0, log) if log.is_empty() => format!("VIEW-CHANGE(v={view}, P=[])"),
        Said::Change(view, of, log) => format!("VIEW-CHANGE(v={view}, P={log} of view {of})"),
        Said::Complaint(view) => format!("COMPLAINT(v={view})"),
        Said::Beginning(view, _, log) => format!("NEW-VIEW(v={view}, O={log})"),
    }
}

const fn phase(stage: Stage) -> &'static str {
    match stage {
        Stage::Prepare => "PREPARE",
        Stage::Commit => "COMMIT",
    }
}
