//! Which frames a replica takes, and what it reports to its shard.

use super::{at, signed};
use crate::{
    Millis,
    intake::machine_request,
    leadership::NotPassedOn,
    member::Member,
    pbft::{peers::Peers, read_index},
    tests::parts::{pbft_replica, receivers},
};
use bytes::Bytes;
use roadstead_api::types::Role;
use roadstead_spec::{
    Index, NodeId, Term,
    pbft::{Certificate, Event, Log, Message, Phase},
    wire::body::{PbftBody, Signed, Standing},
};
use roadstead_store::space::Room;

/// All signatures are wrong, so a message counts as malformed exactly if it is verified.
#[test]
fn only_a_message_that_could_change_something_is_verified() {
    let prepare = |view, index| Message::Prepare { view: Term(view), at: at(index, 1) };
    let commit = |view, index| Message::Commit { view: Term(view), at: at(index, 1) };
    let lock = Certificate { view: Term(5), at: at(7, 1) };
    let change = |view| Message::ViewChange { view: Term(view), lock };
    let complaint = |view| Message::Complaint { view: Term(view) };
    let propose = |end| Message::PrePrepare { view: Term(5), prev: at(5, 1), end: at(end, 1) };
    let (mut ctx, mut it) = pbft_replica(2);
    ctx.space.set(ctx.now, Room::Full);
    let state = &mut it.core.state;
    (state.hard.view, state.hard.lock, state.log) = (Term(5), lock, Log::new(at(5, 1), Vec::new()));
    it.core.step(&mut ctx.records, Event::Receive { from: NodeId(4), message: prepare(5, 8) });
    let entered = [
        (3, prepare(5, 8), 1),
        (4, prepare(5, 8), 0),
        (2, prepare(5, 8), 0),
        (5, prepare(5, 8), 0),
        (3, prepare(5, 7), 0),
        (3, prepare(6, 8), 0),
        (3, commit(5, 6), 1),
        (3, commit(4, 6), 1),
        (3, commit(5, 5), 0),
        (2, commit(5, 6), 1),
        (2, commit(5, 5), 0),
        (3, complaint(5), 1),
        (3, complaint(4), 0),
        (3, change(6), 1),
        (3, change(5), 0),
        (1, propose(6), 1),
        (3, propose(6), 0),
        (1, propose(99), 0),
    ];
    for rows in [&entered[..], &[(3, change(5), 1), (3, change(4), 0)]] {
        for (by, message, checks) in rows {
            let signed = Signed { by: NodeId(*by), ..signed(5, message.clone()) };
            it.receive(
                &mut ctx,
                NodeId(3),
                PbftBody::Signed { signed, entries: &[] },
                &Bytes::new(),
            )
            .unwrap();
            assert_eq!(
                std::mem::take(&mut ctx.reports.counters.malformed),
                *checks,
                "{by}: {message:?}"
            );
        }
        it.core.state.phase = Phase::Changing;
    }
}

#[test]
fn a_learner_may_only_ask_and_questions_do_not_count_towards_a_quorum() {
    for (from, body, expected) in [
        (2, PbftBody::Ping(1), (1, 0, false)),
        (5, PbftBody::Ping(1), (1, 0, false)),
        (6, PbftBody::Ping(1), (0, 1, false)),
        (2, PbftBody::Pong(1), (0, 0, true)),
        (5, PbftBody::Pong(1), (0, 1, false)),
    ] {
        let ((mut ctx, mut it), from) = (pbft_replica(1), NodeId(from));
        it.core.learners.push(NodeId(5));
        ctx.net.links.insert(from);
        it.receive(&mut ctx, from, body, &Bytes::new()).unwrap();
        ctx.now = Millis(7);
        it.hear_sleeper(&ctx, from);
        let is_heard = it.peers.last_heard.get(&from) == Some(&ctx.now);
        assert_eq!(
            (receivers(&mut ctx, "Pong").len(), ctx.reports.counters.malformed, is_heard),
            expected,
            "{from}"
        );
    }
}

#[test]
fn a_complaint_is_repeated_to_a_member_in_an_older_view_during_a_view_change() {
    for (entered, view, complaints) in [(false, 1, 1), (true, 1, 0), (false, 2, 0), (false, 3, 0)] {
        let (mut ctx, mut it) = pbft_replica(1);
        (it.core.state.hard.view, it.core.state.hard.entered) = (Term(2), entered);
        let body = PbftBody::Standing(Standing { view: Term(view), ..it.standing() });
        it.receive(&mut ctx, NodeId(3), body, &Bytes::new()).unwrap();
        assert_eq!(receivers(&mut ctx, "Complaint"), vec![3; complaints]);
    }
}

