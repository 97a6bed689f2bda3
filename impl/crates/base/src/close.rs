//! The reasons why a connection is closed, with their labels in the status and the metrics.

use roadstead_spec::{
    NodeId,
    wire::{
        CorrelationError, MessageType, WireError, legacy::translate::Untranslatable,
        negotiation::Refusal,
    },
};
use std::{io, time::Duration};
use thiserror::Error;

/// Why a connection ended; each has a label under which the status and the metrics count it.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CloseReason {
    /// The other end closed.
    #[error("the other end closed the connection")]
    Ended,
    /// The socket failed.
    #[error("the connection failed: {0}")]
    Io(String),
    /// The peer could not be reached.
    #[error("cannot connect to {address}: {why}; start the peer there or correct its address")]
    Connect {
        /// As configured.
        address: String,
        /// The system's words.
        why: String,
    },
    /// The peer's name could not be looked up, or not yet.
    #[error(
        "cannot look up {address}: {why}; see that this machine's name servers answer and know the \
         name, or write the peer's IP address"
    )]
    Name {
        /// As configured.
        address: String,
        /// The system's words.
        why: String,
    },
    /// The negotiation ended in a refusal.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A frame that cannot be read.
    #[error(transparent)]
    Frame(#[from] WireError),
    /// No first byte, or no end of the negotiation, in time.
    #[error("the connection did not introduce itself within the handshake timeout")]
    HandshakeTimeout,
    /// A frame began and did not go on.
    #[error(
        "a frame began and made no progress within the read timeout; the sender is stuck or \
         trickles on purpose"
    )]
    ReadTimeout,
    /// A large request did not get its turn to be read.
    #[error(
        "a large request did not get its turn within the read timeout: clients send more than the \
         node takes beside other groups; let them send fewer at once"
    )]
    TooManyUploads,
    /// The socket took no bytes for too long.
    #[error("bytes waited to be written and the other end took none within the write timeout")]
    WriteTimeout,
    /// A peer's keepalives have stopped.
    #[error(
        "the peer was silent for {0:?}; its machine vanished, is overloaded, or something between \
         the nodes forgot the connection"
    )]
    Silent(Duration),
    /// A client does not read its answers.
    #[error(
        "{queued} bytes of answers wait and the client does not read them; read answers as fast as \
         you send requests"
    )]
    SlowReader {
        /// Bytes in the queue.
        queued: usize,
    },
    /// A frame says that it comes from somebody else than who negotiated.
    #[error(
        "a frame says that it comes from {found}, the connection belongs to {expected}; check the \
         sender's node id"
    )]
    WrongSource {
        /// Who negotiated; 0: a client.
        expected: i64,
        /// `src` of the frame.
        found: i64,
    },
    /// A frame is for another node.
    #[error(
        "a frame for node {found} came to node {this}; correct the address of node {found} in the \
         sender's `peers`"
    )]
    WrongDestination {
        /// This node.
        this: NodeId,
        /// `dst` of the frame.
        found: i64,
    },
    /// A message that this sender may not send on this connection.
    #[error("{what} may not come {place}; the sender violates the protocol: check its release")]
    OutOfPlace {
        /// The message.
        what: MessageType,
        /// From whom or where.
        place: &'static str,
    },
    /// A node that this one does not know.
    #[error("node {0} is not among this node's peers; add it to `peers` of this node")]
    UnknownPeer(i64),
    /// A frame with the legacy header that means nothing to group 0.
    #[error(transparent)]
    Legacy(#[from] Untranslatable),
    /// An answer with the legacy header that belongs to no request.
    #[error(transparent)]
    LegacyAnswer(#[from] CorrelationError),
    /// Requests of a peer with the legacy header, which means group 0, and group 0 does not run
    /// here.
    #[error(
        "a peer speaks the legacy header, which means group 0, and group 0 does not run on this \
         node; if it has stopped, `roadstead status` says why; else add it, or switch the peer to \
         `auto`"
    )]
    NoGroupZero,
    /// A request with the legacy header that got no answer.
    #[error(
        "a request with the legacy header got no answer for {0:?}; the peer is stuck, or cannot \
         serve group 0: see its log"
    )]
    LegacySilent(Duration),
    /// A request with the legacy header whose answer got lost within this node: later answers would
    /// be taken for it.
    #[error(
        "an answer with the legacy header was dropped because too many wait for the disk; the \
         connection is dialled again"
    )]
    LegacyDropped,
    /// A request of a NuRaft server that its learner does not take.
    #[error("the node does not take this request of NuRaft; see `roadstead nuraft status`")]
    NuRaft,
    /// A version 1 frame before any hello.
    #[error("a version 1 frame came before any hello; open the connection with a negotiation")]
    ExtendedBeforeHello,
    /// NuRaft's port-sharing draft.
    #[error(
        "a frame of NuRaft's port-sharing draft (pull request 642) came; this port speaks the \
         headers of docs/reference/wire.md"
    )]
    PortSharingDraft,
    /// A TLS handshake, and this node speaks no TLS.
    #[error(
        "a TLS handshake came and this node has no TLS; add `[tls]` to its configuration \
         (docs/operate/tls.md), or connect without TLS"
    )]
    Tls,
    /// The other end refuses TLS, or all that we offer of it.
    #[error(
        "the other end refuses TLS; add `[tls]` to its configuration (docs/operate/tls.md), or see that it \
         speaks TLS 1.3"
    )]
    TlsRefused,
    /// We speak plain text, and the other end answers in TLS.
    #[error("the other end accepts TLS only; connect with TLS (docs/operate/tls.md)")]
    TlsOnly,
    /// A TLS handshake or session failed for another reason than a certificate.
    #[error("TLS failed: {0}")]
    TlsFailed(String),
    /// As many handshakes are under way as may be.
    #[error("too many TLS handshakes at once; try again, and let clients keep their connections")]
    TooManyHandshakes,
    /// A connection without TLS, where `[tls]` asks for it.
    #[error("a connection without TLS came; `[tls] {0}` asks for TLS: connect with it")]
    PlainText(&'static str),
    /// TLS without a certificate, where `[tls]` asks for one.
    #[error("no certificate was shown; `[tls] {0}` asks for one that an authority of `ca` signed")]
    NoCertificate(&'static str),
    /// The certificate's time is over.
    #[error("the other end's certificate has expired; replace it there ({0})")]
    ExpiredCertificate(String),
    /// The certificate is somebody else's.
    #[error(
        "the other end's certificate names {found} and not {expected}; check its certificate, and \
         the address that was dialled"
    )]
    OtherCertificate {
        /// Whom it must name.
        expected: String,
        /// Whom it names.
        found: String,
    },
    /// The certificate cannot be trusted for another reason.
    #[error("the other end's certificate is refused: {0}")]
    InvalidCertificate(String),
    /// The other end refuses our certificate.
    #[error(
        "the other end refuses our certificate ({0}); see that it is valid, and that an authority \
         which the other end knows signed it"
    )]
    OwnCertificate(String),
    /// A tenant's certificate or server name was used for something other than HTTP.
    #[error("tenants can use only etcd's API; connect with etcdctl or another etcd client")]
    Tenant,
    /// The node was built without its HTTP API.
    #[error(
        "an HTTP request came and this node has no HTTP API; build it with the cargo feature \
         `http`, or ask another node"
    )]
    NoHttp,
    /// None of the protocols of this port.
    #[error("first byte {0:#04x} belongs to no protocol of this port; check what connects here")]
    UnknownFirstByte(u8),
    /// `connections_max` is reached.
    #[error("too many connections; raise `limits.max_connections` or use fewer clients")]
    TooManyConnections,
    /// The same peer dialled again: its older connection is stale.
    #[error("the peer opened a newer connection")]
    Replaced,
    /// The peer was removed from the configuration.
    #[error("the peer was removed from this node")]
    Removed,
    /// This node stops.
    #[error("this node shuts down")]
    Shutdown,
}

