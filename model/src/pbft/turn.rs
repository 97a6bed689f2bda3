//! What an action does: events for the core, and what becomes of its effects.

use super::{
    Action, Bounds, Build, Content, Disk, Group, Member, Pace, PbftModel, Said, Write, check,
    group::length,
    signed::{Lock, certificate, lock_of, small},
    sometimes,
};
use crate::{Moved, Seen, violation::holds};
use roadstead_spec::{
    Index, NodeId, Term,
    invariants::Broken,
    pbft::{
        Append, Change, Effect, Event, Log, Message, Paper, Phase, Position, Rules, Stage, recover,
    },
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
            (member, vec![Event::Learned { end: log.position(), made: log.last_view(), fork }])
        }
        Action::Transfer { member, log } => {
            (member, vec![transferred(model, &group.members[usize::from(member)], log, seen)])
        }
        Action::Fetched(at) => {
            let member = &group.members[usize::from(at)];
            let Phase::Entering { changes } = &member.state.phase else { return Ok(Moved::No) };
            (at, vec![member.fetched((model.build.begins)(changes).at)])
        }
        Action::Timeout(at) => (at, vec![Event::Impatient]),
        Action::Join { member, view } => (member, view_changes(model, group, view)),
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
    let legal = legal_beginnings(model, group, at, action);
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
        return Ok(moved);
    }
    if is_new && is.entered {
        check::enters(member, &legal, seen)?;
    }
    if matches!(action, Action::Join { .. }) || matches!(member.state.phase, Phase::Entering { .. })
    {
        // `Begin` and `Join` deliver them again, in every combination.
        member.state.changes.clear();
    }
    match action {
        Action::Propose(_) | Action::Follow { .. } if model.bounds.transfers > 0 => {
            check::appends(member)?
        }
        Action::Join { .. } => seen.note(sometimes::JOINED),
        Action::Transfer { .. } => {
            seen.note_if(sometimes::RESTORED_ENTERS, is_new && is.entered);
            group.transfers -= 1;
        }
        _ => {}
    }
    Ok(moved)
}

