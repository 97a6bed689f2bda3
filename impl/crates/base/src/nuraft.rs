//! The steps by which a group follows a NuRaft cluster (`docs/design/nuraft.md`).
//!
//! They go through the group's log as [messages](crate::restore::Message) that only a node may
//! send, and the applier carries them out. Their encodings are stored: append variants only.

use crate::call;
use bytes::Bytes;
use roadstead_spec::nuraft::Position;
use serde::{Deserialize, Serialize};

const FORMAT: u8 = b'N';

/// One change of a group that follows. It is answered with an [`Answer`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// It has an effect only if so many steps had one before. So none counts twice, or late. The
    /// first one closes an unused group to its clients.
    pub number: u64,
    /// Where the group is afterwards.
    pub position: Position,
    /// What happens to its data.
    pub action: Action,
}

/// See [`Step::action`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// The state machine applies these commands.
    Apply(Vec<Bytes>),
    /// The piece of a snapshot with this number, from 1 on, is stored.
    Piece(u64, Bytes),
    /// The database is restored from so many pieces.
    Install(u64),
    /// The group opens to its clients, and takes no further step.
    TakeOver,
}

/// What a group stores while it follows, and afterwards.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Following {
    /// Steps that had an effect.
    pub steps: u64,
    /// That of the last one.
    pub position: Position,
    /// Whether that was [`Action::TakeOver`].
    pub has_taken_over: bool,
}

/// What became of a [`Step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Answer {
    /// It had its effect.
    Done(Following),
    /// It had none: its number is not the next one, or the group has taken over.
    Ignored(Following),
    /// The group has data of its own.
    InUse,
    /// It is no Raft group with a database of its own.
    Unfit,
}

impl Answer {
    /// As the applier gives it.
    pub fn encode(self) -> Bytes {
        call::encode(FORMAT, &self)
    }

    /// `None` if it is none.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        call::decode(FORMAT, bytes)
    }
}
