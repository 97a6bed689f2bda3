//! How appends are queued, split, resent and accounted for.

use super::{Allowance, Appends, Index, Millis, NodeId, Replication, id};
use crate::{
    context::Context,
    member::Member,
    raft::Replica,
    tests::parts::{raft_replica, receivers},
    transfers::Margin,
};
use roadstead_spec::{
    EntryId, Term,
    outbox::Ticket,
    raft::{Message, Round, Run, Slice},
    wire::body::PAYLOAD_HEADER_BYTES,
};
use roadstead_store::{Entry, EntryKind};
use std::num::NonZero;

const PEER: NodeId = NodeId(2);

#[test]
fn the_shared_window_holds_the_backlog_in_flight_and_a_frame_for_a_read() {
    let ((mut ctx, replica), mut it) = (raft_replica(), Appends::default());
    let id = id(&replica.core, PEER);
    ctx.options.limits.max_frame_bytes = 1_000;
    ctx.transfers.follow_log(ctx.now, id, Margin::LEARNER, 2);
    it.inflights.send(Index(1), 30, 0);
    it.inflights.send(Index(2), 400, 0);
    for (now, matched, reads, bytes, active) in [
        (1, 0, false, 430, 0),
        (2, 0, true, 1_430, 0),
        (3, 1, true, 1_400, 3),
        (4, 1, false, 400, 3),
        (5, 2, false, 0, 5),
    ] {
        (ctx.now, it.reading) = (Millis(now), reads.then_some(Allowance::All));
        it.acknowledge(ctx.now, &mut ctx.transfers, id, Index(matched));
        it.charge(&ctx.options, &mut ctx.transfers, id);
        assert_eq!((ctx.transfers.in_flight(PEER), it.active), (bytes, Millis(active)));
    }
}

#[test]
fn a_new_term_forgets_the_backlog_but_not_a_running_read() {
    let mut it = Replication::default();
    it.to(NodeId(3));
    let appends = it.to(PEER);
    appends.inflights.send(Index(5), 8 << 20, 0);
    (appends.backlog_through, appends.reading) = (Index(5), Some(Allowance::All));
    assert!(it.has_bulk(PEER) && it.has_backlog(PEER, Index(4)) && !it.has_backlog(PEER, Index(5)));
    assert!(!it.has_bulk(NodeId(3)) && !it.has_backlog(NodeId(3), Index(4)));
    it.begin_term();
    assert!(!it.has_bulk(PEER) && !it.has_backlog(PEER, Index(4)));
    assert!(it.to(PEER).reading.is_some());
}

fn entries(term: u64, count: usize) -> Vec<Entry> {
    vec![Entry { term: Term(term), kind: EntryKind::Command, payload: vec![7; 100].into() }; count]
}

/// Returns the number of frames that leave at once.
fn append(ctx: &mut Context, it: &mut Replica, first: u64, last: u64) -> usize {
    append_to(ctx, it, PEER, first, last)
}

fn append_to(ctx: &mut Context, it: &mut Replica, to: NodeId, first: u64, last: u64) -> usize {
    let term = Term(1);
    let mut slice =
        Slice { last: Index(last), ..Slice::empty(EntryId { term, index: Index(first - 1) }) };
    slice.runs.push(Run { term, first: Index(first) });
    let message = Message::AppendEntries { term, slice, commit: Index(0), round: Round::default() };
    it.sender().send(ctx, to, message, Ticket::default());
    receivers(ctx, "AppendEntries").len()
}

#[test]
fn a_frame_carries_as_many_entries_as_fit_and_at_least_one() {
    let each = PAYLOAD_HEADER_BYTES + 100;
    for (bytes, frames) in [(1, 6), (3 * each - 1, 3), (3 * each, 2), (6 * each, 1)] {
        let (mut ctx, mut it) = raft_replica();
        ctx.options.limits.max_frame_bytes = bytes;
        it.log.tail.extend(Index(11), &entries(1, 6));
        assert_eq!(append(&mut ctx, &mut it, 11, 16), frames);
        assert_eq!(ctx.net.messages_sent, 1);
    }
}

