//! What the event loop keeps only for surveys.

use crate::events::Events;
use roadstead_base::histogram::Counts;
use roadstead_net::tls::NodeTls;
use roadstead_shard::Millis;
use roadstead_spec::GroupId;
use roadstead_store::stats::StorageStats;
use std::collections::{BTreeMap, BTreeSet};

/// Time between two looks at the alarms.
const LOOK_MS: u64 = 500;
/// Times of syncs are those of the current window of this length and the one before.
const SYNC_WINDOW_MS: u64 = 30_000;

#[derive(Debug, Default)]
pub(crate) struct Surveyed {
    pub(crate) zone: Option<String>,
    /// Of all addresses, that of the peers first.
    pub(crate) certificates: Vec<NodeTls>,
    pub(crate) events: Events,
    /// Since when this node leads each membership change.
    pub(crate) changing: BTreeMap<GroupId, Millis>,
    /// The number of founders of each group that has had a forced recovery.
    pub(crate) recovered: BTreeMap<GroupId, usize>,
    looked: u64,
    /// The histogram of syncs when the last window began, and when this one did.
    pub(crate) sync_marks: [Counts; 2],
}

impl Surveyed {
    pub(crate) fn new(zone: Option<String>, certificates: Vec<NodeTls>) -> Self {
        Self { zone, certificates, ..Self::default() }
    }

    /// Keeps the few groups that diagnostics list, so that a survey need not look at all others.
    /// `founders` is given for a group that has had a forced recovery.
    pub(crate) fn note_members(
        &mut self,
        now: Millis,
        group: GroupId,
        leads_change: bool,
        founders: Option<usize>,
    ) {
        let since = self.changing.remove(&group).unwrap_or(now);
        self.changing.extend(leads_change.then_some((group, since)));
        self.recovered.remove(&group);
        self.recovered.extend(founders.map(|count| (group, count)));
    }

    pub(crate) const fn is_due(&self, now: Millis) -> bool {
        now.0 >= self.looked + LOOK_MS
    }

    /// Notes the alarms that are `raised` now, and begins the next window of syncs if it is time.
    pub(crate) fn look(&mut self, now: Millis, raised: BTreeSet<String>, stats: &StorageStats) {
        self.events.set_alarms(now, raised);
        if now.0 / SYNC_WINDOW_MS > self.looked / SYNC_WINDOW_MS {
            self.sync_marks = [self.sync_marks[1], stats.syncs.counts()];
        }
        self.looked = now.0;
    }
}
