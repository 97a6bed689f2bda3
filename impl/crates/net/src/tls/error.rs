//! Errors in setting up TLS.

use std::{io, path::PathBuf};

/// What is wrong with the certificates that a node or a client is told to use. `key` is the key of
/// `[tls]` in a node's configuration; a client's option has the same name, `ca` is `--cacert`.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("tls.{key}: {}: {source}; name a file that this process may read", file.display())]
    Unreadable {
        /// Which key.
        key: &'static str,
        /// Which file.
        file: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// A file does not hold what it should.
    #[error("tls.{key}: {}: {why}", file.display())]
    Malformed {
        /// Which key.
        key: &'static str,
        /// Which file.
        file: PathBuf,
        /// What is wrong, and what would be right.
        why: String,
    },
    /// The node's certificate is not this node's.
    #[error(
        "tls.cert: {}: the certificate is not this node's: it lacks the DNS name {expected} and \
         has {found}; `roadstead certs init` makes certificates with the right names",
        file.display()
    )]
    OtherNode {
        /// Which file.
        file: PathBuf,
        /// The name that it must have.
        expected: String,
        /// The names that it has.
        found: String,
    },
    /// The system refuses a thread.
    #[error("the system refuses a thread for TLS: {0}")]
    Thread(io::Error),
    /// The program was built without TLS.
    #[error("this program was built without TLS; build it with the cargo feature `tls`")]
    NotBuilt,
}
