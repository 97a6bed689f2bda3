//! The model of a learner beside three NuRaft servers, on production's `spec::nuraft`.
//!
//! The servers are abstract, and have NuRaft's flaw: a leader commits whatever a majority holds,
//! also entries of earlier terms. Any leader, deposed or not, sends the learner any part of its
//! log.

use crate::{
    Invariant, Model, Moved, Seen, Sometimes, Step,
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
};
use roadstead_spec::{
    EntryId, Index, Term,
    invariants::Broken,
    nuraft::{Append, Heard, Position, Verdict},
};
use serde::{Deserialize, Serialize};

const SERVERS: usize = 3;
/// Figure 8 of the Raft paper needs four. Each has one entry, its leader's configuration.
const TERMS: u64 = 4;

/// What a mutant may replace.
#[derive(Clone, Copy, Debug)]
struct Learner {
    committed: fn(&mut Heard, &Append<'_>) -> Option<Index>,
    /// Given the verdict's index, and the last one that is copied.
    acknowledged: fn(Index, Index) -> Index,
}

const PRODUCTION: Learner = Learner { committed: Heard::committed, acknowledged: |it, _| it };

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Server {
    term: Term,
    log: Vec<Term>,
    /// Its commit index, while it leads.
    leads: Option<usize>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    /// Sorted, since their names do not matter.
    servers: [Server; SERVERS],
    copied: Vec<Term>,
    heard: Heard,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    Elect { leader: usize, voter: usize },
    Replicate { leader: usize, to: usize, through: usize },
    Send { leader: usize, prev: usize, through: usize },
    Restart,
}

const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-G1",
        statement: "what the learner has copied is a prefix of the newest NuRaft leader's log",
        source: "`spec::nuraft`",
    },
    Invariant {
        id: "I-G2",
        statement: "the learner acknowledges only entries that were sent, and that it has copied",
        source: "`spec::nuraft`",
    },
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a commit index is not trusted", twin_of: &["I-G1"] },
    Sometimes { name: "only entries of earlier terms are sent, and copied", twin_of: &["I-G1"] },
    Sometimes { name: "an append ends before what is copied", twin_of: &["I-G2"] },
];
const DOUBTED: usize = 0;
const EARLIER: usize = 1;
const SHORT: usize = 2;

fn last(log: &[Term]) -> EntryId {
    EntryId { term: log.last().copied().unwrap_or_default(), index: Index(log.len() as u64) }
}

fn check(holds: bool, invariant: &'static str, state: &State) -> Result<(), Broken> {
    if holds { Ok(()) } else { Err(Broken { invariant, values: format!("{state:?}") }) }
}

impl State {
    fn newest_term(&self) -> Term {
        self.servers.iter().map(|it| it.term).max().unwrap_or_default()
    }
}

impl Learner {
    fn take(&self, state: &mut State, append: &Append<'_>, seen: &mut Seen) -> Result<(), Broken> {
        let Some(committed) = (self.committed)(&mut state.heard, append) else { return Ok(()) };
        seen.note_if(DOUBTED, committed < append.commit);
        let position = Position { applied: last(&state.copied), ..Position::default() };
        let verdict = position.append(append, committed);
        let Ok(Verdict::Accept { copy, through }) = verdict else {
            return check(verdict.is_ok(), "I-G1", state);
        };
        seen.note_if(EARLIER, !copy.is_empty() && !append.terms.contains(&append.term));
        state.copied.extend(&append.terms[copy]);
        let sent = Index(append.prev.index.0 + append.terms.len() as u64);
        let copied = last(&state.copied).index;
        seen.note_if(SHORT, sent < copied);
        check((self.acknowledged)(through, copied) <= sent.min(copied), "I-G2", state)
    }
}

impl Model for Learner {
    type State = State;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["servers", "learner"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        State::default()
    }

    fn actions(&self, state: &State, out: &mut Vec<Action>) {
        out.push(Action::Restart);
        for (leader, server) in state.servers.iter().enumerate() {
            for (to, other) in state.servers.iter().enumerate().filter(|(to, _)| *to != leader) {
                // With one entry per term, the last term says which log is more up to date.
                if state.newest_term().0 < TERMS && server.log.last() >= other.log.last() {
                    out.push(Action::Elect { leader, voter: to });
                }
                if server.leads.is_some() && other.term <= server.term {
                    let ends = 1..=server.log.len();
                    out.extend(ends.map(|through| Action::Replicate { leader, to, through }));
                }
            }
            for through in (0..=server.log.len()).filter(|_| server.leads.is_some()) {
                out.extend((0..=through).map(|prev| Action::Send { leader, prev, through }));
            }
        }
    }

