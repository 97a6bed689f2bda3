//! Priorities of Raft members: which voters should lead, and which should not.
//!
//! A priority only delays a campaign or begins a transfer. The core allows both at any moment, so
//! members need not agree on priorities, and nothing here can harm safety.

use crate::{GroupId, NodeId, Term};
use alloc::collections::BTreeMap;
use core::cmp::Reverse;
use serde::{Deserialize, Serialize};

/// The priority of a member that was given none.
pub const DEFAULT: u8 = 1;
/// Election timeouts that a member of priority 0 lets pass: more than a member waits whose disk
/// runs full.
const SKIPPED_TIMEOUTS: u8 = 5;
/// How often a [`Backoff`] doubles at most.
const DOUBLINGS_MAX: u8 = 4;

/// The priorities of one node's members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Priorities {
    /// In all groups but those below.
    pub node: u8,
    /// In single groups.
    pub groups: BTreeMap<GroupId, u8>,
}

impl Default for Priorities {
    fn default() -> Self {
        Self { node: DEFAULT, groups: BTreeMap::new() }
    }
}

impl Priorities {
    /// The node's priority in a group.
    pub fn of(&self, group: GroupId) -> u8 {
        self.groups.get(&group).copied().unwrap_or(self.node)
    }

    /// Sets it in one group, or in all that have none of their own.
    pub fn set(&mut self, group: Option<GroupId>, priority: u8) {
        match group {
            Some(group) => *self.groups.entry(group).or_default() = priority,
            None => self.node = priority,
        }
    }
}

/// What a member tells its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// Its priority.
    pub priority: u8,
    /// Whether it is healthy, and has not lost the leadership lately.
    pub is_ready: bool,
}

impl Offer {
    /// What a leader assumes of a member that says nothing.
    pub const SILENT: Self = Self { priority: DEFAULT, is_ready: true };
}

/// A voter that its leader could transfer to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Candidate {
    /// Who.
    pub node: NodeId,
    /// What it has said last.
    pub offer: Offer,
    /// Whether it lacks so many entries that writes would wait for it.
    pub lags: bool,
}

/// Whether a voter campaigns that has let `skipped` election timeouts pass without a leader. One of
/// priority 0 does so in the end, since it may have the only log that can win.
pub const fn may_campaign(priority: u8, skipped: u8) -> bool {
    priority > 0 || skipped >= SKIPPED_TIMEOUTS
}

/// How many configured timeouts have passed in `failed` elections, each twice as long as the one
/// before: 2, 4, 8... They count as skipped for [`may_campaign`]. A vote resets the voter's timer,
/// so a candidate that never wins would otherwise keep it waiting.
pub fn timeouts_in_elections(failed: u64) -> u8 {
    u8::try_from((2_u64 << failed.min(8)) - 2).unwrap_or(u8::MAX)
}

/// Whether the leader of `term` was elected only because other voters have failed to lead since
/// `last_working`, the last term that may have committed an entry. It should not yield at once.
pub fn is_last_resort(priority: u8, term: Term, last_working: Term) -> bool {
    priority == 0 && term > last_working.next()
}

/// Who takes over from a leader that must go. Of equal candidates it is the first.
pub fn successor(candidates: impl Iterator<Item = Candidate>) -> Option<NodeId> {
    let willing = candidates.filter(|it| it.offer.priority > 0);
    let best = willing.min_by_key(|it| (it.lags, !it.offer.is_ready, Reverse(it.offer.priority)));
    best.map(|it| it.node)
}

/// Who takes over from a leader of priority `own` that could stay.
pub fn outranking(own: u8, candidates: impl Iterator<Item = Candidate>) -> Option<NodeId> {
    successor(candidates.filter(|it| it.offer.priority > own && it.offer.is_ready && !it.lags))
}

/// A pause that doubles while its cause recurs. Times are in any one unit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backoff {
    until: u64,
    doublings: u8,
}

impl Backoff {
    /// Begins a pause. It is the `shortest` again if the last one is long past.
    pub fn begin(&mut self, now: u64, shortest: u64) {
        if now.saturating_sub(self.until) > shortest << DOUBLINGS_MAX {
            self.doublings = 0;
        }
        self.until = now.saturating_add(shortest << self.doublings);
        self.doublings = DOUBLINGS_MAX.min(self.doublings + 1);
    }

    /// Whether no pause is under way.
    pub const fn is_over(&self, now: u64) -> bool {
        now >= self.until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes from 1 on, each with its priority, whether it is ready, and whether it lags.
    fn candidates(all: &[(u8, bool, bool)]) -> impl Iterator<Item = Candidate> {
        all.iter().zip(1..).map(|(&(priority, is_ready, lags), node)| Candidate {
            node: NodeId(node),
            offer: Offer { priority, is_ready },
            lags,
        })
    }

    #[test]
    fn a_leader_yields_only_to_a_higher_priority_that_can_lead_at_once() {
        let all = [(2, true, false), (9, false, false), (8, true, true), (3, true, false)];
        assert_eq!(outranking(1, candidates(&all)), Some(NodeId(4)));
        assert_eq!(outranking(3, candidates(&all)), None);
        assert_eq!(outranking(0, candidates(&[(0, true, false)])), None);
    }

    #[test]
    fn a_leader_that_must_go_takes_anybody_but_priority_0() {
        let best = |all: &[(u8, bool, bool)]| successor(candidates(all)).map(|node| node.0);
        assert_eq!(best(&[(1, true, false), (2, true, false), (2, true, false)]), Some(2));
        assert_eq!(best(&[(9, true, true), (8, false, false), (1, true, false)]), Some(3));
        assert_eq!(best(&[(0, true, false), (1, false, true)]), Some(2));
        assert_eq!(best(&[(0, true, false)]), None);
    }

    #[test]
    fn priority_0_campaigns_late() {
        assert!(may_campaign(DEFAULT, 0));
        assert_eq!((0..=u8::MAX).find(|skipped| may_campaign(0, *skipped)), Some(5));
    }

    #[test]
    fn each_failed_election_counts_twice_as_much_as_the_one_before() {
        let counted = [0, 1, 2, 3, 7, 8, u64::MAX].map(timeouts_in_elections);
        assert_eq!(counted, [0, 2, 6, 14, 254, 255, 255]);
    }

    #[test]
    fn a_pause_doubles_up_to_a_bound_and_is_forgotten() {
        let (mut backoff, mut now) = (Backoff::default(), 0);
        for (idle, pause) in [(0, 10), (0, 20), (5, 40), (0, 80), (0, 160), (160, 160), (161, 10)] {
            now += idle;
            backoff.begin(now, 10);
            now += pause;
            assert!(!backoff.is_over(now - 1) && backoff.is_over(now), "{pause}");
        }
    }

    #[test]
    fn the_priority_of_a_group_counts_before_that_of_the_node() {
        let (mut priorities, group) = (Priorities::default(), GroupId::new(7).expect("a group"));
        priorities.set(Some(group), 0);
        priorities.set(None, 5);
        assert_eq!((priorities.of(group), priorities.of(GroupId::DEFAULT)), (0, 5));
    }
}
