//! The wall clocks of this node and of its peers, which report theirs with each node heartbeat.
//! [`roadstead_spec::clock`] derives a group's time from them.

use crate::timers::Millis;
use roadstead_spec::{
    NodeId,
    clock::{JumpFilter, Reading, SETTLE_MS},
};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Clocks {
    filter: JumpFilter,
    /// See [`crate::Shard::date_journals`].
    pub(crate) dates_journals: bool,
    /// Each node's last time, and when it arrived. Delay only makes a clock seem earlier.
    pub(crate) reported: BTreeMap<NodeId, (u64, Millis)>,
}

impl Clocks {
    pub(crate) fn report(&mut self, node: NodeId, time: Option<u64>, now: Millis) {
        self.reported.extend(time.map(|time| (node, (time, now))));
    }

    pub(crate) fn forget(&mut self, node: NodeId) {
        self.reported.remove(&node);
    }

    /// Takes a reading of the clocks of `node`, which is this one.
    pub(crate) fn set_own(&mut self, node: NodeId, now: Millis, reading: Reading) {
        let had_jumped = self.filter.has_jumped();
        let time = self.filter.time(reading);
        if !had_jumped && time < reading.wall {
            tracing::warn!(
                seconds = (reading.wall - time) / 1_000,
                "the wall clock jumped ahead; the block timestamps of contract groups ignore the \
                 jump for {} minutes, or until this node restarts",
                SETTLE_MS / 60_000
            );
        }
        self.report(node, Some(time), now);
    }
}
