//! The model of PBFT's catch-up: one lagging member runs `spec::pbft::catch_up` and the core.
//!
//! The other members commit one log, bundle by bundle; the PBFT model shows that they agree.
//! Byzantine members propose, serve and claim any of a fixed set of logs. A correct source is a
//! special case of that. Correct members claim only whole bundles that are committed.

mod catalog;

pub use catalog::register;

use crate::{Invariant, Model, Moved, Seen, Sometimes, Step, pbft::Content, violation::holds};
use roadstead_spec::{
    Index, NodeId, Term,
    invariants::Broken,
    pbft::{
        self, Effect, Event, Message, Params,
        catch_up::{Entry, Proof, Received, Rules, Target},
    },
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The entry `1c`, which continues a bundle. All other entries begin one.
const COMMAND: u8 = 0x13;
/// `[1a 1c]` and `[1a 1c 2a]`: what the group commits, in this order.
const COMMITS: [Content; 2] = [Content(0x13_11), Content(0x21_13_11)];
/// `[1a 1c 1b]`: a quorum prepares it in view 1, and view 2 begins without it.
const PREPARED: Content = Content(0x12_13_11);
/// `[1a 1b]`: the Byzantine primary proposes it to the lagging member alone.
const RIVAL: Content = Content(0x12_11);
/// Those logs, half of the first bundle, and that bundle with a forged command.
const LOGS: [Content; 6] =
    [COMMITS[0], COMMITS[1], PREPARED, RIVAL, Content(0x11), Content(0x13_13_11)];

const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-B15",
        statement: "fetched entries are appended only if they are the signed ones, and reported as \
                    committed only if they are, with the view of the last one",
        source: "Castro & Liskov 1999 §4.3",
    },
    Invariant {
        id: "I-B16",
        statement: "catch-up never puts the commit point inside a bundle",
        source: "ours",
    },
    Invariant {
        id: "I-B17",
        statement: "an authentic segment that f + 1 correct members have claimed is accepted, \
                    whatever Byzantine members claim, and so are fetched entries that COMMITs prove",
        source: "ours",
    },
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a segment is accepted", twin_of: &["I-B15", "I-B17"] },
    Sometimes { name: "only a prefix of a segment is accepted", twin_of: &["I-B15", "I-B16"] },
    Sometimes { name: "COMMITs prove fetched entries", twin_of: &["I-B15"] },
    Sometimes { name: "prepared entries are fetched", twin_of: &["I-B15"] },
    Sometimes { name: "forged entries are rejected", twin_of: &["I-B15"] },
    Sometimes { name: "fetched entries replace local ones", twin_of: &["I-B15"] },
    Sometimes {
        name: "a segment is accepted despite a claim inside a bundle",
        twin_of: &["I-B16", "I-B17"],
    },
];

/// In the order of [`SOMETIMES`].
enum Reach {
    Segment,
    Prefix,
    Proved,
    Prepared,
    Rejected,
    Replaced,
    InsideBundle,
}

/// The first `byzantine` members are Byzantine, and the last member lags.
struct CatchUp {
    params: Params,
    byzantine: u32,
    /// Whether a segment's fetch overlaps with proposals, PREPAREs and COMMITs.
    overlaps: bool,
    /// [`Self::take`], under production's rules or a mutant's.
    take: Take,
}

type Take = fn(&CatchUp, &mut State, Action, &mut Seen) -> Result<(), Broken>;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    /// What the group has committed.
    committed: Content,
    core: pbft::State,
    target: Target,
    fetch: Option<Fetch>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Fetch {
    /// The member's commit point when it asked.
    after: Content,
    /// That log with the entries of the response.
    served: Option<Content>,
    proof: Proof,
    /// The same claims as in `proof`, for the invariants.
    claims: BTreeMap<u32, Content>,
    /// COMMITs for the target have arrived during the fetch.
    is_proved: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    GroupCommits(Content),
    Proposal(Content),
    Prepares(Content),
    LeavesView,
    Commits(Content),
    Fetch { is_segment: bool },
    Serve(Content),
    Claim(u32, Content),
    Timeout,
}

impl State {
    fn log(&self) -> Content {
        Content::of(self.core.log.last())
    }

    fn known(&self) -> Content {
        Content::of(self.core.log.committed())
    }

    /// The log that a response leads to, if it follows the commit point and COMMITs prove it.
    fn proved_response(&self) -> Option<Content> {
        let fetch = self.fetch.as_ref().filter(|it| it.is_proved && it.after == self.known())?;
        fetch.served.filter(|log| fetch.proof.target() == Some(log.position()))
    }
}

