//! The PBFT model: members that run `spec::pbft::step`, their disks, and one or two that lie.
//!
//! What was signed stays signed: messages are a growing set, and anybody may hear any of them at
//! any time, in any order, any number of times. So loss, delay, repetition and reordering need no
//! state. Neither does a member that lies: its signature is there whenever it helps, on anything.
//! What is left are the others, and what they signed.
//!
//! - [`PbftModel`] is a [`Model`] under [`Bounds`], built of a [`Build`]: production's functions,
//!   or a bug put back from outside.
//! - [`Group`] is its state.
//! - [`steps`] shows its steps to `model/proof/check runs`.
//!
//! What it leaves out: bytes and signatures, time, how fetched entries are verified (see
//! [`crate::catch_up`]), and whether they are still there. Votes that complete no quorum change
//! nothing that others see, so a quorum is heard in one action.

mod bounds;
mod build;
pub(crate) mod check;
mod content;
mod describe;
mod fingerprint;
mod forwarded;
mod group;
mod liveness;
pub mod mutants;
mod possible;
mod signed;
mod sometimes;
pub mod steps;
mod turn;

pub use bounds::{Bounds, Pace, register};
pub use build::Build;
pub use content::Content;
pub use group::{Disk, Group, Member, Write};
pub use signed::Said;

use crate::{Invariant, Model, Moved, Seen, Sometimes, Step};
use roadstead_spec::{
    NodeId,
    invariants::Broken,
    pbft::{Limits, Params, Stage},
};
use serde::{Deserialize, Serialize};

/// Members of one group, of which some lie.
#[derive(Clone, Debug)]
pub struct PbftModel {
    params: Params,
    bounds: Bounds,
    build: Build,
}

/// One thing that happens to a member that does not lie. Members are named by their places in
/// [`Group::members`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// It gathers a batch, and proposes it if it may.
    Propose(u8),
    /// It hears a proposal of the primary of its view.
    Follow {
        /// Who.
        member: u8,
        /// The log that is proposed.
        log: Content,
    },
    /// It hears everybody's votes for a log.
    Hear {
        /// Who.
        member: u8,
        /// PREPAREs or COMMITs.
        stage: Stage,
        /// For which log.
        log: Content,
    },
    /// It was away, and learns from others what is committed.
    Learn {
        /// Who.
        member: u8,
        /// What is committed.
        log: Content,
    },
    /// A state transfer completes. It may have begun at any earlier time.
    Transfer {
        /// Who.
        member: u8,
        /// The committed log that leads to the state.
        log: Content,
    },
    /// The entries arrive that it needs to enter its view.
    Fetched(u8),
    /// Its view-change timer expires.
    Timeout(u8),
    /// It hears the complaints about its view.
    Leave(u8),
    /// It hears the VIEW-CHANGEs of members that are ahead.
    Join {
        /// Who.
        member: u8,
        /// The lowest view that they are for.
        view: u8,
    },
    /// It hears VIEW-CHANGEs as the next primary, or a NEW-VIEW.
    Begin {
        /// Who.
        member: u8,
        /// Which view.
        view: u8,
        /// Which of the choices of VIEW-CHANGEs that this primary has.
        choice: u8,
    },
    /// Its oldest write becomes durable, and what waited for it leaves.
    Sync(u8),
    /// It stops, with only the oldest writes under way on its disk, and starts again.
    Crash {
        /// Who.
        member: u8,
        /// How many writes became durable.
        kept: u8,
    },
}

impl PbftModel {
    /// What production runs, within these bounds.
    pub fn new(bounds: Bounds) -> Self {
        Self::of(bounds, Build::PAPER)
    }

    /// A build within these bounds.
    ///
    /// # Panics
    /// If there are too few members, or too many.
    pub fn of(bounds: Bounds, build: Build) -> Self {
        let members: Vec<NodeId> = (1..=u32::from(bounds.members)).map(NodeId).collect();
        let params = Params::new(&members, Limits::default()).expect("the bounds are right");
        Self { params, bounds, build }
    }

    /// What the configuration allows.
    pub fn bounds(&self) -> &Bounds {
        &self.bounds
    }

    /// Members that do not lie and must vote for a quorum; those that lie help.
    fn needed(&self, quorum: usize) -> usize {
        quorum.saturating_sub(self.bounds.liars.len())
    }
}

impl Model for PbftModel {
    type State = Group;
    type Action = Action;

    const KINDS: &'static [&'static str] =
        &["propose", "follow", "hear", "leave", "begin", "sync", "crash", "learn"];
    const INVARIANTS: &'static [Invariant] = check::INVARIANTS;
    const SOMETIMES: &'static [Sometimes] = sometimes::SOMETIMES;

    fn initial(&self) -> Group {
        Group::new(&self.bounds)
    }

    fn actions(&self, group: &Group, out: &mut Vec<Action>) {
        possible::actions(self, group, out);
    }

    fn kind(&self, action: Action) -> usize {
        match action {
            Action::Propose(_) => 0,
            Action::Follow { .. } => 1,
            Action::Hear { .. } => 2,
            Action::Timeout(_) | Action::Leave(_) | Action::Join { .. } => 3,
            Action::Begin { .. } | Action::Fetched(_) => 4,
            Action::Sync(_) => 5,
            Action::Crash { .. } => 6,
            Action::Learn { .. } | Action::Transfer { .. } => 7,
        }
    }

    fn step(&self, group: &mut Group, action: Action, seen: &mut Seen) -> Result<Moved, Broken> {
        let moved = turn::take(self, group, action, seen)?;
        if moved == Moved::Yes {
            check::stands(self, group, seen)?;
            if self.bounds.liveness {
                liveness::recovers(self, group)?;
            }
        }
        Ok(moved)
    }

    fn fingerprint(&self, group: &Group) -> u64 {
        fingerprint::fingerprint(self, group)
    }

    fn describe(&self, before: &Group, action: Action, after: &Group) -> Step {
        describe::describe(self, before, action, after)
    }

    fn legend(&self) -> String {
        describe::legend(self)
    }
}
