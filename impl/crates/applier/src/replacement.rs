//! Carries out the [stages](roadstead_spec::restore) of an in-place restore and of its undo.

use crate::{
    failure::Failure,
    kept::Pages,
    place::{Place, take_items},
};
use bytes::Bytes;
use roadstead_base::{restore::Origin, state_machine::StateWrite};
use roadstead_spec::restore::{Event, Stage, Work};
use serde::{Deserialize, Serialize};

/// A page ends with the item that brings it to this size. All members must cut in the same places.
const PAGE_BYTES: usize = 1 << 20;

/// Replicated. The encoding is part of the stored format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Replacement {
    pub(super) stage: Stage,
    /// Of the last order that took effect.
    pub(super) run: u64,
    pub(super) is_undone: bool,
    /// Of the kept data.
    pub(super) origin: Option<Origin>,
    pages: Pages,
    /// The end of the pages that existed at the last order. Later ones are another data set.
    boundary: u64,
    /// The first live key that this stage has not looked at.
    cursor: Vec<u8>,
    /// What the state machine returned when it was sealed.
    seal: Bytes,
}

impl Replacement {
    pub(super) fn accepts(&self, event: Event, run: u64) -> bool {
        run > self.run && self.stage.next(event).is_some()
    }

    /// Applies an order that it [accepts](Self::accepts), and seals the state machine if that closes
    /// the group.
    pub(super) fn start(
        &mut self,
        event: Event,
        run: u64,
        keeps_history: bool,
        at: &mut Place<'_, '_>,
    ) -> Result<(), Failure> {
        (self.run, self.boundary) = (run, self.pages.back);
        self.is_undone = event == Event::Undo && !self.is_undone;
        if self.enter_next(event) == (false, true) {
            self.seal = at.machine.seal(at.state, keeps_history, at.entry)?;
        }
        Ok(())
    }

    /// Resumes the state machine if the next stage opens the group.
    pub(super) fn finish_stage(&mut self, at: &mut Place<'_, '_>) -> Result<(), Failure> {
        if self.enter_next(Event::Finished) == (true, false) {
            at.machine.resume(&self.seal, at.state, at.entry)?;
        }
        Ok(())
    }

    /// Returns whether the group was closed, and whether it is now.
    fn enter_next(&mut self, event: Event) -> (bool, bool) {
        let next = self.stage.next(event).unwrap_or(self.stage);
        (std::mem::replace(&mut self.stage, next).is_closed(), next.is_closed())
    }

    /// Does one bounded step of the stage's work. `origin` is that of the live data.
    pub(super) fn advance(
        &mut self,
        origin: Option<&Origin>,
        at: &mut Place<'_, '_>,
    ) -> Result<(), Failure> {
        let has_pages = self.pages.front < self.boundary;
        match self.stage.work() {
            None => {}
            Some(work @ (Work::Push | Work::DeleteLive)) => {
                let (from, mut items) = (std::mem::take(&mut self.cursor), Vec::new());
                let next =
                    take_items(&from, PAGE_BYTES, at, |key, value| items.push((key, value)))?;
                if work == Work::Push {
                    self.pages.push(&items, at.state);
                }
                match next {
                    Some(next) => self.cursor = next,
                    None => self.finish_stage(at)?,
                }
            }
            Some(Work::Pop) if has_pages => {
                for (key, value) in self.pages.pop(at.state)? {
                    at.state.put(key, value);
                }
            }
            Some(Work::Pop) => {
                at.machine.open(origin, at.state, at.entry)?;
                self.finish_stage(at)?;
            }
            Some(Work::DeleteKept) if has_pages => _ = self.pages.delete_front(at.state)?,
            Some(Work::DeleteKept) => self.finish_stage(at)?,
        }
        Ok(())
    }
}