/// Where the view may begin that an action lets a member enter.
fn legal_beginnings(model: &PbftModel, group: &Group, member: u8, action: Action) -> Vec<Content> {
    let state = &group.members[usize::from(member)].state;
    let (view, shown) = match (action, &state.phase) {
        (Action::Begin { view, .. }, _) => (view, None),
        (_, Phase::Entering { changes }) => (small(state.hard.view), Some(changes)),
        _ => return Vec::new(),
    };
    // A Byzantine member's VIEW-CHANGE stays valid in the liveness phase, in which it is silent.
    let shown = shown.filter(|it| Paper::is_new_view(&model.params, state.hard.view, it));
    let bounds = Bounds { mixed: false, ..model.bounds };
    let honest = PbftModel { params: model.params.clone(), bounds, build: Build::PAPER };
    let quorum = Paper::quorum(model.bounds.members.into());
    let choices = group.choices(&honest, view, quorum);
    choices.iter().chain(shown).map(|changes| Content::of(Paper::begins(changes).at)).collect()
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

/// The event that the driver reports for the state after `log`.
fn transferred(model: &PbftModel, member: &Member, log: Content, seen: &mut Seen) -> Event {
    let committed = length(member.state.log.committed().index);
    // The driver has no digests before its commit point.
    let is_in_log = member.log().extends(log) && log.len() >= committed;
    seen.note_if(sometimes::OVERTAKEN, is_in_log && log.len() > committed && log != member.log());
    (model.build.transferred)(log.position(), log.last_view(), is_in_log)
}

/// The complaints that were signed or that Byzantine members can sign. Without timeouts, those of
/// all other members.
fn complaints(model: &PbftModel, group: &Group, member: u8) -> Vec<Event> {
    let state = &group.members[usize::from(member)].state;
    let (view, said) = (state.hard.view, Said::Complaint(small(state.hard.view)));
    let complains = |id: &NodeId| match model.bounds.timeouts {
        None => *id != state.id,
        Some(_) => {
            model.bounds.liars.iter().any(|liar| u32::from(*liar) == id.0)
                || group.members.iter().any(|it| it.state.id == *id && it.said.contains(&said))
        }
    };
    let senders = model.params.members().iter().filter(complains);
    senders.map(|from| heard(from, Message::Complaint { view })).collect()
}

/// Each member's first VIEW-CHANGE for `view` or a later one.
fn view_changes(model: &PbftModel, group: &Group, view: u8) -> Vec<Event> {
    let change = |from, view: u8, lock| {
        heard(from, Message::ViewChange { view: Term(view.into()), lock: certificate(lock) })
    };
    let forged =
        model.bounds.liars.iter().map(|id| change(NodeId((*id).into()), view, Lock::default()));
    let signed = group.members.iter().filter_map(|member| {
        member.said.iter().find_map(|said| match *said {
            Said::Change(of, lock, log) if of >= view => {
                Some(change(member.state.id, of, (lock, log)))
            }
            _ => None,
        })
    });
    forged.chain(signed).collect()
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
                        Some(write) if gate == Gate::AfterPersist => write.held.push(said),
                        _ => self.say(said)?,
                    }
                }
                Effect::Fetch { wanted } => {
                    // What a quorum signed for, somebody has.
                    seen.note(sometimes::FETCHED);
                    // Where states are transferred, one may overtake this fetch.
                    if self.state.hard.entered || model.bounds.transfers == 0 {
                        self.take(model, self.fetched(wanted), seen)?;
                    }
                }
                Effect::Restore { at } => {
                    let (log, hard) = (Content::of(at), self.written().hard);
                    seen.note_if(sometimes::RESTORED_CHANGING, !hard.entered);
                    seen.note_if(sometimes::RESTORED_AHEAD, log.last_view() > hard.view);
                    self.write(model, Disk { hard, log, restored: log.len() })?;
                }
                Effect::Apply { .. } => {}
                Effect::Halt { invariant } => {
                    let values = format!("R{} halts: {invariant:?}", self.state.id);
                    return Err(Broken { invariant: "I-B4", values });
                }
            }
            moved = true;
        }
        let (written, state) = (self.written(), &self.state);
        holds("I-B13", written.hard == state.hard && written.log == self.log(), || {
            format!("R{} has {:?} and {}, and writes {written:?}", state.id, state.hard, self.log())
        })?;
        Ok(moved)
    }

    fn fetched(&self, end: Position) -> Event {
        Event::Fetched { end, fork: Index(self.log().common(Content::of(end)).into()) }
    }

    fn write(&mut self, model: &PbftModel, then: Disk) -> Result<(), Broken> {
        self.writes.push_back(Write { then, held: Vec::new() });
        if model.bounds.pace == Pace::AtOnce { self.sync() } else { Ok(()) }
    }

    fn sync(&mut self) -> Result<(), Broken> {
        let Some(write) = self.writes.pop_front() else { return Ok(()) };
        holds("I-B10", write.then.hard.view >= self.disk.hard.view, || {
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

    /// Starts with what is on its disk. Its state machine has stored nothing but a transferred
    /// state.
    fn crash(&mut self, model: &PbftModel, kept: u8) -> Result<(), Broken> {
        self.writes.truncate(kept.into());
        while !self.writes.is_empty() {
            self.sync()?;
        }
        let restored = self.disk.log.upto(self.disk.restored);
        let ends = (restored.len() + 1..=self.disk.log.len())
            .map(|length| self.disk.log.upto(length).position());
        let log = Log::new(restored.position(), ends.collect());
        let hard = (model.build.reads)(self.disk);
        self.disk.hard = hard;
        self.state = recover(self.state.id, hard, log, restored.last_view()).map_err(|lost| {
            Broken { invariant: "I-B13", values: format!("R{}: {lost}", self.state.id) }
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
