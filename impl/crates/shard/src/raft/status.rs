//! The status of a Raft group, for operators.

use super::{Replica, histories::explain_dispute, legacy, space};
use crate::{context::Context, member::Member};
use roadstead_api::types::{
    Configuration, Flow, GroupState, GroupStatus, MemberProgress, Queues, Role,
};
use roadstead_spec::raft::{self, Paper, Rules};

pub(super) fn fill(replica: &Replica, status: &mut GroupStatus, ctx: &Context) {
    let (core, state) = (&replica.core, &replica.core.state);
    let installing = state.log.base().index > replica.apply.applied.index;
    let is_disputed = replica.histories.disputed_by(core).is_some();
    let recovering = installing || is_disputed || matches!(state.role, raft::Role::Recovering(_));
    status.state = if recovering { GroupState::Recovering } else { GroupState::Running };
    status.role = match &state.role {
        _ if is_disputed => Role::None,
        raft::Role::Follower { .. } => Role::Follower,
        raft::Role::PreCandidate { .. } | raft::Role::Candidate { .. } => Role::Candidate,
        raft::Role::Leader(_) => Role::Leader,
        raft::Role::Recovering(_) => Role::None,
    };
    status.leader = replica.leader().map(|leader| leader.0);
    status.epoch = state.hard.term.0;
    status.first = state.log.base().index.next().0;
    status.last = state.log.last().0;
    status.last_epoch = state.log.last_id().term.0;
    status.members = core.config().voters().map(|id| id.0).collect();
    status.configuration = Some(Configuration::new(state.log.configured_at(), core.config()));
    status.commit = state.commit.0;
    status.applied = replica.apply.applied.index.0;
    status.snapshot = replica.log.snapshot.index.0;
    status.queues = Queues {
        mailbox: replica.replication.len() as u64,
        persist: replica.outbox.pending() as u64,
        apply: state.commit.0.saturating_sub(replica.apply.applied.index.0),
        ..replica.intake.queues(replica.proposals.len())
    };
    if let Some(leader) = state.as_leader() {
        status.progress = leader
            .peers
            .iter()
            .map(|(node, progress)| MemberProgress {
                node: node.0,
                matched: progress.matched.0,
                behind: state.log.last().0.saturating_sub(progress.matched.0),
                flow: match progress.flow {
                    raft::Flow::Probe { .. } => Flow::Probe,
                    raft::Flow::Replicate { .. } => Flow::Replicate,
                    raft::Flow::Snapshot { .. } => Flow::Snapshot,
                },
            })
            .collect();
    }
    status.unavailable = unavailable(replica, ctx);
}

/// Why the group takes no writes just now, and what to do.
fn unavailable(replica: &Replica, ctx: &Context) -> Option<String> {
    let Replica { core, membership, .. } = replica;
    if let Some(peer) = replica.histories.disputed_by(core) {
        return Some(explain_dispute(core, peer));
    }
    if let raft::Role::Recovering(recovering) = &core.state.role {
        let silent = recovering.silent(&core.params, core.state.id);
        if silent.is_empty() || Paper::decides_alone(core.config(), core.state.id) {
            return Some(
                "this node has lost data of a group in which it was the only voter; start any \
                 voters that were added later, or if there are none, run `roadstead group recover \
                 GROUP` to continue without the lost writes"
                    .into(),
            );
        }
        let silent: Vec<String> = silent.iter().map(|voter| voter.to_string()).collect();
        return Some(format!(
            "this node's data directory is new or an older copy, so its replica is recovering; \
             start node {}; the replica rejoins when a quorum of the other members has a leader, \
             or when all of them have responded; a running node does not respond if it is also \
             recovering, if it rejects this node, or if this node had become the group's only \
             voter before the data loss; see \"Lost and damaged disks\" in docs/operate/disks.md",
            silent.join(", ")
        ));
    }
    if core.state.leader().is_some() && !replica.election.is_overdue() {
        let rejection = space::rejects_writes(ctx, core).filter(|_| core.leads());
        return rejection.map(|rejection| rejection.to_string());
    }
    if let Some(rejection) = legacy::blocks_quorum(&ctx.net, core) {
        return Some(rejection.to_string());
    }
    let (config, runs) = (core.config(), |id| membership.runs_at(&ctx.net, core, id));
    if config.is_quorum(runs) {
        let elects =
            || "no leader: an election is in progress, or the leader is unreachable".into();
        return Some(ctx.net.held.get(&core.group).cloned().unwrap_or_else(elects));
    }
    let lost = config.voters().filter(|id| !runs(*id)).map(|id| membership.describe(id));
    let (voters, lost) = (config.voters().count(), Vec::from_iter(lost).join(", "));
    let quorum = voters / 2 + 1;
    Some(format!("no leader: {quorum} of {voters} members are needed; not reachable: {lost}"))
}
