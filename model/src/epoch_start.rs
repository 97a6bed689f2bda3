//! The model of one PBFT member that moves between epochs: production's `epoch::begin`,
//! `epoch::recover` and core, with a crash between any two writes.
//!
//! The certificate, the lock and the view are separate writes, which become durable in that order.
//! Each epoch has two views and commits one entry, its change. The other members are correct.

use crate::{
    Invariant, Model, Moved, Seen, Sometimes, Step,
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
    violation::holds,
};
use roadstead_spec::{
    Index, NodeId, Term,
    invariants::Broken,
    pbft::{
        self, Certificate, Change, Effect, Event, Hard, Log, Message, Paper, Params, Position,
        Rules as _, View,
        epoch::{self, Rules as _, VIEWS},
    },
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeSet, VecDeque};

const OWN: NodeId = NodeId(4);
const OTHERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

const INVARIANTS: &[Invariant] = &[Invariant {
    id: "I-E7",
    statement: "a member's view and lock belong to the epoch of its certificates, and are at least \
                those that it has signed; it holds no votes or complaints of another epoch",
    source: "ours",
}];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a restart finds a certificate without its view", twin_of: &["I-E7"] },
    Sometimes { name: "a restart finds a later view of a new epoch", twin_of: &["I-E7"] },
    Sometimes { name: "an epoch begins during a view change", twin_of: &["I-E7"] },
    Sometimes { name: "a member skips an epoch", twin_of: &["I-E7"] },
];

/// In the order of [`SOMETIMES`].
enum Reach {
    Torn,
    LaterView,
    Changing,
    Skipped,
}

#[derive(Clone)]
struct EpochStart {
    params: Params,
    last_epoch: u64,
    begin: fn(&mut pbft::State, u64, Position, &mut Vec<Effect>),
    recover: fn(Hard, u64, Position) -> Hard,
    /// The runtime's duty: it writes the certificate before the view and the lock.
    writes_certificate_first: bool,
}

/// New work waits while so many writes are pending.
const WRITES_MAX: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Disk {
    epoch: u64,
    hard: Hard,
    last: u64,
    /// The highest view and lock in the messages that have left once this is durable.
    signed: (View, Certificate),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    epoch: u64,
    core: pbft::State,
    disk: Disk,
    /// The disk after each pending write.
    pending: VecDeque<Disk>,
    /// Whose complaints were delivered in this epoch and since the last restart.
    complained: BTreeSet<NodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    /// The proposal of the change, a quorum's PREPAREs, and one COMMIT.
    Prepare,
    Complaint(NodeId),
    NewView,
    LearnBase,
    Begin(u64),
    Sync,
    Restart,
}

/// Epoch `n` begins after entry `n`.
fn position(index: u64) -> Position {
    Position { index: Index(index), ..Position::default() }
}

impl State {
    fn write(&mut self, change: impl FnOnce(&mut Disk)) {
        let before = self.pending.back().copied().unwrap_or(self.disk);
        let mut disk = before;
        change(&mut disk);
        self.pending.extend((disk != before).then_some(disk));
    }

    fn execute(&mut self, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Persist { hard, truncate_from, append } => {
                    let last = append.map(|it| it.end.index).or(truncate_from.map(Index::prev));
                    self.write(|disk| disk.hard.lock = hard.unwrap_or(disk.hard).lock);
                    self.write(|disk| {
                        disk.hard = hard.unwrap_or(disk.hard);
                        disk.last = last.map_or(disk.last, |it| it.0);
                    });
                }
                Effect::Broadcast { message, .. } => {
                    let signed = &mut self.pending.back_mut().unwrap_or(&mut self.disk).signed;
                    signed.0 = signed.0.max(message.view());
                    if let Message::Commit { view, at } = message {
                        signed.1 = signed.1.max(Certificate { view, at });
                    }
                }
                _ => {}
            }
        }
    }

    fn check(&self) -> Result<(), Broken> {
        let (Hard { view, lock, .. }, epoch) = (self.core.hard, self.epoch);
        let is_within = (epoch * VIEWS + 1..(epoch + 1) * VIEWS).contains(&view.0)
            && lock.view.0 / VIEWS == epoch
            && lock.at.index.0 >= epoch;
        holds("I-E7", is_within, || {
            format!("R4 is in epoch {epoch}, with view {view} and a lock of view {}", lock.view)
        })?;
        holds("I-E7", view >= self.disk.signed.0 && lock >= self.disk.signed.1, || {
            "R4 has forgotten a view or a lock that it has signed".to_owned()
        })?;
        let is_current = self.core.votes.iter().all(|it| it.at == position(epoch + 1))
            && self.core.complaints.iter().all(|it| self.complained.contains(&it));
        holds("I-E7", is_current, || format!("R4 counts messages from before epoch {epoch}"))
    }
}

