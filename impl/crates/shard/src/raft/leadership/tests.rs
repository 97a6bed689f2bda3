//! When a peer counts as a transfer target.

use super::{NodeId, may_lead, transfer_to};
use crate::{
    leadership::{NotPassedOn, TransferTargets},
    raft::tests::leader,
    timers::Millis,
};

const PEER: NodeId = NodeId(2);

#[test]
fn a_peer_that_declines_is_avoided_for_five_seconds_or_until_it_reconnects() {
    let mut it = TransferTargets::default();
    it.declined(Millis(100), PEER);
    assert_eq!([5_099, 5_100].map(|now| it.stops(Millis(now), PEER)), [true, false]);
    it.up(Millis(200), PEER, false);
    assert!(!it.stops(Millis(200), PEER));
}

#[test]
fn a_peer_gets_groups_back_after_thirty_seconds_of_connection() {
    let mut it = TransferTargets::default();
    it.up(Millis(100), PEER, true);
    it.up(Millis(100), NodeId(3), false);
    assert_eq!([30_099, 30_100].map(|now| it.settled(Millis(now)).len()), [0, 1]);
    it.down(PEER);
    assert!(it.settled(Millis(30_100)).is_empty());
}

#[test]
fn an_operator_learns_why_a_target_is_unfit() {
    let (mut ctx, it) = leader();
    assert!(may_lead(&ctx, PEER) && matches!(transfer_to(&ctx, &it.core, PEER), Ok(Some(_))));
    assert_eq!(transfer_to(&ctx, &it.core, NodeId(1)), Ok(None));
    ctx.leadership.targets.declined(ctx.now, PEER);
    ctx.net.links.remove(&NodeId(3));
    ctx.net.links.remove(&NodeId(4));
    ctx.net.legacy.up(ctx.now, NodeId(1), NodeId(4), roadstead_base::frame::ConnId(1));
    let reasons =
        [NotPassedOn::Stops, NotPassedOn::Away, NotPassedOn::TooOld, NotPassedOn::NoMember];
    for (to, reason) in (2..).map(NodeId).zip(reasons) {
        assert_eq!(transfer_to(&ctx, &it.core, to), Err(reason(to)));
        assert!(!may_lead(&ctx, to));
    }
}

#[test]
fn each_group_is_offered_once_to_a_returned_peer_even_if_that_takes_several_ticks() {
    let mut shard = crate::tests::parts::shard();
    shard.groups.slots.resize_with(crate::pace::LOOKS_MAX + 1, || None);
    shard.ctx.leadership.targets.up(Millis(0), PEER, true);
    shard.ctx.now = Millis(30_000);
    for next in [Some(crate::pace::LOOKS_MAX), None] {
        crate::rebalancing::tick(&mut shard.ctx, &mut shard.groups);
        assert_eq!(shard.ctx.leadership.targets.back.get(&PEER).map(|it| it.next_place), next);
    }
}
