//! [`Fatal`]: the error with which a node ends when it cannot go on.

/// The node's disk or databases failed: the process should end, and recovers at its next start. A
/// failed sync is never tried again, since the system may have thrown the pages away.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}; the process must end now, and recovers at its next start")]
pub struct Fatal(String);

impl Fatal {
    #[doc(hidden)]
    pub fn new(reason: String) -> Self {
        Self(reason)
    }
}
