//! The functions that replay a Raft step.

use roadstead_spec::{
    outbox::{Action, Outbox, Ticket},
    raft::{self, Effect, Event, Params, State},
};

/// Those of `spec` by default. A caller may substitute instrumented ones to measure coverage.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Build {
    /// [`raft::step()`].
    pub step: fn(&Params, &mut State, Event, &mut Vec<Effect>),
    /// [`Outbox::accept`]; it drains the effects.
    pub accept: fn(&mut Outbox, &mut Vec<Effect>, &mut Vec<Action>),
    /// [`Outbox::durable`].
    pub durable: fn(&mut Outbox, Ticket, &mut Vec<Action>),
}

impl Default for Build {
    fn default() -> Self {
        Self {
            step: raft::step,
            accept: |outbox, effects, actions| outbox.accept(effects.drain(..), actions),
            durable: Outbox::durable,
        }
    }
}
