//! Classifies requests by their bytes, with the predicates that a group's state machine provides.

use roadstead_base::{
    restore,
    state_machine::{Predicate, StateMachine, Timed},
};
use std::panic::catch_unwind;

/// The predicates are the embedder's code and run on the event loop. So that one group cannot stop
/// the others, a panic is caught and counts as the most restrictive answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Classifier {
    makes_room: Predicate,
    is_renewal: Predicate,
    is_for_nodes: Predicate,
    has_own_size_limit: Predicate,
    prelude: fn(&[u8], bool) -> Option<bytes::Bytes>,
    pub(crate) clock: Option<fn(u64) -> bytes::Bytes>,
    pub(crate) keeps_journal: bool,
    pub(crate) timed: Option<Timed>,
}

impl Classifier {
    pub(crate) fn of(machine: &dyn StateMachine) -> Self {
        Self {
            makes_room: machine.makes_room(),
            is_renewal: machine.is_renewal(),
            is_for_nodes: machine.is_for_nodes(),
            has_own_size_limit: machine.has_own_size_limit(),
            prelude: machine.prelude(),
            clock: machine.clock(),
            keeps_journal: machine.keeps_journal(),
            timed: machine.timed(),
        }
    }

    /// Whether a command is taken on a disk that runs full: it makes room, or is a renewal.
    pub(crate) fn may_use_reserve(self, command: &[u8]) -> bool {
        ask(self.makes_room, command).unwrap_or(false)
            || self.is_renewal(command)
            || restore::may_use_reserve(command)
    }

    /// Whether a command keeps something alive that time would end.
    pub(crate) fn is_renewal(self, command: &[u8]) -> bool {
        ask(self.is_renewal, command).unwrap_or(false)
    }

    /// The time that a command sets, in seconds since 1970.
    pub(crate) fn time(self, command: &[u8]) -> Option<u64> {
        (self.timed?.time)(command)
    }

    /// Whether only nodes may ask this.
    pub(crate) fn is_for_nodes(self, request: &[u8]) -> bool {
        restore::is_begin(request) || ask(self.is_for_nodes, request).unwrap_or(true)
    }

    /// The command that the state machine wants right before this one.
    pub(crate) fn prelude(self, command: &[u8], is_first: bool) -> Option<bytes::Bytes> {
        catch_unwind(|| (self.prelude)(command, is_first)).ok()?
    }

    /// Whether the node that built a command has checked its size, in place of `max_entry_bytes`.
    pub(crate) fn has_own_size_limit(self, command: &[u8]) -> bool {
        restore::has_own_size_limit(command)
            || ask(self.has_own_size_limit, command).unwrap_or(false)
    }
}

/// `None` if the predicate panics. The messages of a restore are none of the state machine's.
fn ask<T: Default>(predicate: fn(&[u8]) -> T, bytes: &[u8]) -> Option<T> {
    if restore::is_message(bytes) {
        Some(T::default())
    } else {
        catch_unwind(|| predicate(bytes)).ok()
    }
}
