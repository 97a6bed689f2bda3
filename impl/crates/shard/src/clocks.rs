//! The wall clocks of this node and of its peers, which report theirs with each node heartbeat.
//! [`roadstead_spec::clock`] derives a group's time from them.

use crate::{Shard, timers::Millis};
use roadstead_spec::{
    NodeId,
    clock::{JumpFilter, Reading, SETTLE_MS},
};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(crate) struct Clocks {
    filter: JumpFilter,
    /// See [`Shard::date_journals`].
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
}

impl Shard {
    /// Whether tenants' logs get the time. All their members must understand that command.
    pub const fn date_journals(&mut self, is_on: bool) {
        self.ctx.peers.clocks.dates_journals = is_on;
    }

    /// Passes in the machine's clocks, before a turn. Groups that keep a time, as contract groups
    /// do, need it to accept writes.
    pub fn set_wall_clock(&mut self, now: Millis, reading: Reading) {
        let clocks = &mut self.ctx.peers.clocks;
        let had_jumped = clocks.filter.has_jumped();
        let time = clocks.filter.time(reading);
        if !had_jumped && time < reading.wall {
            tracing::warn!(
                seconds = (reading.wall - time) / 1_000,
                "the wall clock jumped ahead; the block timestamps of contract groups ignore the \
                 jump for {} minutes, or until this node restarts",
                SETTLE_MS / 60_000
            );
        }
        clocks.report(self.ctx.options.node, Some(time), now);
    }
}
