//! The errors that stop one group. The text is shown in the group's status; the applier and the
//! other groups go on.

use crate::ids::StateEpoch;
use roadstead_base::state_machine::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use roadstead_spec::{EntryId, Index};
use roadstead_store::RESET;
use std::any::Any;

/// The reason why a group has stopped on this node. All later work for it fails with this error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The group's state machine has not been opened.
    #[error("the group is not open on this node; add it, or wait until it has started")]
    NotOpen,
    /// There is a gap between the last applied entry and the next entry received.
    #[error(
        "expected to apply log entry {expected}, but got entry {got}; restart the node to replay \
         the log, and report this as a bug"
    )]
    Gap {
        /// The index after the last applied entry.
        expected: Index,
        /// The index that was received.
        got: Index,
    },
    /// An entry that was already applied was received again.
    #[error(
        "log entry {got} was already applied (expected entry {expected}); restart the node to \
         replay the log, and report this as a bug"
    )]
    Repeat {
        /// The index after the last applied entry.
        expected: Index,
        /// The index that was received.
        got: Index,
    },
    /// The state needs entries that have been compacted out of the log.
    #[error(
        "data is missing: the state database has applied only through index {applied}, but the \
         log is compacted through index {log_base}; {RESET}"
    )]
    StateLost {
        /// The applied index stored with the state.
        applied: EntryId,
        /// The index through which the log is compacted.
        log_base: Index,
    },
    /// The state machine returned an error.
    #[error(
        "the state machine failed to {doing} (applied index {applied}): {text}; fix the state \
         machine or its data, then restart the node"
    )]
    Machine {
        /// The operation that failed.
        doing: &'static str,
        /// Last applied entry.
        applied: EntryId,
        /// The error message.
        text: String,
    },
    /// The state machine panicked.
    #[error(
        "the state machine panicked while trying to {doing} (applied index {applied}): {text}; \
         fix the state machine, then restart the node"
    )]
    Panicked {
        /// The operation that panicked.
        doing: &'static str,
        /// Last applied entry.
        applied: EntryId,
        /// The panic message.
        text: String,
    },
    /// The state machine did not return exactly one response per command.
    #[error(
        "the state machine returned {answers} responses for {commands} commands (applied index \
         {applied}); make `apply` return one response per command, then restart the node"
    )]
    AnswerCount {
        /// The number of commands.
        commands: usize,
        /// The number of responses.
        answers: usize,
        /// Last applied entry.
        applied: EntryId,
    },
    /// The state machine wrote a key or value that exceeds the size limit.
    #[error(
        "the state machine wrote a key of {key_bytes} bytes with a value of {value_bytes} bytes \
         (applied index {applied}), but the limits are {KEY_BYTES_MAX} and {VALUE_BYTES_MAX} \
         bytes; fix the state machine, then restart the node"
    )]
    ItemTooLarge {
        /// Length of the key.
        key_bytes: usize,
        /// Length of the value.
        value_bytes: usize,
        /// Last applied entry.
        applied: EntryId,
    },
    /// The stored applied index cannot be read.
    #[error("the stored applied index (state epoch {epoch}) is damaged: {what}; {RESET}")]
    AppliedRecord {
        /// The state epoch: the version of the group's data, which changes with each installed
        /// snapshot.
        epoch: StateEpoch,
        /// A description of the damage.
        what: String,
    },
    /// The state database could not be read.
    #[error("the state database cannot be read: {0}; check the disk, then restart the node")]
    Unreadable(String),
    /// The log database refers to a snapshot whose data has not been staged.
    #[error(
        "cannot install a snapshot: its data (state epoch {0}) has not been staged; restart the \
         node to load the state that the log database refers to"
    )]
    NotStaged(StateEpoch),
}

impl Failure {
    pub(super) fn unreadable(error: impl ToString) -> Self {
        Self::Unreadable(error.to_string())
    }
}

/// What a panic says.
pub fn panic_text(panic: &(dyn Any + Send)) -> String {
    let text = panic.downcast_ref::<&str>().map(|text| (*text).to_owned());
    text.or_else(|| panic.downcast_ref::<String>().cloned())
        .unwrap_or_else(|| "no panic message".to_owned())
}
