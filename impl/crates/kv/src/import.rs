//! Validates the imports that the logs of earlier releases hold.

use crate::{
    error::KvError,
    item::{self, ITEMS_END, ITEMS_START, Item, Revision},
    message::ImportRequest,
};
use roadstead_base::state_machine::{StateMachineError, StateRead};
use std::ops::ControlFlow;

impl ImportRequest<&[u8]> {
    /// The items, if they are such as a group may have and follow what is there.
    pub(super) fn items(
        &self,
        state: &dyn StateRead,
    ) -> Result<Result<Vec<(Revision, Item<'_>)>, KvError>, StateMachineError> {
        let mut is_last = true;
        state.scan(behind(self.after).as_slice()..ITEMS_END, &mut |_, _| {
            is_last = false;
            Ok(ControlFlow::Break(()))
        })?;
        if !is_last || (!self.after.is_empty() && state.get(self.after)?.is_none()) {
            return Ok(Err(KvError::NotEmpty));
        }
        let mut before = self.after;
        let items = self.items.iter().map(|(key, value)| {
            item::sound(key, value).filter(|_| *key > std::mem::replace(&mut before, key))
        });
        Ok(items.collect::<Option<Vec<_>>>().ok_or(KvError::Malformed))
    }
}

/// The first key behind one.
fn behind(after: &[u8]) -> Vec<u8> {
    if after.is_empty() { ITEMS_START.to_vec() } else { [after, &[0]].concat() }
}
