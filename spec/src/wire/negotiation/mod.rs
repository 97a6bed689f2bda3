//! The first exchange on a connection between nodes, or of a client with a node: which header
//! version, and is it who we think it is?
//!
//! ```text
//! dialer                                      acceptor
//!   | v0 ping (type 18), flag OFFER, one entry   |
//!   | of value type 231: hello ----------------> |   NuRaft: answers type 19, flags 0,
//!   |                                            |           nothing else
//!   | <---------------- type 19 ---------------- |   ours:   type 19, flag 0x80, ctx = hello
//!   |                                            |           (agreement or refusal)
//!   | the version is now fixed for this connection |
//! ```
//!
//! A ping with an unknown flag and an unknown entry is answered normally by every release of NuRaft
//! and changes nothing there; an unknown marker would cost the connection on NuRaft 3 and be
//! *processed as a request* on NuRaft 2. So a dialer never guesses and never breaks a legacy peer.
//! The dialer sends nothing between its offer and the answer; so no byte is ever read in two ways.
//!
//! Both ends are pure: bytes in, bytes and an outcome out. The caller keeps the buffer and hands in
//! all that has come and is not consumed.

mod acceptor;
mod dialer;
mod recollection;
mod refusal;

pub use acceptor::Acceptor;
pub use dialer::{Dialer, Target};
pub use recollection::{Loss, Offer, Recollection};
pub use refusal::{Refusal, RefusalCode};

use super::header::{Limits, Version};
use super::hello::{ClusterId, HELLO_BYTES_MAX, Hello, HelloKind, Start, Starts, StoreId};
use super::lane::Lane;
use crate::NodeId;
use crate::version::Release;
use crate::watermark::{Pair, Watermark};

/// `header = "auto" | "legacy" | "extended"`: a policy between nodes; clients always need version
/// 1.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Policy {
    /// Version 1 with those who speak it, version 0 with the rest.
    #[default]
    Auto,
    /// Version 0 only: neither offers nor answers a node's offer.
    Legacy,
    /// Version 1 only: refuses legacy peers.
    Extended,
}

/// The one version beside legacy that this release speaks.
const VERSION: u16 = Version::Extended as u16;

/// Who this node is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Local {
    /// This node.
    pub node: NodeId,
    /// The cluster that it belongs to.
    pub cluster: ClusterId,
    /// Its data folder.
    pub store: StoreId,
    /// How often its data folder was started, this time included.
    pub boot: u64,
    /// The numbers of the newest starts.
    pub starts: Starts,
    /// Feature bits to announce.
    pub features: u64,
    /// The cluster version. A peer of an older release is refused.
    pub version: Release,
    /// What it agrees to.
    pub policy: Policy,
}

/// How this node introduces itself to one peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Greeting {
    /// Who it is.
    pub local: Local,
    /// Its watermarks for that peer.
    pub watermarks: Option<Pair>,
}

impl Greeting {
    /// `shown` is the later start that the peer is shown after it has
    /// [fenced](crate::fence::Fence::Raft) this node.
    pub fn new(local: Local, watermarks: Option<Pair>, shown: Option<(u64, Starts)>) -> Self {
        let (boot, starts) = shown.unwrap_or((local.boot, local.starts));
        let floor = shown.map(|_| Watermark::start_of(boot)).unwrap_or_default();
        let watermarks = watermarks.map(|pair| Pair { own: pair.own.max(floor), ..pair });
        Self { local: Local { boot, starts, ..local }, watermarks }
    }

    /// As an offer for this lane.
    #[must_use]
    pub const fn on(mut self, lane: Lane) -> Self {
        self.local.features = lane.offered_by(self.local.features);
        self
    }
}

impl From<Local> for Greeting {
    fn from(local: Local) -> Self {
        Self { local, watermarks: None }
    }
}

/// The watermarks of the end that checks a hello, and those in the hello, if both have any.
type Compared = Option<(Pair, Pair)>;

/// Who dials.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Caller {
    /// A node.
    Node(Local),
    /// A native client: needs version 1.
    Client {
        /// The cluster that it wants; [`ClusterId::ANY`] if it has only an address.
        cluster: ClusterId,
        /// Drawn at random when the process started.
        boot: u64,
        /// Feature bits to announce.
        features: u64,
    },
}

impl From<Local> for Caller {
    fn from(local: Local) -> Self {
        Self::Node(local)
    }
}

impl Caller {
    fn node(&self) -> Option<NodeId> {
        match self {
            Self::Node(local) => Some(local.node),
            Self::Client { .. } => None,
        }
    }

    fn cluster(&self) -> ClusterId {
        match *self {
            Self::Node(Local { cluster, .. }) | Self::Client { cluster, .. } => cluster,
        }
    }

    fn hello(&self, kind: HelloKind, versions: (u16, u16), nonce: u64) -> Hello {
        let (node, store, starts) = match self {
            Self::Node(local) => (local.node.0, local.store, local.starts),
            Self::Client { .. } => (0, StoreId::default(), Starts::default()),
        };
        let (Self::Node(Local { boot, features, .. }) | Self::Client { boot, features, .. }) =
            *self;
        let (lowest, highest) = versions;
        Hello {
            kind,
            lowest,
            highest,
            node,
            cluster: self.cluster(),
            store,
            boot,
            nonce,
            features,
            starts,
            met: 0,
        }
    }
}

