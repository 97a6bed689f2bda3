//! Configuration errors, worded so that the reader knows which line to change and to what.

use std::{fmt, io, path::PathBuf};

/// An error from loading a configuration. `roadstead node` exits with code 2 before it accepts
/// connections.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file could not be read.
    #[error("{}: cannot be read: {source}; check the path of the configuration file (--config)", file.display())]
    Unreadable {
        /// The file.
        file: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The file is not TOML.
    #[error("{}:{line}: not valid TOML: {message}", file.display())]
    Syntax {
        /// The file.
        file: PathBuf,
        /// Line of the first error, from 1.
        line: usize,
        /// The parser's message.
        message: String,
    },
    /// A key is missing, unknown, or has a value that is not allowed.
    #[error("{}:{line}: {invalid}", file.display())]
    Invalid {
        /// The file.
        file: PathBuf,
        /// Line of the key (or of the table in which it is missing), from 1.
        line: usize,
        /// What is wrong.
        #[source]
        invalid: Invalid,
    },
}

/// An invalid setting, from a configuration file, a request or code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invalid {
    /// The key with its table, for example `timers.heartbeat_ms` or `group 3: members`.
    pub key: String,
    /// What is wrong with it.
    pub problem: Problem,
}

impl Invalid {
    /// Creates an error for the given key.
    pub fn new(key: impl Into<String>, problem: Problem) -> Self {
        Self { key: key.into(), problem }
    }
}

impl fmt::Display for Invalid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.key, self.problem)
    }
}

impl std::error::Error for Invalid {}

/// Describes why a setting is invalid, and which values are allowed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    /// The key is unknown, probably because of a typo.
    #[error("unknown key; allowed here: {allowed}")]
    UnknownKey {
        /// The keys of this table.
        allowed: String,
    },
    /// The key belongs to a feature that no longer exists.
    #[error("no longer supported: {steps}")]
    Removed {
        /// What to do instead.
        steps: &'static str,
    },
    /// A required key is missing.
    #[error("missing; add {allowed}")]
    Missing {
        /// An example of a valid line.
        allowed: String,
    },
    /// The value has the wrong type.
    #[error("{found} is not allowed; expected {allowed}")]
    WrongType {
        /// The value.
        found: String,
        /// What is allowed.
        allowed: String,
    },
    /// The value has the right type, but is not one of the allowed values.
    #[error("{value} is not allowed; allowed: {allowed}")]
    OutOfRange {
        /// The value.
        value: String,
        /// What is allowed.
        allowed: String,
    },
    /// A value is listed more than once.
    #[error("{value} is listed more than once; remove the duplicate")]
    Duplicate {
        /// The repeated value.
        value: String,
    },
    /// Two settings conflict.
    #[error("{value} conflicts with another setting: {rule}")]
    Conflict {
        /// The value.
        value: String,
        /// The constraint that is violated.
        rule: String,
    },
    /// A member has no known address.
    #[error("member {member} has no address; add a [[peer]] with id = {member} and its addr")]
    NoPeerAddress {
        /// The member.
        member: u32,
    },
    /// The node is configured with a group that does not list it as a member.
    #[error(
        "node {node} is not among the members {members}; add it, or configure this group only on \
         its members"
    )]
    NotAMember {
        /// This node.
        node: u32,
        /// The members as written.
        members: String,
    },
    /// The configured cryptographic keys are unusable.
    #[error("{why}")]
    Key {
        /// What is wrong, and what to do.
        why: String,
    },
    /// The requested or default consensus protocol cannot be used.
    #[error(
        "{asked}, but {because}. To use Raft (it tolerates crashed members, not Byzantine ones), add \
         this line to the group:\n    consensus_protocol = \"raft\""
    )]
    Protocol {
        /// Says whether the protocol was set explicitly or by default.
        asked: &'static str,
        /// Why the protocol cannot be used.
        because: String,
    },
}
