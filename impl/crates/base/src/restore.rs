//! The messages that restore a group of any service from a backup (`docs/design/restore.md`).
//!
//! They go through the group's log as commands do, and the applier carries them out itself. Only a
//! node may send a [`Begin`], which names the hash of the first piece. Each piece names the hash of
//! the next one. So anybody may send pieces, in any order and repeatedly: only the next one of the
//! backup that an operator has chosen has an effect.

use crate::{answer::Withheld, outcome::Reason};
use bytes::Bytes;
use roadstead_spec::restore::Stage;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// How a [`Message`] begins. No state machine gets a command or query that begins so.
const PREFIX: &[u8] = b"\xff\0roadstead restore 1\0\xff";

/// A SHA-256.
pub type Hash = [u8; 32];

/// The response is the [`Progress`] of the restore, unless the variant says otherwise.
///
/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Message {
    /// Only in stored logs: does what [`Order::Begin`] does.
    Begin(Begin),
    /// Command: a piece of the backup.
    Piece {
        /// [`Begin::id`].
        id: Hash,
        /// The [`link`] of the piece behind it; zeros in the last one.
        next: Hash,
        /// An encoded [`Body`].
        body: Bytes,
    },
    /// Query: changes nothing.
    Ask {
        /// [`Begin::id`].
        id: Hash,
    },
    /// Command: the group gets its data from a NuRaft cluster. It has an answer of its own. As a
    /// query it is ignored, and the answer is empty unless the group follows.
    NuRaft(crate::nuraft::Step),
    /// Query, open to all clients: returns the [`Status`].
    Status {
        /// [`Begin::id`].
        id: Hash,
    },
    /// Command, open to all clients: does one step of the work that an [`Order`] has started, and
    /// returns the [`Status`].
    Advance {
        /// [`Begin::id`].
        id: Hash,
    },
    /// Command: returns the [`Status`].
    Order {
        /// What the operator wants.
        order: Order,
        /// With [`Order::Replace`]: what the group was created with. An undo may return to it.
        founding: Option<Origin>,
    },
    /// Query: passes a query about users to the state machine, even if the group is closed.
    Users(Bytes),
    /// Like [`Self::Order`], but an undo keeps the history. Members of release 0.4 cannot read it.
    OrderKeepingHistory {
        /// What the operator wants.
        order: Order,
        /// With [`Order::Replace`]: what the group was created with.
        founding: Option<Origin>,
    },
}

/// An operator's decision. `run` must exceed [`Status::run`], so a duplicate has no effect.
///
/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
#[expect(missing_docs, reason = "the type describes the fields")]
pub enum Order {
    /// Returns to the kept data.
    Undo { run: u64 },
    /// Deletes the kept data.
    Discard { run: u64 },
    /// Closes a live group, keeps its data, and restores a backup in its place.
    Replace { run: u64, begin: Begin },
    /// Closes a group that is unused or closed, and deletes some of what it holds.
    Begin(Begin),
}

impl Order {
    /// The backup that it restores.
    pub const fn begin(&self) -> Option<&Begin> {
        match self {
            Self::Begin(begin) | Self::Replace { begin, .. } => Some(begin),
            Self::Undo { .. } | Self::Discard { .. } => None,
        }
    }
}

/// All that a command needs to know of a group to start or resume a restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Status {
    /// Of the backup that the request named.
    pub progress: Progress,
    /// Of the in-place restore.
    pub stage: Stage,
    /// Of the last [`Order`] that took effect.
    pub run: u64,
    /// Whether any restore has ever begun in the group.
    pub has_begun: bool,
    /// Whether any restore or undo is unfinished.
    pub is_closed: bool,
    /// Whether the last in-place restore is undone, or being undone.
    pub is_undone: bool,
    /// Whether the service has a database of its own, which cannot be kept for an undo.
    pub has_database: bool,
}

