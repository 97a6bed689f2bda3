//! The model of a node that is restored from a snapshot of its running machine, on production's
//! `spec::watermark` and `spec::roll_call`.
//!
//! S1 writes, crashes, and is restored once. S2 receives its reports, and may crash too. S3 lags,
//! knows nothing, and asks for a vote. Handshakes and reports take no time; syncs of S1 do.

use crate::{
    Invariant, Model, Moved, Seen, Sometimes, Step,
    bug::{self, Bug},
    catalog::{Catalog, Tier},
    engine::breadth::Limits,
};
use roadstead_spec::{
    NodeId,
    invariants::Broken,
    roll_call::RollCall,
    watermark::{Pair, Record, Watermark, Watermarks},
};
use serde::{Deserialize, Serialize};

const NODE: NodeId = NodeId(1);
const HEALTHY: NodeId = NodeId(2);
const LAGGING: NodeId = NodeId(3);
const WRITES_MAX: u8 = 2;
const CRASHES_MAX: u8 = 2;

/// The model, with the decisions that a mutant may replace.
#[derive(Clone, Copy, Debug)]
struct Rollback {
    refuses: fn(Pair, Pair) -> bool,
    may_vote: fn(&RollCall) -> bool,
    advance: fn(&mut Watermarks, Watermark),
    lags: fn(&Watermarks, NodeId) -> bool,
}

const PRODUCTION: Rollback = Rollback {
    refuses: Pair::shows_rollback_of,
    may_vote: RollCall::is_complete,
    advance: Watermarks::advance,
    lags: Watermarks::lags,
};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Disk {
    record: Record,
    position: Watermark,
    /// One bit for each write that it holds, or that a fence covers.
    writes: u8,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct State {
    node: Process,
    disk: Disk,
    snapshot: Option<Disk>,
    peer: Watermarks,
    /// The writes that S1 had synced when it last sent frames to S2, which may acknowledge them.
    heard: u8,
    /// Both, as S2 has stored them.
    peer_disk: (Record, u8),
    writes: u8,
    crashes: u8,
    is_restored: bool,
    is_fenced: bool,
}

/// What S1 loses in a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
struct Process {
    watermarks: Watermarks,
    roll_call: RollCall,
    /// The disk after the sync that is under way.
    syncing: Option<Disk>,
    reaches_healthy: bool,
    reaches_lagging: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Action {
    Write,
    WriteRecord,
    Sync,
    DialHealthy,
    DialLagging,
    Report,
    Vote,
    PeerSync,
    Crash,
    PeerCrash,
    Snapshot,
    Restore,
}

const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-Y4",
        statement: "a peer refuses a node that lacks a write which it may have acknowledged to that peer, until it is fenced",
        source: "spec::watermark",
    },
    Invariant {
        id: "I-Y5",
        statement: "a node is refused only between a restore and its fence, never for a crash",
        source: "spec::watermark",
    },
    Invariant {
        id: "I-Y6",
        statement: "a node does not vote while a reachable peer knows that it has lost a write",
        source: "spec::roll_call",
    },
];

const SOMETIMES: &[Sometimes] = &[
    Sometimes { name: "a restored node is refused", twin_of: &["I-Y4"] },
    Sometimes { name: "a fenced node is accepted", twin_of: &["I-Y5"] },
    Sometimes { name: "a restored node votes", twin_of: &["I-Y6"] },
];
const REFUSED: usize = 0;
const ACCEPTED: usize = 1;
const VOTED: usize = 2;

impl State {
    fn restart(&mut self) {
        self.disk.position.boot += 1;
        let watermarks = Watermarks::new(self.disk.record.clone(), self.disk.position);
        self.node = Process { watermarks, ..Process::default() };
    }

    fn fence(&mut self, met: u64) {
        let Self { node, disk, .. } = self;
        disk.position.boot = disk.position.boot.max(met) + 1;
        node.watermarks.fence(disk.position.boot);
        node.watermarks.advance(disk.position);
        disk.record = node.watermarks.unsaved().expect("the floor has risen").clone();
        node.watermarks.saved(Some(disk.record.clone()));
        (disk.writes, node.syncing, self.is_fenced) = (u8::MAX, None, true);
    }

