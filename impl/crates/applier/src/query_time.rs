//! Divides the time of the threads for long queries among groups, by start-time fair queuing
//! (Goyal, Vin and Cheng, 1996). The group that has used the least time goes first.
//!
//! Times are virtual: a group that was idle starts at the current time, so it saves up nothing.

use roadstead_store::prefix::Local;
use std::{collections::BTreeMap, time::Duration};

#[derive(Default)]
pub(super) struct QueryTime {
    /// The latest start of a query.
    current: Duration,
    /// Where each group's last query ended, unless that is before `current`.
    ends: BTreeMap<Local, Duration>,
    /// The queries that run, with their virtual and their real start.
    running: Vec<(Local, Duration, Duration)>,
}

impl QueryTime {
    /// Where a group's next query would start. The lowest goes first.
    pub(super) fn start_of(&self, local: Local) -> Duration {
        self.ends.get(&local).map_or(self.current, |end| self.current.max(*end))
    }

    pub(super) fn begin(&mut self, local: Local, now: Duration) {
        self.current = self.start_of(local);
        self.ends.retain(|_, end| *end > self.current);
        self.running.push((local, self.current, now));
    }

    /// Charges the queries that have ended.
    pub(super) fn settle(&mut self, now: Duration, is_running: impl Fn(Local) -> bool) {
        for (local, start, since) in self.running.extract_if(.., |it| !is_running(it.0)) {
            self.ends.insert(local, start + now.saturating_sub(since));
        }
    }
}
