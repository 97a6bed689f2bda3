//! The model of the controller, on production's `cluster::{decide, reconcile, rebalance}`,
//! `Rules::accepts`, `Intent::restored` and `raft::Config`.
//!
//! Four nodes in three zones host two Raft groups. Each record and each action of a plan is a step
//! of its own, and a controller keeps nothing between steps, so it can crash at any of them. A
//! deposed controller goes on with its old intent. Its records are committed by compare-and-swap:
//! they fail, or are those of the current controller.

mod catalog;
mod cluster;
mod describe;
mod liveness;
mod state;

pub use catalog::register;

use crate::{Invariant, Model, Moved, Seen, Sometimes, Step, model::plain_fingerprint};
use cluster::{GROUPS, NODES, Progress, remove};
use roadstead_spec::{
    GroupId, NodeId,
    cluster::{
        Action, Group, Intent, Observed, Plan, Production, Record, Replica, Request, Rules, Wait,
        rebalance, reconcile,
    },
    invariants::Broken,
    raft::NodeSet,
};
use serde::{Deserialize, Serialize};
use state::{Message, Phase, State, Version};
use std::sync::Arc;

const fn invariant(id: &'static str, statement: &'static str) -> Invariant {
    Invariant { id, statement, source: "ours" }
}

const INVARIANTS: &[Invariant] = &[
    invariant(
        "I-P1",
        "a change starts only if its controller saw a quorum of the old and of the new voters running",
    ),
    invariant("I-P2", "no change takes a group below the replica count that it was planned for"),
    invariant("I-P3", "a controller deletes a replica only after its group's removal is committed"),
    invariant(
        "I-P4",
        "a group that was recorded as serving is not founded again after losing all replicas",
    ),
    invariant(
        "I-P5",
        "a node that knows a tombstone never creates that incarnation, and only a restore lists \
         it again",
    ),
    invariant(
        "I-P6",
        "a change starts only in the incarnation and configuration that it was planned on",
    ),
    invariant(
        "I-P7",
        "with fresh reports, a new voter shares no zone with another, even a silent one, while a \
         node in an unused zone could take it",
    ),
    invariant(
        "I-P8",
        "once faults stop, the controller becomes idle, and each group with a quorum and enough \
         nodes matches the intent",
    ),
    invariant(
        "I-P12",
        "the controller never fills a node: no replica that it places takes a disk into its reserve",
    ),
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a group changes while a voter is down", twin_of: &["I-P1", "I-P2"] },
    Sometimes { name: "a running change gets another goal", twin_of: &["I-P1", "I-P8"] },
    Sometimes { name: "a replica is deleted", twin_of: &["I-P3", "I-P5"] },
    Sometimes { name: "a restored catalog lacks a group", twin_of: &["I-P3"] },
    Sometimes { name: "a founder creates a group that serves already", twin_of: &["I-P4"] },
    Sometimes { name: "a node refuses an action", twin_of: &["I-P5", "I-P6"] },
    Sometimes { name: "a deposed controller loses a compare-and-swap", twin_of: &["I-P5"] },
    Sometimes { name: "a voter is chosen while another is silent", twin_of: &["I-P7"] },
    Sometimes { name: "a group converges while a node is down", twin_of: &["I-P8"] },
    Sometimes { name: "a group lacks a replica because none fits", twin_of: &["I-P12"] },
];

/// In the order of [`SOMETIMES`].
enum Reach {
    Repair,
    Redirected,
    Deleted,
    Unlisted,
    LateFounder,
    Refused,
    Conflict,
    BesideSilent,
    Converged,
    NoSpace,
}

const RESUME: Request =
    Request::Set { is_paused: Some(false), replace_after_ms: None, moves: None };

/// The functions under test. As pointers, so that mutants do not multiply the engines' code.
#[derive(Clone, Copy)]
struct Decisions {
    reconcile: fn(&Intent, &Observed, &[GroupId]) -> Plan,
    rebalance: fn(&Intent, &Observed) -> Vec<Record>,
    accepts: fn(Option<&Group>, Option<&Replica>, &Action) -> bool,
}

impl Decisions {
    fn of<R: Rules>() -> Self {
        Self {
            reconcile: |intent, observed, ids| {
                reconcile::<R>(intent, observed, ids.iter().copied())
            },
            rebalance: |intent, observed| {
                rebalance::<R>(intent, observed, |_| true, |it| !it.is_pinned, |it| !it.is_pinned)
            },
            accepts: R::accepts,
        }
    }
}

