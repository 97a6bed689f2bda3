//! Reports the progress of transfers, and raises an alarm if a peer cannot catch up.

use super::{Id, Margin, Phase, Transfer, Transfers};
use crate::{options::ShardOptions, timers::Millis};
use roadstead_api::types::{Alarm, TransferStatus};
use roadstead_spec::{GroupId, NodeId};
use roadstead_store::Local;

/// Election timeouts over which the growth of a peer's backlog is measured.
const PERIOD_TIMEOUTS: u64 = 10;
/// Less growth may be noise, since progress is counted in whole frames. The period then goes on.
const GROWTH_BYTES_MIN: i64 = 1 << 20;
/// Transfers that a node reports at most.
const REPORTED_MAX: usize = 1_000;

/// Whether the bytes that a peer lacks shrink or grow.
#[derive(Debug, Default)]
pub(super) struct Trend {
    /// The start of the period, while transfers run.
    since: Option<Millis>,
    /// Bytes written less bytes delivered, in this period.
    pub(super) growth: i64,
    /// When the alarm was raised, and the latest growth in bytes per second.
    alarm: Option<(Millis, u64)>,
}

impl Trend {
    pub(super) fn tick(&mut self, now: Millis, timeout: u64, peer: NodeId, has_transfers: bool) {
        let before = self.alarm;
        let elapsed = now.since(*self.since.get_or_insert(now));
        if !has_transfers {
            *self = Self::default();
        } else if elapsed >= PERIOD_TIMEOUTS * timeout
            && !(1..GROWTH_BYTES_MIN).contains(&self.growth)
        {
            let rate = u64::try_from(self.growth).ok().filter(|growth| *growth > 0);
            let raised = before.map_or(now, |(raised, _)| raised);
            let alarm = rate.map(|growth| (raised, growth * 1_000 / elapsed));
            *self = Self { since: Some(now), growth: 0, alarm };
        }
        let kind = Alarm::FALLING_BEHIND;
        match (before, self.alarm) {
            (None, Some((_, rate))) => {
                tracing::warn!(%peer, "alarm {kind}: {}", explain(peer, rate))
            }
            (Some(_), None) => tracing::info!(%peer, "alarm {kind} cleared"),
            _ => {}
        }
    }
}

fn explain(peer: NodeId, bytes_per_second: u64) -> String {
    format!(
        "node {peer} cannot catch up: its network link or its disk is slower than the write rate, \
         by at least {:.2} MB/s; reduce the write rate, or give the node a faster link or disk",
        bytes_per_second as f64 / 1e6
    )
}

impl Transfers {
    /// So many bytes of the log remain to be sent; `None` if the log no longer has them all.
    pub(crate) fn set_log_bytes(&mut self, id: Id, bytes: Option<u64>) {
        let Some(peer) = self.peers.get_mut(&id.peer) else { return };
        let Some(transfer) = peer.transfers.get_mut(&id.local) else { return };
        match (std::mem::replace(&mut transfer.log_bytes, bytes), bytes) {
            (Some(before), Some(now)) => peer.trend.growth += now as i64 - before as i64,
            // The writes have outrun the transfer: what it has achieved must be done again.
            (Some(before), None) => peer.trend.growth += (before + transfer.snapshot_bytes) as i64,
            (None, _) => {}
        }
    }

    /// The same for a replica that fetches entries by itself.
    pub(crate) fn observe_log(&mut self, now: Millis, id: Id, bytes: Option<u64>) {
        self.follow_log(now, id, Margin::LEARNER, 0);
        self.acknowledged(now, id, 0);
        self.set_log_bytes(id, bytes);
    }

    /// A transfer to `peer` is slowed on purpose, which says nothing about the link.
    pub(crate) fn paced(&mut self, peer: NodeId) {
        self.peers.entry(peer).and_modify(|peer| peer.trend.growth = 0);
    }

    /// Running transfers first. `replica` gives a group's id, and the size of its state if known.
    pub(crate) fn statuses(
        &self,
        now: Millis,
        options: &ShardOptions,
        replica: impl Fn(Local) -> Option<(GroupId, Option<u64>)>,
    ) -> Vec<TransferStatus> {
        let peers = self.peers.iter().filter(|(node, _)| **node != options.node);
        let all = peers.flat_map(|(to, peer)| peer.transfers.values().map(move |it| (*to, it)));
        // A busy follower is often behind for a moment.
        let mut all = Vec::from_iter(all.filter(|(_, it)| {
            it.phase != Phase::Log || now.since(it.started) >= options.election_ms()
        }));
        all.sort_unstable_by_key(|(to, it)| (it.phase, *to, it.rank));
        let describe = |(to, it): (NodeId, &Transfer)| {
            Some(it.describe(now, (options.node, to), replica(it.rank.2)?))
        };
        all.into_iter().take(REPORTED_MAX).filter_map(describe).collect()
    }

    pub(crate) fn alarms(&self, now: Millis) -> impl Iterator<Item = Alarm> {
        self.peers.iter().filter_map(move |(node, peer)| {
            let (raised, rate) = peer.trend.alarm?;
            let mut alarm = Alarm::new(Alarm::FALLING_BEHIND, node.0);
            alarm.seconds = now.since(raised) as f64 / 1000.0;
            alarm.reason = explain(*node, rate);
            Some(alarm)
        })
    }
}

impl Transfer {
    fn describe(
        &self,
        now: Millis,
        (from, to): (NodeId, NodeId),
        (group, size): (GroupId, Option<u64>),
    ) -> TransferStatus {
        let estimate = self.estimate.or(size);
        let estimate = estimate.map(|bytes| bytes.max(self.snapshot_bytes));
        let (phase, snapshot_bytes) = match self.phase {
            Phase::Queued => (TransferStatus::QUEUED, estimate),
            Phase::Snapshot => (TransferStatus::SNAPSHOT, estimate),
            Phase::Log => (TransferStatus::LOG, None),
        };
        let mut status = TransferStatus::default();
        (status.group, status.phase) = (group.get(), phase.to_owned());
        (status.from, status.to) = (from.0, to.0);
        (status.sent_bytes, status.snapshot_bytes) = (self.snapshot_bytes, snapshot_bytes);
        status.log_bytes = self.log_bytes.unwrap_or_default();
        status.seconds = now.since(self.started) as f64 / 1000.0;
        status
    }
}
