//! What members believe of each other's clocks. Paper §4.6.

use super::{Paper, Rules};

/// What a member is to do with a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Duty {
    /// Pass it on, and complain if the primary leaves it out.
    Relay,
    /// Put it into a batch.
    Order,
    /// Sign PREPARE for it.
    Prepare,
}

/// Seconds by which the clocks of correct members differ at most.
pub const SKEW_SECONDS: u64 = 5;

/// Whether a member takes a time that is so far ahead of its clock. Each duty allows one skew more
/// than the one before, so no time that a liar chooses turns correct members against each other.
pub const fn is_plausible(duty: Duty, seconds_ahead: u64) -> bool {
    seconds_ahead <= SKEW_SECONDS * (duty as u64 + 1)
}

/// Whether a lease has expired for which so many of the members say so: one of them is correct.
pub fn has_expired(members: usize, saying_so: usize) -> bool {
    saying_so >= Paper::weak_quorum(members)
}
