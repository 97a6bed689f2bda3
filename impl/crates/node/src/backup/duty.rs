//! Decides which node saves a cluster that has a catalog.
//!
//! Of the nodes whose schedules work, it is the one with the shortest interval, and then the lowest
//! id. This needs no consensus: if nodes disagree, the cluster is saved twice.

use super::remote::Call;
use crate::Handle;
use futures_util::future::join_all;
use roadstead_rt::time::Instant;
use roadstead_spec::NodeId;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A save that takes longer than both this and its interval may hang, so another node steps in.
const HUNG_AFTER: Duration = Duration::from_secs(15 * 60);
/// How often a standby checks on the node that is on duty, unless its interval is shorter.
const STANDBY_POLL: Duration = Duration::from_secs(60);

/// The state of this node's schedule.
#[derive(Debug, Default)]
pub(super) struct Duty {
    pub(super) interval: Duration,
    /// A moment, and the age that this node's last good backup had then.
    pub(super) saved: Option<(Instant, Duration)>,
    pub(super) saving_since: Option<Instant>,
    /// The last attempt has failed for a reason that another node may not have.
    pub(super) has_failed: bool,
}

/// What peers learn of it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Report {
    interval: Duration,
    age: Option<Duration>,
    works: bool,
}

impl Duty {
    pub(super) fn report(&self) -> Report {
        let hangs =
            self.saving_since.is_some_and(|it| it.elapsed() > self.interval.max(HUNG_AFTER));
        Report {
            interval: self.interval,
            age: self.saved.map(|(at, age)| age + at.elapsed()),
            works: !self.has_failed && !hangs,
        }
    }
}

/// The peers that have a schedule.
pub(super) struct Peers(Vec<(NodeId, Report)>);

impl Peers {
    pub(super) async fn survey(node: &Handle) -> Self {
        let ask =
            async |peer| Some((peer, Call::Duty.send::<Option<Report>>(node, peer).await.ok()??));
        let reports = join_all(node.internal().connected_peers().await.into_iter().map(&ask)).await;
        Self(reports.into_iter().flatten().collect())
    }

    /// The age of their newest backup.
    pub(super) fn age(&self) -> Option<Duration> {
        self.0.iter().filter_map(|(_, it)| it.age).min()
    }

    /// How long a node whose own schedule is due should wait. `None` if it should save.
    pub(super) fn delay(&self, node: NodeId, interval: Duration) -> Option<Duration> {
        if self.0.iter().any(|(peer, it)| it.works && (it.interval, *peer) < (interval, node)) {
            return Some(interval.min(STANDBY_POLL));
        }
        interval.checked_sub(self.age()?).filter(|it| !it.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_working_node_with_the_shortest_interval_and_lowest_id_saves() {
        let seconds = Duration::from_secs;
        for (peer, interval, age, works, delay) in [
            (1, 600, None, true, Some(60)),
            (3, 300, None, true, Some(60)),
            (1, 900, None, true, None),
            (3, 600, None, true, None),
            (1, 600, Some(600), false, None),
            (3, 600, Some(100), true, Some(500)),
        ] {
            let report = Report { interval: seconds(interval), age: age.map(seconds), works };
            let peers = Peers(vec![(NodeId(peer), report)]);
            assert_eq!(peers.delay(NodeId(2), seconds(600)), delay.map(seconds), "{report:?}");
        }
    }
}
