//! What travels over the port: frames of both header versions, their bodies, and the negotiation
//! that chooses between them.
//!
//! Pure code over byte slices. `docs/reference/wire.md` describes the frames and the clients' bodies.
//! The bodies between nodes are defined only here.
//!
//! - [`sniff()`]: what a connection carries, by its first byte.
//! - [`negotiation`]: [`Dialer`] and [`Acceptor`], which settle the version and the identity of
//!   both ends.
//! - [`next_frame`]: finds frames in a growing buffer; [`ExtendedHeader`], [`LegacyRequest`],
//!   [`LegacyResponse`] write them.
//! - [`Frames`] puts the messages of many groups into one frame; [`batched`] reads them.
//! - [`body`]: version 1 bodies; [`legacy`]: version 0 bodies.
//!
//! Nothing that a peer can send makes this code panic, and nothing is allocated by a size that a
//! peer merely announces.
//!
//! [`Dialer`]: negotiation::Dialer
//! [`Acceptor`]: negotiation::Acceptor

mod batch;
pub mod body;
mod bytes;
mod correlator;
mod error;
mod frame;
mod header;
mod hello;
mod lane;
pub mod legacy;
mod message_type;
pub mod negotiation;
mod piece;
mod sniff;

pub use batch::{BATCH_BYTES_MAX, Frames, Sink, batched, unbatch};
pub use correlator::{AnswerQueue, CorrelationError, Correlator, Place};
pub use error::{BodyError, WireError};
pub use frame::{FrameSpan, announced_frame, bytes_wanted, next_frame};
pub use header::{
    BODY_OVERHEAD_BYTES_MAX, BUFFER_BYTES_MIN, Direction, ENTRY_BYTES_MAX, ExtendedHeader,
    FLAG_EXTENDED_HEADER, FRAME_BYTES_MAX, Header, LegacyRequest, LegacyResponse, Limits,
    MARKER_EXTENDED_REQUEST, MARKER_EXTENDED_RESPONSE, MARKER_LEGACY_REQUEST,
    MARKER_LEGACY_RESPONSE, RPC_REQ_HEADER_EXT_SIZE, RPC_REQ_HEADER_SIZE, RPC_RESP_HEADER_EXT_SIZE,
    RPC_RESP_HEADER_SIZE, Version,
};
pub use hello::{
    ClusterId, HELLO_BYTES, HELLO_BYTES_MAX, HELLO_BYTES_NODE, HELLO_MAGIC, Hello, HelloError,
    HelloKind, STARTS_MAX, Start, Starts, StoreId,
};
pub use lane::{Lane, SMALL_BYTES_MAX, encode_alive, encode_watermark};
pub use message_type::{LEGACY_TYPE_MAX, MessageType};
pub use piece::{FEATURE_PIECES, PIECE_BYTES_MAX, encode_piece};
pub use sniff::{MARKER_PORT_SHARING_DRAFT, TLS_HANDSHAKE, Traffic, sniff};
