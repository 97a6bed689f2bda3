//! The stages of an in-place restore and of its undo (`docs/design/restore.md`).
//!
//! Besides its live data, a group has a queue of *kept* data. Each stage does one kind of [`Work`]
//! on the two, in bounded steps. The test below checks these invariants in all reachable states:
//!
//! - An open group has exactly one complete data set.
//! - Data that a group has served stays complete until an operator discards it, or begins another
//!   restore while it is kept.

use serde::{Deserialize, Serialize};

/// The order of the variants is part of the stored format: append only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Stage {
    /// Open, with nothing kept.
    #[default]
    Idle,
    /// Deletes what an earlier restore has kept.
    Dropping,
    /// Sets the live data aside.
    Saving,
    /// Receives the backup.
    Loading,
    /// Deletes a partly loaded backup, to load another.
    Restarting,
    /// Open, with data kept for an undo.
    Keeping,
    /// Open, and deletes the kept data.
    Discarding,
    /// Undo of an unfinished restore: deletes the partly loaded backup.
    Aborting,
    /// Then brings the kept data back.
    Returning,
    /// Undo of a finished restore: sets the live data aside, because clients may have written to it.
    SwappingOut,
    /// Then brings the older kept data back.
    SwappingIn,
}

/// What changes the stage. All but `Finished` come from an operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Event {
    /// Replace the data with a backup.
    Replace,
    /// Return to the kept data.
    Undo,
    /// Delete the kept data.
    Discard,
    /// The stage's work is done, or the backup's last piece has arrived.
    Finished,
}

/// What a stage does without further input.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Work {
    /// Moves the live data to the back of the queue.
    Push,
    /// Moves the front of the queue to the live data.
    Pop,
    /// Deletes the front of the queue.
    DeleteKept,
    /// Deletes the live data.
    DeleteLive,
}

impl Stage {
    /// `None` if the event has no effect in this stage.
    pub const fn next(self, event: Event) -> Option<Self> {
        use {Event::*, Stage::*};
        Some(match (self, event) {
            (Idle, Replace) | (Dropping, Finished) => Saving,
            (Saving | Restarting, Finished) => Loading,
            (Loading, Replace) => Restarting,
            (Loading, Undo) => Aborting,
            (Loading | SwappingIn, Finished) => Keeping,
            (Keeping, Replace) => Dropping,
            (Keeping, Undo) => SwappingOut,
            (Keeping, Discard) => Discarding,
            (Aborting, Finished) => Returning,
            (SwappingOut, Finished) => SwappingIn,
            (Returning | Discarding, Finished) => Idle,
            _ => return None,
        })
    }

    /// `None` if the stage waits for an operator or for pieces.
    pub const fn work(self) -> Option<Work> {
        match self {
            Self::Idle | Self::Loading | Self::Keeping => None,
            Self::Saving | Self::SwappingOut => Some(Work::Push),
            Self::Returning | Self::SwappingIn => Some(Work::Pop),
            Self::Dropping | Self::Discarding => Some(Work::DeleteKept),
            Self::Restarting | Self::Aborting => Some(Work::DeleteLive),
        }
    }

    /// Whether the group rejects clients.
    pub const fn is_closed(self) -> bool {
        !matches!(self, Self::Idle | Self::Keeping | Self::Discarding)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::{vec, vec::Vec};

    /// A data set and one of its two halves. Work moves one half at a time.
    type Half = (u8, u8);

    fn whole(data: u8) -> [Half; 2] {
        [(data, 0), (data, 1)]
    }

    #[derive(Clone, Debug, PartialEq)]
    struct Model {
        stage: Stage,
        live: Vec<Half>,
        kept: Vec<Half>,
        /// Halves that this stage has done.
        done: u8,
        /// The data that the group serves, or served last.
        served: u8,
        /// What it served before that, unless the operator has given it up.
        previous: Option<u8>,
    }

    impl Model {
        fn after(mut self, event: Event) -> Option<Self> {
            if event == Event::Finished && self.done < 2 {
                let backup = (0..3).find(|it| *it != self.served)?;
                match self.stage.work() {
                    Some(Work::Push) => self.kept.push(self.live.remove(0)),
                    Some(Work::Pop) => self.live.push(self.kept.remove(0)),
                    Some(Work::DeleteKept) => _ = self.kept.remove(0),
                    Some(Work::DeleteLive) => _ = self.live.pop(),
                    None if self.stage.is_closed() => self.live.push((backup, self.done)),
                    None => return None,
                }
                self.done += 1;
                return Some(self);
            }
            (self.stage, self.done) = (self.stage.next(event)?, 0);
            self.previous.take_if(|_| matches!(event, Event::Replace | Event::Discard));
            if !self.stage.is_closed() && self.live[0].0 != self.served {
                self.previous = Some(core::mem::replace(&mut self.served, self.live[0].0));
            }
            Some(self)
        }
    }

    #[test]
    fn no_sequence_of_events_loses_data_or_serves_part_of_it() {
        let (stage, live) = (Stage::Idle, whole(0).into());
        let mut seen =
            vec![Model { stage, live, kept: vec![], done: 0, served: 0, previous: None }];
        let mut queue = seen.clone();
        while let Some(state) = queue.pop() {
            for half in state.previous.into_iter().chain([state.served]).flat_map(whole) {
                assert!(state.live.contains(&half) || state.kept.contains(&half), "{state:?}");
            }
            if state.stage.is_closed() {
                assert!(state.clone().after(Event::Finished).is_some(), "stuck: {state:?}");
            } else {
                assert_eq!(state.live, whole(state.served), "{state:?}");
            }
            assert!(state.stage != Stage::Idle || state.kept.is_empty(), "leak: {state:?}");
            for event in [Event::Replace, Event::Undo, Event::Discard, Event::Finished] {
                if let Some(next) = state.clone().after(event).filter(|it| !seen.contains(it)) {
                    seen.push(next.clone());
                    queue.push(next);
                }
            }
        }
        for stage in 0..=Stage::SwappingIn as u8 {
            assert!(seen.iter().any(|it| it.stage as u8 == stage), "stage {stage} is unreachable");
        }
    }
}