/// How often each fault may still happen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct Budget {
    crashes: u8,
    silences: u8,
    wipes: u8,
    stalls: u8,
    delays: u8,
    restores: u8,
    /// Actions of the deposed controller.
    deposed: u8,
}

#[derive(Clone)]
struct Controllers {
    decisions: Decisions,
    /// Carried out before the search begins.
    setup: Vec<Request>,
    /// Made in this order, at any time.
    requests: Vec<Request>,
    budget: Budget,
    /// The capacity of each node from the end of the setup on, if sizes matter.
    disks: Option<[u8; 4]>,
}

/// The plan of one controller for one group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Turn {
    is_deposed: bool,
    group: GroupId,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Event {
    Request,
    /// Commits the plan's first record.
    Record(Turn),
    /// One of the plan's actions arrives at once.
    Act(Turn, usize),
    Delay(Turn, usize),
    Deliver,
    Group(usize, Progress),
    Crash(NodeId),
    Silence(NodeId),
    Return(NodeId),
    Wipe(NodeId),
    /// The reports of one node, or of all, stop being updated.
    Stall(Option<NodeId>),
    Poll,
    Depose,
    Backup,
    Restore,
    Resume,
    /// Forgets what only faults need, so that many states share one liveness phase.
    StopFaults,
    Settle,
}

impl Controllers {
    fn plan<'a>(&self, state: &'a State, observed: &Observed, turn: Turn) -> (&'a Version, Plan) {
        let from = state.deposed.as_ref().filter(|_| turn.is_deposed).unwrap_or(&state.catalog);
        (from, (self.decisions.reconcile)(&from.intent, observed, &[turn.group]))
    }

    fn message(&self, state: &State, turn: Turn, at: usize) -> Message {
        let observed = state.observe();
        let (from, mut plan) = self.plan(state, &observed, turn);
        Message::new(plan.actions.swap_remove(at), from, &observed)
    }

    fn offer_turns(&self, state: &State, out: &mut Vec<Event>) {
        let observed = state.observe();
        for is_deposed in [false].into_iter().chain(state.deposed.is_some().then_some(true)) {
            for turn in GROUPS.map(|group| Turn { is_deposed, group }) {
                let (_, plan) = self.plan(state, &observed, turn);
                out.extend(plan.records.first().map(|_| Event::Record(turn)));
                for at in 0..plan.actions.len() {
                    out.push(Event::Act(turn, at));
                    out.extend((state.budget.delays > 0).then_some(Event::Delay(turn, at)));
                }
            }
        }
    }

    fn record(&self, state: &mut State, turn: Turn, seen: &mut Seen) -> Result<(), Broken> {
        let (from, mut plan) = self.plan(state, &state.observe(), turn);
        if *from != state.catalog {
            seen.note(Reach::Conflict as usize);
            return Ok(());
        }
        plan.records.truncate(1);
        state.check_zones(&plan.records, seen)?;
        state.commit(plan.records)
    }

    fn apply(&self, state: &mut State, event: Event, seen: &mut Seen) -> Result<(), Broken> {
        match event {
            Event::Request => {
                state.request(&self.requests[state.requests])?;
                state.requests += 1;
            }
            Event::Record(turn) => self.record(state, turn, seen)?,
            Event::Act(turn, at) => {
                state.deliver(self.decisions, &self.message(state, turn, at), seen)?
            }
            Event::Delay(turn, at) => state.delayed = Some(self.message(state, turn, at)),
            Event::Deliver => {
                let message = state.delayed.clone().expect("an action is delayed");
                state.deliver(self.decisions, &message, seen)?;
            }
            Event::Group(at, progress) => state.cluster.progress(at, progress),
            Event::Crash(node) => _ = state.cluster.down.insert(node),
            Event::Silence(node) => _ = state.cluster.silent.insert(node),
            Event::Return(node) => {
                remove(&mut state.cluster.down, node);
                remove(&mut state.cluster.silent, node);
            }
            Event::Wipe(node) => state.wipe(node),
            Event::Stall(node) => {
                let nodes = node.map_or_else(|| NodeSet::from_iter(NODES), NodeSet::of);
                state.stale = Some((nodes, Arc::new(state.cluster.clone())));
            }
            Event::Poll => state.stale = None,
            Event::Depose => state.deposed = Some(state.catalog.clone()),
            Event::Backup => state.backup = Some(state.catalog.clone()),
            Event::Restore => {
                state.restore();
                let plan =
                    (self.decisions.reconcile)(&state.catalog.intent, &state.observe(), &GROUPS);
                seen.note_if(
                    Reach::Unlisted as usize,
                    plan.waits.values().any(|it| *it == Wait::Unlisted),
                );
            }
            Event::Resume => state.request(&RESUME)?,
            Event::StopFaults => {
                let State { mut cluster, catalog, counts, .. } = std::mem::take(state);
                cluster.silent = NodeSet::new();
                *state =
                    State { phase: Phase::Liveness, cluster, catalog, counts, ..State::default() };
            }
            Event::Settle => {
                state.settle(self.decisions, true, seen)?;
                state.check_settled(seen)?;
                *state = State { phase: Phase::Done, ..State::default() };
            }
        }
        state.cluster.check_leaders();
        state.cluster.check_disks()
    }
}

