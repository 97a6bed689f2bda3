//! What two ends tell each other before anything else. Layout of its own, little-endian, with its
//! own length and CRC-32, since version 0 covers neither body nor flags.
//!
//! ```text
//! offset size field
//!  0     8    magic "ROADHELO"
//!  8     2    length of the whole hello, u16: 80 from a client, 120 or 152 from a node; what a
//!            later release adds behind is skipped
//! 10     1    kind: 0 offer, 1 agreement, 2 refusal
//! 11     1    refusal code, 0 otherwise
//! 12     4    CRC-32 over bytes 0..12 and 16..length
//! 16     2    lowest version, u16
//! 18     2    highest version, u16 (agreement: both are the chosen one)
//! 20     4    node id, u32: 0 a client
//! 24    16    cluster id
//! 40    16    store id
//! 56     8    boot nonce
//! 64     8    connection nonce: the dialer's, echoed
//! 72     8    feature bits
//! 80    32    of a node: the numbers of its folder's newest starts, 8 times u32, newest first;
//!            0 unknown
//! 112    8    of a node that refuses an older copy: the count of starts (`boot`) in which it
//!            met the other end last; 0 otherwise
//! 120   16    of a node: its watermark for the other end, boot and batch, u64 each
//! 136   16    the highest watermark that it has received from the other end
//! ```

use super::bytes::{Reader, Short, crc32, patch};
use crate::watermark::{Pair, Watermark};
use alloc::vec::Vec;
use core::fmt;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// First eight bytes of a hello.
pub const HELLO_MAGIC: [u8; 8] = *b"ROADHELO";
/// Bytes of a client's hello; nobody sends fewer.
pub const HELLO_BYTES: usize = 80;
/// Bytes of a node's hello: with what tells an older copy of a data folder from the folder itself.
pub const HELLO_BYTES_NODE: usize = HELLO_BYTES + 4 * STARTS_MAX + 8;
/// How many of its newest starts a folder reports.
pub const STARTS_MAX: usize = 8;
/// Most bytes of a hello, with the unknown tail of a later release.
pub const HELLO_BYTES_MAX: usize = 1024;

const HELLO_BYTES_WATERMARKS: usize = HELLO_BYTES_NODE + 32;
const CRC_OFFSET: usize = 12;

/// Identifies a cluster. Nodes of different clusters reject each other's connections.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct ClusterId(pub u128);

/// Identifies a data directory. The id is generated when the directory is created, and is never
/// reused. A node whose disk was wiped has a new store id, so peers reject it under its old node
/// id.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct StoreId(pub u128);

/// The newest starts of a data folder, each a number drawn at random and stored before anybody
/// hears of it, newest first; 0: unknown.
///
/// The count of starts alone does not tell an older copy from the folder: both may have been
/// started equally often since.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Starts([u32; STARTS_MAX]);

impl Starts {
    /// One start more.
    #[must_use]
    pub fn begin(mut self, start: u32) -> Self {
        self.0.rotate_right(1);
        if let Some(newest) = self.0.first_mut() {
            *newest = start;
        }
        self
    }

    /// The number of the start that is `back` starts ago; 0 if it is not known.
    pub fn back(&self, back: u64) -> u32 {
        usize::try_from(back).ok().and_then(|back| self.0.get(back)).copied().unwrap_or_default()
    }
}

/// Identifies one start of a peer's process, as recorded at the last handshake with it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Start {
    /// How many times the peer has started with its data directory.
    pub boot: u64,
    /// A random number chosen at this start.
    pub number: u32,
}

impl Start {
    /// Stands for the start of a peer in data format 1, which did not count them.
    pub const UNCOUNTED: Self = Self { boot: 1, number: 0 };
}

impl ClusterId {
    /// The wildcard id, sent by a client that knows only a node's address. No cluster has this id.
    pub const ANY: Self = Self(0);
}

impl fmt::Display for ClusterId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl fmt::Display for StoreId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

