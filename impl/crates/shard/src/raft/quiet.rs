//! When a Raft member may [sleep](crate::quiet), and how its timers go on afterwards.

use super::Replica;
use crate::{
    activity::Activity, context::Context, lag::Level, member::Member, space::Space, timers::Millis,
};
use roadstead_spec::{
    NodeId, priority,
    quiet::Rest,
    raft::{Event, Role},
};

/// See [`Member::unacknowledged`].
pub(super) fn unacknowledged(replica: &Replica) -> Vec<NodeId> {
    let state = &replica.core.state;
    let peers = state.as_leader().into_iter().flat_map(|leader| leader.peers.iter());
    peers.filter(|(_, it)| it.matched < state.log.last()).map(|(peer, _)| peer).collect()
}

/// See [`Member::rest`].
pub(super) fn rest(replica: &Replica, ctx: &Context) -> Option<Rest> {
    let state = &replica.core.state;
    let may_sleep = is_idle(replica, &ctx.space)
        && !replica.wants_checkpoint(ctx)
        && !replica.has_priority_work(ctx)
        && replica.better_connected(ctx).is_none();
    let condition = may_sleep.then(|| replica.condition()).filter(|it| it.trouble.is_none())?;
    Some(Rest { leader: condition.leader?, term: state.hard.term, last: state.log.last() })
}

/// See [`Member::activity`].
pub(super) fn activity(replica: &Replica, ctx: &Context) -> Activity {
    let (core, priorities) = (&replica.core, &ctx.leadership.priorities);
    match &core.state.role {
        _ if !is_idle(replica, &ctx.space) => Activity::Busy,
        Role::Leader(leader)
            if leader.peers.iter().all(|(_, it)| it.matched == core.state.commit) =>
        {
            Activity::IdleLeader
        }
        // With another priority, it repeats its offer.
        Role::Follower { .. } if priorities.own.of(core.group) == priority::DEFAULT => {
            Activity::IdleFollower
        }
        _ => Activity::Busy,
    }
}

/// Whether it has a leader, has applied its log, and waits for nothing.
fn is_idle(replica: &Replica, space: &Space) -> bool {
    let Replica { core, apply, .. } = replica;
    let (state, last) = (&core.state, core.state.log.last());
    let is_settled = match &state.role {
        Role::Leader(leader) => leader.heir.is_none() && leader.reads.is_empty(),
        Role::Follower { heard, .. } => *heard,
        Role::PreCandidate { .. } | Role::Candidate { .. } | Role::Recovering(_) => false,
    };
    is_settled
        && (state.commit, apply.applied.index) == (last, last)
        && replica.leader_commit <= last
        && !replica.is_busy()
        && !state.is_changing()
        && !replica.commit_notice.is_due()
        && replica.replication.len() == 0
        && !replica.sending.is_active()
        && !replica.receiving.is_active()
        && replica.lag.level() == Level::KeepsUp
        // A disk that runs full is reported in answer to heartbeats.
        && !space.is_short()
}

/// See [`Member::wake`].
pub(super) fn wake(replica: &mut Replica, ctx: &mut Context) {
    replica.cadence.on_wake(ctx.now);
    let is_up = |node| ctx.net.nodes.liveness.is_up(node);
    let has_lost_quorum = replica.leads() && !replica.core.config().is_quorum(is_up);
    let heard = replica.core.state.leader().and_then(|leader| ctx.node_heard(leader));
    let mut heard = heard.unwrap_or(ctx.now);
    if has_lost_quorum {
        // One check of the quorum forgets who was heard before the sleep, and the next one is soon.
        replica.step(ctx, Event::ElectionTimeout);
        heard = Millis(0);
    }
    replica.election.resume(ctx, &replica.core, heard);
    let minimum = replica.election.minimum_timeout(ctx.now);
    replica.step(ctx, minimum);
}