impl EpochStart {
    fn take(&self, state: &mut State, event: Event) {
        let mut effects = Vec::new();
        pbft::step(&self.params, &mut state.core, event, &mut effects);
        state.execute(effects);
    }

    fn receive(&self, state: &mut State, senders: &[NodeId], message: &Message) {
        for &from in senders {
            self.take(state, Event::Receive { from, message: message.clone() });
        }
    }

    fn begin(&self, state: &mut State, epoch: u64) {
        (state.epoch, state.complained) = (epoch, BTreeSet::new());
        if self.writes_certificate_first {
            state.write(|disk| disk.epoch = epoch);
        }
        let mut effects = Vec::new();
        (self.begin)(&mut state.core, epoch, position(epoch), &mut effects);
        state.execute(effects);
        state.write(|disk| disk.epoch = epoch);
    }

    fn restart(&self, disk: Disk) -> Result<State, Broken> {
        let hard = (self.recover)(disk.hard, disk.epoch, position(disk.epoch));
        let log = Log::new(position(0), (1..=disk.last).map(position).collect());
        let core = pbft::recover(OWN, hard, log, Term(0))
            .map_err(|why| Broken { invariant: "I-E7", values: why.to_string() })?;
        Ok(State { epoch: disk.epoch, core, disk, ..self.initial() })
    }
}

impl Model for EpochStart {
    type State = State;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["receive", "begin", "sync", "restart"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        let disk = Disk { epoch: 0, hard: Hard::FIRST, last: 0, signed: Default::default() };
        let (pending, complained) = Default::default();
        State { epoch: 0, core: pbft::found(OWN), disk, pending, complained }
    }

    fn actions(&self, state: &State, out: &mut Vec<Action>) {
        out.push(Action::Restart);
        out.extend(state.pending.front().map(|_| Action::Sync));
        if state.pending.len() >= WRITES_MAX {
            return;
        }
        out.extend((state.epoch + 1..=self.last_epoch).map(Action::Begin));
        if !Paper::votes(true, state.core.log.committed().index, Index(state.epoch)) {
            return out.push(Action::LearnBase);
        }
        out.push(if state.core.hard.entered { Action::Prepare } else { Action::NewView });
        if state.core.hard.view.0 % VIEWS == 1 {
            out.extend(OTHERS[1..].iter().copied().map(Action::Complaint));
        }
    }

    fn kind(&self, action: Action) -> usize {
        match action {
            Action::Prepare | Action::Complaint(_) | Action::NewView | Action::LearnBase => 0,
            Action::Begin(_) => 1,
            Action::Sync => 2,
            Action::Restart => 3,
        }
    }