    fn kind(&self, action: Action) -> usize {
        usize::from(matches!(action, Action::Send { .. } | Action::Restart))
    }

    fn step(&self, state: &mut State, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        let (before, servers) = (state.clone(), &mut state.servers);
        match action {
            Action::Elect { leader, voter } => {
                let term = before.newest_term().next();
                (servers[voter].term, servers[voter].leads) = (term, None);
                (servers[leader].term, servers[leader].leads) = (term, Some(0));
                servers[leader].log.push(term);
            }
            Action::Replicate { leader, to, through } => {
                let Server { term, log, leads } = &before.servers[leader];
                (servers[to].term, servers[to].leads) = (*term, None);
                if !servers[to].log.starts_with(&log[..through]) {
                    servers[to].log = log[..through].to_vec();
                }
                servers[leader].leads = Some(through).max(*leads);
            }
            Action::Send { leader, prev, through } => {
                let Server { term, log, leads } = &before.servers[leader];
                let (terms, commit) = (&log[prev..through], Index(leads.unwrap_or(0) as u64));
                self.take(
                    state,
                    &Append { term: *term, prev: last(&log[..prev]), terms, commit },
                    seen,
                )?;
            }
            Action::Restart => state.heard = Heard::default(),
        }
        state.servers.sort();
        let newest = state.servers.iter().rfind(|it| it.leads.is_some());
        check(newest.is_none_or(|it| it.log.starts_with(&state.copied)), "I-G1", state)?;
        Ok(if *state == before { Moved::No } else { Moved::Yes })
    }

    fn describe(&self, before: &State, action: Action, after: &State) -> Step {
        // Servers are sorted after each step, so they have no stable names.
        let terms = |log: &[Term]| Vec::from_iter(log.iter().map(|it| it.0));
        let term = |leader: usize| before.servers[leader].term;
        let mut step = match action {
            Action::Elect { .. } => Step::local("NuRaft", "elects a leader"),
            Action::Replicate { leader, through, .. } => Step::local(
                "NuRaft",
                &format!("the leader of term {} replicates through {through}", term(leader)),
            ),
            Action::Send { leader, prev, through } => {
                let Server { term, log, leads } = &before.servers[leader];
                let request = format!(
                    "AppendEntries(term={term}, prevLogIndex={prev}, entries={:?}, \
                     leaderCommit={})",
                    terms(&log[prev..through]),
                    leads.unwrap_or(0)
                );
                Step::message("NuRaft", "learner", &request)
            }
            Action::Restart => Step::local("learner", "restarts"),
        };
        let logs =
            |it: &State| format!("logs={:?}", it.servers.each_ref().map(|it| terms(&it.log)));
        let copied = |it: &State| format!("log={:?}", terms(&it.copied));
        step.change(&logs(before), &logs(after));
        step.change(&copied(before), &copied(after));
        step
    }

    fn legend(&self) -> String {
        "Log entries are shown as their terms".to_owned()
    }
}

const BUGS: &[Bug<Learner>] = &[
    Bug {
        id: "B-G1",
        mechanism: "the learner trusts every commit index of a NuRaft leader",
        source: "figure 8 of the Raft paper",
        invariants: &["I-G1"],
        put_in: |it| it.committed = |_, append| Some(append.commit),
    },
    Bug {
        id: "B-G2",
        mechanism: "the learner acknowledges all that it has copied",
        source: "a design rule, violated",
        invariants: &["I-G2"],
        put_in: |it| it.acknowledged = |_, copied| copied,
    },
];

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog.model("nuraft", "a learner that copies what NuRaft commits");
    model.search("nuraft-quick", Tier::Quick, "3 servers, 4 terms", PRODUCTION).golden(19_169, 13);
    bug::register(model, BUGS, |mutant, put_in| {
        let mut model = PRODUCTION;
        put_in(&mut model);
        mutant.breadth("as nuraft-quick", model, Limits::DEFAULT);
    });
}
