//! The model of a member that forgets without knowing it, on production's `spec::raft`,
//! `spec::history` and `spec::fence`.
//!
//! Node 1 founds a group alone, and lets it grow. At any moment its disk is lost or replaced by an
//! older copy, and it writes again. Its peers may be able to tell that by its hello, or not. Disks
//! and messages take no time: the model of Raft has those. One node may be cut off during an action.

mod catalog;
mod turn;

pub use catalog::register;

use crate::{Invariant, Model, Moved, Seen, Sometimes, Step, model::plain_fingerprint};
use roadstead_spec::{
    NodeId,
    fence::Witnesses,
    history::{History, Rank, Verdict},
    invariants::Broken,
    raft::{self, Event, HardState, Limits, Params},
    wire::negotiation::Loss,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use turn::Turn;

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const FOUNDER: NodeId = NODES[0];

/// What a mutant may replace.
#[derive(Clone, Copy, Debug)]
struct Decisions {
    step: fn(&Params, &mut raft::State, Event, &mut Vec<raft::Effect>),
    compares: bool,
    verdict: fn(Rank, Rank) -> Verdict,
    fences: fn(Loss) -> bool,
    stores_fence: bool,
    /// What a group begins with that is added to a replaced disk.
    added_again: HardState,
    snapshots_have_history: bool,
}

impl Decisions {
    const PRODUCTION: Self = Self {
        step: raft::step,
        compares: true,
        verdict: Rank::against,
        fences: |_| true,
        stores_fence: true,
        added_again: HardState::new(roadstead_spec::Term(0), None).forgotten(),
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
}

#[derive(Clone, Copy, Debug)]
struct Histories {
    budget: Budget,
    decisions: Decisions,
}

/// A node's member of the group.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Member {
    state: raft::State,
    history: History,
    /// What each entry says, also the compacted ones; 0 unless it is a client's write.
    values: Vec<u8>,
    /// Members with another history.
    others: BTreeMap<NodeId, Rank>,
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
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "two histories meet", twin_of: &["I-Y1", "I-Y3"] },
    Sometimes { name: "a member that has yielded serves again", twin_of: &["I-Y1"] },
    Sometimes { name: "a member that was fenced serves again", twin_of: &["I-Y2"] },
];
const MET: usize = 0;
const BACK_AFTER_YIELDING: usize = 1;
const BACK_AFTER_FENCE: usize = 2;

fn params() -> Params {
    let limits = Limits { keep_entries: 0, keep_entries_transfer: 0, ..Limits::default() };
    Params::new(&[FOUNDER], limits).expect("one voter")
}

impl Model for Histories {
    type State = World;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["client", "timer", "operator", "disk"];

    fn initial(&self) -> World {
        let mut world = World {
            budget: self.budget,
            members: [Some(Member::empty(FOUNDER, HardState::default(), true)), None, None],
            copy: None,
            evident: None,
            witnesses: Witnesses::default(),
            is_told: false,
            has_yielded: false,
            is_blind: false,
            unfenced: None,
            losses: 0,
        };
        let mut seen = Seen::default();
        let mut turn = Turn::new(self.decisions, &mut world, 0, &mut seen);
        turn.happen(FOUNDER, Event::ElectionTimeout).expect("it is alone");
        world
    }

    fn actions(&self, world: &World, out: &mut Vec<Action>) {
        let Budget { writes, timeouts, heartbeats, changes, compactions, restarts, losses } =
            world.budget;
        let mut offer = |left: u8, what, cuts: &[u32]| {
            out.extend(cuts.iter().filter(|_| left > 0).map(|&cut| Action { what, cut }));
        };
        for Member { state, .. } in world.members.iter().flatten() {
            let id = state.id.0;
            if state.as_leader().is_none() {
                offer(timeouts, What::Timeout(id), &[0, 1, 3]);
                continue;
            }
            offer(writes, What::Write(id), &[0, 1, 3]);
            offer(heartbeats, What::Heartbeat(id), &[0, 3]);
            offer(compactions, What::Compact(id), &[0]);
            for voters in (2..=3).filter(|_| state.id == FOUNDER) {
                offer(changes, What::Grow(voters), &[0, 3]);
            }
        }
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
            What::Write(_) => 0,
            What::Timeout(_) | What::Heartbeat(_) | What::Compact(_) => 1,
            What::Grow(_) | What::Restart | What::Stumble => 2,
            What::Copy | What::Lose { .. } => 3,
        }
    }

    fn step(&self, world: &mut World, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        Turn::new(self.decisions, world, action.cut, seen).take(action.what)?;
        Ok(Moved::Yes)
    }

    fn fingerprint(&self, world: &World) -> u64 {
        plain_fingerprint(world)
    }

    fn invariants(&self) -> &'static [Invariant] {
        INVARIANTS
    }

    fn sometimes(&self) -> &'static [Sometimes] {
        SOMETIMES
    }

    fn describe(&self, before: &World, Action { what, cut }: Action, after: &World) -> Step {
        let local = |id: u32, event: &str| Step::local(&format!("S{id}"), event);
        let mut step = match what {
            What::Write(id) => local(id, "receives a client write"),
            What::Timeout(id) => local(id, "times out"),
            What::Heartbeat(id) => local(id, "sends heartbeats"),
            What::Compact(id) => local(id, "compacts its log"),
            What::Grow(voters) => local(1, &format!("is asked to grow to {voters} voters")),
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
        "S1 founds the group; messages arrive at once; 0 is an entry without a write".to_owned()
    }
}

impl Member {
    fn empty(id: NodeId, hard: HardState, is_original: bool) -> Self {
        let state = raft::recover(id, hard, Default::default(), Default::default());
        Self {
            state: state.expect("an empty log contradicts nothing"),
            history: History::default(),
            values: Vec::new(),
            others: BTreeMap::new(),
            is_original,
        }
    }

    fn applied(&self) -> &[u8] {
        &self.values[..self.state.commit.0 as usize]
    }
}