/// A peer that introduced itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    /// Its node id, as expected by the dialer.
    pub node: NodeId,
    /// Its data folder.
    pub store: StoreId,
    /// Whether its data folder was not known before: the caller makes (node, store) durable before
    /// it uses the connection.
    pub store_is_new: bool,
    /// The start that it is in: to be remembered durably before any of its messages counts.
    pub start: Start,
    /// Its feature bits.
    pub features: u64,
}

/// What both ends agreed on, for the connection's life.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Link {
    /// Version 0: group 0 only, no identity. What the acceptor consumed is nothing: the first frame
    /// is the session's.
    Legacy,
    /// Version 1 with a node.
    Node(Identity),
    /// Version 1 with a client (seen by the acceptor).
    Client {
        /// Boot nonce of its process.
        boot: u64,
        /// Its feature bits.
        features: u64,
    },
}

impl Link {
    /// The header version of every frame that follows.
    pub const fn version(&self) -> Version {
        match self {
            Self::Legacy => Version::Legacy,
            Self::Node(_) | Self::Client { .. } => Version::Extended,
        }
    }
}

/// What an acceptor knows of a node that introduces itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Known {
    /// It is not among the peers: refused.
    Stranger,
    /// A peer, and the data folder that it had before, if it was met before.
    Peer {
        /// That data folder.
        store: Option<StoreId>,
        /// The start in which it was met last.
        start: Option<Start>,
    },
}

/// Of a peer: the data folder that it had before.
impl From<Option<StoreId>> for Known {
    fn from(store: Option<StoreId>) -> Self {
        Self::Peer { store, start: None }
    }
}

/// `None`: not a peer.
impl From<Option<Option<StoreId>>> for Known {
    fn from(peer: Option<Option<StoreId>>) -> Self {
        peer.map_or(Self::Stranger, Self::from)
    }
}

/// The feature bits of a node of this release that does not hold the cluster version back.
pub const FEATURES: u64 = Release::CURRENT.announce(Release::CURRENT);

/// Most bytes of a body in a negotiation: a hello with its entry header and a legacy peer's meta.
pub const NEGOTIATION_BODY_BYTES_MAX: u32 = HELLO_BYTES_MAX as u32 + 4096;

const fn negotiation_limits() -> Limits {
    Limits { frame_bytes_max: 0, entry_bytes_max: 0, legacy_bytes_max: NEGOTIATION_BODY_BYTES_MAX }
}

impl Local {
    const fn caller(self) -> Caller {
        Caller::Node(self)
    }
}

/// Refuses a node whose release cannot take part in a cluster of this version.
fn check_release(hello: &Hello, version: Release) -> Result<(), Refusal> {
    let node = NodeId(hello.node);
    match Release::announced(hello.features) {
        None => Err(Refusal::Unsupported(node)),
        Some((release, _)) if release < version => {
            Err(Refusal::OldRelease { node, release, version })
        }
        Some(_) => Ok(()),
    }
}

/// Who a node is that introduced itself; an error if it had another data folder before, or comes
/// with an older copy of it.
fn recognise(
    hello: &Hello,
    store: Option<StoreId>,
    start: Option<Start>,
    watermarks: Compared,
) -> Result<Identity, Refusal> {
    let node = NodeId(hello.node);
    if let Some(remembered) = store.filter(|store| *store != hello.store) {
        return Err(Refusal::WrongStore { node, remembered, found: hello.store });
    }
    if let Some(met) = forgotten_boot(hello, start.unwrap_or_default(), watermarks) {
        return Err(Refusal::OlderCopy { node, met, boot: hello.boot });
    }
    let start = Start { boot: hello.boot, number: hello.starts.back(0) };
    Ok(Identity {
        node,
        store: hello.store,
        store_is_new: store.is_none(),
        start,
        features: hello.features,
    })
}

/// If a peer's memory shows that the sender of `hello` runs on an older copy: the latest start of
/// it that the peer knows.
fn forgotten_boot(hello: &Hello, met: Start, watermarks: Compared) -> Option<u64> {
    let (peer, sender) = watermarks.unwrap_or_default();
    (peer.shows_rollback_of(sender) || is_older_copy(hello, met))
        .then_some(met.boot.max(peer.received.boot))
}

/// Whether a folder has forgotten the start in which it was met: it was started less often since,
/// or was in another start then. One whose hello does not reach back that far is believed.
///
/// Nothing follows from a meeting that was [not counted](Start::UNCOUNTED).
fn is_older_copy(hello: &Hello, met: Start) -> bool {
    let is_other = |back| ![0, met.number].contains(&hello.starts.back(back));
    met.number != 0
        && (hello.starts.back(0) == 0 || hello.boot.checked_sub(met.boot).is_none_or(is_other))
}