/// What a hello is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum HelloKind {
    /// The dialer's: "these versions, shall we?"
    Offer,
    /// The acceptor's: the chosen version stands in both version fields.
    Agreement,
    /// The acceptor's: no, and why. A number: see [`super::negotiation::RefusalCode`].
    Refusal(u8),
}

/// One end's introduction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Hello {
    /// What it is for.
    pub kind: HelloKind,
    /// Lowest header version that the sender speaks.
    pub lowest: u16,
    /// Highest header version that the sender speaks.
    pub highest: u16,
    /// Node id, 0 for a client.
    pub node: u32,
    /// The sender's cluster.
    pub cluster: ClusterId,
    /// The sender's data folder; 0 for a client.
    pub store: StoreId,
    /// A node: how often its data folder was started. A client: drawn at random when the process
    /// started.
    pub boot: u64,
    /// Drawn at random by the dialer for this connection; the answer repeats it.
    pub nonce: u64,
    /// The [`super::Lane`] of an offer, [`super::FEATURE_PIECES`] of a client, and a node's
    /// [release](crate::version::Release::announce). Unknown bits are ignored.
    pub features: u64,
    /// A node's newest starts.
    pub starts: Starts,
    /// In a refusal of an older copy: the count of starts in which the sender met it last.
    pub met: u64,
}

/// Why bytes are no hello.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Error)]
pub enum HelloError {
    /// Does not begin with the magic: somebody else's bytes.
    #[error("the bytes do not begin with the magic ROADHELO")]
    Magic,
    /// Cut short, or longer than its own length says.
    #[error("expected a handshake message of {length} bytes, got {got}")]
    Length {
        /// The length field, or the least possible.
        length: usize,
        /// Bytes that came.
        got: usize,
    },
    /// Damaged.
    #[error("checksum {stored:08x} stored, {computed:08x} computed")]
    Crc {
        /// As in the hello.
        stored: u32,
        /// As the bytes say.
        computed: u32,
    },
    /// A kind that this release does not know.
    #[error("kind {0} is unknown")]
    Kind(u8),
    /// A node id that no node can have.
    #[error("node id {0} is above 2147483647")]
    Node(u32),
    /// The lowest version is above the highest.
    #[error("versions {0} to {1} are not a range")]
    Versions(u16, u16),
}

impl Hello {
    /// Appends [`HELLO_BYTES`] for a client, [`HELLO_BYTES_NODE`] for a node that reports its
    /// starts.
    pub fn encode(&self, out: &mut Vec<u8>) {
        self.encode_with(None, out);
    }

    pub(super) fn encode_with(&self, watermarks: Option<Pair>, out: &mut Vec<u8>) {
        let (kind, code) = match self.kind {
            HelloKind::Offer => (0, 0),
            HelloKind::Agreement => (1, 0),
            HelloKind::Refusal(code) => (2, code),
        };
        let mut bytes = [0; HELLO_BYTES_WATERMARKS];
        let length = if watermarks.is_some() {
            HELLO_BYTES_WATERMARKS
        } else if self.starts == Starts::default() && self.met == 0 {
            HELLO_BYTES
        } else {
            HELLO_BYTES_NODE
        };
        patch(&mut bytes, 0, &HELLO_MAGIC);
        patch(&mut bytes, 8, &(length as u16).to_le_bytes());
        patch(&mut bytes, 10, &[kind, code]);
        patch(&mut bytes, 16, &self.lowest.to_le_bytes());
        patch(&mut bytes, 18, &self.highest.to_le_bytes());
        patch(&mut bytes, 20, &self.node.to_le_bytes());
        patch(&mut bytes, 24, &self.cluster.0.to_le_bytes());
        patch(&mut bytes, 40, &self.store.0.to_le_bytes());
        patch(&mut bytes, 56, &self.boot.to_le_bytes());
        patch(&mut bytes, 64, &self.nonce.to_le_bytes());
        patch(&mut bytes, 72, &self.features.to_le_bytes());
        for (number, start) in self.starts.0.iter().enumerate() {
            patch(&mut bytes, HELLO_BYTES + 4 * number, &start.to_le_bytes());
        }
        patch(&mut bytes, HELLO_BYTES_NODE - 8, &self.met.to_le_bytes());
        let Pair { own, received } = watermarks.unwrap_or_default();
        let words = [own.boot, own.batch, received.boot, received.batch].map(u64::to_le_bytes);
        patch(&mut bytes, HELLO_BYTES_NODE, words.as_flattened());
        let bytes = bytes.get_mut(..length).unwrap_or_default();
        let crc = hello_crc(bytes);
        patch(bytes, CRC_OFFSET, &crc.to_le_bytes());
        out.extend_from_slice(bytes);
    }

