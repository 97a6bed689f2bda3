//! Everything nondeterministic arrives here.

use super::{
    message::Message,
    position::{Position, View},
};
use crate::{Index, NodeId};
use serde::{Deserialize, Serialize};

/// An input of the transition function. The driver owns clock, disk, network and keys, and says
/// here what they did.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Event {
    /// A message of a member of this group, which may be this member itself. The driver has checked
    /// that `from` signed it, that a quorum signed each certificate in it, that each change in it
    /// is signed by whom it names, and that a batch hashes to its end and is valid.
    Receive {
        /// The member that signed it.
        from: NodeId,
        /// What it said.
        message: Message,
    },
    /// This member has gathered a batch of requests that follows the end of its log.
    Propose {
        /// The log with the batch.
        end: Position,
    },
    /// What [`super::Effect::Fetch`] asked for is there: all entries through `end` that the log
    /// lacks.
    Fetched {
        /// The end that was wanted.
        end: Position,
        /// Through here it is the own log, as that is now.
        fork: Index,
    },
    /// So many members signed that `end` is committed that one of them does not lie, and all
    /// entries through it that the log lacks are there: this member was away.
    Learned {
        /// What is committed.
        end: Position,
        /// The view that made its last entry.
        made: View,
        /// Through here it is the own log, as that is now.
        fork: Index,
    },
    /// The same, but it was away for longer than the logs reach: the state that the log through
    /// `at` leads to is there, in the place of that log. The own log must not have `at`: this
    /// member would forget what it has signed for behind it.
    Restored {
        /// What is committed.
        at: Position,
        /// The view that made its last entry.
        made: View,
    },
    /// The view has not served this member for too long, or this member leads it and cannot go on.
    Impatient,
}
