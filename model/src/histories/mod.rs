//! The model of a member that forgets without knowing it, on production's `spec::raft`,
//! `spec::history` and `spec::fence`.
//!
//! Node 1 founds a group, alone or with the others. At any moment its disk is lost or replaced by an
//! older copy, and it writes again. Its peers may be able to tell that by its hello, or not. Disks
//! and messages take no time, except for one response: the model of Raft has those. One node may be
//! cut off during an action.

mod catalog;
mod turn;

pub use catalog::register;

use crate::{Invariant, Model, Moved, Seen, Sometimes, Step};
use roadstead_spec::{
    NodeId, Term,
    fence::Witnesses,
    history::{Check, Opening, Peer, Rank, Summary, Trust, Verdict},
    invariants::Broken,
    raft::{self, Event, HardState, Limits, Message, Params},
    wire::negotiation::Loss,
};
use serde::{Deserialize, Serialize};
use turn::{Packet, Turn};

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const FOUNDER: NodeId = NODES[0];

type Checks = fn(&mut Trust, &Params, &raft::State, Peer, &Message, Option<&Summary>) -> Check;

/// What a mutant may replace.
#[derive(Clone, Copy, Debug)]
struct Decisions {
    step: fn(&Params, &mut raft::State, Event, &mut Vec<raft::Effect>),
    check: Checks,
    trusts_leader: fn(&Trust, &raft::State, Peer) -> bool,
    accepts_snapshot: fn(&Trust, &raft::State, Peer, Term) -> bool,
    /// Overrules [`Trust::verdict`].
    verdict: Option<fn(Rank, Rank) -> Verdict>,
    detach: fn(Opening) -> Opening,
    adopts_detached: bool,
    fences: fn(Loss) -> bool,
    stores_fence: bool,
    /// What a group begins with that is added to a replaced disk.
    added_again: HardState,
    snapshots_have_history: bool,
}

impl Decisions {
    const PRODUCTION: Self = Self {
        step: raft::step,
        check: Trust::check,
        trusts_leader: Trust::trusts_leader,
        accepts_snapshot: Trust::accepts_snapshot,
        verdict: None,
        detach: Opening::detached,
        adopts_detached: true,
        fences: |_| true,
        stores_fence: true,
        added_again: HardState::new(Term(0), None).forgotten(),
        snapshots_have_history: true,
    };
}

/// What may still happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Budget {
    writes: u8,
    timeouts: u8,
    heartbeats: u8,
    changes: u8,
    compactions: u8,
    restarts: u8,
    losses: u8,
    /// Reads on followers, and snapshots that nobody has asked for.
    probes: u8,
    delays: u8,
}

/// Who founds the group, and how its leaders open their terms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Founding {
    /// Node 1. Openings are payloads.
    Alone,
    /// All nodes, as in group 0. Openings are detached.
    Together,
    /// The same with the leaders of an older release, which make no openings.
    WithoutOpenings,
}

#[derive(Clone, Copy, Debug)]
struct Histories {
    founding: Founding,
    /// Whether the founder has won the first term before the prefix.
    is_led: bool,
    /// What has happened when the search begins. It counts against the budget.
    prefix: &'static [What],
    budget: Budget,
    decisions: Decisions,
}

/// A node's member of the group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Member {
    state: raft::State,
    trust: Trust,
    /// What each entry says, also the compacted ones; 0 unless it is a client's write.
    values: Vec<u8>,
    /// Whether it has only ever heard of the history from before the loss.
    is_original: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    budget: Budget,
    members: [Option<Member>; 3],
    /// An older copy of the founder's disk.
    copy: Option<Member>,
    /// What the founder's hello gives away.
    evident: Option<Loss>,
    witnesses: Witnesses,
    /// The founder knows that it has lost data.
    is_told: bool,
    has_yielded: bool,
    /// Nothing gives the copy away, and it is one of several voters. With one that lags it can
    /// elect a leader that lacks committed entries; whoever holds those must yield.
    is_blind: bool,
    /// The founder is fenced in memory alone, and had this before.
    unfenced: Option<HardState>,
    /// How often a disk was lost.
    losses: u8,
    /// A response that is still in flight.
    delayed: Option<Box<Packet>>,
}