    /// Whether bytes begin with the magic: ours, be they whole or damaged.
    pub fn begins(bytes: &[u8]) -> bool {
        bytes.starts_with(&HELLO_MAGIC)
    }

    /// Reads a hello that takes up all of `bytes`; what stands behind the known fields and within
    /// its length is skipped.
    pub fn decode(bytes: &[u8]) -> Result<Self, HelloError> {
        if !Self::begins(bytes) {
            return Err(HelloError::Magic);
        }
        let mut reader = Reader::new(bytes);
        let cut = |_: Short| HelloError::Length { length: HELLO_BYTES, got: bytes.len() };
        reader.take(HELLO_MAGIC.len()).map_err(cut)?;
        let length = usize::from(reader.u16().map_err(cut)?);
        if !(HELLO_BYTES..=HELLO_BYTES_MAX).contains(&length) || length != bytes.len() {
            return Err(HelloError::Length { length: length.max(HELLO_BYTES), got: bytes.len() });
        }
        let kind = reader.u8().map_err(cut)?;
        let code = reader.u8().map_err(cut)?;
        let stored = reader.u32().map_err(cut)?;
        let computed = hello_crc(bytes);
        if stored != computed {
            return Err(HelloError::Crc { stored, computed });
        }
        let kind = match (kind, code) {
            (0, _) => HelloKind::Offer,
            (1, _) => HelloKind::Agreement,
            (2, code) => HelloKind::Refusal(code),
            (other, _) => return Err(HelloError::Kind(other)),
        };
        let mut hello = Self {
            kind,
            lowest: reader.u16().map_err(cut)?,
            highest: reader.u16().map_err(cut)?,
            node: reader.u32().map_err(cut)?,
            cluster: ClusterId(reader.u128().map_err(cut)?),
            store: StoreId(reader.u128().map_err(cut)?),
            boot: reader.u64().map_err(cut)?,
            nonce: reader.u64().map_err(cut)?,
            features: reader.u64().map_err(cut)?,
            starts: Starts::default(),
            met: 0,
        };
        if length >= HELLO_BYTES_NODE {
            for start in &mut hello.starts.0 {
                *start = reader.u32().map_err(cut)?;
            }
            hello.met = reader.u64().map_err(cut)?;
        }
        hello.check()
    }

    /// The watermarks in bytes that [`Self::decode`] accepts.
    pub(super) fn watermarks(bytes: &[u8]) -> Option<Pair> {
        let mut reader = Reader::new(bytes.get(HELLO_BYTES_NODE..)?);
        let mut read = || Some(Watermark { boot: reader.u64().ok()?, batch: reader.u64().ok()? });
        Some(Pair { own: read()?, received: read()? })
    }

    fn check(self) -> Result<Self, HelloError> {
        if self.node > i32::MAX as u32 {
            return Err(HelloError::Node(self.node));
        }
        if self.lowest > self.highest {
            return Err(HelloError::Versions(self.lowest, self.highest));
        }
        Ok(self)
    }
}

fn hello_crc(bytes: &[u8]) -> u32 {
    crc32(&[
        bytes.get(..CRC_OFFSET).unwrap_or_default(),
        bytes.get(CRC_OFFSET + 4..).unwrap_or_default(),
    ])
}
