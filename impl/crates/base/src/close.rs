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
        "cannot look up {address}: {why}; check this machine's DNS settings, or use the peer's IP \
         address"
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
    #[error("the other end did not complete the handshake within the handshake timeout")]
    HandshakeTimeout,
    /// A frame began and did not go on.
    #[error(
        "a partly received frame made no progress within the read timeout; the sender is stuck or \
         deliberately slow"
    )]
    ReadTimeout,
    /// A large request did not get its turn to be read.
    #[error(
        "a large request was not admitted within the read timeout because the node is overloaded; \
         send fewer large requests at once"
    )]
    TooManyUploads,
    /// The socket took no bytes for too long.
    #[error("the other end did not read any data within the write timeout")]
    WriteTimeout,
    /// A peer's keepalives have stopped.
    #[error(
        "the peer was silent for {0:?}; it is down or overloaded, or the network dropped the \
         connection"
    )]
    Silent(Duration),
    /// A client does not read its answers.
    #[error(
        "the client is not reading its responses ({queued} bytes queued); read responses as fast \
         as you send requests"
    )]
    SlowReader {
        /// Bytes in the queue.
        queued: usize,
    },
    /// A frame says that it comes from somebody else than who negotiated.
    #[error(
        "received a frame from node {found} on the connection of node {expected}; check the \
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
        "node {this} received a frame addressed to node {found}; correct the address of node \
         {found} in the sender's `[[peer]]` list"
    )]
    WrongDestination {
        /// This node.
        this: NodeId,
        /// `dst` of the frame.
        found: i64,
    },
    /// A message that this sender may not send on this connection.
    #[error("protocol violation: {what} is not allowed {place}; check the sender's version")]
    OutOfPlace {
        /// The message.
        what: MessageType,
        /// From whom or where.
        place: &'static str,
    },
    /// A node that this one does not know.
    #[error("node {0} is not among this node's peers; add it to this node's `[[peer]]` list")]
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
        "a peer uses the legacy header (NuRaft's frame format), which supports only group 0, but \
         group 0 does not run on this node; `roadstead status` shows whether group 0 has failed; \
         if it has not, add it to this node, or set `header = \"auto\"` on the peer"
    )]
    NoGroupZero,
    /// A request with the legacy header that got no answer.
    #[error(
        "a request with the legacy header (NuRaft's frame format) got no response for {0:?}; the \
         peer is stuck or cannot serve group 0; check the peer's log"
    )]
    LegacySilent(Duration),
    /// A request with the legacy header whose answer got lost within this node: later answers would
    /// be taken for it.
    #[error(
        "dropped a response to a peer that uses the legacy header (NuRaft's frame format), because \
         too many responses are waiting for the disk; reconnecting"
    )]
    LegacyDropped,
    /// A request of a NuRaft server that its learner does not take.
    #[error("this node rejected a NuRaft request; see `roadstead nuraft status`")]
    NuRaft,
    /// A version 1 frame before any hello.
    #[error("received a version 1 frame before the handshake; negotiate the header version first")]
    ExtendedBeforeHello,
    /// NuRaft's port-sharing draft.
    #[error(
        "received a frame in the unsupported format of NuRaft's port-sharing draft (pull request \
         642); see docs/reference/wire.md for the supported headers"
    )]
    PortSharingDraft,
    /// A TLS handshake, and this node speaks no TLS.
    #[error(
        "received a TLS handshake, but this node has no TLS configured; add `[tls]` to its \
         configuration (docs/operate/tls.md), or connect without TLS"
    )]
    Tls,
    /// The other end refuses TLS, or all that we offer of it.
    #[error(
        "the other end refuses TLS; add `[tls]` to its configuration (docs/operate/tls.md), or \
         check that it supports TLS 1.3"
    )]
    TlsRefused,
    /// We speak plain text, and the other end answers in TLS.
    #[error("the other end accepts TLS only; connect with TLS (docs/operate/tls.md)")]
    TlsOnly,
    /// A TLS handshake or session failed for another reason than a certificate.
    #[error("TLS failed: {0}")]
    TlsFailed(String),
    /// As many handshakes are under way as may be.
    #[error("too many TLS handshakes at once; retry, and make clients reuse their connections")]
    TooManyHandshakes,
    /// A connection without TLS, where `[tls]` asks for it.
    #[error("rejected a plaintext connection because `[tls]` requires TLS for {0}; use TLS")]
    PlainText(&'static str),
    /// TLS without a certificate, where `[tls]` asks for one.
    #[error("no certificate was presented; `[tls] {0}` requires one signed by a CA in `[tls] ca`")]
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
    #[error("the other end's certificate was rejected: {0}")]
    InvalidCertificate(String),
    /// The other end refuses our certificate.
    #[error(
        "the other end refuses our certificate ({0}); check that it is valid and signed by a CA \
         that the other end trusts"
    )]
    OwnCertificate(String),
    /// A tenant's certificate or server name was used for something other than HTTP.
    #[error("tenants can use only etcd's API; connect with etcdctl or another etcd client")]
    Tenant,
    /// The node was built without its HTTP API.
    #[error(
        "received an HTTP request, but this node has no HTTP API; build it with the cargo feature \
         `http`, or use another node"
    )]
    NoHttp,
    /// None of the protocols of this port.
    #[error(
        "unrecognized protocol (first byte {0:#04x}); check which program connects to this port"
    )]
    UnknownFirstByte(u8),
    /// `connections_max` is reached.
    #[error("too many connections; raise `limits.max_connections` or use fewer clients")]
    TooManyConnections,
    /// The same peer dialled again: its older connection is stale.
    #[error("the peer opened a newer connection")]
    Replaced,
    /// The peer was removed from the configuration.
    #[error("the peer's entry in this node's peer list was removed or replaced")]
    Removed,
    /// This node stops.
    #[error("this node is shutting down")]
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
