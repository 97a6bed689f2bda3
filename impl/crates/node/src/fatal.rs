//! [`Fatal`]: the error with which a node ends when it cannot go on.

/// A fatal failure of the node's disk or databases. The process should exit, and recovers when it
/// is restarted. A failed fsync is never retried, because the kernel may have discarded the dirty
/// pages.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}; the process must exit, and will recover when it is restarted")]
pub struct Fatal(String);

impl Fatal {
    /// An error with this message.
    pub fn new(reason: String) -> Self {
        Self(reason)
    }
}
