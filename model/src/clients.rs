//! The model of PBFT's verifying clients, on production's `AnswerVotes` and `spec::sessions`.
//!
//! Members agree on the log (the PBFT model), so each entry is executed once here, for all of them.
//! The first member lies. As the primary it orders what was sent as it likes, and one request
//! twice. It signs any answer. The others apply the log at their own pace. What they signed may
//! reach any client at any time, any number of times.

use crate::{
    Invariant, Model, Moved, Seen, Sometimes,
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
    model::plain_fingerprint,
    sessions::{EXECUTED_ONCE, Judge},
    step::{Step, replica},
};
use roadstead_spec::{
    EntryId, Index,
    invariants::Broken,
    pbft::AnswerVotes,
    sessions::{Client, Execution, Kept, Stamp, Table, Verdict},
};
use serde::{Deserialize, Serialize};
use std::{mem::discriminant, sync::Arc};

const MEMBERS: usize = 4;
const LIAR: usize = 0;
const REPLAYS: usize = 1;

/// Name, client and number of each request. A write adds one to a counter; all answer with its
/// value.
const REQUESTS: [(&str, u64, u64); 3] = [("write 1", 1, 1), ("write 2", 1, 2), ("the read", 2, 1)];
const READ: usize = 2;

/// A value of the counter, or none for `Verdict::Expired`.
type Answer = Option<u8>;
const ANSWERS: [Answer; 4] = [None, Some(0), Some(1), Some(2)];

/// What is compared; with it, who signed what.
type Votes = AnswerVotes<Answer, (usize, Answer)>;

/// What a mutant may replace.
#[derive(Clone, Copy, Debug)]
struct Clients {
    judge: Judge,
    orders_reads: bool,
    /// Whether a signature for one request is good for the other.
    is_for: fn(usize, usize) -> bool,
    count: fn(&mut Votes, usize, Answer),
    is_enough: fn(&Votes) -> bool,
}

const PRODUCTION: Clients = Clients {
    judge: Table::judge,
    orders_reads: true,
    is_for: |signed, asked| signed == asked,
    count: |votes, member, answer| votes.count(member, answer, (member, answer)),
    is_enough: |votes| votes.missing(MEMBERS) == 0,
};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
enum Request {
    #[default]
    Unsent,
    Open(Votes),
    Believed,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    requests: [Request; REQUESTS.len()],
    /// Writes whose answers were believed when the read was sent.
    before_read: u8,
    /// Request and answer of each entry.
    log: Vec<(usize, Answer)>,
    /// At the end of the log.
    table: Arc<Table>,
    /// The counter after each request's execution.
    results: [Option<u8>; REQUESTS.len()],
    /// Entries that each member has applied. The liar needs none.
    applied: [usize; MEMBERS],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    Send(usize),
    Order(usize),
    Apply(usize),
    /// The client that waits for `request` gets what was signed for the request `of`.
    Hear {
        request: usize,
        from: usize,
        of: usize,
        answer: Answer,
    },
}

const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-B6",
        statement: "a response that a verifying client accepts is the result of its request in \
                    the log",
        source: "Castro & Liskov 1999 §4.1",
    },
    Invariant {
        id: "I-B14",
        statement: "a verified read sees every write whose response was accepted before the read \
                    began",
        source: "Castro & Liskov 1999 §3",
    },
    EXECUTED_ONCE,
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "every request has its response", twin_of: &["I-B6"] },
    Sometimes { name: "a false response is outvoted", twin_of: &["I-B6"] },
    Sometimes { name: "a response to another request arrives", twin_of: &["I-B6"] },
    Sometimes { name: "a read follows a write that a member has not applied", twin_of: &["I-B14"] },
    Sometimes { name: "a retried request gets its original response", twin_of: &["I-O1"] },
    Sometimes { name: "a request is retried after its client's next one", twin_of: &["I-O1"] },
];
const ALL_ANSWERED: usize = 0;
const OUTVOTED: usize = 1;
const STRAY: usize = 2;
const READ_AHEAD: usize = 3;
const ANSWERED_AGAIN: usize = 4;
const OVERTAKEN: usize = 5;

impl State {
    /// The counter after so many entries.
    fn counter(&self, entries: usize) -> u8 {
        let writes = self.log[..entries].iter().filter(|(request, _)| *request != READ);
        writes.filter_map(|(_, answer)| *answer).max().unwrap_or(0)
    }
}

impl Clients {
    fn is_ordered(&self, request: usize) -> bool {
        self.orders_reads || request != READ
    }

