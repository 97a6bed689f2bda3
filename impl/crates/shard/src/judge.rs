//! What a group's state machine concludes from the bytes of a request.

use roadstead_base::state_machine::{StateMachine, Tells};
use std::panic::catch_unwind;

/// Asks the functions of a state machine. They come from its author, and only the group that asks
/// may suffer from them: one that panics has answered with the careful answer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Judge {
    makes_room: Tells,
    is_for_nodes: Tells,
    required_features: fn(&[u8]) -> u64,
}

impl Judge {
    pub(crate) fn of(machine: &dyn StateMachine) -> Self {
        Self {
            makes_room: machine.makes_room(),
            is_for_nodes: machine.is_for_nodes(),
            required_features: machine.required_features(),
        }
    }

    /// Whether a command makes room on a disk that runs full.
    pub(crate) fn makes_room(self, command: &[u8]) -> bool {
        catch_unwind(move || (self.makes_room)(command)).unwrap_or(false)
    }

    /// Whether only nodes may ask this.
    pub(crate) fn is_for_nodes(self, request: &[u8]) -> bool {
        catch_unwind(move || (self.is_for_nodes)(request)).unwrap_or(true)
    }

    /// The feature bits that all members need for a command.
    pub(crate) fn required_features(self, command: &[u8]) -> u64 {
        catch_unwind(move || (self.required_features)(command)).unwrap_or(u64::MAX)
    }
}