#[test]
fn the_same_entries_are_resent_at_most_once_per_heartbeat_interval() {
    let (mut ctx, mut it) = raft_replica();
    it.log.tail.extend(Index(11), &entries(1, 6));
    for (now, first, frames) in
        [(0, 11, 1), (1, 11, 1), (100, 11, 0), (101, 11, 1), (102, 16, 1), (103, 16, 0)]
    {
        ctx.now = Millis(now);
        assert_eq!(append(&mut ctx, &mut it, first, 16), frames, "at {now}");
    }
}

#[test]
fn refusals_of_earlier_heartbeats_cause_no_resend() {
    // The election timeout is 1 s.
    for (heartbeats, steps) in
        [(2, [(500, 0), (1_000, 0), (1_500, 1)]), (9, [(500, 0), (3_999, 0), (4_000, 1)])]
    {
        let (mut ctx, mut it) = raft_replica();
        it.log.tail.extend(Index(11), &entries(1, 6));
        (0..heartbeats).for_each(|_| it.replication.to(PEER).refusals.expect(Index(16)));
        assert_eq!(append(&mut ctx, &mut it, 11, 16), 1);
        for (now, frames) in steps {
            ctx.now = Millis(now);
            it.replication.refused(PEER);
            assert_eq!(append(&mut ctx, &mut it, 11, 16), frames, "{heartbeats} at {now}");
        }
    }
}

#[test]
fn an_append_replaces_waiting_ones_from_its_first_entry_on() {
    let (mut ctx, mut it) = raft_replica();
    for (first, last, waiting) in [(11, 12, 1), (13, 14, 2), (14, 15, 2), (16, 16, 3), (11, 11, 1)]
    {
        assert_eq!(append(&mut ctx, &mut it, first, last), 0);
        assert_eq!((it.replication.len(), it.replication.waiting()), (waiting, vec![PEER]));
        assert_eq!(ctx.out.log_reads.len(), 1);
    }
    it.replication.forget(&mut ctx, &it.core, PEER);
    assert_eq!(it.replication.waiting(), []);
}

#[test]
fn entries_from_the_disk_are_sent_only_if_they_are_those_of_the_append() {
    for row @ (from, term, count, frames, waiting) in
        [(11, 1, 3, 1, 0), (11, 1, 2, 1, 1), (11, 2, 3, 0, 0), (11, 1, 0, 0, 0), (12, 1, 2, 0, 1)]
    {
        let (mut ctx, mut it) = raft_replica();
        append(&mut ctx, &mut it, 11, 13);
        it.sender().on_read(&mut ctx, PEER, Index(from), &entries(term, count));
        assert_eq!(
            (receivers(&mut ctx, "AppendEntries").len(), it.replication.len()),
            (frames, waiting),
            "{row:?}"
        );
    }
}

#[test]
fn an_append_that_waited_for_room_leaves_when_its_transfer_resumes() {
    let (mut ctx, mut it) = raft_replica();
    ctx.net.bulk_room.insert(PEER, 0);
    it.log
        .tail
        .push(Index(11), Entry { payload: vec![7; 1 << 20].into(), ..entries(1, 1).remove(0) });
    assert_eq!(append(&mut ctx, &mut it, 11, 11), 0);
    ctx.net.bulk_room.remove(&PEER);
    it.resume_transfer(&mut ctx, PEER);
    assert_eq!(receivers(&mut ctx, "AppendEntries"), [PEER.0]);
}

#[test]
fn a_piece_of_a_paced_copy_carries_the_entries_that_its_bandwidth_pays_for() {
    // A piece is worth 5 ms, and an entry costs 4 KiB besides its payload.
    let each = 4_096 + 100;
    for (piece, count) in [(3 * each - 1, 2), (3 * each, 3)] {
        let ((mut ctx, mut it), learner) = (raft_replica(), NodeId(9));
        ctx.net.links.insert(learner);
        ctx.quotas.bandwidth.bytes_per_second = NonZero::new(200 * piece);
        it.core.state.commit = Index(16);
        it.log.tail.extend(Index(11), &entries(1, 6));
        append_to(&mut ctx, &mut it, learner, 11, 16);
        assert_eq!(it.replication.to(learner).inflights.bytes(), count * 100);
    }
}
