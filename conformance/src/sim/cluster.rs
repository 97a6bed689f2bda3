//! One run: a calendar of events, executed one after the other. Everything that is drawn comes from
//! the plan's seed, so the same plan gives the same run, event by event and byte by byte.

use super::{
    aims::Moment,
    bounds::Bounds,
    bug::Bug,
    clients::{Clients, Sent},
    disk::Disk,
    evidence::Evidence,
    life::Life,
    losses::{Losses, Past},
    oracle::{Oracle, witnesses::Reach},
    owed::Owed,
    plan::{Fault, Micros, Plan, SECOND},
    probe::{Taps, observe},
    process::{self, Exit},
    spoil::Spoiler,
    survey::{SURVEYS, Survey},
    tally::Tally,
    workload::Workloads,
    world,
};
use crate::liar::Liar;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::{api::types::GroupStatus, config::HeaderPolicy};
use roadstead_shard::{Operation, Rejection, Response};
use roadstead_spec::{GroupId, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    time::Duration,
};

/// How long a client waits for an answer.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Requests without a history are numbered from here on, by node.
const PROBES: u64 = 1 << 62;

/// What happens at a moment.
#[derive(Debug)]
pub(super) enum Event {
    /// A node has inputs that a fault held back.
    Wake(NodeId),
    /// A check has failed.
    Violated(NodeId, String),
    /// All members are asked for their hashes.
    Survey,
    /// An operator has read that a node is refused.
    Advice(NodeId),
    /// A client asks.
    Client(usize),
    /// A fault begins, and ends.
    Begin(usize),
    End(usize),
    /// A node is started.
    Start(NodeId),
    /// A process has ended by itself.
    Exit {
        node: NodeId,
        life: u64,
        exit: Exit,
    },
}

/// A node: its disk, and its process while there is one.
pub(super) struct Node {
    pub(super) disk: Disk,
    pub(super) life: Option<Life>,
    pub(super) past: Past,
    /// How the connections of its next life begin.
    pub(super) policy: HeaderPolicy,
    /// A bit of its disk was flipped: it may refuse to start, or stop groups.
    pub(super) damaged: Option<String>,
    /// The seed of a bit flip that its next process applies before it opens the store.
    pub(super) pending_flip: Option<u64>,
    /// Faults that keep it down.
    pub(super) kept_down: usize,
    /// It may not take part any more.
    pub(super) refused: Option<String>,
    /// A copy of its disk as it was at its previous end: kept for an injected bug.
    pub(super) backup: Option<Disk>,
}

/// A run.
pub(super) struct Cluster {
    pub(super) plan: Plan,
    pub(super) now: Micros,
    calendar: BTreeMap<(Micros, u64), Event>,
    events: u64,
    pub(super) nodes: Vec<Node>,
    pub(super) clients: Clients,
    /// Answers to probes.
    pub(super) probed: Vec<(NodeId, Response)>,
    pub(super) evidence: Evidence,
    pub(super) oracle: Oracle,
    pub(super) reach: Reach,
    pub(super) tally: Tally,
    /// When the time for what is required at the end runs out.
    pub(super) deadline: Micros,
    pub(super) owed: Owed,
    /// The moment that a fault waits for, and how many have come.
    pub(super) aim: Option<Moment>,
    pub(super) struck: u64,
    pub(super) bounds: Bounds,
    pub(super) losses: Losses,
    pub(super) survey: Survey,
    pub(super) workloads: Workloads,
    /// Groups that wait for an operator, and may.
    pub(super) waiting: BTreeSet<GroupId>,
    /// When each group's quorum last needed a node with a permanent fault.
    pub(super) needed_faulty: BTreeMap<GroupId, Micros>,
    pub(super) spoiler: Spoiler,
    pub(super) liar: Option<Liar>,
    pub(super) hears_twin: BTreeSet<NodeId>,
    pub(super) rng: StdRng,
    pub(super) lives: u64,
    /// Clients ask, faults begin.
    pub(super) busy: bool,
}

