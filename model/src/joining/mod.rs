//! The model of nodes that enter and leave a Raft group, on production's `spec::raft` and
//! `spec::invitation`.
//!
//! Nodes 1 to 3 are the founders, and node 4 is added. All share a PBFT group, so none trusts another
//! without a reason, and node 5 lies. Disks and messages take no time, but a notice of removal may be
//! arbitrarily late. One node may be cut off during an action.

mod catalog;
mod turn;

pub use catalog::register;

use crate::{Invariant, Model, Moved, Seen, Sometimes, Step};
use roadstead_spec::{
    EntryId, Index, NodeId,
    invariants::Broken,
    invitation::{self, Referral, Sender},
    raft::{self, Event, HardState, Limits, Message, Params, State},
};
use serde::{Deserialize, Serialize};
use turn::Turn;

const LIAR: NodeId = NodeId(5);

/// What a mutant may replace.
#[derive(Clone, Copy, Debug)]
struct Decisions {
    trusts: fn(&Referral, &Params, &State, Sender) -> bool,
    receive: fn(&mut Referral, &Params, &State, Sender, NodeId),
    floor: fn(&Params, &State, NodeId) -> Option<EntryId>,
    absence: fn(&Params, &State, NodeId) -> Option<EntryId>,
    believes_removal: fn(&State, EntryId) -> bool,
    is_added_again: fn(EntryId, &Message) -> bool,
}

impl Decisions {
    const PRODUCTION: Self = Self {
        trusts: Referral::trusts,
        receive: Referral::receive,
        floor: invitation::floor,
        // It covers `removal`, which gives the same answer in fewer states.
        absence: invitation::absence,
        believes_removal: invitation::believes_removal,
        is_added_again: invitation::is_added_again,
    };
}

/// What may still happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct Budget {
    changes: u8,
    timeouts: u8,
    heartbeats: u8,
    notices: u8,
    lies: u8,
}

#[derive(Clone, Debug)]
struct Joining {
    params: Params,
    /// So many of the founders have the group at first.
    started: u32,
    /// The sets of voters that an operator may ask for.
    goals: &'static [&'static [u32]],
    budget: Budget,
    decisions: Decisions,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Member {
    state: State,
    referral: Referral,
    removed_at: Option<EntryId>,
    has_left: bool,
    /// The index of the configuration that its inviter knew to be committed.
    invited_under: Index,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct World {
    budget: Budget,
    members: [Option<Member>; 4],
    /// What deleted replicas have left.
    seats: [HardState; 4],
    /// A notice of removal that is in flight: sender, receiver and entry.
    notice: Option<(NodeId, NodeId, EntryId)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum What {
    Change {
        goal: usize,
    },
    Timeout,
    Heartbeat,
    SendNotice {
        to: u32,
    },
    ReceiveNotice,
    Delete,
    /// The liar names itself as the leader.
    Lie,
}

/// Something happens at a node. All messages that follow arrive, except those of node `cut`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Action {
    node: u32,
    what: What,
    cut: u32,
}

const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-J1",
        statement: "no voter of the latest committed configuration believes that it was removed",
        source: "docs/design/replication.md",
    },
    Invariant {
        id: "I-J2",
        statement: "an invited member never campaigns under a configuration older than its inviter's committed one",
        source: "docs/design/replication.md",
    },
    Invariant {
        id: "I-J3",
        statement: "a member that has caught up does not trust a Byzantine node that was never a member",
        source: "docs/design/replication.md",
    },
    Invariant {
        id: "I-J4",
        statement: "a replica that the latest leader's committed log does not name learns so if it asks that leader",
        source: "docs/design/replication.md",
    },
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a voter ignores a late notice of its removal", twin_of: &["I-J1"] },
    Sometimes { name: "a member that deleted its data catches up again", twin_of: &["I-J1"] },
    Sometimes { name: "an invited member campaigns", twin_of: &["I-J2"] },
    Sometimes { name: "a member accepts a leader by referral", twin_of: &["I-J3"] },
    Sometimes { name: "a member that the Byzantine node misled catches up", twin_of: &["I-J3"] },
    Sometimes { name: "the first addition to a group is truncated", twin_of: &["I-J4"] },
];
const LATE_NOTICE: usize = 0;
const RETURNED: usize = 1;
const CAMPAIGNED: usize = 2;
const REFERRED: usize = 3;
const MISLED: usize = 4;
const TRUNCATED: usize = 5;

