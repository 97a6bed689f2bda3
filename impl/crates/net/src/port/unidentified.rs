//! Tracks unidentified connections by age, to evict the oldest when all their slots are in use.
//!
//! A peer or a health check needs its slot for a round trip or two; connections that send nothing
//! would keep theirs until the deadline.

use super::slots::ConnectionSlot;
use roadstead_env::rt::task::{AbortHandle, yield_now};
use std::{collections::VecDeque, sync::Weak};

/// Each connection's slot and task, oldest first.
#[derive(Default)]
pub(super) struct Unidentified(VecDeque<(Weak<()>, AbortHandle)>);

impl Unidentified {
    /// Starts the task of a connection that was just accepted.
    pub(super) fn admit(
        &mut self,
        slot: ConnectionSlot,
        spawn: impl FnOnce(ConnectionSlot) -> AbortHandle,
    ) {
        self.0.retain(|(slot, _)| slot.strong_count() > 0);
        self.0.push_back((slot.watch(), spawn(slot)));
    }

    /// Closes the oldest one, and returns when its slot is free. False if there is none.
    pub(super) async fn close_oldest(&mut self) -> bool {
        self.0.retain(|(slot, _)| slot.strong_count() > 0);
        let Some((slot, task)) = self.0.pop_front() else { return false };
        task.abort();
        while slot.strong_count() > 0 {
            yield_now().await;
        }
        true
    }
}
