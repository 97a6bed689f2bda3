//! Node-wide state for elections and leadership transfers.

use crate::{
    pace::Pace,
    timers::{Millis, Timers},
};
use roadstead_spec::{NodeId, priority::Priorities};
use std::collections::BTreeMap;

/// Campaigns of one node that are under way at most.
pub(crate) const CAMPAIGNS_MAX: usize = 256;
/// A node that is stopping is no target for so long. By then its connections are gone.
const DECLINED_MS: u64 = 5_000;
/// A node that has come back leads again after this long: it may be restarted once more.
const SETTLED_MS: u64 = 30_000;

#[derive(Default)]
pub(crate) struct Leadership {
    pub(crate) campaigns: Campaigns,
    pub(crate) pace: Pace,
    pub(crate) targets: TransferTargets,
    pub(crate) priorities: NodePriorities,
    /// This node is shutting down, and takes over no group.
    pub(crate) is_stopping: bool,
}

/// Campaigns of a node's groups, named by their local numbers.
#[derive(Debug, Default)]
pub(crate) struct Campaigns {
    /// Those under way, with the moment at which its permit expires.
    pub(crate) under_way: BTreeMap<u32, Millis>,
    /// Groups whose timeout has ended, by the moment at which it did.
    pub(crate) due: Timers,
    /// Groups without a leader at the last tick.
    pub(crate) leaderless: u64,
}

impl Campaigns {
    /// The group that may campaign next, if there is a permit.
    pub(crate) fn next(&mut self, now: Millis) -> Option<u32> {
        if self.under_way.len() >= CAMPAIGNS_MAX {
            self.under_way.retain(|_, until| *until > now);
        }
        if self.under_way.len() < CAMPAIGNS_MAX { self.due.pop_due(now) } else { None }
    }

    /// How many there are.
    #[cfg(test)]
    pub(crate) fn under_way(&self) -> usize {
        self.under_way.len()
    }

    /// The group does not campaign any more.
    pub(crate) fn end(&mut self, local: u32) {
        self.under_way.remove(&local);
    }
}

/// What a node knows of its peers as transfer targets.
#[derive(Debug, Default)]
pub(crate) struct TransferTargets {
    /// Those that are stopping, and until when that is assumed.
    stopping: BTreeMap<NodeId, Millis>,
    /// Those that have come back and have not got their groups yet.
    pub(crate) back: BTreeMap<NodeId, Back>,
    /// When each has connected last.
    connected: BTreeMap<NodeId, Millis>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Back {
    pub(crate) connected: Millis,
    /// The groups before this place were offered to it.
    pub(crate) next_place: usize,
}

impl TransferTargets {
    /// A node that `leads` nothing yet has nothing to give back: the peer takes part in all
    /// elections from now on. So no leader moves in a cluster whose nodes have started together.
    pub(crate) fn up(&mut self, now: Millis, peer: NodeId, leads: bool) {
        if leads {
            self.back.insert(peer, Back { connected: now, next_place: 0 });
        }
        self.stopping.remove(&peer);
        self.connected.insert(peer, now);
    }

    pub(crate) fn connected_at(&self, peer: NodeId) -> Millis {
        self.connected.get(&peer).copied().unwrap_or_default()
    }

    pub(crate) fn down(&mut self, peer: NodeId) {
        self.back.remove(&peer);
    }

    /// A peer has refused to take over.
    pub(crate) fn declined(&mut self, now: Millis, peer: NodeId) {
        self.stopping.insert(peer, now.plus(DECLINED_MS));
    }

    pub(crate) fn stops(&self, now: Millis, peer: NodeId) -> bool {
        self.stopping.get(&peer).is_some_and(|until| *until > now)
    }

    /// Those that have been there for long enough to lead again.
    pub(crate) fn settled(&self, now: Millis) -> Vec<(NodeId, Back)> {
        let all = self.back.iter().map(|(peer, back)| (*peer, *back));
        all.filter(|(_, back)| now.since(back.connected) >= SETTLED_MS).collect()
    }
}

/// What a node's groups share.
#[derive(Debug, Default)]
pub(crate) struct NodePriorities {
    pub(crate) own: Priorities,
    /// Whether this node has met any priority but the default. Until then groups skip all this.
    pub(crate) are_used: bool,
    /// The last tick, and the transfers that have begun since.
    pub(crate) ticked: Millis,
    pub(crate) transfers: usize,
    /// When each peer last got a new connection, in either direction.
    pub(crate) linked: BTreeMap<NodeId, Millis>,
}

/// Why leadership is not transferred.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotPassedOn {
    /// This node is not the leader.
    #[error(
        "this node does not lead the group; {}",
        leader.map_or("no leader is known, try again".into(), |id| format!("send the request to node {id}"))
    )]
    NotLeader {
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// The group uses PBFT, which has no leader priorities.
    #[error(
        "a pbft group has no priorities; move its primary (leader) with `roadstead group lead \
         GROUP --to NODE` (library: `Handle::lead`)"
    )]
    TakeTurns,
    /// The target is not a voter in the group, or has priority 0.
    #[error(
        "node {0} cannot become leader: it is not a voting member of the group, or has priority 0"
    )]
    NoMember(NodeId),
    /// The node is not connected.
    #[error(
        "node {0} is not connected to the leader; start it or, if it is the transfer's target, \
         choose another member"
    )]
    Away(NodeId),
    /// The node speaks only NuRaft's header, which has no leadership transfer.
    #[error(
        "node {0} speaks only the legacy header, which has no leadership transfer; set `header = \
         \"auto\"` on it and on the leader"
    )]
    TooOld(NodeId),
    /// The node is shutting down, or its disk is slow or full.
    #[error("node {0} is stopping, or its disk is slow or full; choose another member")]
    Stops(NodeId),
    /// Another transfer is in progress, or the leader has not committed its first entry. PBFT also
    /// limits the rate of transfers, and requires that the target has caught up.
    #[error(
        "the leader was just elected, or a leadership transfer is already in progress; try again \
         in a second (in a pbft group, the transfer target must also have caught up, no \
         checkpoint may be overdue, and transfers are rate-limited: after 5 in a row, at most one \
         per 60 election timeouts)"
    )]
    TooEarly,
    /// The transfer target did not take over in time.
    #[error(
        "node {0} did not become leader within an election timeout; `roadstead status` shows \
         whether it is lagging"
    )]
    GivenUp(NodeId),
}