impl From<Progress> for Status {
    fn from(progress: Progress) -> Self {
        Self {
            progress,
            stage: Stage::Idle,
            run: 0,
            has_begun: !matches!(progress, Progress::NotBegun | Progress::InUse),
            is_closed: matches!(progress, Progress::Clearing | Progress::Loading(_)),
            is_undone: false,
            has_database: false,
        }
    }
}

impl Status {
    /// As a response.
    pub fn encode(self) -> Bytes {
        encode(PREFIX, &self)
    }

    /// `None` if this is another response.
    pub fn decode(response: &[u8]) -> Option<Self> {
        postcard::from_bytes(response.strip_prefix(PREFIX)?).ok()
    }
}

/// Body of `POST /v1/groups/ID/restore/orders` and `…/approvals`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OrderRequest {
    /// The service that the group must have.
    pub service: String,
    /// What the node is to propose.
    pub order: Order,
}

/// Names all that a restore writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Begin {
    /// The [`link`] of the first piece.
    pub first: Hash,
    /// `None` if the file does not say: it is one of keys alone.
    pub origin: Option<Origin>,
}

/// The [genesis](crate::state_machine::Genesis) of the group that was saved. The restored group
/// takes it over, so that what clients have signed stays valid under any id and protocol.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// Its first incarnation.
    pub incarnation: u64,
    /// Its text.
    pub genesis: String,
}

/// What a piece holds. The order of the variants is part of the stored format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Body {
    /// Stored keys and values.
    Items {
        /// Whether the first value goes on where the last one of the piece before was cut.
        continues: bool,
        /// In any order.
        items: Vec<(Bytes, Bytes)>,
    },
    /// The last piece: the state machine opens the data, and applies these commands.
    Open(Vec<Bytes>),
    /// Replaces earlier items by one whose value is theirs, concatenated. A value that `continues`
    /// is rewritten with each piece, which is too slow for the largest ones.
    Join {
        /// The key of the new item.
        key: Bytes,
        /// The keys of its parts, in order.
        parts: Vec<Bytes>,
    },
}

/// How far one restore is in a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Progress {
    /// It may begin: the group is unused, or closed for another restore, which this one would end.
    NotBegun,
    /// It may not: clients have written to the group.
    InUse,
    /// The group is closed. It wants [`Order::Begin`] again, to delete more.
    Clearing,
    /// The group is closed, and has so many pieces.
    Loading(u64),
    /// The group has all, and serves.
    Done,
    /// The same, and clients have written since.
    Changed,
}

/// Body of `POST /v1/groups/ID/restore`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Asked {
    /// The service that the data is of.
    pub service: String,
    /// What the node is to propose.
    pub begin: Begin,
    /// It proposes nothing, and only answers.
    pub check_only: bool,
}

/// The answer to that.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reached {
    /// Of that restore.
    pub progress: Progress,
}

impl Begin {
    /// Tells this restore from all others.
    pub fn id(&self) -> Hash {
        Sha256::digest(encode(&[], self)).into()
    }
}

/// The hash that a piece is known by: of its body's SHA-256, and of the link behind it.
pub fn link(body: &Hash, next: &Hash) -> Hash {
    Sha256::new_with_prefix(body).chain_update(next).finalize().into()
}

fn encode(prefix: &[u8], value: &impl Serialize) -> Bytes {
    // A vector takes everything, and all our sequences know their length.
    postcard::to_extend(value, prefix.to_vec()).unwrap_or_default().into()
}

impl Message {
    /// As a command or query.
    pub fn encode(&self) -> Bytes {
        encode(PREFIX, self)
    }

    /// `None` if it is none, or malformed.
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes(bytes.strip_prefix(PREFIX)?).ok()
    }
}

impl Body {
    /// As a piece holds it.
    pub fn encode(&self) -> Bytes {
        encode(&[], self)
    }
}

impl Progress {
    /// As an answer.
    pub fn encode(self) -> Bytes {
        encode(PREFIX, &self)
    }

