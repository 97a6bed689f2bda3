//! Guards calls into state machines, which are the embedder's code: an error or a panic becomes a
//! [`Failure`] of that group only.

use crate::{
    external::DatabaseMachine,
    failure::{Failure, panic_text},
    transaction::Transaction,
};
use bytes::Bytes;
use roadstead_base::{
    restore::Origin,
    state_machine::{Command, Genesis, StateMachine, StateMachineError, StateRead},
};
use roadstead_spec::{EntryId, Incarnation, Index};
use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    time::Duration,
};

/// A machine behind a fence. After a failure it must not be called again: its memory may be half
/// changed.
pub(super) struct Fenced {
    machine: Box<dyn StateMachine>,
    has_database: bool,
}

impl Fenced {
    pub(super) fn new(mut machine: Box<dyn StateMachine>) -> Self {
        Self { has_database: DatabaseMachine::of(&mut *machine).is_some(), machine }
    }

    pub(super) const fn has_database(&self) -> bool {
        self.has_database
    }

    /// The machine, if it runs a database of its own.
    pub(super) fn as_database(&mut self) -> Option<&mut DatabaseMachine> {
        DatabaseMachine::of(&mut *self.machine)
    }

    pub(super) fn database<T>(
        &mut self,
        doing: &'static str,
        applied: EntryId,
        call: impl FnOnce(&mut DatabaseMachine) -> Result<T, StateMachineError>,
    ) -> Result<T, Failure> {
        let database = self.as_database().ok_or(Failure::NotOpen)?;
        fence(doing, applied, || call(database))
    }

    /// `origin`: of the backup that the data comes from.
    pub(super) fn open(
        &mut self,
        origin: Option<&Origin>,
        view: &dyn StateRead,
        applied: EntryId,
    ) -> Result<(), Failure> {
        fence("open its data", applied, || {
            if let Some(Origin { incarnation, genesis }) = origin {
                let genesis = Genesis { incarnation: Incarnation(*incarnation), text: genesis };
                self.machine.genesis(&genesis).map_err(StateMachineError::Corrupt)?;
            }
            self.machine.open(view)
        })
    }

    pub(super) fn changes(&self, view: &dyn StateRead, applied: EntryId) -> Result<u64, Failure> {
        fence("count its changes", applied, || self.machine.changes(view))
    }

    pub(super) fn outlasts_restore(&self, key: &[u8]) -> bool {
        catch_unwind(AssertUnwindSafe(|| self.machine.outlasts_restore(key))).unwrap_or(false)
    }

    pub(super) fn seal(
        &mut self,
        state: &mut Transaction<'_>,
        keeps_history: bool,
        applied: EntryId,
    ) -> Result<Bytes, Failure> {
        fence("seal its data", applied, || Ok(self.machine.seal_for_restore(state, keeps_history)))
    }

    pub(super) fn resume(
        &mut self,
        seal: &[u8],
        state: &mut Transaction<'_>,
        applied: EntryId,
    ) -> Result<(), Failure> {
        fence("open its data", applied, || self.machine.resume_after_restore(seal, state))
    }

    pub(super) fn query_users(
        &self,
        query: &[u8],
        view: &dyn StateRead,
        applied: EntryId,
    ) -> Result<Bytes, Failure> {
        fence("answer a query", applied, || self.machine.query_users(query, view))
    }

    pub(super) fn apply_while_closed(
        &self,
        command: &[u8],
        state: &mut Transaction<'_>,
        applied: EntryId,
    ) -> Result<Option<Bytes>, Failure> {
        fence("apply commands", applied, || self.machine.apply_while_closed(command, state))
    }

    pub(super) fn query_while_closed(
        &self,
        query: &[u8],
        view: &dyn StateRead,
        applied: EntryId,
    ) -> Result<Option<Bytes>, Failure> {
        fence("answer a query", applied, || self.machine.query_while_closed(query, view))
    }