/// What becomes of the founder's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Disk {
    Empty,
    /// Empty, and started with `--replaces`.
    Replaced,
    Copy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum What {
    Write(u32),
    Timeout(u32),
    Heartbeat(u32),
    /// The founder asks for so many voters.
    Grow(u32),
    Compact(u32),
    Read(u32),
    /// The founder sends its state to all, as late rejections of appends would make it do.
    Snapshot,
    /// The founder sends heartbeats, and the first response is delayed.
    Delay,
    Arrive,
    Restart,
    /// The founder starts, and crashes before anything of that start is durable.
    Stumble,
    Copy,
    Lose {
        disk: Disk,
        is_evident: bool,
    },
}

/// Something happens, and all messages that follow from it arrive, but for those of node `cut`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Action {
    what: What,
    cut: u32,
}

const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-Y1",
        statement: "members that serve have equal applied prefixes, from their first contact on",
        source: "State Machine Safety, Raft paper fig. 3",
    },
    Invariant {
        id: "I-Y2",
        statement: "a member that knows that it has lost data serves nothing but the group's history",
        source: "Viewstamped Replication Revisited, §4.3",
    },
    Invariant {
        id: "I-Y3",
        statement: "a member that has lost nothing keeps what it has applied, and does not halt",
        source: "Leader Completeness, Raft paper fig. 3",
    },
    Invariant {
        id: "I-Y7",
        statement: "a follower forwards to, and reads through, only a leader that has all it has applied",
        source: "dissertation §6.4",
    },
    Invariant {
        id: "I-Y8",
        statement: "a member accepts a snapshot only from a leader that has all it has applied",
        source: "Raft paper §7",
    },
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "two histories meet", twin_of: &["I-Y1", "I-Y3"] },
    Sometimes { name: "a member that has yielded serves again", twin_of: &["I-Y1"] },
    Sometimes { name: "a fenced member serves again", twin_of: &["I-Y2"] },
    Sometimes { name: "a follower serves a read", twin_of: &["I-Y7"] },
    Sometimes { name: "a response of another boot is dropped", twin_of: &["I-Y3", "I-Y7"] },
    Sometimes { name: "a snapshot is accepted", twin_of: &["I-Y8"] },
    Sometimes { name: "a snapshot is refused", twin_of: &["I-Y8"] },
    Sometimes { name: "a member yields without openings", twin_of: &["I-Y3"] },
];
const MET: usize = 0;
const BACK_AFTER_YIELDING: usize = 1;
const BACK_AFTER_FENCE: usize = 2;
const READ: usize = 3;
const UNCOMPARED: usize = 4;
const SNAPSHOT_ACCEPTED: usize = 5;
const SNAPSHOT_REFUSED: usize = 6;
const REFUTED: usize = 7;

impl Founding {
    fn params(self) -> Params {
        let limits = Limits { keep_entries: 0, keep_entries_transfer: 0, ..Limits::default() };
        let founders = if self == Self::Alone { &NODES[..1] } else { &NODES };
        Params::new(founders, limits).expect("one or three voters")
    }
}