impl CatchUp {
    fn take<R: Rules>(
        &self,
        state: &mut State,
        action: Action,
        seen: &mut Seen,
    ) -> Result<(), Broken> {
        let (view, committed) = (Term(1), state.core.log.committed().index);
        match (action, &mut state.fetch) {
            (Action::GroupCommits(log), _) => state.committed = log,
            (Action::Proposal(log), _) => {
                let message =
                    Message::PrePrepare { view, prev: state.core.log.last(), end: log.position() };
                self.step_core(
                    state,
                    Event::Receive { from: NodeId(1), message },
                    Some(log),
                    seen,
                )?;
            }
            (Action::LeavesView, _) => {
                for from in (1..state.core.id.0).map(NodeId) {
                    let message = Message::Complaint { view };
                    self.step_core(state, Event::Receive { from, message }, None, seen)?;
                }
            }
            (Action::Prepares(log), _) => {
                for from in (1..state.core.id.0).map(NodeId) {
                    let message = Message::Prepare { view, at: log.position() };
                    self.step_core(state, Event::Receive { from, message }, None, seen)?;
                }
            }
            (Action::Commits(log), fetch) => {
                if let Some(it) = fetch {
                    it.proof.on_commits::<R>(log.position());
                    it.is_proved |= it.proof.target() == Some(log.position());
                }
                if state.target.on_commits(committed, log.position()) {
                    fetch.take_if(|it| it.proof.is_superseded_by(log.position()));
                }
            }
            (Action::Fetch { is_segment }, _) => {
                let proof = state.target.fetch::<R>(state.target.wanted().filter(|_| !is_segment));
                state.fetch = Some(Fetch {
                    after: state.known(),
                    served: None,
                    proof,
                    claims: BTreeMap::new(),
                    is_proved: false,
                });
            }
            (Action::Serve(log), Some(fetch)) => fetch.served = Some(log),
            (Action::Claim(by, log), Some(fetch)) => {
                fetch.proof.on_claim(NodeId(by), log.position());
                fetch.claims.insert(by, log);
            }
            (Action::Timeout | Action::Serve(_) | Action::Claim(..), fetch) => *fetch = None,
        }
        let proved = state.proved_response();
        while let Some((event, entries)) = self.poll::<R>(state, seen) {
            check_event(state, &event)?;
            self.step_core(state, event, entries, seen)?;
        }
        if let Some(log) = proved {
            holds("I-B17", state.log().extends(log), || format!("the member discards {log}"))?;
        }
        self.check_progress(state)
    }

    /// The next event for the core, and the log whose entries come with it.
    fn poll<R: Rules>(
        &self,
        state: &mut State,
        seen: &mut Seen,
    ) -> Option<(Event, Option<Content>)> {
        let (log, known) = (state.log(), state.known());
        let view_in_log = |at| log.extends(Content::of(at)).then(|| Content::of(at).last_view());
        if let Some(event) = state.target.poll::<R>(known.position().index, view_in_log) {
            return Some((event, None));
        }
        // The driver has no digests before its commit point.
        state.fetch.take_if(|it| it.served.is_some() && it.after != known);
        let Fetch { served, proof, claims, .. } = state.fetch.as_ref()?;
        let served = (*served)?;
        let entries = (known.len() + 1..=served.len()).map(|length| {
            let log = served.upto(length);
            Entry::new(log.position(), log.last_view(), log.entries().last() == Some(COMMAND))
        });
        let received = Received::new(Index(log.common(served).into()), entries);
        let Ok(event) = state.target.verify::<R>(&self.params, &state.core, proof, &received)
        else {
            seen.note(Reach::Rejected as usize);
            state.fetch = None;
            return None;
        };
        let event = event?;
        seen.note(match event {
            Event::Learned { .. } if proof.target().is_some() => Reach::Proved,
            Event::Learned { end, .. } if end == served.position() => Reach::Segment,
            Event::Learned { .. } => Reach::Prefix,
            _ => Reach::Prepared,
        } as usize);
        seen.note_if(Reach::InsideBundle as usize, claims.values().any(|it| it.len() == 1));
        state.fetch = None;
        Some((event, Some(served)))
    }

    fn step_core(
        &self,
        state: &mut State,
        event: Event,
        entries: Option<Content>,
        seen: &mut Seen,
    ) -> Result<(), Broken> {
        let (log, mut effects) = (state.log(), Vec::new());
        pbft::step(&self.params, &mut state.core, event, &mut effects);
        let mut written = log;
        for effect in effects {
            match effect {
                Effect::Fetch { wanted } => {
                    state.target.want(wanted);
                    state.fetch.take_if(|it| it.proof.is_superseded_by(wanted));
                }
                Effect::Persist { append: Some(append), truncate_from, .. } => {
                    seen.note_if(Reach::Replaced as usize, truncate_from.is_some());
                    let (after, new) = (append.after.0 as u8, entries.unwrap_or_default());
                    let appended = new.upto(append.end.index.0 as u8).0 ^ new.upto(after).0;
                    written = Content(log.upto(after).0 | appended);
                }
                Effect::Halt { invariant } => {
                    return Err(Broken { invariant: "I-B15", values: format!("{invariant:?}") });
                }
                _ => {}
            }
        }
        holds("I-B15", written == state.log(), || {
            format!("the member stores {written} in place of {}", state.log())
        })
    }

