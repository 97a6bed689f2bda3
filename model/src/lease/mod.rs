//! The lease model: one lease, on production's `spec::lease`.
//!
//! Members agree on the log (the Raft model). Each applies it as late as it likes, reads its clock
//! when it likes, and may restart. Any of them may become the leader, however little it has
//! applied. A proposal may be lost. Clocks run at the true rate; only differences of their readings
//! count.
//!
//! Follows `impl/crates/kv/src/leases.rs` and `impl/crates/applier/src/clock.rs`.

mod catalog;
mod step;

pub use catalog::register;

use crate::{
    Invariant, Model, Moved, Seen, Sometimes,
    step::{Step, server},
};
use roadstead_spec::{
    Term,
    invariants::Broken,
    lease::{self, Timer},
};
use serde::{Deserialize, Serialize};

const MEMBERS: usize = 2;
const SECOND: u64 = 1_000;
const TTL: u64 = 2 * SECOND;

/// A run of so many seconds and entries.
#[derive(Clone, Copy, Debug)]
struct Lease {
    seconds: u64,
    entries: usize,
    decisions: Decisions,
}

/// What a mutant may replace.
#[derive(Clone, Copy, Debug)]
struct Decisions {
    /// The timer after a renewal, from the last reading of the clock.
    renewed: fn(u64) -> Timer,
    extended: fn(Timer, u64, u64) -> Timer,
    may_propose: fn(Term, Term) -> bool,
    expires: fn(u64, u64) -> bool,
}

impl Decisions {
    const PRODUCTION: Self = Self {
        renewed: |_| Timer::Renewed,
        extended: Timer::extended,
        may_propose: lease::may_propose,
        expires: lease::expires,
    };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Entry {
    Renewal,
    /// The first one of a term.
    Lead,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    now: u64,
    /// The entries after the grant. A proposal to end the lease ends the run or changes nothing.
    log: Vec<Entry>,
    members: [Member; MEMBERS],
    leader: usize,
    /// When the client sent its last renewal, and when the leader was elected.
    renewed_at: u64,
    elected_at: u64,
    ended: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Member {
    applied: usize,
    timer: Timer,
    /// The last reading of its clock, and the term of what it had applied then.
    read: (u64, Term),
    /// On its way to the log: the end of the lease, with the renewal and the term that were
    /// applied.
    proposal: Option<(u64, Term)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    /// A second passes.
    Wait,
    /// The client renews the lease.
    Renew,
    /// A member becomes the leader of the next term.
    Elect(usize),
    /// A member applies an entry.
    Apply(usize),
    /// A member reads its clock.
    Tick(usize),
    /// What its timer asked for is appended, or dropped.
    Propose(usize),
    /// A member loads its data again, after a restart or a snapshot.
    Load(usize),
}

const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-K3",
        statement: "a lease lasts for its TTL after its client sent the last renewal",
        source: "etcd's API: LeaseKeepAlive",
    },
    Invariant {
        id: "I-K4",
        statement: "a new leader expires no lease within its TTL, or within five minutes if that \
                    is less",
        source: "etcd's `lessor.Promote`",
    },
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a renewed lease expires", twin_of: &["I-K3"] },
    Sometimes { name: "a renewal overtakes the lease's expiry", twin_of: &["I-K3"] },
    Sometimes { name: "a new leader expires the lease", twin_of: &["I-K4"] },
];
const ENDED: usize = 0;
const OVERTAKEN: usize = 1;
const ENDED_BY_NEW: usize = 2;

impl Model for Lease {
    type State = State;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["time", "log", "member"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        let member =
            Member { applied: 0, timer: Timer::Renewed, read: (0, Term(0)), proposal: None };
        let (log, members) = (Vec::new(), [member; MEMBERS]);
        State { now: 0, log, members, leader: 0, renewed_at: 0, elected_at: 0, ended: false }
    }

    fn actions(&self, state: &State, out: &mut Vec<Action>) {
        if state.ended {
            return;
        }
        out.extend((state.now < self.seconds * SECOND).then_some(Action::Wait));
        if state.log.len() < self.entries {
            out.extend((0..MEMBERS).map(Action::Elect).chain([Action::Renew]));
        }
        for (at, member) in state.members.iter().enumerate() {
            out.extend((member.applied < state.log.len()).then_some(Action::Apply(at)));
            out.extend(member.proposal.map(|_| Action::Propose(at)));
            out.extend([Action::Tick(at), Action::Load(at)]);
        }
    }

    fn kind(&self, action: Action) -> usize {
        match action {
            Action::Wait => 0,
            Action::Renew | Action::Elect(_) | Action::Propose(_) => 1,
            Action::Apply(_) | Action::Tick(_) | Action::Load(_) => 2,
        }
    }

    fn step(&self, state: &mut State, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        let before = state.clone();
        state.take(&self.decisions, action, seen)?;
        Ok(if *state == before { Moved::No } else { Moved::Yes })
    }

    fn describe(&self, before: &State, action: Action, after: &State) -> Step {
        let local = |at, event| Step::local(&server(at), event);
        let mut step = match action {
            Action::Wait => Step::global(&format!("time advances to {} ms", after.now)),
            Action::Renew => Step::message("client", &server(after.leader), "LeaseKeepAlive"),
            Action::Elect(at) => local(at, "becomes leader"),
            Action::Apply(at) => match before.log[before.members[at].applied] {
                Entry::Renewal => local(at, "applies the renewal"),
                Entry::Lead => local(at, "applies the first entry of a new term"),
            },
            Action::Tick(at) => local(at, "reads its clock"),
            Action::Propose(at) => local(at, "proposes to expire the lease"),
            Action::Load(at) => local(at, "reloads its state"),
        };
        let timer = |member: &Member| match member.timer {
            Timer::Renewed => "timer reset".to_owned(),
            Timer::Running(due) => format!("deadline={due} ms"),
            Timer::Expired(_) => "timer expired".to_owned(),
        };
        for (was, is) in before.members.iter().zip(&after.members) {
            step.change(&timer(was), &timer(is));
        }
        step.details.push(format!("log={:?}", after.log));
        step
    }
}
