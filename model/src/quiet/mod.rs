//! The model of quiet groups: one group of three, on production's `spec::quiet`.
//!
//! The protocol is reduced to what decides on sleep: who leads, and how far each member is. Member 0
//! leads until it restarts or stops; what the others do once they are awake is the Raft and PBFT
//! models' matter. Frames are lost and reordered. A node takes another for down whenever it likes.
//!
//! The invariants are about what happens in the end. So each state is checked on a copy in which all
//! frames under way are lost, and only the heartbeats and timeouts of the nodes go on.
//!
//! Follows `impl/crates/shard/src/slot/quiet.rs`, `groups/quiet.rs` and `liveness.rs`.

mod catalog;
mod step;

pub use catalog::register;

use crate::{
    Invariant, Model, Moved, Seen, Sometimes,
    step::{Step, server},
};
use roadstead_spec::{
    invariants::Broken,
    quiet::{Epoch, Liveness, Message, Quiet},
};
use serde::{Deserialize, Serialize};

const NODES: usize = 3;
const LEADER: usize = 0;

/// A run within these budgets.
#[derive(Clone, Copy, Debug)]
struct Sleep {
    budget: Budget,
    decisions: Decisions,
}

/// How often each may still happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Budget {
    questions: u8,
    writes: u8,
    faults: u8,
}

/// What a mutant may leave out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    SilenceCounts,
    StopWithdraws,
    MessagesCarryEpoch,
    AnswerNamesRest,
    FollowerCompares,
    LeaderNoticesReturn,
    QuorumCounts,
    AcknowledgementCounts,
}

#[derive(Clone, Copy, Debug)]
struct Decisions {
    without: Option<Rule>,
}