impl CloseReason {
    /// The name under which it is counted; stable, for metrics.
    pub const fn label(&self) -> &'static str {
        match self {
            Self::Ended => "ended",
            Self::Io(_) => "io",
            Self::Connect { .. } => "connect",
            Self::Name { .. } => "name",
            Self::Refused(_) => "refused",
            Self::Frame(_) => "frame",
            Self::HandshakeTimeout => "handshake_timeout",
            Self::ReadTimeout => "read_timeout",
            Self::TooManyUploads => "too_many_uploads",
            Self::WriteTimeout => "write_timeout",
            Self::Silent(_) => "silent",
            Self::SlowReader { .. } => "slow_reader",
            Self::WrongSource { .. } => "wrong_source",
            Self::WrongDestination { .. } => "wrong_destination",
            Self::OutOfPlace { .. } => "out_of_place",
            Self::UnknownPeer(_) => "unknown_peer",
            Self::Legacy(_) => "legacy_frame",
            Self::LegacyAnswer(_) => "legacy_answer",
            Self::NoGroupZero => "no_group_zero",
            Self::LegacySilent(_) => "legacy_silent",
            Self::LegacyDropped => "legacy_dropped",
            Self::NuRaft => "nuraft",
            Self::ExtendedBeforeHello => "extended_before_hello",
            Self::PortSharingDraft => "port_sharing_draft",
            Self::Tls => "tls",
            Self::TlsRefused => "tls_refused",
            Self::TlsOnly => "tls_only",
            Self::TlsFailed(_) => "tls_failed",
            Self::TooManyHandshakes => "too_many_handshakes",
            Self::PlainText(_) => "plain_text",
            Self::NoCertificate(_) => "no_certificate",
            Self::ExpiredCertificate(_) => "expired_certificate",
            Self::OtherCertificate { .. } => "other_certificate",
            Self::InvalidCertificate(_) => "invalid_certificate",
            Self::OwnCertificate(_) => "own_certificate",
            Self::Tenant => "tenant",
            Self::NoHttp => "no_http",
            Self::UnknownFirstByte(_) => "unknown_first_byte",
            Self::TooManyConnections => "too_many_connections",
            Self::Replaced => "replaced",
            Self::Removed => "removed",
            Self::Shutdown => "shutdown",
        }
    }

    /// Whether one end refuses the other: an operator must act, though a restart or new files may
    /// fix it.
    pub const fn is_refusal(&self) -> bool {
        matches!(
            self,
            Self::Refused(_)
                | Self::TlsRefused
                | Self::TlsOnly
                | Self::ExpiredCertificate(_)
                | Self::OtherCertificate { .. }
                | Self::InvalidCertificate(_)
                | Self::OwnCertificate(_)
        )
    }

    /// Whether it is a matter of course, and no log line above DEBUG is due.
    pub const fn is_ordinary(&self) -> bool {
        matches!(
            self,
            Self::Ended
                | Self::Io(_)
                | Self::Connect { .. }
                | Self::Name { .. }
                | Self::Replaced
                | Self::Removed
                | Self::Shutdown
        )
    }
}

impl From<io::Error> for CloseReason {
    /// A session that encrypts says why it failed in our own words.
    fn from(error: io::Error) -> Self {
        error.downcast().unwrap_or_else(|error| Self::Io(error.to_string()))
    }
}
