//! Membership changes: every change of a server's state in the model is a few steps of
//! `tla/Members.tla`.
//!
//! This file only splits a change into steps, and keeps the module's history variables along the
//! path. The module decides whether each step is allowed. Disks must take no time.

use super::checker::modules;
use roadstead_model::{
    Model, Moved, Seen,
    raft::{
        Action, Bounds, Budget, Build, Checker, Group, RaftModel,
        group::place_of,
        members::{DELETE, GROW, MANY, REPLACE, SHRINK, SINGLE},
        mutants,
        record::{self, Note},
    },
};
use roadstead_spec::{
    EntryId, Index, NodeId,
    raft::{Config, Event, HardState, Role, Side, State, TermAt},
};
use std::{
    collections::{BTreeMap, BTreeSet, HashSet, VecDeque},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher, Hash},
};
use tla_eval::{Directory, Evaluator, Spec, Value};

/// The disjuncts of `Next`.
const ACTIONS: [&str; 11] = [
    "Advance", "Campaign", "Change", "Commit", "Copy", "Delete", "Follow", "Lead", "Learn",
    "Propose", "Vote",
];
const TERM_MAX: u64 = 12;

/// Goal: the core changes members as the module does. Method: every transition of small scopes.
#[test]
#[ignore = "long tier"]
fn every_transition_is_allowed() {
    let once = Budget { changes: 1, timeouts: 1, ..Bounds::SMALL.budget };
    for bounds in [
        Bounds { budget: Budget { changes: 2, crashes: 1, deletions: 1, ..once }, ..SHRINK.bounds },
        Bounds { budget: once, ..REPLACE.bounds },
    ] {
        let spec = spec();
        let mut judge = Judge::new(&spec, bounds, Build::PAPER);
        let states = judge.search().unwrap_or_else(|refused| panic!("{refused}"));
        println!("{states} states, {} steps: {:?}", judge.allowed.len(), judge.taken);
    }
}

/// Goal: also with more servers and more changes. Method: random walks, which must take every
/// action of the module.
#[test]
#[ignore = "step slow-tests"]
fn walks_are_allowed() {
    let (spec, mut taken) = (spec(), BTreeSet::new());
    for scope in [MANY, GROW] {
        let mut judge = Judge::new(&spec, scope.bounds, Build::PAPER);
        judge.walk(12).unwrap_or_else(|refused| panic!("{refused}"));
        println!("{}: {} steps: {:?}", scope.words, judge.allowed.len(), judge.taken);
        taken.extend(judge.taken.into_keys());
    }
    assert_eq!(taken, BTreeSet::from(ACTIONS));
}

/// Goal: the comparison can fail. Method: mutants of the core, and the action that refuses each.
#[test]
fn a_bug_is_refused() {
    let spec = spec();
    for (id, scope, action) in [
        ("B-M01", SINGLE, "Change"),
        ("B-M03", GROW, "Commit"),
        ("B-M09", DELETE, "Advance"),
        ("B-M17", DELETE, "Change"),
        ("B-M21", DELETE, "Vote"),
        ("B-M22", GROW, "Campaign"),
        ("B-M23", DELETE, "Delete"),
        ("B-N7", REPLACE, "Commit"),
    ] {
        let build = mutants::all().find(|mutant| mutant.id == id).expect("it is listed").build;
        let refused = Judge::new(&spec, scope.bounds, build).walk(2_000).expect_err(id);
        assert!(refused.starts_with(action), "{id}: {refused}");
    }
}

/// The module, with each action taken by the server `who`.
fn spec() -> Spec {
    let steps = ACTIONS.map(|it| format!("Does{it} == \\E n \\in {{who}} : {it}(n)\n")).concat();
    let text = format!("---- MODULE Step ----\nEXTENDS Members\nVARIABLE who\n{steps}====\n");
    Spec::load(&text, &Directory(modules())).expect("the evaluator reads the modules")
}

/// Of each entry its term, and the configuration if it is one.
type Log = Vec<(u64, Option<Config>)>;

