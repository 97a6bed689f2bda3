//! Alarms raised by an operator or a quota, and the requests that each one blocks. Source: etcd's
//! `applierV3Capped` and `applierV3Corrupt`.

use crate::{
    error::{Failure, KvError, corrupt},
    message::{Alarm, AlarmRequest, LeaseRequest, Request},
};
use bytes::Bytes;
use roadstead_base::state_machine::{StateMachineError, StateRead, StateWrite};
use std::collections::BTreeSet;

/// Where they are stored; it sorts before all items.
const RECORD: &[u8] = b"\0alarms";
/// Alarms of one group. Whoever raises one chooses its member, so their number needs a bound.
const ALARMS_MAX: usize = 64;

/// The alarms of a group.
#[derive(Debug, Default)]
pub(super) struct Alarms(BTreeSet<Alarm>);

impl Alarms {
    pub(super) fn load(state: &dyn StateRead) -> Result<Self, StateMachineError> {
        let Some(bytes) = state.get(RECORD)? else { return Ok(Self::default()) };
        let alarms = postcard::from_bytes(&bytes).map(Self);
        alarms.map_err(|error| corrupt(format_args!("alarms cannot be read: {error}")))
    }

    pub(super) fn is_out_of_space(&self) -> bool {
        matches!(self.0.first(), Some(Alarm::NoSpace(_)))
    }

    pub(super) fn list(&self) -> Vec<Alarm> {
        self.0.iter().copied().collect()
    }

    /// Carries a request out; the alarms of its answer.
    pub(super) fn change(
        &mut self,
        request: AlarmRequest,
        state: &mut dyn StateWrite,
    ) -> Result<Vec<Alarm>, Failure> {
        let answer = match request {
            AlarmRequest::List => return Ok(self.list()),
            AlarmRequest::Activate(_) if self.0.len() >= ALARMS_MAX => {
                return Err(KvError::TooManyAlarms.into());
            }
            AlarmRequest::Activate(alarm) => {
                self.0.insert(alarm);
                vec![alarm]
            }
            AlarmRequest::Deactivate(alarm) => self.0.take(&alarm).into_iter().collect(),
        };
        self.store(state)?;
        Ok(answer)
    }

    /// Raises or clears an alarm of the state machine itself, for which there is always room.
    pub(super) fn set(
        &mut self,
        alarm: Alarm,
        is_raised: bool,
        state: &mut dyn StateWrite,
    ) -> Result<(), StateMachineError> {
        let has_changed = if is_raised { self.0.insert(alarm) } else { self.0.remove(&alarm) };
        if has_changed { self.store(state) } else { Ok(()) }
    }

    fn store(&self, state: &mut dyn StateWrite) -> Result<(), StateMachineError> {
        let bytes = postcard::to_allocvec(&self.0)
            .map_err(|error| corrupt(format_args!("alarms cannot be encoded: {error}")))?;
        state.put(Bytes::from_static(RECORD), bytes.into());
        Ok(())
    }

    /// Whether a client's request may be carried out.
    pub(super) fn permit(&self, request: &Request<&[u8]>) -> Result<(), KvError> {
        let Some(worst) = self.0.last() else { return Ok(()) };
        let grows = match request {
            Request::Put(_) | Request::Import(_) | Request::Lease(LeaseRequest::Grant { .. }) => {
                true
            }
            Request::Txn(txn) => txn.puts(),
            Request::Range(_)
            | Request::DeleteRange(_)
            | Request::Compact(_)
            | Request::Lease(LeaseRequest::Revoke { .. }) => false,
            _ => return Ok(()),
        };
        match worst {
            Alarm::Corrupt(_) => Err(KvError::Corrupt),
            Alarm::NoSpace(_) if grows => Err(KvError::NoSpace),
            Alarm::NoSpace(_) => Ok(()),
        }
    }
}