impl Cluster {
    pub(super) fn new(plan: Plan, folder: Option<PathBuf>) -> Self {
        let seeded = |salt: u64| StdRng::seed_from_u64(plan.seed ^ salt);
        let node = |_| Node {
            disk: Disk::new(plan.bug),
            life: None,
            past: Past::default(),
            policy: HeaderPolicy::Auto,
            damaged: None,
            pending_flip: None,
            kept_down: 0,
            refused: None,
            backup: None,
        };
        let witnesses = plan.members().into_iter().filter(|node| !plan.lies(*node));
        let founded =
            |it: &GroupId| roadstead::GroupOptions::raft(*it, "kv", &plan.founders_of(*it));
        let groups = plan.groups.iter().map(founded).collect();
        let liar = |node| Liar::new(node, &process::keys(&plan, node), groups, plan.seed);
        let mut cluster = Self {
            now: 0,
            calendar: BTreeMap::new(),
            events: 0,
            nodes: plan.machines().into_iter().map(node).collect(),
            clients: Clients::new(&plan),
            probed: Vec::new(),
            evidence: Evidence::new(witnesses.collect(), folder),
            oracle: Oracle::new(&plan),
            reach: Reach::default(),
            tally: Tally::default(),
            deadline: 0,
            owed: Owed::default(),
            aim: None,
            struck: 0,
            bounds: Bounds::default(),
            losses: Losses::default(),
            survey: Survey::default(),
            workloads: Workloads::default(),
            waiting: BTreeSet::new(),
            needed_faulty: BTreeMap::new(),
            spoiler: Spoiler::new(plan.bug),
            liar: plan.liar.filter(|_| plan.twin.is_none()).map(liar),
            hears_twin: BTreeSet::new(),
            rng: seeded(0x0077_0e1d),
            lives: 0,
            busy: true,
            plan,
        };
        let tuning = cluster.plan.tuning;
        world::with(|it| {
            (it.disk_max, it.network.delay_max) = (tuning.disk_max, tuning.network_max);
            it.network.window = Some(tuning.window_bytes);
            it.network.wiretap = Some(&Taps);
        });
        cluster.divert_twins();
        cluster.start_workloads();
        for node in cluster.plan.machines() {
            cluster.at(0, Event::Start(node));
        }
        for client in 0..cluster.plan.clients {
            cluster.at(SECOND, Event::Client(client));
        }
        for node in cluster.plan.members() {
            if cluster.plan.forgets(node) && cluster.plan.may_vote_alone(node) {
                cluster.evidence.checker.check_apart(node);
            }
        }
        if cluster.plan.has_losses() {
            cluster.at(SECOND, Event::Survey);
        }
        let faults: Vec<Fault> = cluster.plan.faults.clone();
        for (number, fault) in faults.iter().enumerate() {
            cluster.at(fault.at, Event::Begin(number));
            cluster.at(fault.at + fault.lasts, Event::End(number));
        }
        if cluster.plan.salvage.is_some() {
            cluster.disturb_offline_restores();
        }
        cluster
    }

    /// Puts an event on the calendar.
    pub(super) fn at(&mut self, moment: Micros, event: Event) {
        self.events += 1;
        self.calendar.insert((moment.max(self.now), self.events), event);
    }

    /// Executes events until `until`, or until something breaks.
    pub(super) fn run(&mut self, until: Micros) {
        while self.evidence.broken.is_none() {
            let next =
                self.calendar.keys().next().map(|(moment, _)| *moment).filter(|it| *it <= until);
            let (worker, now) = world::with(|it| (it.advance(next.unwrap_or(until)), it.now()));
            (self.now, self.evidence.now) = (now, now);
            if let Some(worker) = worker {
                self.events += 1;
                self.step(worker);
            } else if let Some((_, event)) = next.and_then(|_| self.calendar.pop_first()) {
                self.execute(event);
            } else {
                break;
            }
            self.watch_unaware_nodes();
        }
        let now = self.now.max(until);
        (self.now, self.evidence.now) = (now, now);
    }

