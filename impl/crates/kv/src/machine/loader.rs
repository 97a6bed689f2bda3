//! The state machine of an offline restore.

use super::{Kv, done, node_answer};
use crate::{
    auth::Auth,
    compaction::Compaction,
    item::{self, ITEMS_END, ITEMS_START, Item, Revision},
    leases::Leases,
    message::NodeRequest,
};
use bytes::Bytes;
use roadstead_base::state_machine::{
    Command, StateMachine, StateMachineError, StateRead, StateWrite,
};
use std::ops::ControlFlow;

/// Validates restored data, and applies the command that ends the restore. Unlike [`Kv`], it builds
/// no index, so its memory does not grow with the number of keys.
#[derive(Debug, Default)]
pub struct Loader(Kv);

impl StateMachine for Loader {
    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        let mut current = item::base_revision(state)?;
        state.scan(ITEMS_START..ITEMS_END, &mut |key, value| {
            Item::decode(&value)?;
            current = current.max(Revision::of_key(key)?.main);
            Ok(ControlFlow::Continue(()))
        })?;
        let (compaction, leases) = (Compaction::load(state)?, Leases::load(state)?);
        self.0 = Kv { current, compaction, leases, auth: Auth::load(state)?, ..Kv::default() };
        Ok(())
    }

    fn changes(&self, state: &dyn StateRead) -> Result<u64, StateMachineError> {
        self.0.changes(state)
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        for command in commands {
            let Some(Ok(NodeRequest::Restored(opening))) = NodeRequest::decode(&command.payload)
            else {
                return Err(needs_index());
            };
            answers.push(node_answer(self.0.restored(opening, state).map(done))?);
        }
        Ok(())
    }

    fn query(&self, _: &[u8], _: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Err(needs_index())
    }
}

fn needs_index() -> StateMachineError {
    StateMachineError::Corrupt("an offline restore cannot serve requests".to_owned())
}
