//! Checkpoints, and both sides of a state transfer.

use super::at;
use crate::{
    Millis,
    context::Context,
    member::Member,
    pbft::{
        Replica,
        checkpoints::{Checkpoints, Point, Proof},
        core::Core,
        state_sender::StateSender,
        state_transfer::StateReceiver,
    },
    signing::signer::Statement,
    tests::parts::{first_time, pbft_replica, receivers},
    transfers::Margin,
};
use roadstead_applier::{Chunk, TransferId};
use roadstead_spec::{
    Index, NodeId, Term,
    pbft::Log,
    wire::body::{Checkpoint, StateDigest, Vote},
};
use roadstead_store::space::Room;
use sha2::{Digest, Sha256};

fn point(index: u64) -> Point {
    Point { at: at(index, 1), view: Term(1) }
}

fn vote(by: u32, index: u64, state: &[u8]) -> Checkpoint {
    let Point { at, view } = point(index);
    let state = StateDigest { bytes: state.len() as u64, hash: Sha256::digest(state).into() };
    let signature = pbft_replica(by).1.core.signer.sign(&Statement::checkpoint(at, view, state));
    Checkpoint { at, view, state, signature }
}

fn proof(by: &[u32], index: u64, data: &[u8]) -> Proof {
    let Checkpoint { at, view, state, .. } = vote(1, index, data);
    let votes =
        by.iter().map(|by| Vote { by: NodeId(*by), signature: vote(*by, index, data).signature });
    Proof { at, view, state, votes: votes.collect() }
}

fn counted(core: &Core, votes: &[(u64, &str)]) -> Checkpoints {
    let mut checkpoints = Checkpoints::default();
    for (by, (index, state)) in (1..).zip(votes) {
        checkpoints.count(core, NodeId(by), vote(by, *index, state.as_bytes()));
    }
    checkpoints
}

#[test]
fn a_checkpoint_is_due_at_the_log_limit_and_overdue_at_twice_that() {
    for row @ (entries, bytes, retained, state, due, overdue) in [
        (9, 199, 0, 0, false, false),
        (10, 0, 0, 0, true, false),
        (19, 399, 0, 0, true, false),
        (20, 0, 0, 0, true, true),
        (1, 200, 0, 0, true, false),
        (1, 200, 1, 0, false, false),
        (1, 400, 0, 200, true, true),
        (1, 400, 0, 400, true, false),
        (20, 400, 0, 401, false, false),
    ] {
        let (mut ctx, Replica { mut core, mut log, checkpoints: mut it, .. }) = pbft_replica(1);
        (ctx.options.limits.snapshot_entries, ctx.options.limits.snapshot_bytes) = (10, 100);
        core.state.log = Log::new(at(entries, 1), Vec::new());
        log.size.append(Index(1), bytes);
        (it.retained.bytes, it.state_bytes) = (retained, state);
        assert_eq!(first_time(&mut ctx, |ctx| it.is_due(ctx, &core, &log, true)), Some(1_000));
        it.check_overdue(&ctx, &core, &log);
        assert_eq!((it.is_due(&ctx, &core, &log, false), !it.is_idle()), (due, overdue), "{row:?}");
    }
}

#[test]
fn a_full_disk_or_a_shrunk_state_needs_a_checkpoint_only_if_the_log_has_grown() {
    for row @ (entries, bytes, room, due) in [
        (1, 0, Room::Full, true),
        (0, 0, Room::Full, false),
        (1, 2 << 20, Room::Enough, true),
        (0, 2 << 20, Room::Enough, false),
        (1, (2 << 20) - 1, Room::Enough, false),
    ] {
        let (mut ctx, Replica { mut core, mut log, checkpoints, .. }) = pbft_replica(1);
        ctx.now = Millis(1_000);
        ctx.space.set(ctx.now, room);
        ctx.space.state_shrank(ctx.now, 1 << 20);
        core.state.log = Log::new(at(entries, 1), Vec::new());
        log.size.append(Index(1), bytes);
        assert_eq!(checkpoints.is_due(&ctx, &core, &log, false), due, "{row:?}");
    }
}

