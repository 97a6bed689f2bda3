//! What each action does, and what is checked when the nodes have heard of each other.

use super::{
    ALL_SLEEP, Action, Budget, Decisions, Frame, INVARIANTS, LEADER, NODES, Node, Rule, State,
};

use crate::{Seen, step::server};
use roadstead_spec::{
    Index, NodeId, Term,
    invariants::Broken,
    quiet::{Event, Liveness, Message, Quiet, Rest, Situation},
};

fn id(at: usize) -> NodeId {
    NodeId(at as u32 + 1)
}

fn pairs() -> impl Iterator<Item = (usize, usize)> {
    (0..NODES).flat_map(|from| (0..NODES).map(move |to| (from, to))).filter(|(from, to)| from != to)
}

impl Node {
    fn new(at: usize, boot: u64, applied: Option<u64>) -> Self {
        let liveness = Liveness::new(id(at), boot);
        Self { liveness, quiet: Quiet::Awake, applied, has_stopped: false, is_cut_off: false }
    }

    fn rest(&self) -> Option<Rest> {
        self.applied.map(|last| Rest { leader: id(LEADER), term: Term(1), last: Index(last) })
    }
}

impl State {
    pub(super) fn new(budget: Budget) -> Self {
        let nodes = std::array::from_fn(|at| Node::new(at, 0, Some(0)));
        let mut state = Self { nodes, unacknowledged: [false; NODES], frames: Vec::new(), budget };
        pairs().for_each(|(from, to)| state.beat(from, to));
        state
    }

    pub(super) fn has_leader(&self) -> bool {
        self.nodes[LEADER].applied.is_some()
    }

    pub(super) fn reaches(&self, from: usize, to: usize) -> bool {
        from == to || !(self.nodes[from].is_cut_off || self.nodes[to].is_cut_off)
    }

    pub(super) fn take(&mut self, decisions: Decisions, action: Action) {
        match action {
            Action::Ask => {
                self.budget.questions -= 1;
                self.step(decisions, LEADER, Event::Idle);
            }
            Action::Deliver(at) => {
                let frame = self.frames.remove(at);
                self.deliver(decisions, frame);
            }
            Action::Write => {
                self.budget.writes -= 1;
                self.nodes[LEADER].applied = self.nodes[LEADER].applied.map(|last| last + 1);
                self.unacknowledged = std::array::from_fn(|at| at != LEADER);
                self.step(decisions, LEADER, Event::Check);
            }
            Action::Replicate(at) | Action::LoseAcknowledgement(at) => {
                let is_lost = action == Action::LoseAcknowledgement(at);
                let is_due = !self.nodes[LEADER].quiet.is_asleep() && !self.nodes[at].has_stopped;
                self.budget.faults -= u8::from(is_due && is_lost);
                self.unacknowledged[at] &= !is_due || is_lost;
                if is_due && self.nodes[at].applied != self.nodes[LEADER].applied {
                    self.nodes[at].applied = self.nodes[LEADER].applied;
                    self.step(decisions, at, Event::Check);
                }
            }
            Action::Acknowledge(at) => self.unacknowledged[at] = false,
            Action::Beat(from, to) => self.beat(from, to),
            Action::Lose(from, to) => {
                self.budget.faults -= u8::from(self.reaches(from, to));
                self.lose(decisions, from, to);
            }
            Action::Check(at) => self.step(decisions, at, Event::Check),
            Action::Restart(at) => {
                self.budget.faults -= 1;
                let Node { liveness, is_cut_off, .. } = &self.nodes[at];
                let (boot, is_cut_off) = (liveness.epoch().boot + 1, *is_cut_off);
                self.nodes[at] = Node { is_cut_off, ..Node::new(at, boot, None) };
            }
            Action::Stop(at) => {
                self.budget.faults -= 1;
                let node = &mut self.nodes[at];
                (node.quiet, node.applied, node.has_stopped) = (Quiet::Awake, None, true);
                if decisions.has(Rule::StopWithdraws) {
                    node.liveness.withdraw();
                }
            }
            Action::Toggle(at) => {
                self.nodes[at].is_cut_off ^= true;
                self.budget.faults -= u8::from(self.nodes[at].is_cut_off);
            }
        }
    }

    fn beat(&mut self, from: usize, to: usize) {
        let epoch = self.nodes[from].liveness.epoch();
        self.nodes[to].liveness.hear(id(from), epoch);
    }

