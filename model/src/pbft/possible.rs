//! What can happen in a state.

use super::{
    Action, Content, Group, Member, PbftModel, Said,
    group::length,
    signed::{Lock, small},
};
use roadstead_spec::{
    Term,
    pbft::{Change, Paper, Phase, Rules, Stage},
};

pub(super) fn actions(model: &PbftModel, group: &Group, out: &mut Vec<Action>) {
    // The same for all members.
    let voted = [Stage::Prepare, Stage::Commit].map(|stage| (stage, group.voted(stage)));
    let committed = group.decided(model, Stage::Commit);
    for (at, member) in group.members.iter().enumerate() {
        let place = at as u8;
        if member.state.hard.entered {
            proposals(model, group, place, member, out);
            votes(model, group, &voted, place, member, out);
        }
        if model.bounds.commits {
            learnt(&committed, place, member, out);
        }
        if small(member.state.hard.view) < model.bounds.views {
            out.push(Action::Leave(place));
            timeouts(model, group, place, member, out);
        }
        if group.transfers > 0 {
            transfers(&committed, place, out);
        }
        if matches!(member.state.phase, Phase::Entering { .. }) {
            out.push(Action::Fetched(place));
        }
        beginnings(model, group, place, member, out);
        if !member.writes.is_empty() {
            out.push(Action::Sync(place));
        }
        if group.crashes > 0 {
            let kept = 0..=member.writes.len() as u8;
            out.extend(kept.map(|kept| Action::Crash { member: place, kept }));
        }
    }
}

/// Its own, or those of the primary. One that lies proposes two batches for each place; with
/// `mixed`, also for places in the middle of the log.
fn proposals(model: &PbftModel, group: &Group, place: u8, member: &Member, out: &mut Vec<Action>) {
    let (log, view) = (member.log(), small(member.state.hard.view));
    let mut follow = |log| out.push(Action::Follow { member: place, log });
    let primary = Paper::primary(&model.params, member.state.hard.view);
    let Some(primary) = group.members.iter().find(|other| other.state.id == primary) else {
        let first = if model.bounds.mixed { 0 } else { log.len() };
        let places = (first..=log.len()).filter(|length| *length < model.bounds.length);
        for prev in places.map(|length| log.upto(length)) {
            (0..2).for_each(|value| follow(prev.then(view, value)));
        }
        return;
    };
    if primary.state.id == member.state.id {
        if log.len() < model.bounds.length {
            out.push(Action::Propose(place));
        }
        return;
    }
    for said in &primary.said {
        if let Said::Proposal(of, end) = said
            && *of == view
            && (end.upto(end.len() - 1) == log || model.bounds.mixed)
        {
            follow(*end);
        }
    }
}

/// Quorums that tell it something new.
fn votes(
    model: &PbftModel,
    group: &Group,
    voted: &[(Stage, Vec<Lock>)],
    place: u8,
    member: &Member,
    out: &mut Vec<Action>,
) {
    let (hard, committed) = (member.state.hard, member.state.log.committed().index);
    let view = small(hard.view);
    let needed = model.needed((model.build.quorum)(model.bounds.members.into()));
    for &(stage, ref ends) in voted {
        if stage == Stage::Commit && !model.bounds.commits {
            continue;
        }
        let mut logs: Vec<Content> = Vec::new();
        for &(of, log) in ends {
            let is_old = log.len() <= length(committed)
                || (stage == Stage::Prepare
                    && hard.lock.view == hard.view
                    && log.len() <= length(hard.lock.at.index));
            let is_heard = of == view && group.signers(Said::Vote(of, stage, log)) >= needed;
            if !is_old && (is_heard || model.bounds.mixed) && !logs.contains(&log) {
                logs.push(log);
            }
        }
        out.extend(logs.into_iter().map(|log| Action::Hear { member: place, stage, log }));
    }
}

/// What is committed, and not known to be so here.
fn learnt(committed: &[Lock], place: u8, member: &Member, out: &mut Vec<Action>) {
    let known = length(member.state.log.committed().index);
    let mut logs: Vec<Content> = Vec::new();
    for &(_, log) in committed {
        if log.len() > known && !logs.contains(&log) {
            logs.push(log);
        }
    }
    out.extend(logs.into_iter().map(|log| Action::Learn { member: place, log }));
}

/// The state after any committed entry, even one that the member has passed.
fn transfers(committed: &[Lock], place: u8, out: &mut Vec<Action>) {
    let longest = committed.iter().map(|(_, log)| *log).max_by_key(|log| log.len());
    let log = longest.unwrap_or_default();
    out.extend((1..=log.len()).map(|at| Action::Transfer { member: place, log: log.upto(at) }));
}

/// Without complaints at will, a member needs its timer, or the VIEW-CHANGEs of others.
fn timeouts(model: &PbftModel, group: &Group, place: u8, member: &Member, out: &mut Vec<Action>) {
    let Some(budget) = model.bounds.timeouts else { return };
    let own = small(member.state.hard.view);
    let said = group.members.iter().flat_map(|it| &it.said);
    let used = said.filter(|it| matches!(it, Said::Complaint(_))).count();
    if used < budget.into() && !member.said.contains(&Said::Complaint(own)) {
        out.push(Action::Timeout(place));
    }
    out.extend((own + 1..=model.bounds.views).map(|view| Action::Join { member: place, view }));
}

/// Views that it may enter.
fn beginnings(model: &PbftModel, group: &Group, place: u8, member: &Member, out: &mut Vec<Action>) {
    let own = small(member.state.hard.view);
    let is_changing = member.state.phase == Phase::Changing;
    for view in own + u8::from(!is_changing)..=model.bounds.views {
        let primary = Paper::primary(&model.params, Term(view.into()));
        let choices = match group.members.iter().find(|other| other.state.id == primary) {
            Some(primary) if primary.state.id != member.state.id => {
                let has_said = |said: &Said| matches!(said, Said::Beginning(of, ..) if *of == view);
                primary.said.iter().filter(|said| has_said(said)).count()
            }
            Some(_) if view != own || !is_changing => 0,
            Some(_) | None => model.offers(group, view).len(),
        };
        let begin = |choice| Action::Begin { member: place, view, choice };
        out.extend((0..choices as u8).map(begin));
    }
}

impl PbftModel {
    /// VIEW-CHANGEs that a primary can show: a quorum's; and fewer, which nobody should believe.
    pub(super) fn offers(&self, group: &Group, view: u8) -> Vec<Vec<Change>> {
        let members = self.bounds.members.into();
        let mut offers = group.choices(self, view, Paper::quorum(members));
        if self.bounds.mixed {
            offers.extend(group.choices(self, view, Paper::weak_quorum(members)));
        }
        offers
    }
}