#[test]
fn an_unordered_checkpoint_waits_four_timeouts_and_blocks_the_next() {
    let (mut ctx, Replica { core, log, checkpoints: mut it, .. }) = pbft_replica(1);
    assert_eq!(first_time(&mut ctx, |ctx| it.add_unordered(ctx, &log, Index(0))), Some(4_000));
    ctx.now = Millis(9_000);
    assert!(!it.add_unordered(&ctx, &log, Index(1)));
    assert!(!it.is_idle() && !it.has_digest_pending() && !it.is_due(&ctx, &core, &log, true));
    assert!(it.take(&mut ctx, &core, Index(0)).is_some());
    assert!(!it.is_idle() && it.has_digest_pending() && !it.is_due(&ctx, &core, &log, true));
    assert!(!it.add_unordered(&ctx, &log, Index(0)));
}

#[test]
fn only_votes_at_the_same_checkpoint_contradict_a_member() {
    let core = pbft_replica(1).1.core;
    for (votes, others, is_outvoted) in [
        (&[(5, "a"), (5, "b"), (5, "a")][..], None, false),
        (&[(5, "a"), (5, "b"), (5, "c")], Some(vec![NodeId(2), NodeId(3)]), false),
        (&[(5, "a"), (5, "a"), (5, "a")], Some(vec![]), false),
        (&[(5, "a"), (5, "b"), (5, "b"), (5, "b")], Some(vec![]), true),
        (&[(5, "a"), (6, "b"), (6, "b"), (6, "b")], None, false),
    ] {
        let mut it = counted(&core, votes);
        assert_eq!(it.contradicted_by(&core), others.map(|it| (Index(5), it)), "{votes:?}");
        assert_eq!(it.outvoted_at(&core), is_outvoted.then_some(Index(5)), "{votes:?}");
        it.forget_votes();
        assert_eq!(it.contradicted_by(&core), None);
    }
}

#[test]
fn a_stable_checkpoint_ends_its_vote_and_frees_older_entries() {
    let (mut ctx, Replica { core, log, .. }) = pbft_replica(1);
    let mut it = counted(&core, &[(5, "a"); 3]);
    for (by, index, accepts) in [(4, 4, false), (4, 5, false), (4, 6, true), (3, 6, false)] {
        assert_eq!(it.accepts(&core, NodeId(4), &vote(by, index, b"a")), accepts);
    }
    for (keep, durable, awaits) in
        [(4, 4, (true, true)), (4, 5, (false, true)), (5, 4, (false, false))]
    {
        (ctx.options.limits.snapshot_keep_entries, it.durable.index) = (keep, Index(durable));
        assert_eq!((it.awaits_sync(&ctx, &log), it.awaits_compaction(&ctx, &log)), awaits);
    }
}

#[test]
fn a_checkpoint_that_becomes_stable_after_the_sync_triggers_compaction() {
    for row @ (votes, entries, bytes, compacts) in
        [(2, 0, 0, false), (3, 4, 100, true), (3, 5, 100, false), (3, 5, 99, true)]
    {
        let (mut ctx, mut replica) = pbft_replica(1);
        let limits = &mut ctx.options.limits;
        (limits.snapshot_keep_entries, limits.snapshot_bytes) = (entries, bytes);
        replica.log.size.append(Index(1), 100);
        replica.checkpoints = counted(&replica.core, &[(5, "a"); 3][..votes]);
        replica.checkpoints.durable.index = Index(5);
        assert_eq!(replica.wants_checkpoint(&ctx), compacts, "{row:?}");
    }
}

/// A member that has just asked for a state, at 2,000 ms.
fn asking() -> (Context, Core, StateReceiver, TransferId) {
    let (mut ctx, Replica { core, state_receiver: mut it, .. }) = pbft_replica(1);
    let mut asked = Vec::new();
    let when = first_time(&mut ctx, |ctx| {
        it.tick(ctx, &core, true);
        asked = receivers(ctx, "Wanted");
        !asked.is_empty()
    });
    assert_eq!(when, Some(2_000));
    (ctx, core, it, TransferId { sender: NodeId(asked[0]), number: 1 })
}

#[test]
fn an_offer_must_be_requested_new_and_signed_and_needs_disk_space() {
    for row @ (is_asked, index, by, room, accepts) in [
        (true, 1, &[2, 3][..], Room::Enough, true),
        (false, 1, &[2, 3], Room::Enough, false),
        (true, 0, &[2, 3], Room::Enough, false),
        (true, 1, &[2], Room::Enough, false),
        (true, 1, &[2, 3], Room::Full, false),
    ] {
        let (mut ctx, core, mut it, mut id) = asking();
        id.sender.0 += u32::from(!is_asked);
        ctx.space.set(ctx.now, room);
        it.accept(&mut ctx, &core, id, proof(by, index, b"a"));
        assert_eq!(!it.is_idle(), accepts, "{row:?}");
    }
}