    /// `None` if this is another response.
    pub fn decode(answer: &[u8]) -> Option<Self> {
        postcard::from_bytes(answer.strip_prefix(PREFIX)?).ok()
    }
}

/// Whether a command or query is the applier's.
pub fn is_message(bytes: &[u8]) -> bool {
    bytes.starts_with(PREFIX)
}

/// Whether a command may be a [`Begin`], or another message that only nodes send. Its number has
/// more than one encoding, so all that is not plainly something else counts.
pub fn is_begin(bytes: &[u8]) -> bool {
    bytes.strip_prefix(PREFIX).is_some_and(|rest| !matches!(rest.first(), Some(1 | 2 | 4 | 5)))
}

/// Whether a command is an [`Order`] or [`Message::Users`], whose size the node that builds it bounds.
pub fn has_own_size_limit(bytes: &[u8]) -> bool {
    is_begin(bytes) && !matches!(bytes.strip_prefix(PREFIX), Some([0 | 3, ..]))
}

/// Whether a command is a step of an undo or a discard. These must work after a restore has filled
/// the disk.
pub fn may_use_reserve(bytes: &[u8]) -> bool {
    matches!(bytes.strip_prefix(PREFIX), Some([5, ..] | [6 | 8, 0 | 1, ..]))
}

/// Why a closed group serves nobody.
pub static CLOSED: &str =
    "it is being restored from a backup; if that has broken off, repeat the restore";

/// Why a group that follows NuRaft serves only stale reads.
pub static FOLLOWS: &str = "it follows a NuRaft cluster, and serves only stale reads until the \
                            takeover; see `roadstead nuraft status`";

/// What has closed a group to its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Closure {
    /// See [`CLOSED`].
    Restore,
    /// See [`FOLLOWS`].
    NuRaft,
}

impl Closure {
    /// For clients and operators.
    pub fn reason(self) -> &'static str {
        match self {
            Self::Restore => CLOSED,
            Self::NuRaft => FOLLOWS,
        }
    }

    /// What the applier answers in the place of the state machine.
    pub fn refusal(self) -> Withheld {
        Withheld::Closed(self.into())
    }
}

impl From<Closure> for Reason {
    fn from(closure: Closure) -> Self {
        match closure {
            Closure::Restore => Self::Restoring,
            Closure::NuRaft => Self::FollowsNuRaft,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_classified_by_their_first_bytes() {
        let (id, begin) = ([0; 32], Begin { first: [7; 32], origin: None });
        let order = |order| Message::Order { order, founding: None };
        for (message, expected) in [
            (Message::Begin(begin.clone()), (true, false)),
            (Message::Status { id }, (false, false)),
            (Message::Advance { id }, (false, true)),
            (order(Order::Undo { run: 1 }), (true, true)),
            (order(Order::Discard { run: 1 }), (true, true)),
            (
                Message::OrderKeepingHistory { order: Order::Undo { run: 1 }, founding: None },
                (true, true),
            ),
            (order(Order::Replace { run: 1, begin }), (true, false)),
            (Message::Users(Bytes::new()), (true, false)),
        ] {
            let it = &message.encode();
            assert_eq!((is_begin(it), may_use_reserve(it)), expected, "{message:?}");
        }
    }

    #[test]
    fn no_spelling_of_a_begin_passes_for_something_else() {
        let begin = Message::Begin(Begin { first: [7; 32], origin: None });
        let (plain, tail) = (begin.encode(), PREFIX.len() + 1);
        let padded = [PREFIX, &[0x80, 0], &plain[tail..]].concat();
        assert_eq!(Message::decode(&padded), Some(begin));
        assert!(is_begin(&plain) && is_begin(&padded));
        let piece = Message::Piece { id: [0; 32], next: [0; 32], body: Bytes::new() };
        assert!(!is_begin(&piece.encode()) && !is_begin(&Message::Ask { id: [0; 32] }.encode()));
    }
}
