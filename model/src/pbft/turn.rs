//! What an action does: events for the core, and what becomes of its effects.

use super::{
    Action, Bounds, Build, Content, Disk, Group, Member, Pace, PbftModel, Said, Write, check,
    group::length,
    signed::{Lock, certificate, lock_of, small},
    sometimes,
};
use crate::{Moved, Seen};
use roadstead_spec::{
    Index, NodeId, Term,
    invariants::Broken,
    pbft::{Append, Change, Effect, Event, Log, Message, Paper, Rules, Stage, recover},
    raft::Gate,
};

pub(super) fn take(
    model: &PbftModel,
    group: &mut Group,
    action: Action,
    seen: &mut Seen,
) -> Result<Moved, Broken> {
    let (at, events) = match action {
        Action::Propose(at) => (at, propose(&group.members[usize::from(at)])),
        Action::Follow { member, log } => (member, vec![proposal(model, group, member, log)]),
        Action::Hear { member, stage, log } => (member, votes(model, group, member, stage, log)),
        Action::Learn { member, log } => {
            let fork = Index(group.members[usize::from(member)].log().common(log).into());
            let made = Term(log.entries().last().map_or(0, |entry| entry >> 4).into());
            (member, vec![Event::Learned { end: log.position(), made, fork }])
        }
        Action::Leave(at) => (at, complaints(model, group, at)),
        Action::Begin { member, view, choice } => {
            (member, beginning(model, group, member, view, choice.into()))
        }
        Action::Sync(at) => {
            group.members[usize::from(at)].sync()?;
            return Ok(Moved::Yes);
        }
        Action::Crash { member, kept } => {
            group.crashes -= 1;
            let member = &mut group.members[usize::from(member)];
            seen.note_if(sometimes::LOST, usize::from(kept) < member.writes.len());
            member.crash(model, kept)?;
            return Ok(Moved::Yes);
        }
    };
    let legal = legal_beginnings(model, group, action);
    let member = &mut group.members[usize::from(at)];
    let before = member.state.clone();
    let mut moved = Moved::No;
    for event in events {
        if member.take(model, event, seen)? {
            moved = Moved::Yes;
            break;
        }
    }
    let (was, is) = (before.hard, member.state.hard);
    let is_new = (is.view, is.entered) != (was.view, was.entered);
    if moved == Moved::No {
        // Nobody sees what it heard, and it can hear that again.
        member.state = before;
    } else if is_new && member.state.hard.entered {
        check::enters(member, &legal, seen)?;
    }
    Ok(moved)
}

/// Where the view may begin that an action shows to somebody.
fn legal_beginnings(model: &PbftModel, group: &Group, action: Action) -> Vec<Content> {
    let Action::Begin { view, .. } = action else { return Vec::new() };
    let bounds = Bounds { mixed: false, ..model.bounds };
    let honest = PbftModel { params: model.params.clone(), bounds, build: Build::PAPER };
    let quorum = Paper::quorum(model.bounds.members.into());
    let choices = group.choices(&honest, view, quorum);
    choices.iter().map(|changes| Content::of(Paper::begins(changes).at)).collect()
}

fn heard(from: NodeId, message: Message) -> Event {
    Event::Receive { from, message }
}

/// A batch. After a restart its clients ask for something else.
fn propose(member: &Member) -> Vec<Event> {
    let view = small(member.state.hard.view);
    let log = member.log();
    let again = member.said.iter().any(|said| {
        matches!(
            said,
            Said::Proposal(of, end)
                if *of == view && end.upto(log.len()) == log && end.len() > log.len()
        )
    });
    vec![Event::Propose { end: log.then(view, again.into()).position() }]
}

fn proposal(model: &PbftModel, group: &Group, member: u8, log: Content) -> Event {
    let view = group.members[usize::from(member)].state.hard.view;
    let prev = log.upto(log.len() - 1).position();
    let message = Message::PrePrepare { view, prev, end: log.position() };
    heard(Paper::primary(&model.params, view), message)
}

/// Votes for a log: first of those that lie. With `mixed`, first of all whatever somebody may take
/// for one: votes of other views, and for longer logs.
fn votes(model: &PbftModel, group: &Group, member: u8, stage: Stage, log: Content) -> Vec<Event> {
    let view = group.members[usize::from(member)].state.hard.view;
    let vote = |from, view, log: Content| {
        let at = log.position();
        heard(
            from,
            match stage {
                Stage::Prepare => Message::Prepare { view, at },
                Stage::Commit => Message::Commit { view, at },
            },
        )
    };
    let mut strange = Vec::new();
    let mut right = Vec::new();
    for signer in &group.members {
        for said in &signer.said {
            let Said::Vote(of, kind, voted) = *said else { continue };
            if kind != stage || !voted.extends(log) {
                continue;
            }
            let is_right = voted == log && Term(of.into()) == view;
            let votes = if is_right { &mut right } else { &mut strange };
            votes.push(vote(signer.state.id, Term(of.into()), voted));
        }
    }
    if !model.bounds.mixed {
        strange.clear();
    }
    let lies = model.bounds.liars.iter().map(|id| vote(NodeId((*id).into()), view, log));
    strange.into_iter().chain(lies).chain(right).collect()
}

/// Complaints of all others.
fn complaints(model: &PbftModel, group: &Group, member: u8) -> Vec<Event> {
    let state = &group.members[usize::from(member)].state;
    let message = Message::Complaint { view: state.hard.view };
    let others = model.params.members().iter().filter(|id| *id != state.id);
    others.map(|from| heard(from, message.clone())).collect()
}