    fn lose(&mut self, decisions: Decisions, from: usize, to: usize) {
        if to == LEADER || decisions.has(Rule::SilenceCounts) {
            self.nodes[to].liveness.lose(id(from));
        }
    }

    fn deliver(&mut self, decisions: Decisions, Frame { from, to, epoch, message }: Frame) {
        let node = &mut self.nodes[to];
        if decisions.has(Rule::MessagesCarryEpoch) {
            node.liveness.hear(id(from), epoch);
        }
        let message = match (message, node.rest()) {
            (Message::Asleep(_), Some(own)) if !decisions.has(Rule::AnswerNamesRest) => {
                Message::Asleep(own)
            }
            (Message::Sleep(rest), None) if !decisions.has(Rule::FollowerCompares) => {
                return self.send(to, from, Message::Asleep(rest));
            }
            _ => message,
        };
        self.step(decisions, to, Event::Receive(id(from), message));
    }

    fn step(&mut self, decisions: Decisions, at: usize, event: Event) {
        let others = (0..NODES).filter(|other| *other != at);
        let others = others.map(|other| (id(other), self.reaches(at, other))).collect();
        let node = &mut self.nodes[at];
        let up = (0..NODES).filter(|other| node.liveness.is_up(id(*other))).count();
        let has_quorum = up > NODES / 2 || (at == LEADER && !decisions.has(Rule::QuorumCounts));
        let counts = at == LEADER && decisions.has(Rule::AcknowledgementCounts);
        let unacknowledged =
            (0..NODES).filter(|it| counts && self.unacknowledged[*it]).map(id).collect();
        let mut situation = Situation { rest: node.rest(), others, unacknowledged, has_quorum };
        if at == LEADER && node.quiet.is_asleep() && !decisions.has(Rule::LeaderNoticesReturn) {
            situation.others.clear();
        }
        for (to, message) in node.quiet.step(&node.liveness, &situation, event) {
            // It may be lost, and can only wake its receiver.
            if message != Message::Wake {
                self.send(at, to.0 as usize - 1, message);
            }
        }
    }

    fn send(&mut self, from: usize, to: usize, message: Message) {
        let frame = Frame { from, to, epoch: self.nodes[from].liveness.epoch(), message };
        if self.reaches(from, to) && !self.frames.contains(&frame) {
            self.frames.push(frame);
            self.frames.sort_by_key(|frame| (frame.from, frame.to));
        }
    }

    /// Which of the invariants would be broken if nothing happened any more, in their order.
    fn neglects(&self) -> [bool; 3] {
        let (leader, followers) = (&self.nodes[LEADER], 1..NODES);
        let is_led = |at| self.has_leader() && self.reaches(LEADER, at);
        let runs = |at: &usize| self.reaches(LEADER, *at) && !self.nodes[*at].has_stopped;
        let is_behind =
            |at: usize| self.nodes[at].applied != leader.applied || self.unacknowledged[at];
        [
            followers.clone().any(|at| self.nodes[at].quiet.is_asleep() && !is_led(at)),
            leader.quiet.is_asleep() && followers.filter(runs).any(is_behind),
            leader.quiet.is_asleep() && (0..NODES).filter(runs).count() <= NODES / 2,
        ]
    }

    pub(super) fn check(&self, decisions: Decisions, seen: &mut Seen) -> Result<(), Broken> {
        if self.nodes.iter().all(|node| !node.quiet.is_asleep()) {
            return Ok(());
        }
        self.neglects().into_iter().enumerate().for_each(|(at, fact)| seen.note_if(at, fact));
        let mut later = self.clone();
        for (from, to) in pairs() {
            if later.reaches(from, to) {
                later.beat(from, to);
            } else {
                later.lose(decisions, from, to);
            }
        }
        (0..NODES).for_each(|at| later.step(decisions, at, Event::Check));
        seen.note_if(ALL_SLEEP, later.nodes.iter().all(|node| node.quiet.is_asleep()));
        let Some(broken) = later.neglects().into_iter().position(|fact| fact) else {
            return Ok(());
        };
        let asleep = (0..NODES).filter(|at| later.nodes[*at].quiet.is_asleep()).map(server);
        let values =
            format!("still asleep after all timeouts: {}", Vec::from_iter(asleep).join(", "));
        Err(Broken { invariant: INVARIANTS[broken].id, values })
    }
}