impl Decisions {
    fn has(self, rule: Rule) -> bool {
        self.without != Some(rule)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State {
    nodes: [Node; NODES],
    /// Whether the leader lacks each member's acknowledgement of its last entry.
    unacknowledged: [bool; NODES],
    /// Sorted, so that the order of sending makes no other state.
    frames: Vec<Frame>,
    budget: Budget,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Node {
    liveness: Liveness,
    quiet: Quiet,
    /// The last entry that its member has applied; `None` while it does not know the leader, or is
    /// not the leader any more.
    applied: Option<u64>,
    has_stopped: bool,
    is_cut_off: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Frame {
    from: usize,
    to: usize,
    epoch: Epoch,
    message: Message,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    /// The leader has been idle for long enough.
    Ask,
    /// A frame arrives.
    Deliver(usize),
    /// The leader commits an entry.
    Write,
    /// A follower gets all that the leader has, and acknowledges it.
    Replicate(usize),
    /// The same, but the acknowledgement is lost.
    LoseAcknowledgement(usize),
    /// A follower acknowledges the last entry, but does not know yet that it is committed.
    Acknowledge(usize),
    /// The first node's heartbeat arrives at the second.
    Beat(usize, usize),
    /// The second node's timeout for the first ends, with a reason or without.
    Lose(usize, usize),
    /// A node's sweep reaches the group.
    Check(usize),
    /// A node restarts.
    Restart(usize),
    /// A member fails on a node that runs on.
    Stop(usize),
    /// A node loses all its connections, or gets them back.
    Toggle(usize),
}

const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-Q1",
        statement: "a follower does not stay asleep when its leader has stopped, has restarted or \
                    is cut off",
        source: "cockroachdb/cockroach#9383",
    },
    Invariant {
        id: "I-Q2",
        statement: "a leader does not stay asleep while a member that it can reach lacks an entry, \
                    does not know that it is committed, or has not acknowledged it",
        source: "tikv/tikv#18233",
    },
    Invariant {
        id: "I-Q3",
        statement: "a leader does not stay asleep without a quorum",
        source: "dissertation §6.2",
    },
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a follower sleeps, and its leader is gone", twin_of: &["I-Q1"] },
    Sometimes { name: "the leader sleeps, and a member is behind", twin_of: &["I-Q2"] },
    Sometimes { name: "the leader sleeps without a quorum", twin_of: &["I-Q3"] },
    Sometimes { name: "all members stay asleep", twin_of: &["I-Q1", "I-Q2", "I-Q3"] },
];
const ALL_SLEEP: usize = 3;

impl Model for Sleep {
    type State = State;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["group", "node", "fault"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        State::new(self.budget)
    }

    fn actions(&self, state: &State, out: &mut Vec<Action>) {
        let Budget { questions, writes, faults } = state.budget;
        if state.has_leader() {
            out.extend((questions > 0).then_some(Action::Ask));
            out.extend((writes > 0).then_some(Action::Write));
            for to in (1..NODES).filter(|to| state.reaches(LEADER, *to)) {
                out.push(Action::Replicate(to));
                if state.unacknowledged[to] {
                    out.extend((!state.nodes[to].has_stopped).then_some(Action::Acknowledge(to)));
                    out.extend((faults > 0).then_some(Action::LoseAcknowledgement(to)));
                }
            }
        }
        let arrives = |frame: &Frame| state.reaches(frame.from, frame.to);
        let frames = state.frames.iter().enumerate().filter(|(_, frame)| arrives(frame));
        out.extend(frames.map(|(at, _)| Action::Deliver(at)));
        for at in 0..NODES {
            out.push(Action::Check(at));
            for from in (0..NODES).filter(|from| *from != at) {
                let reaches = state.reaches(from, at);
                out.extend(reaches.then_some(Action::Beat(from, at)));
                out.extend((!reaches || faults > 0).then_some(Action::Lose(from, at)));
            }
            if faults > 0 {
                out.extend([Action::Restart(at), Action::Stop(at)]);
            }
            out.extend((faults > 0 || state.nodes[at].is_cut_off).then_some(Action::Toggle(at)));
        }
    }

    fn kind(&self, action: Action) -> usize {
        match action {
            Action::Ask
            | Action::Deliver(_)
            | Action::Write
            | Action::Replicate(_)
            | Action::Acknowledge(_) => 0,
            Action::Beat(..) | Action::Lose(..) | Action::Check(_) => 1,
            Action::Restart(_)
            | Action::Stop(_)
            | Action::Toggle(_)
            | Action::LoseAcknowledgement(_) => 2,
        }
    }

    fn step(&self, state: &mut State, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        let before = state.clone();
        state.take(self.decisions, action);
        if *state == before {
            return Ok(Moved::No);
        }
        state.check(self.decisions, seen)?;
        Ok(Moved::Yes)
    }

    fn describe(&self, before: &State, action: Action, after: &State) -> Step {
        let local = |at, event: &str| Step::local(&server(at), event);
        let message = |from, to, text: &str| Step::message(&server(from), &server(to), text);
        let mut step = match action {
            Action::Ask => local(LEADER, "is idle"),
            Action::Deliver(at) => {
                let frame = &before.frames[at];
                let text = match frame.message {
                    Message::Sleep(rest) => format!("Sleep(lastLogIndex={})", rest.last),
                    Message::Asleep(rest) => format!("Asleep(lastLogIndex={})", rest.last),
                    Message::Wake => "Wake".to_owned(),
                };
                message(frame.from, frame.to, &text)
            }
            Action::Write => local(LEADER, "commits an entry"),
            Action::Replicate(to) => message(LEADER, to, "AppendEntries"),
            Action::LoseAcknowledgement(to) => message(LEADER, to, "AppendEntries (response lost)"),
            Action::Acknowledge(from) => message(from, LEADER, "AppendEntries reply"),
            Action::Beat(from, to) => message(from, to, "node heartbeat"),
            Action::Lose(peer, at) => local(at, &format!("suspects {}", server(peer))),
            Action::Check(at) => local(at, "checks whether the group must wake"),
            Action::Restart(at) => local(at, "restarts"),
            Action::Stop(at) => local(at, "stops its replica"),
            Action::Toggle(at) if after.nodes[at].is_cut_off => local(at, "is partitioned"),
            Action::Toggle(at) => local(at, "reconnects"),
        };
        let phase = |node: &Node| match node.quiet {
            Quiet::Awake => "awake",
            Quiet::Asking { .. } => "asks its followers to sleep",
            Quiet::Asleep { .. } => "asleep",
        };
        for (at, (was, is)) in before.nodes.iter().zip(&after.nodes).enumerate() {
            step.change(phase(was), phase(is));
            step.details.push(format!("{}: applied {:?}, {:?}", server(at), is.applied, is.quiet));
        }
        step
    }

    fn legend(&self) -> String {
        format!("{NODES} servers; {} is the leader", server(LEADER))
    }
}