#[derive(Clone, Debug, PartialEq, Hash)]
struct Server {
    hard: HardState,
    role: &'static str,
    log: Log,
    commit: u64,
}

#[derive(Clone, Default, Hash)]
struct Led {
    by: BTreeSet<NodeId>,
    log: Log,
    commit: u64,
    stored: Vec<u64>,
}

/// The variables of the module. `led` begins with term 0, which the module lacks.
#[derive(Clone, Default, Hash)]
struct Variables {
    node: Vec<Server>,
    asks: BTreeSet<(u64, NodeId, EntryId)>,
    votes: BTreeSet<(u64, NodeId, NodeId)>,
    led: Vec<Led>,
    changes: u64,
    deletions: u64,
}

impl Variables {
    fn new(servers: usize) -> Self {
        let blank = Server { hard: HardState::default(), role: "Follower", log: vec![], commit: 0 };
        let led = vec![Led { stored: vec![0; servers], ..Led::default() }; TERM_MAX as usize + 1];
        Self { node: vec![blank; servers], led, ..Self::default() }
    }

    /// A snapshot stands for the log of the leader that made its last entry.
    fn project(&self, state: &State) -> Server {
        let (base, configs) = (state.log.base(), state.log.configs());
        let mut log = self.led[base.term.0 as usize].log[..base.index.0 as usize].to_vec();
        let covered = log.iter().rev().find_map(|(_, config)| config.as_ref());
        assert_eq!(configs.at(base.index).map(|(_, it)| it), covered, "of the snapshot");
        log.extend((base.index.0 + 1..=state.log.last().0).map(Index).map(|index| {
            let TermAt::Known(term) = state.log.term_at(index) else { panic!("no entry {index}") };
            (term.0, configs.iter().find(|(at, _)| *at == index).map(|(_, it)| it.clone()))
        }));
        let role = match state.role {
            Role::Leader(_) => "Leader",
            Role::Candidate { .. } => "Candidate",
            Role::Follower { .. } | Role::PreCandidate { .. } | Role::Recovering(_) => "Follower",
        };
        Server { hard: state.hard, role, log, commit: state.commit.0 }
    }

    /// Takes one step of a server towards `goal`, and names the action that it must be.
    fn step(&mut self, id: NodeId, goal: &Server, is_asked: bool) -> &'static str {
        let (at, term) = (place_of(id), goal.hard.term.0);
        let (server, led) = (&mut self.node[at], &mut self.led[term as usize]);
        if server.hard != goal.hard {
            (server.hard, server.role) = (goal.hard, "Follower");
            let Some(candidate) = goal.hard.vote else { return "Follow" };
            self.votes.insert((term, id, candidate));
            if candidate != id {
                return "Vote";
            }
            let mut last = EntryId { index: Index(server.log.len() as u64), ..EntryId::default() };
            last.term.0 = server.log.last().map_or(0, |entry| entry.0);
            self.asks.insert((term, id, last));
            server.role = "Candidate";
            "Campaign"
        } else if let ("Leader", Some(entry)) = (goal.role, goal.log.get(server.log.len())) {
            let action = match entry.1 {
                _ if server.role != "Leader" => "Lead",
                None => "Propose",
                Some(_) if is_asked => "Change",
                Some(_) => "Advance",
            };
            server.role = "Leader";
            server.log.push(entry.clone());
            led.by.insert(id);
            (led.log, led.stored[at]) = (server.log.clone(), server.log.len() as u64);
            self.changes += u64::from(action == "Change");
            action
        } else if server.role != goal.role {
            server.role = goal.role;
            "Follow"
        } else if server.log != goal.log {
            server.log.clone_from(&goal.log);
            if goal.log.last().is_some_and(|entry| entry.0 == term) {
                led.stored[at] = goal.log.len() as u64;
            }
            "Copy"
        } else if goal.role == "Leader" {
            (server.commit, led.commit) = (goal.commit, goal.commit);
            "Commit"
        } else {
            server.commit = goal.commit;
            "Learn"
        }
    }

    fn state(&self, who: NodeId) -> tla_eval::State {
        let server = |it: &Server| {
            record([
                ("term", number(it.hard.term.0)),
                ("vote", number(it.hard.vote.map_or(0, |id| id.0))),
                ("role", Value::string(it.role)),
                ("log", log(&it.log)),
                ("commit", number(it.commit)),
                ("held", entry_id(it.hard.held)),
            ])
        };
        let led = |it: &Led| {
            record([
                ("by", ids(it.by.iter().copied())),
                ("log", log(&it.log)),
                ("commit", number(it.commit)),
                ("stored", Value::Seq(it.stored.iter().copied().map(number).collect())),
            ])
        };
        let sent = |term: u64, by: NodeId, what| Value::Seq(vec![number(term), number(by.0), what]);
        named([
            ("node", Value::Seq(self.node.iter().map(server).collect())),
            ("asks", Value::set(self.asks.iter().map(|it| sent(it.0, it.1, entry_id(it.2))))),
            ("votes", Value::set(self.votes.iter().map(|it| sent(it.0, it.1, number(it.2.0))))),
            ("led", Value::Seq(self.led[1..].iter().map(led).collect())),
            ("changes", number(self.changes)),
            ("deletions", number(self.deletions)),
            ("who", number(who.0)),
        ])
    }
}