#[test]
fn the_status_says_why_there_is_no_leader() {
    let mut status =
        crate::tests::parts::shard().reports().status(roadstead_spec::GroupId::DEFAULT).unwrap();
    for (absent, is_cut_off, entered, is_unserved, why) in [
        (3, true, true, false, "not reachable: 3, 4"),
        (4, true, true, false, "fewer are responding"),
        (4, false, false, false, "view change"),
        (4, false, true, true, "not being committed"),
    ] {
        let (mut ctx, mut it) = pbft_replica(1);
        ctx.net.links.remove(&NodeId(4));
        it.absent_at(NodeId(absent));
        (it.epoch.timer.is_cut_off, it.epoch.timer.is_unserved) = (is_cut_off, is_unserved);
        it.core.state.hard.entered = entered;
        it.fill(&mut status, &ctx);
        assert_eq!((status.role, status.leader, it.leads()), (Role::Candidate, None, entered));
        assert!(status.unavailable.as_ref().unwrap().contains(why), "{status:?}");
    }
}

#[test]
fn only_members_count_as_lost_or_towards_a_quorum() {
    let (mut ctx, mut it) = pbft_replica(1);
    for (peer, has_lost) in [(5, false), (2, true), (5, true)] {
        it.unreachable(&mut ctx, NodeId(peer));
        assert_eq!(it.checkpoints.has_lost_member, has_lost);
    }
    assert!(it.is_quorum(&|node| node.0 > 1) && !it.is_quorum(&|node| node.0 > 2));
}

#[test]
fn reads_bypass_the_log_only_if_space_is_short_and_a_quorum_is_connected() {
    for (room, connected, expected) in
        [(Room::Full, 2, true), (Room::Full, 1, false), (Room::Enough, 3, false)]
    {
        let (mut ctx, it) = pbft_replica(1);
        ctx.space.set(ctx.now, room);
        ctx.net.links = (2..2 + connected).map(NodeId).collect();
        assert_eq!(read_index::is_used(&ctx, &it.core), expected, "{connected} connected");
    }
}

#[test]
fn a_proposal_is_retransmitted_until_it_is_committed() {
    let (mut ctx, mut it) = pbft_replica(1);
    let proposal = Message::PrePrepare { view: it.core.view(), prev: at(4, 1), end: at(5, 1) };
    it.epoch.sender.sign(&mut ctx.records, &it.core, &it.log, &it.epoch.votes, proposal);
    for (committed, expected) in [(4, &[2, 3, 4][..]), (5, &[])] {
        it.core.state.log = Log::new(at(committed, 1), Vec::new());
        it.sending().retransmit(&ctx.options, &mut ctx.net);
        assert_eq!(receivers(&mut ctx, "PrePrepare"), expected);
    }
}

#[test]
fn a_checkpoint_that_is_overdue_for_thirty_timeouts_blocks_transfers() {
    for (now, expected) in [(30_099, Ok(())), (30_100, Err(NotPassedOn::TooEarly))] {
        let (mut ctx, mut it) = pbft_replica(1);
        it.peers.standings.insert(NodeId(2), it.standing());
        (ctx.now, it.checkpoints.overdue) = (Millis(now), Some(Millis(100)));
        assert_eq!(it.pass_on(&mut ctx, NodeId(2)), expected);
    }
}

#[test]
fn a_restarted_member_sends_no_write_that_a_snapshot_would_skip() {
    // The first entry in the log of each member that has reported. This one needs entry 5.
    for (firsts, is_sent) in
        [(&[][..], false), (&[5], false), (&[6, 6], false), (&[5, 6], true), (&[5, 5, 5], true)]
    {
        let (mut ctx, mut it) = pbft_replica(2);
        it.core.state.log = Log::new(at(4, 1), Vec::new());
        it.peers = Peers::at_start(&it.core);
        for (node, first) in [1, 3, 4].into_iter().zip(firsts) {
            let standing = Standing { first: Index(*first), ..it.standing() };
            it.peers.standings.insert(NodeId(node), standing);
        }
        it.clients.intake.arrived.push(machine_request(&ctx, Bytes::from_static(b"write")));
        it.clients.flush(&mut ctx, &it.core, &it.peers, &mut it.epoch.batcher);
        assert_eq!(it.clients.intake.arrived.is_empty(), is_sent, "{firsts:?}");
    }
}