/// The next primary hears VIEW-CHANGEs, everybody else its NEW-VIEW.
fn beginning(model: &PbftModel, group: &Group, member: u8, view: u8, choice: usize) -> Vec<Event> {
    let of = Term(view.into());
    let primary = Paper::primary(&model.params, of);
    let id = group.members[usize::from(member)].state.id;
    let offers = model.offers(group, view);
    let shown = |changes: &Vec<Change>| {
        vec![heard(primary, Message::NewView { view: of, changes: changes.clone() })]
    };
    if primary == id {
        let changes = offers.get(choice).into_iter().flatten();
        let told =
            |change: &Change| heard(change.by, Message::ViewChange { view: of, lock: change.lock });
        return changes.map(told).collect();
    }
    let Some(primary) = group.members.iter().find(|other| other.state.id == primary) else {
        return offers.get(choice).map(shown).unwrap_or_default();
    };
    let mut said = primary.said.iter().filter_map(|said| match said {
        Said::Beginning(of, lock, log) if *of == view => Some(certificate((*lock, *log))),
        _ => None,
    });
    let begins = said.nth(choice);
    let changes = offers.iter().find(|changes| Some((model.build.begins)(changes)) == begins);
    changes.map(shown).unwrap_or_default()
}

impl Member {
    /// Takes an event, and carries out what comes of it. False if nothing does.
    fn take(&mut self, model: &PbftModel, event: Event, seen: &mut Seen) -> Result<bool, Broken> {
        let mut out = Vec::new();
        (model.build.step)(&model.params, &mut self.state, event, &mut out);
        let mut moved = false;
        for effect in out {
            match effect {
                Effect::Refuse { .. } => continue,
                Effect::Persist { hard, truncate_from, append } => {
                    seen.note_if(sometimes::REPLACED, truncate_from.is_some());
                    let mut then = self.written();
                    then.hard = hard.unwrap_or(then.hard);
                    then.log = written(then.log, truncate_from, append);
                    self.write(model, then)?;
                }
                Effect::Broadcast { message, gate } => {
                    let said = Said::of(&message, model.build.begins);
                    match self.writes.back_mut() {
                        Some(write) if gate == Gate::AfterPersist => write.held.extend(said),
                        _ => said.into_iter().try_for_each(|said| self.say(said))?,
                    }
                }
                Effect::Fetch { wanted } => {
                    // What a quorum signed for, somebody has.
                    seen.note(sometimes::FETCHED);
                    let fork = self.log().common(Content::of(wanted));
                    let fetched = Event::Fetched { end: wanted, fork: Index(fork.into()) };
                    self.take(model, fetched, seen)?;
                }
                // Nobody tells it of a state.
                Effect::Apply { .. } | Effect::Restore { .. } => {}
                Effect::Halt { invariant } => {
                    let values = format!("R{} halts: {invariant:?}", self.state.id);
                    return Err(Broken { invariant: "I-B4", values });
                }
            }
            moved = true;
        }
        let (written, state) = (self.written(), &self.state);
        check::holds("I-B13", written.hard == state.hard && written.log == self.log(), || {
            format!("R{} has {:?} and {}, and writes {written:?}", state.id, state.hard, self.log())
        })?;
        Ok(moved)
    }

    fn write(&mut self, model: &PbftModel, then: Disk) -> Result<(), Broken> {
        self.writes.push_back(Write { then, held: Vec::new() });
        if model.bounds.pace == Pace::AtOnce { self.sync() } else { Ok(()) }
    }

    fn sync(&mut self) -> Result<(), Broken> {
        let Some(write) = self.writes.pop_front() else { return Ok(()) };
        check::holds("I-B10", write.then.hard.view >= self.disk.hard.view, || {
            format!("R{} goes back from {:?} to {:?}", self.state.id, self.disk, write.then)
        })?;
        self.disk = write.then;
        write.held.into_iter().try_for_each(|said| self.say(said))
    }

    fn say(&mut self, said: Said) -> Result<(), Broken> {
        if let Err(at) = self.said.binary_search(&said) {
            self.said.insert(at, said);
        }
        check::signs(self, said)
    }

    /// Starts with what is on its disk. Nothing is committed for it: its state machine has stored
    /// nothing.
    fn crash(&mut self, model: &PbftModel, kept: u8) -> Result<(), Broken> {
        self.writes.truncate(kept.into());
        while !self.writes.is_empty() {
            self.sync()?;
        }
        let ends = (1..=self.disk.log.len()).map(|length| self.disk.log.upto(length).position());
        let log = Log::new(Content::default().position(), ends.collect());
        let hard = (model.build.reads)(self.disk);
        self.disk.hard = hard;
        self.state = recover(self.state.id, hard, log, Term(0)).map_err(|lost| Broken {
            invariant: "I-B13",
            values: format!("R{}: {lost}", self.state.id),
        })?;
        Ok(())
    }
}

fn written(log: Content, truncate_from: Option<Index>, append: Option<Append>) -> Content {
    let log = truncate_from.map_or(log, |from| log.upto(length(from.prev())));
    match append {
        // Entries that do not follow the log make another one, which the state is compared with.
        Some(Append { after, end }) if log == Content::of(end).upto(length(after)) => {
            Content::of(end)
        }
        Some(_) => Content(u64::MAX),
        None => log,
    }
}

/// The lock of a member, in few bytes.
pub(super) fn lock(member: &Member) -> Lock {
    lock_of(member.disk.hard.lock)
}
