//! What members of a PBFT group say to each other.
//!
//! ```text
//! incarnation u64 | postcard of PbftBody
//! entries: (view u64, kind u8, length u32, bytes) each
//! ```
//!
//! The core's messages are signed, so anybody may bring them. Everything else binds nobody: what is
//! fetched is compared with what was signed.

use super::{EntryKind, Route, Sink, as_bytes, decode_group, encode_group};
use crate::pbft::{Message, Position, View};
use crate::wire::bytes::Reader;
use crate::wire::error::{BodyError, WireError};
use crate::wire::header::ExtendedHeader;
use crate::wire::message_type::MessageType;
use crate::{Incarnation, Index, NodeId, Term};
use alloc::{boxed::Box, vec::Vec};
use core::{fmt, ops::Range};
use serde::{Deserialize, Serialize};

/// An Ed25519 signature, as raw bytes. The type does not define which data is signed.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Signature(pub [[u8; 32]; 2]);

impl fmt::Debug for Signature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().flatten().take(6).try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

/// One of those who signed the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Vote {
    /// Who.
    pub by: NodeId,
    /// Its signature.
    pub signature: Signature,
}

/// A message of the core, with what proves it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Signed {
    /// Who says it, whoever brings it.
    pub by: NodeId,
    /// What it says.
    pub message: Message,
    /// The signature of `by`.
    pub signature: Signature,
    /// VIEW-CHANGE: who signed PREPARE for its lock. NEW-VIEW: the same for the highest lock among
    /// its VIEW-CHANGEs, where the view begins.
    pub lock: Vec<Vote>,
    /// NEW-VIEW: the signatures of its VIEW-CHANGEs, in their order.
    pub changes: Vec<Signature>,
}

/// Where a member stands. Said with each heartbeat; whoever hears it answers with what the other
/// one lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    /// Its view.
    pub view: View,
    /// Whether it takes part in it.
    pub entered: bool,
    /// Last entry that is committed for it.
    pub committed: Index,
    /// Last entry of its log.
    pub last: Index,
    /// First entry that its log still has.
    pub first: Index,
    /// Somebody waits for its state, or its log is too long: the primary should order a checkpoint.
    pub wants_checkpoint: bool,
}

/// A PRE-PREPARE without its entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// The primary's view.
    pub view: View,
    /// The log before the batch.
    pub prev: Position,
    /// The log with it.
    pub end: Position,
    /// The primary's signature.
    pub signature: Signature,
}

impl Proposal {
    /// What was signed.
    pub const fn message(&self) -> Message {
        Message::PrePrepare { view: self.view, prev: self.prev, end: self.end }
    }
}

/// Names a state as it travels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateDigest {
    /// Its size: a receiver takes no more.
    pub bytes: u64,
    /// SHA-256 of all its pieces.
    pub hash: [u8; 32],
}

/// What a member's state is at a checkpoint. Paper §4.3.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The log through the checkpoint.
    pub at: Position,
    /// The view that made it.
    pub view: View,
    /// Digest of the state there.
    pub state: StateDigest,
    /// The sender's signature for both.
    pub signature: Signature,
}

/// A state on its way to a member that lacks more than the logs have. The receiver asks for one
/// piece after the other, and believes nobody: all of them together must have the digest that a
/// quorum signed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StateTransfer<'a> {
    /// "I need your state."
    Wanted,
    /// "Here is one."
    Offer {
        /// Names this transfer among the sender's.
        number: u64,
        /// The log that led to it.
        at: Position,
        /// The view that made the last entry of that log.
        view: View,
        /// Digest of the state.
        state: StateDigest,
        /// Who signed it: a quorum.
        votes: Vec<Vote>,
    },
    /// "Give me this piece."
    Ask {
        /// Which transfer.
        number: u64,
        /// Which piece; the first is 0.
        sequence: u64,
    },
    /// A piece.
    Piece {
        /// Which transfer.
        number: u64,
        /// Which piece.
        sequence: u64,
        /// Whether it is the last one.
        done: bool,
        /// The state machine's items, in the store's own framing.
        #[serde(borrow, serialize_with = "as_bytes")]
        items: &'a [u8],
    },
}

/// "Give me entries."
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fetch {
    /// From behind this one on, which is committed for the asker.
    pub after: Index,
    /// Through here; `None`: as far as they are committed and fit.
    pub wanted: Option<Position>,
    /// Whether somebody else was asked for the entries themselves: then only the signature for
    /// their end is wanted.
    pub signature_only: bool,
}

/// Answer to a [`Fetch`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entries<'a> {
    /// As in the question.
    pub after: Index,
    /// As in the question.
    pub wanted: Option<Position>,
    /// The answerer has committed the log through here, which is the end of a batch; `None` if the
    /// question named the end.
    pub committed: Option<(Position, Signature)>,
    /// Packed entries from behind `after` on, perhaps not all of them.
    #[serde(borrow, serialize_with = "as_bytes")]
    pub entries: &'a [u8],
}

