//! Carries out the [steps](roadstead_base::nuraft) of a group that follows a NuRaft cluster.

use crate::{external::image, failure::Failure, place::Place};
use roadstead_base::{
    nuraft::{Action, Answer, Following, Step},
    state_machine::Command,
};

pub(super) fn step(
    following: &mut Following,
    Step { number, position, action }: Step,
    at: &mut Place<'_, '_>,
) -> Result<Answer, Failure> {
    if number != following.steps || following.has_taken_over {
        return Ok(Answer::Ignored(*following));
    }
    match action {
        Action::Apply(commands) if commands.is_empty() => {}
        Action::Apply(commands) => {
            let command = |payload| Command { id: at.entry, payload, awaited: false };
            let commands = Vec::from_iter(commands.into_iter().map(command));
            at.machine.apply(&commands, at.state, &mut Vec::new(), at.entry)?;
        }
        Action::Piece(number, bytes) => image::put_piece(at.state, number, bytes),
        Action::Install(pieces) => {
            image::finish(at.state, pieces, position.applied.index.0);
            at.machine.open(None, at.state, at.entry)?;
        }
        Action::TakeOver => following.has_taken_over = true,
    }
    (following.steps, following.position) = (number + 1, position);
    Ok(Answer::Done(*following))
}