fn named<const N: usize>(fields: [(&str, Value); N]) -> BTreeMap<String, Value> {
    fields.map(|(name, value)| (name.to_owned(), value)).into()
}

fn record<const N: usize>(fields: [(&str, Value); N]) -> Value {
    Value::record(named(fields))
}

fn number(number: impl Into<u64>) -> Value {
    Value::Int(i64::try_from(number.into()).expect("small numbers"))
}

fn ids(ids: impl Iterator<Item = NodeId>) -> Value {
    Value::set(ids.map(|id| number(id.0)))
}

fn entry_id(id: EntryId) -> Value {
    Value::Seq(vec![number(id.term.0), number(id.index.0)])
}

fn log(log: &Log) -> Value {
    let entries = log.iter().map(|(term, config)| {
        let side = |side| ids(config.iter().flat_map(|it| it.side(side)));
        let goal = config.as_ref().map(Config::goal).unwrap_or_default();
        let config = record([
            ("old", side(Side::Old)),
            ("new", side(Side::New)),
            ("voters", ids(goal.voters.iter())),
            ("learners", ids(goal.learners.iter())),
        ]);
        record([("term", number(*term)), ("config", config)])
    });
    Value::Seq(entries.collect())
}

fn hash(of: impl Hash) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(of)
}

/// A model, and the module that checks its steps. An error begins with the action that refuses.
struct Judge<'a> {
    model: RaftModel,
    evaluator: Evaluator<'a>,
    /// Hashes of the steps that were checked.
    allowed: HashSet<u64>,
    taken: BTreeMap<&'static str, usize>,
}

impl<'a> Judge<'a> {
    fn new(spec: &'a Spec, mut bounds: Bounds, build: Build) -> Self {
        bounds.budget.liveness = 0;
        // Bugs are to be seen by the module, not by the invariants of single steps.
        let model = RaftModel::of(bounds, record::recorded(build)).checked_by(Checker::History);
        let from = |least| Value::set((least..=bounds.voters).map(number));
        let constants = named([
            ("Nodes", from(1)),
            ("Founders", ids(model.params().founders().members())),
            ("Nobody", Value::Int(0)),
            ("VoterCounts", from(1)),
            ("LearnerCounts", from(0)),
            ("Joint", Value::Bool(true)),
            ("MaxTerm", number(TERM_MAX)),
            ("MaxLength", number(u8::MAX)),
            ("MaxChanges", number(bounds.budget.changes)),
            ("MaxDeletions", number(bounds.budget.deletions)),
        ]);
        let evaluator = Evaluator::new(spec, constants).expect("every constant has a value");
        Self { model, evaluator, allowed: HashSet::new(), taken: BTreeMap::new() }
    }

