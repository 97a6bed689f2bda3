//! Errors of the port: it cannot listen, or bytes were not sent.

use std::{io, net::SocketAddr, path::PathBuf};
use thiserror::Error;

/// Bytes that were not taken: nothing of the buffer was or will be sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum NotSent {
    /// No such peer is configured, or the connection is gone.
    #[error("unknown peer or client id")]
    Unknown,
    /// The link is down; the port is dialling.
    #[error("the connection is down")]
    Down,
    /// The queue is full.
    #[error("the send queue is full")]
    QueueFull,
}

/// Why the port cannot be opened.
#[derive(Debug, Error)]
pub enum BindError {
    /// The address is already in use.
    #[error("{address} is in use by another process; stop it, or set another `[listen] addr`")]
    InUse {
        /// The listen address.
        address: SocketAddr,
    },
    /// Any other reason.
    #[error("cannot listen on {address}: {source}; check `[listen] addr`")]
    Io {
        /// The listen address.
        address: SocketAddr,
        /// The operating system's error.
        source: io::Error,
    },
    /// A Unix socket cannot be created.
    #[error("cannot listen on the Unix socket {}: {source}; check --listen-*-urls", path.display())]
    Unix {
        /// The socket's path.
        path: PathBuf,
        /// The operating system's error.
        source: io::Error,
    },
}
