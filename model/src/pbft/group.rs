//! What the model consists of.

use super::{Bounds, Content, Said};
use roadstead_spec::{
    Index, NodeId,
    pbft::{Hard, State, found},
};
use std::collections::VecDeque;

/// A disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Disk {
    /// View and lock.
    pub hard: Hard,
    /// The log.
    pub log: Content,
    /// How many of its entries a transferred state has replaced.
    pub restored: u8,
}

/// A write under way.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Write {
    /// What the disk holds when it is durable.
    pub then: Disk,
    /// What leaves then.
    pub held: Vec<Said>,
}

/// A member that does not lie.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Member {
    /// The core's.
    pub state: State,
    /// What a crash leaves.
    pub disk: Disk,
    /// Writes under way, oldest first.
    pub writes: VecDeque<Write>,
    /// All that it ever signed and sent, in order of values.
    pub said: Vec<Said>,
}

impl Member {
    /// What the disk will hold when all writes are durable.
    pub(super) fn written(&self) -> Disk {
        self.writes.back().map_or(self.disk, |write| write.then)
    }

    /// Its log, of which the core knows the end.
    pub(super) fn log(&self) -> Content {
        Content::of(self.state.log.last())
    }
}

/// Those that do not lie, and what may still happen.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Group {
    /// In ascending order of ids.
    pub members: Vec<Member>,
    /// Crashes.
    pub crashes: u8,
    /// State transfers.
    pub transfers: u8,
}

impl Group {
    pub(super) fn new(bounds: &Bounds) -> Self {
        let honest = (1..=bounds.members).filter(|id| !bounds.liars.contains(id));
        let member = |id: u8| Member {
            state: found(NodeId(id.into())),
            disk: Disk { hard: Hard::FIRST, log: Content::default(), restored: 0 },
            writes: VecDeque::new(),
            said: Vec::new(),
        };
        Self {
            members: honest.map(member).collect(),
            crashes: bounds.crashes,
            transfers: bounds.transfers,
        }
    }
}

/// The place of an entry, as the core has it.
pub(super) fn length(index: Index) -> u8 {
    u8::try_from(index.0).expect("bounds have short logs")
}