impl Joining {
    fn new(started: u32, goals: &'static [&'static [u32]], budget: Budget) -> Self {
        let params = Params::new(&[1, 2, 3].map(NodeId), Limits::default()).expect("three voters");
        Self { params, started, goals, budget, decisions: Decisions::PRODUCTION }
    }
}

impl Member {
    fn empty(id: NodeId, hard: HardState, invited_under: Index) -> Self {
        let state = raft::recover(id, hard, Default::default(), Index(0));
        let state = state.expect("an empty log contradicts nothing");
        Self {
            state,
            referral: Referral::default(),
            removed_at: None,
            has_left: false,
            invited_under,
        }
    }

    fn has_caught_up(&self) -> bool {
        self.state.log.last_id() >= self.state.hard.held
    }
}

impl Model for Joining {
    type State = World;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["operator", "timer", "network"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> World {
        let founder = |id| Member::empty(NodeId(id), HardState::default(), Index(0));
        let members = [1, 2, 3, 4].map(|id| (id <= self.started).then(|| founder(id)));
        let mut world =
            World { budget: self.budget, members, seats: Default::default(), notice: None };
        Turn::new(self, &mut world, 0, &mut Seen::default()).run(NodeId(1), Event::ElectionTimeout);
        world
    }

    fn actions(&self, world: &World, out: &mut Vec<Action>) {
        let Budget { changes, timeouts, heartbeats, notices, lies } = world.budget;
        for Member { state, removed_at, .. } in world.members.iter().flatten() {
            let (node, leads) = (state.id.0, state.as_leader().is_some());
            let mut offer = |is_possible: bool, what, cuts: &[u32]| {
                out.extend(cuts.iter().filter(|_| is_possible).map(|&cut| Action {
                    node,
                    what,
                    cut,
                }));
            };
            for goal in 0..self.goals.len() {
                offer(leads && changes > 0, What::Change { goal }, &[0, 2, 3]);
            }
            offer(leads && heartbeats > 0, What::Heartbeat, &[0, 3]);
            offer(!leads && removed_at.is_none() && timeouts > 0, What::Timeout, &[0, 1]);
            for to in 1..=4 {
                let is_due = (self.decisions.absence)(&self.params, state, NodeId(to)).is_some();
                offer(is_due && to != node && notices > 0, What::SendNotice { to }, &[0]);
            }
            offer(world.notice.is_some_and(|(_, to, _)| to == state.id), What::ReceiveNotice, &[0]);
            offer(removed_at.is_some(), What::Delete, &[0]);
            offer(lies > 0, What::Lie, &[0]);
        }
    }

    fn kind(&self, action: Action) -> usize {
        match action.what {
            What::Change { .. } => 0,
            What::Timeout | What::Heartbeat | What::Delete => 1,
            What::SendNotice { .. } | What::ReceiveNotice | What::Lie => 2,
        }
    }

    fn step(&self, world: &mut World, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        Turn::new(self, world, action.cut, seen).take(NodeId(action.node), action.what)?;
        Ok(Moved::Yes)
    }

    fn describe(&self, before: &World, Action { node, what, cut }: Action, after: &World) -> Step {
        let mut event = match what {
            What::Change { goal } => format!("is asked for the voters {:?}", self.goals[goal]),
            What::Timeout => "times out".to_owned(),
            What::Heartbeat => "sends heartbeats".to_owned(),
            What::SendNotice { to } => format!("sends S{to} a notice of its removal"),
            What::ReceiveNotice => "receives the notice".to_owned(),
            What::Delete => "deletes its replica".to_owned(),
            What::Lie => format!("hears from S{LIAR} that S{LIAR} leads"),
        };
        if cut != 0 {
            event += &format!(" while S{cut} is partitioned");
        }
        let mut step = Step::local(&format!("S{node}"), &event);
        let show = |it: &Member| {
            let removed = if it.removed_at.is_some() { " removed" } else { "" };
            format!("S{} last={}{removed}", it.state.id, it.state.log.last())
        };
        for (was, is) in before.members.iter().zip(&after.members) {
            let Some(is) = is else { continue };
            step.change(&was.as_ref().map(show).unwrap_or_default(), &show(is));
        }
        step
    }

    fn legend(&self) -> String {
        format!(
            "S1 to S3 are founders, of which {} have started; S1 leads; S5 is Byzantine",
            self.started
        )
    }
}