    /// Takes every transition, with the history of the first path to its state. Counts the states.
    fn search(&mut self) -> Result<usize, String> {
        let mut open = VecDeque::from([self.initial()?]);
        let mut visited = HashSet::from([self.model.fingerprint(&open[0].0)]);
        while let Some(state) = open.pop_front() {
            for action in self.actions(&state.0) {
                let next = self.take(&state, action)?;
                open.extend(next.filter(|next| visited.insert(self.model.fingerprint(&next.0))));
            }
        }
        Ok(visited.len())
    }

    /// Most steps deliver a packet, so that changes end before the budgets do.
    fn walk(&mut self, walks: u32) -> Result<(), String> {
        for walk in 0..walks {
            let mut state = self.initial()?;
            for step in 0..300 {
                let mut actions = self.actions(&state.0);
                let delivers = |action: &Action| matches!(action, Action::Deliver(_));
                if !hash((step, walk, 0)).is_multiple_of(6) && actions.iter().any(delivers) {
                    actions.retain(delivers);
                }
                let Some(at) = hash((step, walk)).checked_rem(actions.len() as u64) else { break };
                state = self.take(&state, actions[at as usize])?.unwrap_or(state);
            }
        }
        Ok(())
    }

    fn actions(&self, group: &Group) -> Vec<Action> {
        let mut actions = Vec::new();
        self.model.actions(group, &mut actions);
        actions
    }

    /// The model begins after its first election, whose steps are checked, too.
    fn initial(&mut self) -> Result<(Group, Variables), String> {
        let mut variables = Variables::new(self.model.bounds().voters.into());
        assert_eq!(self.evaluator.holds_at("Init", &variables.state(NodeId(1))), Ok(true));
        record::notes();
        let group = self.model.initial();
        self.follow(&mut variables, &group)?;
        Ok((group, variables))
    }

    fn take(
        &mut self,
        from: &(Group, Variables),
        action: Action,
    ) -> Result<Option<(Group, Variables)>, String> {
        let (mut group, mut variables) = from.clone();
        record::notes();
        let moved = self.model.step(&mut group, action, &mut Seen::default());
        if moved == Ok(Moved::No) {
            return Ok(None);
        }
        if let Action::Delete(at) = action {
            let state = &group.live(at.into()).expect("it starts at once").state;
            variables.node[usize::from(at)] = variables.project(state);
            variables.deletions += 1;
            self.check("Delete", state.id, &from.1, &variables)?;
        }
        self.follow(&mut variables, &group)?;
        moved.map_err(|broken| format!("an invariant is broken: {broken}"))?;
        Ok(Some((group, variables)))
    }

    /// Follows the recorded steps of the core, and then what a restart has changed.
    fn follow(&mut self, variables: &mut Variables, group: &Group) -> Result<(), String> {
        for note in record::notes() {
            if let Note::Stepped { event, after, .. } = note {
                self.reach(variables, &after, matches!(event, Event::Change { .. }))?;
            }
        }
        let mut live = group.members.iter().flat_map(|member| &member.live);
        live.try_for_each(|live| self.reach(variables, &live.state, false))
    }

    fn reach(&mut self, now: &mut Variables, state: &State, is_asked: bool) -> Result<(), String> {
        let goal = now.project(state);
        while now.node[place_of(state.id)] != goal {
            let before = now.clone();
            let action = now.step(state.id, &goal, is_asked);
            self.check(action, state.id, &before, now)?;
        }
        Ok(())
    }

    fn check(
        &mut self,
        action: &'static str,
        who: NodeId,
        from: &Variables,
        to: &Variables,
    ) -> Result<(), String> {
        if !self.allowed.insert(hash((action, from, to))) {
            return Ok(());
        }
        *self.taken.entry(action).or_default() += 1;
        let name = format!("Does{action}");
        let allowed = self.evaluator.step_allowed(&name, &from.state(who), &to.state(who));
        if allowed.unwrap_or_else(|error| panic!("{action}: {error}")) {
            return Ok(());
        }
        let (from, to) = (&from.node[place_of(who)], &to.node[place_of(who)]);
        Err(format!("{action} does not allow server {who} to go\nfrom {from:?}\nto {to:?}"))
    }
}
