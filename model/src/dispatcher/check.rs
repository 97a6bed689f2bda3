//! The dispatcher's invariants.

use super::{
    Action, Dispatcher, Frame, Full, Link, MAILBOX_MAX, Phase, State, decisions::group_id,
};
use crate::{model::Invariant, violation::broken};
use roadstead_spec::invariants::Broken;

pub(super) const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-D1",
        statement: "a group handles only messages that were sent within the same group and \
                    incarnation",
        source: "docs/reference/wire.md, dispatch",
    },
    Invariant {
        id: "I-D2",
        statement: "a frame for a registered group is accepted, any other frame gets a response \
                    and is counted, and the connection stays open",
        source: "docs/reference/wire.md, dispatch",
    },
    Invariant {
        id: "I-D3",
        statement: "a group id has one registration at a time, and a removed incarnation never \
                    registers again; every rejection has a reason; an incarnation has one handler",
        source: "spec/src/dispatch.rs, register",
    },
    Invariant {
        id: "I-D4",
        statement: "no group waits for another group's mailbox or handler, and mailboxes are \
            bounded",
        source: "docs/reference/wire.md, dispatch",
    },
    Invariant {
        id: "I-D6",
        statement: "messages on one connection for one incarnation of a group are handled in the \
                    order in which they were sent",
        source: "docs/reference/wire.md, connections",
    },
    Invariant {
        id: "I-D7",
        statement: "when the call that stops a group has returned, no message of it is handled",
        source: "spec/src/dispatch.rs, deregister",
    },
    Invariant {
        id: "I-W3",
        statement: "over version 0, only messages of the default group are sent or handled",
        source: "docs/reference/wire.md, version 0",
    },
    Invariant {
        id: "DUTY-6",
        statement: "every message that is handled was sent by the node that it names",
        source: "impl/crates/net/src/port/session.rs, admit",
    },
];

/// Keeps count of frames: each has one fate, and none vanishes without one.
pub(super) struct Fates {
    before: usize,
    met: Vec<Frame>,
}

impl Fates {
    pub(super) fn begin(state: &State) -> Self {
        Self { before: state.under_way().count(), met: Vec::new() }
    }

    /// The frame was handled, answered, or counted as dropped.
    pub(super) fn met(&mut self, frame: Frame) {
        self.met.push(frame);
    }

    /// Nothing is gone but what met a fate.
    pub(super) fn settle(self, state: &mut State) -> Result<(), Broken> {
        let after = state.under_way().count();
        if after + self.met.len() < self.before {
            return Err(broken(
                "I-D2",
                "a frame was dropped without a response or a metric".to_owned(),
            ));
        }
        let mut ages: Vec<u8> = self.met.iter().map(|frame| frame.age).collect();
        ages.sort_unstable();
        ages.into_iter().rev().for_each(|age| state.close_ranks(age));
        Ok(())
    }
}

/// A message was handled by this life: may it have been?
pub(super) fn delivered(
    state: &State,
    frame: &Frame,
    (group, life, phase): (u8, u8, Phase),
) -> Result<(), Broken> {
    let whom = format!("{frame} was handled by group {group} incarnation {life} ({phase:?})");
    let invariant = if frame.group != group && frame.link == Link::Legacy {
        Some("I-W3")
    } else if frame.group != group || (frame.life != 0 && frame.life != life) {
        Some("I-D1")
    } else if phase == Phase::Stopped {
        Some("I-D7")
    } else if frame.claims != frame.link.proven() {
        Some("DUTY-6")
    } else {
        state.overtaken_by(frame).map(|_| "I-D6")
    };
    invariant.map_or(Ok(()), |invariant| Err(broken(invariant, whom)))
}

/// A registration succeeded: might it?
pub(super) fn registered(state: &State, group: u8, life: u8) -> Result<(), Broken> {
    let has = |what: &str| {
        Err(broken("I-D3", format!("group {group} incarnation {life} was registered, {what}")))
    };
    if let Some(other) = state.registered[usize::from(group)] {
        return has(&format!("and so is incarnation {other}"));
    }
    if state.removed[usize::from(group)] >> life & 1 == 1 {
        return has("although it was permanently removed");
    }
    if state.lives.iter().any(|other| other.group == group && other.life == life) {
        return has("while its previous handler still runs");
    }
    Ok(())
}

/// Connections that an action has no right to close, and the invariant that forbids it: only the
/// network closes any, and a frame under a wrong name its own.
pub(super) fn guarded(state: &State, action: Action) -> (&'static str, Vec<Link>) {
    let open = |link: &Link| state.wires[*link as usize].is_some();
    let guarded = match action {
        Action::Break(_) => Vec::new(),
        Action::Read(link) => {
            let next = state.wires[link as usize].as_ref().and_then(|wire| wire.first());
            let forged = next.is_some_and(|frame| frame.claims != link.proven());
            Link::ALL.into_iter().filter(|other| !forged || *other != link).filter(open).collect()
        }
        _ => Link::ALL.into_iter().filter(open).collect(),
    };
    (if matches!(action, Action::Fail(_)) { "I-D4" } else { "I-D2" }, guarded)
}

/// None of the guarded connections was closed.
pub(super) fn connected(
    action: Action,
    (invariant, guarded): (&'static str, Vec<Link>),
    state: &State,
) -> Result<(), Broken> {
    match guarded.into_iter().find(|link| state.wires[*link as usize].is_none()) {
        Some(link) => Err(broken(
            invariant,
            format!("{action:?} closed the connection {link:?}, which all groups share"),
        )),
        None => Ok(()),
    }
}

/// Nobody waits behind another group's full mailbox; and the registry says what an observer says.
pub(super) fn isolated(model: &Dispatcher, state: &State) -> Result<(), Broken> {
    for (held, wire) in state.held.iter().zip(&state.wires) {
        let Some(held) = held
            .as_ref()
            .filter(|held| model.decisions.full == Full::Waits && waits(state, held.mailbox))
        else {
            continue;
        };
        let has_room = |group: u8| {
            !state.lives.iter().any(|life| life.group == group && life.mailbox.len() >= MAILBOX_MAX)
        };
        if let Some(behind) = wire
            .iter()
            .flatten()
            .find(|frame| frame.group != held.frame.group && has_room(frame.group))
        {
            return Err(broken(
                "I-D4",
                format!("{behind} waits behind the full mailbox of group {}", held.frame.group),
            ));
        }
    }
    for group in 0..model.groups {
        let observed =
            state.registered[usize::from(group)].map(|life| super::incarnation(group, life));
        let found = state.registry.incarnation(group_id(group));
        if observed != found {
            return Err(broken(
                "I-D3",
                format!(
                    "group {group}: the registry has {found:?}, but the calls so far imply \
                     {observed:?}"
                ),
            ));
        }
    }
    Ok(())
}

fn waits(state: &State, mailbox: super::Local) -> bool {
    state.life(mailbox).is_some_and(|life| life.mailbox.len() >= MAILBOX_MAX)
}
