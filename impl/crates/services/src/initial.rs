//! A service's genesis state. Only commands may write to the store, so this state is served from
//! memory until the first command writes it.

use bytes::Bytes;
use roadstead_base::state_machine::{StateMachineError, StateRead, StateWrite, VisitState};
use std::{collections::BTreeMap, ops::Range};

/// Says that the store holds the state. No service has this key.
const WRITTEN: &[u8] = b"\0";

#[derive(Clone, Debug, Default)]
pub(super) struct Initial {
    items: BTreeMap<Bytes, Bytes>,
    is_written: bool,
}

impl Initial {
    pub(super) fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.is_written = state.get(WRITTEN)?.is_some();
        Ok(())
    }

    #[cfg(feature = "evm")]
    pub(super) const fn is_written(&self) -> bool {
        self.is_written
    }

    /// What queries read.
    pub(super) fn or<'a>(&'a self, state: &'a dyn StateRead) -> &'a dyn StateRead {
        if self.is_written { state } else { self }
    }

    /// To be called before commands are applied.
    pub(super) fn write_once(&mut self, state: &mut dyn StateWrite) {
        if !std::mem::replace(&mut self.is_written, true) {
            self.items.iter().for_each(|(key, value)| state.put(key.clone(), value.clone()));
            state.put(WRITTEN.into(), Bytes::new());
        }
    }
}

impl StateRead for Initial {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateMachineError> {
        Ok(self.items.get(key).cloned())
    }

    fn scan(&self, range: Range<&[u8]>, visit: VisitState<'_>) -> Result<(), StateMachineError> {
        for (key, value) in self.items.range(Bytes::copy_from_slice(range.start)..) {
            let is_beyond = !range.end.is_empty() && key[..] >= *range.end;
            if is_beyond || visit(key, value.clone())?.is_break() {
                break;
            }
        }
        Ok(())
    }
}

impl StateWrite for Initial {
    fn put(&mut self, key: Bytes, value: Bytes) {
        self.items.insert(key, value);
    }

    fn delete(&mut self, key: Bytes) {
        self.items.remove(&key);
    }
}
