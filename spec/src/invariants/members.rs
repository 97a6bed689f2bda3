//! Invariants of groups whose members change.

use super::{Broken, Transition, holds, pair::last_agreement};
use crate::raft::{Config, Event, Message, Role, Side, State};
use alloc::format;

/// The configurations before and after, if a leader appends one in this step.
fn appended<'a>(transition: &Transition<'a>) -> Option<(&'a Config, &'a Config)> {
    let Transition { params, before, after, .. } = *transition;
    let appends = after.as_leader().is_some() && after.log.configured_at() > before.log.last();
    appends.then(|| (params.config(&before.log), params.config(&after.log)))
}

/// I-C1, dissertation §4.1 and §4.3: the quorums of two configurations in a row overlap. They do if
/// a side of the one and a side of the other differ by at most one voter.
pub fn quorums_overlap(transition: &Transition<'_>) -> Result<(), Broken> {
    let Some((old, new)) = appended(transition) else { return Ok(()) };
    let are_near = |of_old, of_new| {
        let (one, other) = (old.side(of_old), new.side(of_new));
        let shared = one.clone().filter(|id| other.clone().any(|it| it == *id)).count();
        one.count() + other.count() <= 2 * shared + 1
    };
    let sides = [Side::Old, Side::New];
    let overlap = sides.iter().any(|one| sides.iter().any(|other| are_near(*one, *other)));
    holds("I-C1", overlap, || format!("{old} is followed by {new}"))
}

/// I-C2, dissertation §4.1 with Ongaro's correction of 2015: a configuration is appended only
/// behind a committed one, by a leader that has committed an entry of its term.
pub fn one_change_at_a_time(transition: &Transition<'_>) -> Result<(), Broken> {
    let Some((_, new)) = appended(transition) else { return Ok(()) };
    let before = transition.before;
    let needed = before.as_leader().map(|it| it.opened_at.max(before.log.configured_at()));
    holds("I-C2", needed.is_some_and(|needed| before.commit >= needed), || {
        format!("{new} is appended with commit {}, not {needed:?}", before.commit)
    })
}

/// I-C3: a change begins only from the configuration that its request names, and heads for its
/// goal; no later step changes the goal.
pub fn changes_follow_their_request(transition: &Transition<'_>) -> Result<(), Broken> {
    let Some((old, new)) = appended(transition) else { return Ok(()) };
    let fact = match transition.event {
        Event::Change { on, goal } => {
            *on == transition.before.log.configured_at() && new.goal() == **goal
        }
        _ => new.goal() == old.goal(),
    };
    holds("I-C3", fact, || format!("{old} is followed by {new} after {:?}", transition.event))
}

/// I-C4, paper §6 and §7: two logs that hold the same entry have the same configuration there, also
/// after truncation, snapshot and restart.
pub fn configurations_match(one: &State, other: &State) -> Result<(), Broken> {
    let (own, others) = (one.log.configs(), other.log.configs());
    holds("I-C4", own.lie_in(..=one.log.last()), || format!("{} has {:?}", one.id, one.log))?;
    if own.is_empty() {
        return Ok(());
    }
    let shared = one.commit.min(other.commit).max(last_agreement(one, other).unwrap_or_default());
    let is_known = shared >= one.log.base().index.max(other.log.base().index);
    holds("I-C4", !is_known || own.at(shared) == others.at(shared), || {
        format!("at {shared}, {} has {own:?} and {} has {others:?}", one.id, other.id)
    })
}

/// I-C5, paper §6: after a change, a leader is elected by a majority of each side of its newest
/// configuration.
pub fn both_sides_elect(transition: &Transition<'_>) -> Result<(), Broken> {
    let Transition { before, event, after, .. } = transition;
    let is_elected = before.as_leader().is_none() && after.as_leader().is_some();
    let Some((_, config)) = after.log.configs().newest().filter(|_| is_elected) else {
        return Ok(());
    };
    let voted = |id| match (&before.role, event) {
        (
            Role::Candidate { granted },
            Event::Receive { from, message: Message::RequestVoteResponse { granted: true, .. } },
        ) => granted.contains(id) || id == *from,
        _ => id == after.id,
    };
    holds("I-C5", config.is_quorum(voted), || {
        format!("{} leads {config} after {:?} and {event:?}", after.id, before.role)
    })
}

/// I-C6, dissertation §4.2.2: a leader that has committed the loss of its vote steps down.
pub fn removed_leaders_step_down(transition: &Transition<'_>) -> Result<(), Broken> {
    let Transition { params, event, after, .. } = transition;
    let stays = matches!(event, Event::Advance)
        && after.as_leader().is_some_and(|leader| leader.heir.is_none())
        && after.commit == after.log.last()
        && !params.config(&after.log).is_voter(after.id);
    holds("I-C6", !stays, || format!("{} leads {}", after.id, params.config(&after.log)))
}
