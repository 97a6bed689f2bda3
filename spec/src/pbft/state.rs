//! What a member of a group knows. Data only: small, comparable, hashable; a phase's data lives in
//! its variant.

use super::{
    log::Log,
    message::Change,
    position::{Certificate, ChainDigest, Position, View},
    votes::Votes,
};
use crate::{Index, NodeId, Term, raft::NodeSet};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// What must survive a crash besides the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Hard {
    /// This member takes part in no earlier view.
    pub view: View,
    /// Whether it takes part in this one: it knows where the view begins, and its log has that.
    pub entered: bool,
    /// The highest certificate that it knows: its COMMITs speak of this one and of lower ones.
    pub lock: Certificate,
}

impl Hard {
    /// Of a new group: everybody knows that view 1 begins with the empty log.
    pub const FIRST: Self = Self {
        view: Term(1),
        entered: true,
        lock: Certificate {
            view: Term(0),
            at: Position { index: Index(0), digest: ChainDigest([0; 32]) },
        },
    };
}

/// One member's state. Changed by [`super::step()`] only.
///
/// Invariant: `hard.entered` exactly in [`Phase::Active`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct State {
    /// Who this is.
    pub id: NodeId,
    /// View and lock, as last written to the disk.
    pub hard: Hard,
    /// The log.
    pub log: Log,
    /// The view that made the last committed entry, if this member has yet to enter that view;
    /// else 0.
    pub learned: View,
    /// What it does in its view.
    pub phase: Phase,
    /// Votes of the current view; also before it was entered, since others may be faster.
    pub votes: Votes,
    /// Who complains about the current view.
    pub complaints: NodeSet,
    /// Each member's VIEW-CHANGE for the latest view, as far as that is not over here.
    pub changes: Vec<(View, Change)>,
}

/// Paper §4.2 and §4.4.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Phase {
    /// Takes part.
    Active {
        /// It started anew since it entered the view. As a primary it may have forgotten proposals,
        /// so it makes no others: it would look like a liar.
        resumed: bool,
    },
    /// Has left the views before, and waits to be shown where this one begins.
    Changing,
    /// Was shown where the view begins, and fetches what its log lacks.
    Entering {
        /// A quorum's VIEW-CHANGEs.
        changes: Vec<Change>,
    },
}

impl State {
    /// Forgets who made what is committed, once this member is in that view or behind it.
    pub(super) fn forget_learned(&mut self) {
        let Hard { view, entered, .. } = self.hard;
        if (self.learned, true) <= (view, entered) {
            self.learned = View::default();
        }
    }
}