    fn execute(&mut self, event: Event) {
        match event {
            Event::Wake(node) => self.wake(node),
            Event::Violated(node, what) => self.violated(Some(node), what),
            Event::Survey => self.ask_for_hashes(),
            Event::Advice(node) => self.follow_advice(node),
            Event::Client(client) => self.client(client),
            Event::Begin(number) => self.begin(number),
            Event::End(number) => self.end(number),
            Event::Start(node) => self.start(node),
            Event::Exit { node, life, exit } if self.life(node, life).is_some() => {
                self.exited(node, exit)
            }
            Event::Exit { .. } => {}
        }
    }

    pub(super) fn node(&mut self, id: NodeId) -> &mut Node {
        &mut self.nodes[id.0 as usize - 1]
    }

    pub(super) fn peek(&self, id: NodeId) -> &Node {
        &self.nodes[id.0 as usize - 1]
    }

    /// A node's life, if it is still this one.
    pub(super) fn life(&mut self, id: NodeId, life: u64) -> Option<&mut Life> {
        self.node(id).life.as_mut().filter(|current| current.number == life)
    }

    /// What a node says of a group, if it runs and has it.
    pub(super) fn status(&self, id: NodeId, group: GroupId) -> Option<GroupStatus> {
        self.inspect(id, |node| node.shard.reports().status(group))
    }

    fn client(&mut self, client: usize) {
        if self.busy && client < self.plan.clients {
            let sent = self.clients.next(client);
            self.ask(sent);
        }
    }

    /// A client asks a node.
    pub(super) fn ask(&mut self, sent: Sent) {
        let Sent { token, node, group, asked } = sent;
        if self.is_unaware_in(node, group) {
            self.clients.doubt(token);
        }
        self.owed.follow(&asked);
        self.request(token, node, group, asked);
    }

    /// Sends a request through the library.
    pub(super) fn request(&mut self, token: u64, node: NodeId, group: GroupId, asked: Operation) {
        if self.plan.bug == Some(Bug::RequestTwice) && matches!(asked, Operation::Write(_)) {
            let again = asked.clone();
            self.call_library(node, async move |node| node.request(group, again, TIMEOUT).await);
        }
        // Some requests expire at each stage of their way.
        let is_hasty = self.busy && self.plan.seed % 4 == 2 && self.rng.random_ratio(1, 16);
        let timeout = if is_hasty { TIMEOUT / self.rng.random_range(20..1000) } else { TIMEOUT };
        let is_up = self.call_library(node, async move |node| {
            let response = node.request(group, asked, timeout).await;
            observe(|cluster, _| cluster.answer(token, &response));
        });
        if !is_up {
            self.answer(token, &Response::Rejected(Rejection::ShuttingDown));
        }
    }

    /// Asks a node something of which no history is kept; the answer comes into `probed`.
    pub(super) fn probe(&mut self, node: NodeId, group: GroupId, asked: Operation) {
        self.request(PROBES + u64::from(node.0), node, group, asked);
    }

    /// A client has its answer.
    pub(super) fn answer(&mut self, token: u64, response: &Response) {
        if token >= PROBES {
            self.probed.push((NodeId((token - PROBES) as u32), response.clone()));
            return;
        }
        if token >= SURVEYS {
            return self.surveyed(token, response);
        }
        match self.clients.answer(token, response) {
            Ok(Some(client)) => self.client_goes_on(client),
            Ok(None) => {}
            Err(why) => self.violated(None, why),
        }
        if let Some(served) = self.clients.served.take() {
            self.clients.succeeded.insert(token);
            self.judge_response(served);
        }
    }

    pub(super) fn client_goes_on(&mut self, client: usize) {
        let pause = self.clients.pause();
        self.at(self.now + pause, Event::Client(client));
    }

    /// Hears what a node recorded.
    pub(super) fn record(&mut self, id: NodeId, bytes: &[u8]) {
        if self.plan.bug == Some(Bug::RecordLost) && self.events % 1_000 == 999 {
            return;
        }
        self.evidence.record(id, bytes);
    }

    /// Something is wrong; the first one counts.
    pub(super) fn violated(&mut self, node: Option<NodeId>, what: String) {
        self.evidence.violated(node, what);
    }

    /// Events that were executed or wait.
    pub(super) const fn events(&self) -> u64 {
        self.events
    }
}