    pub(super) fn query(
        &self,
        query: &[u8],
        view: &dyn StateRead,
        applied: EntryId,
    ) -> Result<Bytes, Failure> {
        fence("answer a query", applied, || self.machine.query(query, view))
    }

    /// A machine that panics over this will do so again when it answers, and fail then.
    pub(super) fn takes_long(&self, query: &[u8], view: &dyn StateRead) -> bool {
        catch_unwind(AssertUnwindSafe(|| self.machine.takes_long(query, view))).unwrap_or(false)
    }

    pub(super) fn is_instant(&self, query: &[u8]) -> bool {
        catch_unwind(AssertUnwindSafe(|| self.machine.is_instant(query))).unwrap_or(false)
    }

    pub(super) fn oversized_answer(
        &self,
        query: &[u8],
        view: &dyn StateRead,
        bytes_max: Option<u64>,
    ) -> Option<u64> {
        catch_unwind(AssertUnwindSafe(|| self.machine.oversized_answer(query, view, bytes_max?)))
            .ok()?
    }

    pub(super) fn is_slow(&self) -> bool {
        catch_unwind(AssertUnwindSafe(|| self.machine.is_slow())).unwrap_or(false)
    }

    pub(super) fn waits_for_time(&self) -> bool {
        catch_unwind(AssertUnwindSafe(|| self.machine.waits_for_time())).unwrap_or(false)
    }

    pub(super) fn has_background_work(&self) -> bool {
        catch_unwind(AssertUnwindSafe(|| self.machine.has_background_work())).unwrap_or(false)
    }

    pub(super) fn time_passed(
        &mut self,
        elapsed: Duration,
        new_leader: bool,
        applied: EntryId,
    ) -> Result<Vec<Bytes>, Failure> {
        fence("handle a timer tick", applied, || {
            if new_leader {
                self.machine.leader_changed();
            }
            Ok(self.machine.time_passed(elapsed))
        })
    }

    /// Applies; on a failure the overlay's content is meaningless.
    pub(super) fn apply(
        &mut self,
        commands: &[Command],
        transaction: &mut Transaction<'_>,
        answers: &mut Vec<Bytes>,
        applied: EntryId,
    ) -> Result<(), Failure> {
        fence("apply commands", applied, || self.machine.apply(commands, transaction, answers))?;
        if let Some((key_bytes, value_bytes)) = transaction.too_large() {
            return Err(Failure::ItemTooLarge { key_bytes, value_bytes, applied });
        }
        if answers.len() == commands.len() {
            Ok(())
        } else {
            Err(Failure::AnswerCount { commands: commands.len(), answers: answers.len(), applied })
        }
    }

    /// See [`StateMachine::limit_answers`].
    pub(super) fn limit_answers(&mut self, bytes: usize, applied: EntryId) -> Result<(), Failure> {
        fence("apply commands", applied, || {
            self.machine.limit_answers(bytes);
            Ok(())
        })
    }

    /// See [`StateMachine::take_omitted`].
    pub(super) fn take_omitted(&mut self, applied: EntryId) -> Result<Vec<(Index, u64)>, Failure> {
        fence("apply commands", applied, || Ok(self.machine.take_omitted()))
    }

    /// Drops the machine, whose destructor is foreign code too.
    pub(super) fn discard(self) {
        // There is nothing left to fail: the group is closed or has failed already.
        let _ = catch_unwind(AssertUnwindSafe(|| drop(self.machine)));
    }
}

/// Unwind safety: whatever `call` may have left half changed (the machine, the overlay) is
/// discarded by the caller when this returns an error.
fn fence<T>(
    doing: &'static str,
    applied: EntryId,
    call: impl FnOnce() -> Result<T, StateMachineError>,
) -> Result<T, Failure> {
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Ok(value)) => Ok(value),
        Ok(Err(error)) => Err(Failure::Machine { doing, applied, text: error.to_string() }),
        Err(panic) => Err(Failure::Panicked { doing, applied, text: panic_text(&*panic) }),
    }
}
