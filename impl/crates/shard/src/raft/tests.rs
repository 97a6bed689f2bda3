//! The parts that save messages or pace them.

mod intake;
mod member;

use super::{Replica, cadence::Cadence, commit_notice::LastResponse, copies::Allowance};
use crate::{
    Millis,
    context::Context,
    tests::parts::{LOCAL, context, first_time, raft_replica},
};
use roadstead_spec::{
    EntryId, Index, NodeId, Term,
    raft::{Event, Message, Round, Slice},
    wire::body::Members,
};

fn leading(groups: u64) -> Context {
    let mut ctx = context();
    ctx.leadership.pace.tick(ctx.now, ctx.now, groups, &ctx.options.timers);
    ctx
}

#[test]
fn one_of_many_groups_sleeps_early_if_its_writes_are_four_ticks_apart_on_average() {
    for (groups, has_priorities, gaps, sleeps) in [
        (50, false, &[410; 30][..], true),
        (50, false, &[390; 30], false),
        (49, false, &[410; 30], false),
        (50, true, &[410; 30], false),
        (50, false, &[90_000], true),
        (50, false, &[90_000, 10], false),
    ] {
        let (mut ctx, mut cadence) = (leading(groups), Cadence::default());
        ctx.leadership.priorities.are_used = has_priorities;
        for gap in gaps {
            ctx.now = ctx.now.plus(*gap);
            cadence.on_write(&mut ctx, LOCAL);
        }
        let due = [49, 50].map(|ms| ctx.sleepers.early.pop_due(ctx.now.plus(ms)).is_some());
        assert_eq!(due, [false, sleeps], "{groups} groups, {gaps:?}");
    }
}

#[test]
fn appends_replace_the_first_heartbeat_after_waking_on_a_loaded_node() {
    for (groups, broadcast, now, skips) in [
        (200, 500, 599, true),
        (199, 500, 599, false),
        (200, 499, 599, false),
        (200, 500, 600, false),
    ] {
        let (mut ctx, mut cadence) = (leading(groups), Cadence::default());
        cadence.on_wake(Millis(500));
        ctx.now = Millis(now);
        assert_eq!(cadence.skips_first_beat(&ctx, Millis(broadcast)), skips);
    }
}

#[test]
fn a_response_is_omitted_only_if_a_new_commit_index_repeats_a_recent_one() {
    let ((mut ctx, Replica { mut core, .. }), mut last) = (raft_replica(), LastResponse::default());
    for (now, matched, commit, expected) in [
        (0, 8, 1, false),
        (99, 8, 2, true),
        (100, 8, 3, false),
        (101, 8, 3, false),
        (102, 9, 4, false),
    ] {
        (ctx.now, core.state.commit) = (Millis(now), Index(commit));
        let (result, round) = (Ok(Index(matched)), Default::default());
        let response = Message::AppendEntriesResponse { term: Term(1), result, round };
        assert_eq!(last.is_repeated(&ctx, &core, &response), expected, "at {now}");
    }
}

#[test]
fn copies_share_the_bandwidth_unless_the_log_outruns_them() {
    let (mut ctx, Replica { mut core, mut copies, .. }) = raft_replica();
    let (learner, piece) = (NodeId(9), Allowance::Piece(5_000));
    ctx.quotas.bandwidth.bytes_per_second = 1_000_000.try_into().ok();
    (ctx.options.limits.snapshot_entries, ctx.options.limits.snapshot_bytes) = (100, 70);
    for (commit, retained, from, is_paced) in [
        (10, 70, 10, true),
        (10, 0, 11, false),
        (59, 69, 0, true),
        (60, 0, 1, false),
        (10, 70, 0, false),
    ] {
        (core.state.commit, copies.retained_bytes) = (Index(commit), retained);
        let expected = if is_paced { piece } else { Allowance::All };
        assert_eq!(copies.allowance(&mut ctx, &core, learner, Index(from)), expected);
    }
    ctx.now = Millis(100);
    for (cost, resumes) in [(30_000, 150), (9_000_000, 650)] {
        copies.spend(&mut ctx, NodeId(8), 20_000);
        copies.spend(&mut ctx, learner, cost);
        let found =
            first_time(&mut ctx, |ctx| copies.allowance(ctx, &core, learner, Index(1)) == piece);
        assert_eq!(found, Some(resumes));
    }
    assert_eq!(copies.peers(), [learner]);
    ctx.net.links.insert(learner);
    copies.forget_ended(&ctx.net, &core);
    assert!(copies.peers().is_empty());
}

/// Node 1 as the leader of term 1 at time 0. All peers have its first entry.
pub(super) fn leader() -> (Context, Replica) {
    let ((mut ctx, mut it), term) = (raft_replica(), Term(1));
    it.core.step(&mut ctx, Event::ElectionTimeout);
    for message in [
        Message::PreVoteResponse { term, granted: true },
        Message::RequestVoteResponse { term, granted: true },
        Message::AppendEntriesResponse { term, result: Ok(Index(1)), round: Default::default() },
    ] {
        for from in [2, 3, 4].map(NodeId) {
            it.core.step(&mut ctx, Event::Receive { from, message: message.clone() });
        }
    }
    assert!(it.core.leads());
    (ctx, it)
}

#[test]
fn only_an_append_that_is_newer_than_its_removal_brings_a_member_back() {
    let id = |term, index| EntryId { term: Term(term), index: Index(index) };
    for (term, last, commit, is_back) in [
        (7, 60, 48, false),
        (8, 53, 52, false),
        (8, 0, 54, true),
        (8, 55, 53, true),
        (9, 0, 0, true),
    ] {
        let (mut ctx, mut it) = raft_replica();
        it.on_members(&mut ctx, NodeId(2), Members::Removed(id(8, 54)));
        assert!(it.membership.is_removed());
        let append = Message::AppendEntries {
            term: Term(term),
            slice: Slice::empty(id(term, last)),
            commit: Index(commit),
            round: Round(0),
        };
        assert!(it.membership.accepts(&mut ctx.net, &it.core, NodeId(2), &append));
        assert_eq!(!it.membership.is_removed(), is_back, "{append:?}");
    }
}