impl Budget {
    const fn spend(&mut self, event: Event) {
        match event {
            Event::Crash(_) => self.crashes -= 1,
            Event::Silence(_) => self.silences -= 1,
            Event::Wipe(_) => self.wipes -= 1,
            Event::Stall(_) => self.stalls -= 1,
            Event::Delay(..) => self.delays -= 1,
            Event::Restore => self.restores -= 1,
            Event::Act(Turn { is_deposed: true, .. }, _) => self.deposed -= 1,
            _ => {}
        }
    }
}

impl Model for Controllers {
    type State = State;
    type Action = Event;

    const KINDS: &'static [&'static str] = &["operator", "controller", "group", "fault", "settle"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        let mut state = State { budget: self.budget, ..State::default() };
        for request in [Request::Adopt].iter().chain(&self.setup) {
            state.request(request).expect("the setup is safe");
            let settled = state.settle(Decisions::of::<Production>(), false, &mut Seen::default());
            settled.expect("the setup has no faults");
        }
        state.cluster.disks = self.disks;
        state
    }

    fn actions(&self, state: &State, out: &mut Vec<Event>) {
        match state.phase {
            Phase::Faults => self.offer_turns(state, out),
            Phase::Liveness => return out.push(Event::Settle),
            Phase::Done => return,
        }
        for at in 0..state.cluster.groups.len() {
            out.extend(state.cluster.possible(at).into_iter().map(|it| Event::Group(at, it)));
        }
        let (budget, is_paused) = (state.budget, state.catalog.intent.settings().is_paused);
        let mut offer = |event, is_possible: bool| out.extend(is_possible.then_some(event));
        for node in NODES {
            let reports = state.cluster.reports(node);
            offer(Event::Crash(node), reports && budget.crashes > 0);
            offer(Event::Silence(node), reports && budget.silences > 0);
            offer(Event::Return(node), !reports);
            offer(Event::Wipe(node), budget.wipes > 0);
            offer(Event::Stall(Some(node)), budget.stalls > 0);
        }
        offer(Event::Stall(None), budget.stalls > 0);
        offer(Event::Poll, state.stale.is_some());
        offer(Event::Request, state.requests < self.requests.len());
        offer(Event::Deliver, state.delayed.is_some());
        offer(Event::Depose, budget.deposed > 0 && state.deposed.is_none());
        offer(Event::Backup, budget.restores > 0 && state.backup.is_none());
        offer(Event::Restore, state.backup.is_some());
        offer(Event::Resume, is_paused);
        offer(Event::StopFaults, !is_paused);
    }

    fn kind(&self, event: Event) -> usize {
        match event {
            Event::Request | Event::Resume => 0,
            Event::Record(_) | Event::Act(..) | Event::Deliver | Event::Poll => 1,
            Event::Group(..) | Event::Return(_) => 2,
            Event::StopFaults | Event::Settle => 4,
            _ => 3,
        }
    }

    fn step(&self, state: &mut State, event: Event, seen: &mut Seen) -> Result<Moved, Broken> {
        let before = plain_fingerprint(state);
        self.apply(state, event, seen)?;
        if plain_fingerprint(state) == before {
            return Ok(Moved::No);
        }
        state.budget.spend(event);
        state.deposed.take_if(|_| state.budget.deposed == 0);
        Ok(Moved::Yes)
    }

    fn describe(&self, before: &State, event: Event, after: &State) -> Step {
        describe::step(self, before, event, after)
    }

    fn legend(&self) -> String {
        describe::legend(&self.initial())
    }
}