    fn check_no_known_loss(&self, invariant: &'static str) -> Result<(), Broken> {
        let lost = self.heard & !self.disk.writes;
        if lost == 0 {
            return Ok(());
        }
        let write = lost.trailing_zeros() + 1;
        Err(Broken {
            invariant,
            values: format!("S1 lacks write {write}, which it may have acknowledged to S2"),
        })
    }
}

impl Rollback {
    fn dial_healthy(&self, state: &mut State, seen: &mut Seen) -> Result<(), Broken> {
        let (known, node) = (state.peer.pair(NODE), &mut state.node);
        node.roll_call.dial(HEALTHY);
        if !(self.refuses)(known, node.watermarks.pair(HEALTHY)) {
            node.reaches_healthy = true;
            node.watermarks.connect(HEALTHY);
            node.roll_call.connect(HEALTHY, [HEALTHY, LAGGING]);
            seen.note_if(ACCEPTED, state.is_fenced);
            return state.check_no_known_loss("I-Y4");
        }
        if !state.is_restored || state.is_fenced {
            return Err(Broken { invariant: "I-Y5", values: "S2 refuses S1".to_owned() });
        }
        seen.note(REFUSED);
        state.fence(known.received.boot);
        state.node.roll_call.disconnect(HEALTHY);
        Ok(())
    }
}

impl Model for Rollback {
    type State = State;
    type Action = Action;

    const KINDS: &'static [&'static str] = &["disk", "network", "fault"];
    const INVARIANTS: &'static [Invariant] = INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = SOMETIMES;

    fn initial(&self) -> State {
        let mut state = State::default();
        state.restart();
        state
    }

    fn actions(&self, state: &State, out: &mut Vec<Action>) {
        let node = &state.node;
        let all = [
            (Action::Write, node.syncing.is_none() && state.writes < WRITES_MAX),
            (Action::WriteRecord, node.syncing.is_none() && node.watermarks.unsaved().is_some()),
            (Action::Sync, node.syncing.is_some()),
            (Action::DialHealthy, !node.reaches_healthy),
            (Action::DialLagging, !node.reaches_lagging),
            (Action::Report, node.reaches_healthy && !(self.lags)(&node.watermarks, HEALTHY)),
            (Action::Vote, node.reaches_lagging && (self.may_vote)(&node.roll_call)),
            (Action::PeerSync, state.peer.unsaved().is_some()),
            (Action::Crash, state.crashes < CRASHES_MAX),
            (Action::PeerCrash, state.crashes < CRASHES_MAX),
            (Action::Snapshot, state.snapshot.is_none() && !state.is_restored),
            (Action::Restore, state.snapshot.is_some()),
        ];
        out.extend(all.into_iter().filter_map(|(action, is_enabled)| is_enabled.then_some(action)));
    }

    fn kind(&self, action: Action) -> usize {
        match action {
            Action::Write | Action::WriteRecord | Action::Sync | Action::PeerSync => 0,
            Action::DialHealthy | Action::DialLagging | Action::Report | Action::Vote => 1,
            Action::Crash | Action::PeerCrash | Action::Snapshot | Action::Restore => 2,
        }
    }

    fn step(&self, state: &mut State, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        let node = &mut state.node;
        match action {
            Action::Write => {
                let mut disk = state.disk.clone();
                disk.position.batch += 1;
                disk.writes |= 1 << state.writes;
                state.writes += 1;
                (self.advance)(&mut node.watermarks, disk.position);
                disk.record = node.watermarks.unsaved().cloned().unwrap_or(disk.record);
                node.syncing = Some(disk);
            }
            Action::WriteRecord => {
                let record = node.watermarks.unsaved().expect("it has changed").clone();
                node.syncing = Some(Disk { record, ..state.disk.clone() });
            }
            Action::Sync => {
                let disk = node.syncing.take().expect("a sync is under way");
                node.watermarks.saved(Some(disk.record.clone()));
                state.disk = disk;
            }
            Action::DialHealthy => self.dial_healthy(state, seen)?,
            Action::DialLagging => {
                node.reaches_lagging = true;
                node.roll_call.connect(LAGGING, [HEALTHY, LAGGING]);
            }
            Action::Report => {
                state.peer.receive(NODE, node.watermarks.report(HEALTHY).expect("it is connected"));
                state.heard |= state.disk.writes;
            }
            Action::Vote => {
                seen.note_if(VOTED, state.is_restored);
                state.check_no_known_loss("I-Y6")?;
            }
            Action::PeerSync => {
                let record = state.peer.unsaved().expect("it has changed").clone();
                state.peer.saved(Some(record.clone()));
                state.peer_disk = (record, state.heard);
            }
            Action::Crash => {
                state.crashes += 1;
                state.restart();
            }
            Action::PeerCrash => {
                state.crashes += 1;
                state.peer = Watermarks::new(state.peer_disk.0.clone(), Watermark::default());
                state.heard = state.peer_disk.1;
                node.reaches_healthy = false;
                node.watermarks.disconnect(HEALTHY);
                node.roll_call.disconnect(HEALTHY);
            }
            Action::Snapshot => state.snapshot = Some(state.disk.clone()),
            Action::Restore => {
                state.disk = state.snapshot.take().expect("a snapshot was taken");
                state.is_restored = true;
                state.restart();
            }
        }
        Ok(Moved::Yes)
    }

    fn describe(&self, _: &State, action: Action, after: &State) -> Step {
        match action {
            Action::Write => Step::local("S1", &format!("begins write {}", after.writes)),
            Action::WriteRecord => Step::local("S1", "begins to write its watermarks"),
            Action::Sync => Step::local("S1", "fsync"),
            Action::DialHealthy => Step::message("S1", "S2", "Hello"),
            Action::DialLagging => Step::message("S1", "S3", "Hello"),
            Action::Report => Step::message("S1", "S2", "Watermark, Ack"),
            Action::Vote => Step::message("S1", "S3", "Vote"),
            Action::PeerSync => Step::local("S2", "fsync"),
            Action::Crash => Step::local("S1", "crashes and restarts"),
            Action::PeerCrash => Step::local("S2", "crashes and restarts"),
            Action::Snapshot => Step::local("S1", "has its disk copied while it runs"),
            Action::Restore => Step::local("S1", "restarts with the copy"),
        }
    }

    fn legend(&self) -> String {
        "S2 is healthy and reachable; S3 lags".to_owned()
    }
}