    fn check_progress(&self, state: &State) -> Result<(), Broken> {
        let Some(Fetch { served: Some(served), after, claims, .. }) = &state.fetch else {
            return Ok(());
        };
        let correct = claims.range(self.byzantine + 1..);
        let covering = correct.filter(|(_, it)| served.extends(**it) && it.len() > after.len());
        let is_due = state.committed.extends(*served) && covering.count() > self.byzantine as usize;
        holds("I-B17", !is_due, || format!("the member accepts nothing of {served}"))
    }
}

fn check_event(state: &State, event: &Event) -> Result<(), Broken> {
    let Event::Learned { end, made, .. } = *event else { return Ok(()) };
    let log = Content::of(end);
    holds("I-B15", state.committed.extends(log) && made == log.last_view(), || {
        format!(
            "the member commits {log} of view {made}; the group has committed {}",
            state.committed
        )
    })?;
    holds("I-B16", COMMITS.contains(&log), || format!("the member commits {log}, half a bundle"))
}

impl Model for CatchUp {
    type State = State;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["agree", "fetch", "claim", "time out"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        let core = pbft::found(NodeId(self.params.members().len() as u32));
        State { committed: Content::default(), core, target: Target::default(), fetch: None }
    }

    fn actions(&self, state: &State, out: &mut Vec<Action>) {
        let longer =
            |than: Content| LOGS.into_iter().filter(move |it| it.extends(than) && *it != than);
        let committed = || COMMITS.into_iter().filter(|it| state.committed.extends(*it));
        out.extend(COMMITS.get(committed().count()).copied().map(Action::GroupCommits));
        let is_segment = state.fetch.as_ref().is_some_and(|it| it.proof.target().is_none());
        if self.overlaps || !is_segment {
            // A batch has whole bundles, and entries of the primary's view.
            let is_valid = |it: &Content| [COMMITS[0], PREPARED, RIVAL].contains(it);
            out.extend(longer(state.log()).filter(is_valid).map(Action::Proposal));
            out.extend([COMMITS[0], PREPARED].map(Action::Prepares));
            out.push(Action::LeavesView);
            out.extend(committed().map(Action::Commits));
        }
        let Some(fetch) = &state.fetch else {
            out.extend(state.target.wanted().map(|_| Action::Fetch { is_segment: false }));
            if self.overlaps || state.target == Target::default() {
                out.push(Action::Fetch { is_segment: true });
            }
            return;
        };
        out.push(Action::Timeout);
        if fetch.served.is_none() {
            out.extend(longer(fetch.after).map(Action::Serve));
        }
        for by in (1..state.core.id.0).filter(|_| is_segment) {
            let claims = |log: &Content| by <= self.byzantine || committed().any(|it| it == *log);
            out.extend(LOGS.into_iter().filter(claims).map(|log| Action::Claim(by, log)));
        }
    }

    fn kind(&self, action: Action) -> usize {
        match action {
            Action::GroupCommits(_)
            | Action::Proposal(_)
            | Action::Prepares(_)
            | Action::LeavesView
            | Action::Commits(_) => 0,
            Action::Fetch { .. } | Action::Serve(_) => 1,
            Action::Claim(..) => 2,
            Action::Timeout => 3,
        }
    }

    fn step(&self, state: &mut State, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        let before = state.clone();
        (self.take)(self, state, action, seen)?;
        Ok(if *state == before { Moved::No } else { Moved::Yes })
    }

    fn describe(&self, before: &State, action: Action, after: &State) -> Step {
        let name = format!("R{}", before.core.id);
        let local = |event: &str| Step::local(&name, event);
        let mut step = match action {
            Action::GroupCommits(log) => Step::global(&format!("the group commits {log}")),
            Action::Proposal(log) => Step::message("R1", &name, &format!("PRE-PREPARE(d={log})")),
            Action::Prepares(log) => local(&format!("has PREPARE(d={log}) from a quorum")),
            Action::LeavesView => local("leaves view 1"),
            Action::Commits(log) => local(&format!("has COMMIT(d={log}) from a quorum")),
            Action::Fetch { is_segment: true } => local("requests a segment"),
            Action::Fetch { .. } => local("requests the entries through its target"),
            Action::Serve(log) => Step::message("R1", &name, &format!("entries through {log}")),
            Action::Claim(by, log) => {
                Step::message(&format!("R{by}"), &name, &format!("claims {log}"))
            }
            Action::Timeout => local("abandons the fetch"),
        };
        let text = |it: &State| format!("log={}, committed={}", it.log(), it.known());
        step.change(&text(before), &text(after));
        step
    }

    fn legend(&self) -> String {
        let faulty = Vec::from_iter((1..=self.byzantine).map(|id| format!("R{id}"))).join(" and ");
        format!("Byzantine: {faulty}; 1a, 1b begin bundles of view 1, and 1c continues one")
    }
}