    /// Every answer that a member has signed, with its request. The liar's are for the one that is
    /// asked.
    fn signed(&self, state: &State, member: usize, asked: usize) -> Vec<(usize, Answer)> {
        let applied = state.applied[member];
        match member {
            LIAR => ANSWERS.map(|answer| (asked, answer)).to_vec(),
            _ if self.is_ordered(asked) => state.log[..applied].to_vec(),
            _ => vec![(asked, Some(state.counter(applied)))],
        }
    }

    /// Executes the next entry as `impl/crates/applier/src/executed.rs` does.
    fn order(&self, state: &mut State, request: usize, seen: &mut Seen) -> Result<(), Broken> {
        let (name, client, number) = REQUESTS[request];
        let stamp = Stamp { client: Client::Drawn(client), slot: 0, number, floor: Index(0) };
        let (command, index) = ([request as u8; 16], Index(state.log.len() as u64 + 1));
        let answer = match (self.judge)(&state.table, &stamp, command, index) {
            Verdict::New => {
                let value = state.counter(state.log.len()) + u8::from(request != READ);
                if state.results[request].replace(value).is_some() {
                    let values = format!("{name} was executed before");
                    return Err(Broken { invariant: "I-O1", values });
                }
                let (at, answer) =
                    (EntryId { index, ..EntryId::default() }, Kept::Whole(vec![value]));
                Arc::make_mut(&mut state.table).record(&stamp, Execution { command, at, answer });
                Some(value)
            }
            Verdict::Seen(Execution { answer: Kept::Whole(answer), .. }) => {
                seen.note(ANSWERED_AGAIN);
                answer.first().copied()
            }
            Verdict::Seen(_) | Verdict::Expired => {
                seen.note(OVERTAKEN);
                None
            }
        };
        state.log.push((request, answer));
        Ok(())
    }

    fn believe(&self, state: &mut State, request: usize, answer: Answer) -> Result<(), Broken> {
        state.requests[request] = Request::Believed;
        let (result, told) = (state.results[request], in_words(answer));
        // A read that is not ordered has no result in the log.
        if self.is_ordered(request) && (result.is_none() || answer != result) {
            let truth =
                result.map_or("it was not executed".to_owned(), |it| format!("its result is {it}"));
            let values =
                format!("the client accepts {told} for {}, but {truth}", REQUESTS[request].0);
            return Err(Broken { invariant: "I-B6", values });
        }
        if request == READ && answer < Some(state.before_read) {
            let values = format!("the read sees {told}, after write {}", state.before_read);
            return Err(Broken { invariant: "I-B14", values });
        }
        Ok(())
    }
}

impl Model for Clients {
    type State = State;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["send", "order", "apply", "hear"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        State::default()
    }

    fn actions(&self, state: &State, out: &mut Vec<Action>) {
        let replays = state.log.len() - state.results.iter().flatten().count();
        for (request, progress) in state.requests.iter().enumerate() {
            if *progress == Request::Unsent {
                // A client sends its next request when the last one has its answer.
                if REQUESTS[request].2 == 1 || state.requests[request - 1] == Request::Believed {
                    out.push(Action::Send(request));
                }
                continue;
            }
            if self.is_ordered(request) && (state.results[request].is_none() || replays < REPLAYS) {
                out.push(Action::Order(request));
            }
            for from in (0..MEMBERS).filter(|_| *progress != Request::Believed) {
                let signed = self.signed(state, from, request).into_iter();
                out.extend(signed.map(|(of, answer)| Action::Hear { request, from, of, answer }));
            }
        }
        let behind = (LIAR + 1..MEMBERS).filter(|member| state.applied[*member] < state.log.len());
        out.extend(behind.map(Action::Apply));
    }

    fn kind(&self, action: Action) -> usize {
        match action {
            Action::Send(_) => 0,
            Action::Order(_) => 1,
            Action::Apply(_) => 2,
            Action::Hear { .. } => 3,
        }
    }

    fn step(&self, state: &mut State, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        match action {
            Action::Send(request) => {
                state.requests[request] = Request::Open(Votes::default());
                if request == READ {
                    let believed = state.requests.iter().filter(|it| **it == Request::Believed);
                    state.before_read = believed.count() as u8;
                    let is_behind = |applied: &usize| state.counter(*applied) < state.before_read;
                    seen.note_if(READ_AHEAD, state.applied[LIAR + 1..].iter().any(is_behind));
                }
            }
            Action::Order(request) => self.order(state, request, seen)?,
            Action::Apply(member) => state.applied[member] += 1,
            Action::Hear { request, from, of, answer } => {
                seen.note_if(STRAY, of != request);
                let (Request::Open(votes), true) =
                    (&mut state.requests[request], (self.is_for)(of, request))
                else {
                    return Ok(Moved::No);
                };
                let before = votes.clone();
                (self.count)(votes, from, answer);
                if *votes == before {
                    return Ok(Moved::No);
                }
                let best = votes.best().and_then(|(best, _)| votes.of(best).next().copied());
                if let Some((_, best)) = best.filter(|_| (self.is_enough)(votes)) {
                    let is_voted = |it: &Answer| votes.of(*it).next().is_some();
                    seen.note_if(OUTVOTED, ANSWERS.iter().any(|it| *it != best && is_voted(it)));
                    self.believe(state, request, best)?;
                    let is_over = state.requests.iter().all(|it| *it == Request::Believed);
                    seen.note_if(ALL_ANSWERED, is_over);
                }
            }
        }
        Ok(Moved::Yes)
    }

