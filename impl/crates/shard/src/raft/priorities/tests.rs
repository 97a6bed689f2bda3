//! The lifetime of offers, and the pauses between transfers.

use super::{Backoff, Millis, NodeId, Offer, Offers, Preference, Term, settled_at};
use crate::{
    raft::tests::leader,
    tests::parts::{first_time, raft_replica},
};

const PEER: NodeId = NodeId(2);
const OFFER: Offer = Offer { priority: 7, is_ready: true };

#[test]
fn an_offer_ends_with_its_connection_and_is_resent_early_in_a_new_one() {
    let (mut ctx, mut it) = raft_replica();
    let offers = Offers([(PEER, (Millis(500), OFFER))].into());
    it.preference.told = Some((it.core.state.hard.term, OFFER));
    it.preference.told_at = Millis(500);
    for (connected, holds, resends) in
        [(400, true, false), (401, true, true), (500, true, true), (501, false, true)]
    {
        ctx.leadership.targets.up(Millis(connected), PEER, false);
        assert_eq!(offers.of(&ctx.leadership, PEER) == OFFER, holds);
        assert_eq!(it.is_new(&ctx, PEER, OFFER), resends);
        assert!(it.is_new(&ctx, PEER, Offer::SILENT));
        assert_eq!(settled_at(&ctx, PEER), Millis(connected + 5_000));
    }
}

#[test]
fn a_deposed_leader_pauses_for_a_minute_unless_its_priority_changes() {
    let (mut ctx, mut it) = raft_replica();
    it.update_pauses(&ctx);
    it.leadership_changed(&ctx);
    it.update_pauses(&ctx);
    assert_eq!([59_999, 60_000].map(|now| it.preference.deposed.is_over(now)), [false, true]);
    ctx.leadership.priorities.own.set(None, 7);
    it.update_pauses(&ctx);
    assert!(it.preference.deposed.is_over(0));
}

#[test]
fn a_node_begins_at_most_fifty_transfers_per_tick() {
    let (mut ctx, mut it) = raft_replica();
    assert_eq!((0..60).filter(|_| it.yield_to(&mut ctx, PEER)).count(), 50);
}

#[test]
fn a_follower_ignores_offers() {
    let (mut ctx, mut it) = raft_replica();
    it.on_offer(ctx.now, &mut ctx.leadership, PEER, OFFER);
    assert_eq!(it.core.offers.of(&ctx.leadership, PEER), Offer::SILENT);
}

#[test]
fn an_outranked_leader_listens_first_and_waits_for_the_peer_to_settle_unless_its_priority_is_zero()
{
    for (own, elected, connected, stops, due) in [
        (1, 0, 100, false, Some(5_100)),
        (1, 6_000, 100, false, Some(6_800)),
        (0, 0, 100, false, Some(900)),
        (0, 0, 100, true, None),
    ] {
        let (mut ctx, mut it) = leader();
        ctx.leadership.priorities.own.set(None, own);
        let epoch = ctx.net.nodes.liveness.epoch();
        ctx.net.nodes.liveness.hear(PEER, epoch);
        (ctx.now, it.preference.elected) = (Millis(connected), Millis(elected));
        ctx.leadership.is_stopping = stops;
        ctx.leadership.targets.up(ctx.now, PEER, false);
        it.on_offer(ctx.now, &mut ctx.leadership, PEER, OFFER);
        assert_eq!(first_time(&mut ctx, |ctx| it.has_priority_work(ctx)), due);
    }
}

#[test]
fn only_priority_0_waits_after_failed_elections_and_only_until_it_is_changed() {
    for (priority, start, term, waits) in
        [(0, 5, 6, false), (0, 5, 7, true), (0, 6, 7, false), (1, 5, 7, false)]
    {
        let (mut ctx, mut it) = leader();
        ctx.leadership.priorities.own.set(None, priority);
        (it.preference, it.core.state.hard.term) = (Preference::new(Term(start)), Term(term));
        it.update_pauses(&ctx);
        it.leadership_changed(&ctx);
        it.update_pauses(&ctx);
        assert_eq!(it.preference.last_resort.is_over(59_999), !waits, "{priority} {start} {term}");
        ctx.leadership.priorities.own.set(None, 7);
        it.update_pauses(&ctx);
        assert!(it.preference.last_resort.is_over(0));
    }
}

#[test]
fn a_peer_that_reconnects_does_not_end_a_backoff() {
    let backoffs: [fn(&mut Preference) -> &mut Backoff; 2] =
        [|it| &mut it.retry, |it| &mut it.last_resort];
    for backoff in backoffs {
        let (mut ctx, mut it) = leader();
        ctx.leadership.priorities.own.set(None, 0);
        let epoch = ctx.net.nodes.liveness.epoch();
        ctx.net.nodes.liveness.hear(PEER, epoch);
        it.on_offer(ctx.now, &mut ctx.leadership, PEER, OFFER);
        backoff(&mut it.preference).begin(0, 60_000);
        for (now, transfers) in [(59_999, false), (60_000, true)] {
            ctx.now = Millis(now);
            assert_eq!(it.hand_back(&mut ctx, PEER), transfers);
            let target = it.core.state.as_leader().and_then(|leader| leader.heir);
            assert_eq!(target, transfers.then_some(PEER));
        }
    }
}