    fn step(&self, state: &mut State, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        let (before, Hard { view, lock, entered }) = (state.clone(), state.core.hard);
        let (base, at) = (position(state.epoch), position(state.epoch + 1));
        let primary = [Paper::primary(&self.params, view)];
        match action {
            Action::Prepare => {
                self.receive(state, &primary, &Message::PrePrepare { view, prev: base, end: at });
                self.receive(state, &OTHERS, &Message::Prepare { view, at });
                self.receive(state, &primary, &Message::Commit { view, at });
            }
            Action::Complaint(from) => {
                state.complained.insert(from);
                self.receive(state, &[from], &Message::Complaint { view });
            }
            Action::NewView => {
                let changes = OTHERS.map(|by| Change { by, lock }).to_vec();
                self.receive(state, &primary, &Message::NewView { view, changes });
            }
            Action::LearnBase => {
                let made = Term((state.epoch - 1) * VIEWS + 1);
                let fork = state.core.log.last().index.min(base.index);
                self.take(state, Event::Learned { end: base, made, fork });
            }
            Action::Begin(epoch) => {
                seen.note_if(Reach::Changing as usize, !entered);
                seen.note_if(Reach::Skipped as usize, epoch > state.epoch + 1);
                self.begin(state, epoch);
            }
            Action::Sync => state.disk = state.pending.pop_front().unwrap_or(state.disk),
            Action::Restart => {
                let (epoch, stored) = (state.disk.epoch, state.disk.hard.view.0);
                seen.note_if(Reach::Torn as usize, stored < epoch * VIEWS);
                seen.note_if(Reach::LaterView as usize, epoch > 0 && stored > epoch * VIEWS + 1);
                *state = self.restart(state.disk)?;
            }
        }
        state.check()?;
        Ok(if *state == before { Moved::No } else { Moved::Yes })
    }

    fn describe(&self, before: &State, action: Action, after: &State) -> Step {
        let local = |event: &str| Step::local("R4", event);
        let mut step = match action {
            Action::Prepare => local("prepares and locks the epoch's change"),
            Action::Complaint(from) => Step::message(&format!("R{from}"), "R4", "COMPLAINT"),
            Action::NewView => local("receives NEW-VIEW"),
            Action::LearnBase => local("fetches the epoch's base"),
            Action::Begin(epoch) => local(&format!("receives the certificates for epoch {epoch}")),
            Action::Sync if before.disk.epoch != after.disk.epoch => {
                local("fsyncs the certificates")
            }
            Action::Sync => local("fsync completes"),
            Action::Restart => local("crashes and restarts"),
        };
        let view = |it: &State| format!("view={}", it.core.hard.view);
        step.change(&view(before), &view(after));
        step
    }

    fn legend(&self) -> String {
        "4 replicas; view 1000000001 is the first of epoch 1".to_owned()
    }
}

const fn mutant(
    id: &'static str,
    mechanism: &'static str,
    put_in: fn(&mut EpochStart),
) -> Bug<EpochStart> {
    Bug { id, mechanism, source: "a rule, weakened", invariants: &["I-E7"], put_in }
}

const BUGS: &[Bug<EpochStart>] = &[
    mutant("B-ES.stored", "a restart uses the stored view, whatever its epoch", |it| {
        it.recover = |stored, _, _| stored;
    }),
    mutant("B-ES.first", "a restart returns to the epoch's first view", |it| {
        it.recover = |_, epoch, base| epoch::first(epoch, base);
    }),
    mutant("B-ES.lock", "a restart keeps the lock of an earlier epoch", |it| {
        it.recover =
            |stored, epoch, base| Hard { lock: stored.lock, ..epoch::recover(stored, epoch, base) };
    }),
    mutant("B-ES.complaints", "complaints carry over into the next epoch", |it| {
        it.begin = |state, epoch, base, out| {
            let complaints = std::mem::take(&mut state.complaints);
            epoch::begin(state, epoch, base, out);
            state.complaints = complaints;
        };
    }),
    mutant("B-ES.order", "the certificate is written after the view", |it| {
        it.writes_certificate_first = false;
    }),
];

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let params = Params::new(&[1, 2, 3, 4].map(NodeId), Default::default()).expect("four members");
    let paper = EpochStart {
        params,
        last_epoch: 2,
        begin: epoch::begin,
        recover: epoch::recover,
        writes_certificate_first: true,
    };
    let model = catalog.model("epoch-start", "a PBFT member crashes while it begins an epoch");
    let bounds = "3 epochs of 2 views, any number of crashes";
    model.search("epoch-start-quick", Tier::Quick, bounds, paper.clone()).golden(5_392, 33);
    bug::register(model, BUGS, |mutant, put_in| {
        let mut system = paper.clone();
        put_in(&mut system);
        mutant.breadth("as epoch-start-quick", system, Limits::DEFAULT);
    });
}
