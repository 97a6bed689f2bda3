//! The two questions of a rolling restart: may this node stop, and has it caught up again?

use super::{Fault, MemberState, ReplicaFacts, Survey, Verdict, group::quorum};
use crate::{GroupId, Index, NodeId};
use alloc::{collections::BTreeMap, vec::Vec};

/// How long after its start a node expects to hear from its peers.
const CONNECT_MS: u64 = 2_000;
/// After this time, groups that still have no leader are no longer watched.
const ELECTION_MS: u64 = 15_000;

/// The groups, including the catalog, that have no caught-up quorum without `node`. Groups that are
/// too small to ever have one do not count.
///
/// `committed` has the commit indexes from shortly before the survey. Those in the survey itself
/// would make the followers of any busy group look behind.
pub fn groups_that_need(
    node: NodeId,
    survey: &Survey,
    verdict: &Verdict,
    committed: &BTreeMap<GroupId, Index>,
) -> Vec<GroupId> {
    let all = verdict.groups.iter().chain(survey.catalog.iter().zip(&verdict.catalog));
    let needy = all.filter(|(id, group)| {
        let is_caught_up = |it: &&ReplicaFacts| {
            it.fault.is_none_or(Fault::closes_group)
                && it.leader.is_some()
                && committed.get(id).is_none_or(|index| it.commit >= *index)
        };
        let others = group.members.iter().filter(|it| it.node != node);
        let running = others.filter(|it| it.state == MemberState::Running);
        let left = running.filter_map(|it| survey.replica(**id, it.node)).filter(is_caught_up);
        let own = group.members.iter().find(|it| it.node == node);
        own.is_some_and(|it| !matches!(it.state, MemberState::Failed | MemberState::Absent))
            && group.members.len() > group.quorum
            && left.count() < group.quorum
    });
    needy.map(|it| *it.0).collect()
}

/// Follows a node from its start until its voters have caught up once.
///
/// Each must reach the commit index that its group had at the first look. That target does not
/// move, so a flooded group cannot keep the node waiting. A group without a leader has no target.
#[derive(Clone, Debug, Default)]
pub struct CatchUp {
    targets: BTreeMap<GroupId, Index>,
    is_done: bool,
}

impl CatchUp {
    /// Whether no further survey is needed.
    pub const fn is_done(&self) -> bool {
        self.is_done
    }

    /// The groups in which `node` is still behind. Only the survey's replicas are used.
    pub fn behind(&mut self, node: NodeId, uptime_ms: u64, survey: &Survey) -> Vec<GroupId> {
        let (mut behind, mut led, mut leaderless) = (Vec::new(), 0, 0);
        for (&id, replicas) in &survey.replicas {
            let Some(own) = survey.replica(id, node) else { continue };
            let has_stopped = matches!(own.fault, Some(Fault::Failed | Fault::Removed));
            let is_recovering = own.fault == Some(Fault::Recovering);
            let is_behind = match commit_of_others(own, replicas) {
                _ if has_stopped => continue,
                Some(commit) => {
                    led += 1;
                    let target = self.targets.entry(id).or_insert(commit);
                    is_recovering || own.commit < commit.min(*target)
                }
                None if own.voters.len() == 1 || !own.voters.contains(node) => continue,
                None => {
                    leaderless += 1;
                    // Its leader may not respond to surveys.
                    let lags = is_recovering || own.fault == Some(Fault::Lagging);
                    uptime_ms < CONNECT_MS || (lags && own.leader.is_some_and(|it| it != node))
                }
            };
            behind.extend(is_behind.then_some(id));
        }
        // A node that finds no leader at all may be cut off, with all its catching up still to do.
        let has_seen_enough = match (led, leaderless) {
            (1.., 0) => true,
            (0, 1..) => false,
            _ => uptime_ms >= ELECTION_MS,
        };
        if behind.is_empty() && has_seen_enough {
            *self = Self { is_done: true, ..Self::default() };
        }
        behind
    }
}

/// The commit index among the replicas that know a leader, and count on `own` as a voter.
fn commit_of_others(own: &ReplicaFacts, all: &[ReplicaFacts]) -> Option<Index> {
    let others = all.iter().filter(|it| it.node != own.node && it.incarnation == own.incarnation);
    let led = others.filter(|it| it.leader.is_some() && it.voters.contains(own.node));
    let mut commits = Vec::from_iter(led.map(|it| it.commit));
    commits.sort_unstable();
    let voters = own.voters.len();
    let liars = if own.is_pbft { voters.saturating_sub(quorum(true, voters)) } else { 0 };
    commits.into_iter().nth_back(liars)
}