    /// Members that do not lie are interchangeable.
    fn fingerprint(&self, state: &State) -> u64 {
        let State { requests, before_read, log, table, results, applied } = state;
        let mut members = applied.map(|applied| (applied, [None; REQUESTS.len()]));
        for (request, progress) in requests.iter().enumerate() {
            let Request::Open(votes) = progress else { continue };
            for (member, answer) in ANSWERS.iter().flat_map(|it| votes.of(*it)) {
                members[*member].1[request] = Some(*answer);
            }
        }
        members[LIAR + 1..].sort_unstable();
        let progress = requests.each_ref().map(discriminant);
        plain_fingerprint(&(progress, before_read, log, table, results, members))
    }

    fn describe(&self, _: &State, action: Action, after: &State) -> Step {
        let name = |request: usize| REQUESTS[request].0;
        let client = |request: usize| format!("C{}", REQUESTS[request].1);
        match action {
            Action::Send(request) => {
                Step::local(&client(request), &format!("sends REQUEST({})", name(request)))
            }
            Action::Order(request) => {
                Step::local(&replica(0), &format!("orders {}", name(request)))
            }
            Action::Apply(at) => {
                Step::local(&replica(at), &format!("executes n={}", after.applied[at]))
            }
            Action::Hear { request, from, of, answer } => {
                let reply = format!("REPLY({}, r={})", name(of), in_words(answer));
                Step::message(&replica(from), &client(request), &reply)
            }
        }
    }

    fn legend(&self) -> String {
        "The primary R1 is Byzantine".to_owned()
    }
}

fn in_words(answer: Answer) -> String {
    answer.map_or("\"expired\"".to_owned(), |value| value.to_string())
}

const WEAKENED: &str = "a rule of the paper, weakened";

const BUGS: &[Bug<Clients>] = &[
    Bug {
        id: "B-P10",
        mechanism: "responses are counted by request, not by result",
        source: "ResilientDB",
        invariants: &["I-B6"],
        put_in: |model| {
            model.count = |votes, member, answer| votes.count(member, None, (member, answer))
        },
    },
    Bug {
        id: "B-B6.few",
        mechanism: "f responses are enough",
        source: WEAKENED,
        invariants: &["I-B6"],
        put_in: |model| model.is_enough = |votes| votes.missing(MEMBERS) <= 1,
    },
    Bug {
        id: "B-B6.copies",
        mechanism: "duplicates of one member's response are counted",
        source: WEAKENED,
        invariants: &["I-B6"],
        put_in: |model| {
            model.count = |votes, member, answer| {
                votes.count(member + MEMBERS * votes.of(answer).count(), answer, (member, answer));
            }
        },
    },
    Bug {
        id: "B-B6.other",
        mechanism: "a response to another request counts",
        source: WEAKENED,
        invariants: &["I-B6"],
        put_in: |model| model.is_for = |_, _| true,
    },
    Bug {
        id: "B-X22.verified",
        mechanism: "a read is not ordered, and f + 1 matching responses are enough for it",
        source: "Castro & Liskov 1999 §5.1 asks for 2f + 1",
        invariants: &["I-B14"],
        put_in: |model| model.orders_reads = false,
    },
    Bug {
        id: "B-O1.replay",
        mechanism: "a request that the primary orders again is executed again",
        source: WEAKENED,
        invariants: &["I-O1"],
        put_in: |model| model.judge = |_, _, _, _| Verdict::New,
    },
];

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog
        .model("clients", "clients that count signed responses, including a Byzantine replica's");
    let bounds = "4 members, the first is Byzantine; 2 clients, 2 writes, a read, a replay";
    model.search("pbft-clients", Tier::Ci, bounds, PRODUCTION).golden(147_078, 25);
    bug::register(model, BUGS, |mutant, put_in| {
        let mut model = PRODUCTION;
        put_in(&mut model);
        mutant.breadth("as pbft-clients", model, Limits::DEFAULT);
    });
}