const RELEASED: &str = "Roadstead 0.3, reproduced";
const MADE_UP: &str = "a part of `spec::watermark`, removed";

const BUGS: &[Bug<Rollback>] = &[
    Bug {
        id: "B-Y10",
        mechanism: "a handshake compares only boot counts",
        source: RELEASED,
        invariants: &["I-Y4"],
        put_in: |model| model.refuses = |peer, node| peer.received.boot > node.own.boot,
    },
    Bug {
        id: "B-Y11",
        mechanism: "a node votes as soon as one peer accepts it",
        source: RELEASED,
        invariants: &["I-Y6"],
        put_in: |model| model.may_vote = |_| true,
    },
    Bug {
        id: "B-Y12",
        mechanism: "a watermark advances before the peer has checked it",
        source: MADE_UP,
        invariants: &["I-Y4"],
        put_in: |model| {
            model.advance = |watermarks, position| {
                watermarks.connect(HEALTHY);
                watermarks.advance(position);
            }
        },
    },
    Bug {
        id: "B-Y13",
        mechanism: "a watermark is reported before it is synced",
        source: MADE_UP,
        invariants: &["I-Y5"],
        put_in: |model| {
            model.advance = |watermarks, position| {
                watermarks.advance(position);
                watermarks.saved(watermarks.unsaved().cloned());
            }
        },
    },
    Bug {
        id: "B-Y37",
        mechanism: "a new connection carries frames before its watermark is synced",
        source: MADE_UP,
        invariants: &["I-Y4"],
        put_in: |model| model.lags = |_, _| false,
    },
];

/// Enters the model into the catalog.
pub fn register(catalog: &mut Catalog) {
    let model = catalog.model("watermarks", "a node restored from a snapshot of its machine");
    let words = "3 nodes, 2 writes, 2 crashes, 1 restore";
    model.search("watermarks-quick", Tier::Quick, words, PRODUCTION).golden(116_485, 24);
    bug::register(model, BUGS, |mutant, put_in| {
        let mut model = PRODUCTION;
        put_in(&mut model);
        mutant.breadth("as watermarks-quick", model, Limits::DEFAULT);
    });
}