/// Everything that members say.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PbftBody<'a> {
    /// A message of the core.
    Signed {
        /// The message.
        signed: Signed,
        /// PRE-PREPARE: the batch, packed.
        #[serde(borrow, serialize_with = "as_bytes")]
        entries: &'a [u8],
    },
    /// Commands of a member's clients for the primary: a bundle, packed.
    Requests(#[serde(borrow, serialize_with = "as_bytes")] &'a [u8]),
    /// A sign of life.
    Standing(Standing),
    /// A question for entries.
    Fetch(Fetch),
    /// Its answer.
    Entries(#[serde(borrow)] Entries<'a>),
    /// A vote for a state.
    Checkpoint(Checkpoint),
    /// A state on its way.
    State(#[serde(borrow)] StateTransfer<'a>),
    /// A proposal that the sender took and gave up, or two that contradict each other.
    Proposals(Proposal, Option<Box<Proposal>>),
    /// About a change of the members.
    Epoch(super::EpochBody),
    /// A part of a large response to a fetch, so that the receiver sees its progress.
    Part {
        /// The response, with a range of the bytes of its entries.
        #[serde(borrow)]
        reply: Entries<'a>,
        /// Where that range starts.
        offset: u64,
        /// Whether it is the last one.
        done: bool,
    },
    /// Requests a `Pong` with this number. It arrives after earlier responses on the control lane.
    Ping(u64),
    /// The response to `Ping`.
    Pong(u64),
    /// Requests the receiver's [read index](crate::pbft::read).
    ReadIndex {
        /// Never used before by the sender.
        nonce: [u64; 2],
    },
    /// The response to `ReadIndex`.
    ReadIndexResponse {
        /// As in the request.
        nonce: [u64; 2],
        /// See [`crate::pbft::read::reported`].
        index: Index,
        /// Covers both, and the id of the member that asked.
        signature: Signature,
    },
    /// The primary of `view` asks for a [leadership transfer](crate::pbft::transfer).
    Transfer {
        /// The view that it gives up.
        view: View,
        /// The view of the next primary.
        target: View,
        /// Its signature for both. Any member may forward it.
        signature: Signature,
    },
}

impl<'a> PbftBody<'a> {
    /// Appends a whole frame.
    pub fn encode(&self, route: &Route, out: &mut impl Sink) -> Result<(), WireError> {
        let (view, index) = match self {
            Self::Signed { signed, .. } => (signed.message.view(), Index(0)),
            Self::Standing(standing) => (standing.view, standing.committed),
            Self::Checkpoint(checkpoint) => (Term(0), checkpoint.at.index),
            _ => (Term(0), Index(0)),
        };
        let header = route.header(MessageType::Pbft, view.0, index.0, false);
        encode_group(header, route.incarnation, self, out)
    }

    /// Reads a body.
    pub fn decode(
        header: &ExtendedHeader,
        body: &'a [u8],
    ) -> Result<(Incarnation, Self), WireError> {
        decode_group(header, MessageType::Pbft, body)
    }
}

/// The header of a bundle: the payload of an entry of kind [`EntryKind::Bundle`], in front of the
/// commands that one node takes responsibility for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bundle {
    /// The node whose clients these are.
    pub by: NodeId,
    /// Its boot.
    pub boot: u64,
    /// Of this boot the how many-th; a later one is never executed before an earlier one.
    pub number: u64,
    /// How many commands follow.
    pub count: u32,
    /// Its signature for all that.
    pub signature: Signature,
}

impl Bundle {
    /// As an entry's payload.
    pub fn to_payload(&self) -> Vec<u8> {
        let mut payload = Vec::new();
        // Numbers and bytes always encode.
        let _ = super::put(self, &mut payload);
        payload
    }

    /// Reads an entry's payload.
    pub fn from_payload(payload: &[u8]) -> Result<Self, BodyError> {
        super::get(payload)
    }
}

/// One packed entry: where its bytes lie.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackedEntry {
    /// The view that made it; 0 if none has yet.
    pub view: View,
    /// What the payload means.
    pub kind: EntryKind,
    /// The payload, counted from the start of what was unpacked.
    pub payload: Range<usize>,
}

/// Bytes before each packed payload.
const PACKED_HEADER_BYTES: usize = 13;

/// Packs entries, one behind the other.
pub fn pack_entries<'a>(entries: impl IntoIterator<Item = (View, EntryKind, &'a [u8])>) -> Vec<u8> {
    let mut packed = Vec::new();
    for (view, kind, payload) in entries {
        packed.extend_from_slice(&view.0.to_le_bytes());
        packed.push(kind as u8);
        packed.extend_from_slice(&(payload.len() as u32).to_le_bytes());
        packed.extend_from_slice(payload);
    }
    packed
}

/// Finds the entries that were packed.
///
/// # Errors
/// When the bytes are none that [`pack_entries`] makes.
pub fn unpack_entries(packed: &[u8]) -> Result<Vec<PackedEntry>, BodyError> {
    let mut reader = Reader::new(packed);
    let mut entries = Vec::new();
    while reader.left() > 0 {
        let view = Term(reader.u64()?);
        let kind = reader.u8()?;
        let kind = EntryKind::from_u8(kind).ok_or(BodyError::Kind(kind))?;
        let length = reader.u32()? as usize;
        let start = packed.len() - reader.left();
        reader.take(length)?;
        entries.push(PackedEntry { view, kind, payload: start..start + length });
    }
    Ok(entries)
}

/// Bytes that a payload of this length takes when it is packed.
pub const fn packed_bytes(payload: usize) -> usize {
    PACKED_HEADER_BYTES + payload
}
