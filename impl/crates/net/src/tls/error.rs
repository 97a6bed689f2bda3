//! Errors in setting up TLS.

use std::{io, path::PathBuf};

/// An error in loading the certificates of a node or a client. `key` is the setting under `[tls]`
/// in a node's configuration. Client flags have the same names, except that `ca` is `--cacert`.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read.
    #[error("tls.{key}: {}: {source}; check that the file exists and that this process can read it", file.display())]
    Unreadable {
        /// The setting that names the file.
        key: &'static str,
        /// The path of the file.
        file: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A file has invalid contents.
    #[error("tls.{key}: {}: {why}", file.display())]
    Malformed {
        /// The setting that names the file.
        key: &'static str,
        /// The path of the file.
        file: PathBuf,
        /// The problem, and how to fix it.
        why: String,
    },
    /// The certificate was not issued for this node.
    #[error(
        "tls.cert: {}: the certificate was not issued for this node: it lacks the DNS name \
         {expected} and has {found}; `roadstead certs init` generates certificates with the \
         required names",
        file.display()
    )]
    OtherNode {
        /// The path of the file.
        file: PathBuf,
        /// The required DNS name.
        expected: String,
        /// The names in the certificate.
        found: String,
    },
    /// A thread could not be spawned.
    #[error("failed to spawn a thread for TLS: {0}")]
    Thread(io::Error),
    /// The program was built without TLS.
    #[error("this program was built without TLS; build it with the cargo feature `tls`")]
    NotBuilt,
}