#[test]
fn chunks_must_be_dense_and_add_up_to_the_signed_state() {
    const FULL: usize = 128 << 10;
    let proof = proof(&[2, 3], 5, &vec![7; 2 * FULL]);
    for row @ (sizes, done, is_valid) in [
        (&[FULL, FULL][..], true, true),
        (&[FULL, FULL - 1], true, false),
        (&[FULL, FULL + 1], false, false),
        (&[1, FULL - 1, 1], false, true),
        (&[1, FULL - 2], false, false),
        (&[FULL, 1, 1, 1], false, false),
    ] {
        let (mut ctx, core, mut it, id) = asking();
        it.accept(&mut ctx, &core, id, proof.clone());
        for (nth, size) in sizes.iter().enumerate() {
            let done = done && nth + 1 == sizes.len();
            let chunk = |id| Chunk::new(id, nth as u64, vec![7; *size].into(), done);
            it.stage(&mut ctx, &core, id, chunk);
            // A duplicate changes nothing.
            it.stage(&mut ctx, &core, id, chunk);
        }
        assert_eq!(!it.is_idle(), is_valid, "{row:?}");
    }
}

#[test]
fn a_silent_sender_is_reminded_and_then_replaced_by_one_with_twice_the_time() {
    for (name, each_second) in [("Ask", 1), ("Fetch", 3)] {
        let (mut ctx, core, mut it, mut id) = asking();
        for seconds in [10, 20, 40, 80, 80] {
            it.accept(&mut ctx, &core, id, proof(&[2, 3], 5, b"a"));
            for _ in 1..seconds {
                for _ in 0..2 {
                    ctx.now = ctx.now.plus(500);
                    it.tick(&mut ctx, &core, true);
                }
                assert_eq!(receivers(&mut ctx, name).len(), each_second);
            }
            for needs_state in [false, true] {
                ctx.now = ctx.now.plus(1_000);
                it.tick(&mut ctx, &core, needs_state);
                assert!(it.is_idle());
            }
            let next = NodeId(receivers(&mut ctx, "Wanted")[0]);
            assert_ne!(std::mem::replace(&mut id.sender, next), next);
        }
    }
}

/// A member that holds a snapshot at index 5 for node 4.
fn serving() -> (Context, Core, StateSender) {
    let ((mut ctx, Replica { core, .. }), mut it) = (pbft_replica(1), StateSender::default());
    it.on_wanted(&mut ctx, &core, NodeId(4), Margin::LEARNER);
    it.on_checkpoint(&mut ctx, &core, point(4));
    assert!(it.serves(NodeId(4)) && !it.serves(NodeId(3)) && !it.wants_checkpoint());
    ctx.transfers.next(&ctx.options, &ctx.net).unwrap();
    it.pump(&mut ctx, &core);
    assert!(it.wants_checkpoint());
    it.on_checkpoint(&mut ctx, &core, point(5));
    assert!(!it.wants_checkpoint());
    (ctx, core, it)
}

#[test]
fn a_snapshot_that_is_not_accepted_is_closed_unless_its_digest_is_pending() {
    for row @ (asks, is_offered, is_hashing, end) in [
        (false, false, true, Some(3)),
        (true, false, false, Some(10)),
        (true, false, true, None),
        (true, true, true, Some(60)),
    ] {
        let (mut ctx, core, mut it) = serving();
        it.offer(&mut ctx.net, &core, &proof(&[], if is_offered { 5 } else { 6 }, b"a"));
        ctx.out.jobs.clear();
        let found = (1..70).find(|second| {
            ctx.now = Millis(second * 1_000);
            assert_eq!(receivers(&mut ctx, "Offer").len(), usize::from(is_offered));
            if asks {
                it.on_wanted(&mut ctx, &core, NodeId(4), Margin::LEARNER);
            }
            it.tick(&mut ctx, &core, is_hashing);
            it.is_idle()
        });
        assert_eq!((found, ctx.out.jobs.is_empty()), (end, end.is_none()), "{row:?}");
    }
}

#[test]
fn an_offer_ends_when_its_receiver_has_committed_as_far() {
    let (mut ctx, core, mut it) = serving();
    it.offer(&mut ctx.net, &core, &proof(&[], 5, b"a"));
    for (by, index, ends) in [(3, 5, false), (4, 4, false), (4, 5, true)] {
        it.on_committed(&mut ctx, &core, NodeId(by), Index(index));
        assert_eq!(it.is_idle(), ends);
    }
}