impl Model for Histories {
    type State = World;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["client", "timer", "operator", "disk", "network"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> World {
        let founds = |id| id == FOUNDER || self.founding != Founding::Alone;
        let mut world = World {
            budget: self.budget,
            members: NODES
                .map(|id| founds(id).then(|| Member::empty(id, HardState::default(), true))),
            copy: None,
            evident: None,
            witnesses: Witnesses::default(),
            is_told: false,
            has_yielded: false,
            is_blind: false,
            unfenced: None,
            losses: 0,
            delayed: None,
        };
        let mut seen = Seen::default();
        let mut turn = Turn::new(self, &mut world, 0, &mut seen);
        if self.is_led {
            turn.happen(FOUNDER, Event::ElectionTimeout)
                .and_then(|()| turn.deliver_all())
                .expect("no faults");
        }
        self.prefix.iter().try_for_each(|what| turn.take(*what)).expect("no faults");
        world
    }

    fn actions(&self, world: &World, out: &mut Vec<Action>) {
        let Budget {
            writes,
            timeouts,
            heartbeats,
            changes,
            compactions,
            restarts,
            losses,
            probes,
            delays,
        } = world.budget;
        // Three founders fork if one lags before the loss, and the other is cut off after it.
        let other = if self.founding != Founding::Alone && world.losses > 0 { 2 } else { 3 };
        let mut offer = |left: u8, what, cuts: &[u32]| {
            out.extend(cuts.iter().filter(|_| left > 0).map(|&cut| Action { what, cut }));
        };
        for Member { state, .. } in world.members.iter().flatten() {
            let id = state.id.0;
            if state.as_leader().is_none() {
                offer(timeouts, What::Timeout(id), &[0, 1, other]);
                offer(probes, What::Read(id), &[0]);
                continue;
            }
            offer(writes, What::Write(id), &[0, 1, other]);
            offer(heartbeats, What::Heartbeat(id), &[0, other]);
            offer(compactions, What::Compact(id), &[0]);
            if state.id == FOUNDER {
                // A delayed response may then be the first contact.
                let cuts = if world.delayed.is_some() { &[0, 1, 3][..] } else { &[0, 3] };
                (2..=3).for_each(|voters| offer(changes, What::Grow(voters), cuts));
                offer(probes, What::Snapshot, &[0]);
                offer(delays, What::Delay, &[0]);
            }
        }
        offer(world.delayed.is_some().into(), What::Arrive, &[0]);
        offer(restarts.min(world.losses), What::Restart, &[1]);
        offer(if world.losses == 0 { restarts } else { 0 }, What::Stumble, &[0]);
        offer(if world.copy.is_none() { losses } else { 0 }, What::Copy, &[0]);
        let has_peers = world.members[1].is_some();
        let disks =
            if world.copy.is_some() { &[Disk::Copy][..] } else { &[Disk::Empty, Disk::Replaced] };
        for &disk in disks.iter().filter(|_| has_peers) {
            offer(losses, What::Lose { disk, is_evident: false }, &[1]);
            offer(losses, What::Lose { disk, is_evident: true }, &[1]);
        }
    }

    fn kind(&self, action: Action) -> usize {
        match action.what {
            What::Write(_) | What::Read(_) => 0,
            What::Timeout(_) | What::Heartbeat(_) | What::Compact(_) => 1,
            What::Grow(_) | What::Restart | What::Stumble => 2,
            What::Copy | What::Lose { .. } => 3,
            What::Snapshot | What::Delay | What::Arrive => 4,
        }
    }

    fn step(&self, world: &mut World, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        Turn::new(self, world, action.cut, seen).take(action.what)?;
        Ok(Moved::Yes)
    }

    fn describe(&self, before: &World, Action { what, cut }: Action, after: &World) -> Step {
        let local = |id: u32, event: &str| Step::local(&format!("S{id}"), event);
        let mut step = match what {
            What::Write(id) => local(id, "receives a client write"),
            What::Timeout(id) => local(id, "times out"),
            What::Heartbeat(id) => local(id, "sends heartbeats"),
            What::Compact(id) => local(id, "compacts its log"),
            What::Grow(voters) => local(1, &format!("is asked to grow to {voters} voters")),
            What::Read(id) => local(id, "receives a linearizable read"),
            What::Snapshot => local(1, "sends snapshots"),
            What::Delay => local(1, "sends heartbeats, and a response is delayed"),
            What::Arrive => local(1, "receives the delayed response"),
            What::Restart => local(1, "restarts"),
            What::Stumble => local(1, "restarts, and crashes before fsync"),
            What::Copy => local(1, "has its disk copied"),
            What::Lose { disk, is_evident } => {
                let disk = match disk {
                    Disk::Empty => "an empty disk",
                    Disk::Replaced => "an empty disk and --replaces",
                    Disk::Copy => "the older copy of its disk",
                };
                let evident = if is_evident { ", which peers can detect" } else { "" };
                local(1, &format!("restarts with {disk}{evident}"))
            }
        };
        if cut != 0 {
            step.event += &format!(" while S{cut} is partitioned");
        }
        let applied = |it: &Member| format!("S{} applied={:?}", it.state.id, it.applied());
        for (was, is) in before.members.iter().zip(&after.members) {
            let Some(is) = is else { continue };
            step.change(&was.as_ref().map(applied).unwrap_or_default(), &applied(is));
            step.details.push(format!("S{} currentTerm={}", is.state.id, is.state.hard.term));
        }
        step
    }

    fn legend(&self) -> String {
        let who = if self.founding == Founding::Alone { "S1 founds" } else { "S1 to S3 found" };
        let mut legend =
            format!("{who} the group; messages arrive at once; 0 is an entry without a write");
        if !self.prefix.is_empty() {
            legend += &format!("; the search begins after {:?}", self.prefix);
        }
        legend
    }
}

impl Member {
    fn empty(id: NodeId, hard: HardState, is_original: bool) -> Self {
        let state = raft::recover(id, hard, Default::default(), Default::default());
        Self {
            state: state.expect("an empty log contradicts nothing"),
            trust: Trust::default(),
            values: Vec::new(),
            is_original,
        }
    }

    fn applied(&self) -> &[u8] {
        &self.values[..self.state.commit.0 as usize]
    }
}
