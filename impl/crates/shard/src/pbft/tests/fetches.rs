//! How members fetch entries, serve them, and retain them for members that lag.

use super::at;
use crate::{
    Millis,
    context::Context,
    pbft::{
        Replica,
        catch_up::{PART_BYTES, SEGMENT_BYTES},
        fetch_timer::FetchTimer,
        laggards,
        sources::Sources,
    },
    signing::batch::{batch, pack, unpack},
    tests::parts::{first_time, pbft_replica, receivers, take_frames},
    transfers::Margin,
};
use roadstead_spec::{
    Index, NodeId, Term,
    pbft::{Log, Message, Position},
    wire::{
        Header, Lane,
        body::{Fetch, PbftBody, Standing},
    },
};
use roadstead_store::{Entry, EntryKind};

const PEER: NodeId = NodeId(4);

/// A member with four batches of two entries, of which three are committed.
struct Server {
    ctx: Context,
    replica: Replica,
    entries: Vec<Entry>,
    ends: Vec<Position>,
}

impl Server {
    fn new(bytes: usize) -> Self {
        let ((ctx, mut replica), mut entries, mut ends) = (pbft_replica(1), Vec::new(), Vec::new());
        let log = &mut replica.log;
        for _ in 0..4 {
            let entry =
                Entry { term: Term(1), kind: EntryKind::Command, payload: vec![7; bytes].into() };
            let batch = batch(log.chain.last(), Term(1), vec![entry]);
            batch.iter().for_each(|it| log.chain.push(it, None));
            entries.extend(batch);
            ends.push(log.chain.last());
        }
        log.tail.extend(Index(1), &entries);
        log.chain.commit(Index(6));
        log.proved = ends[2];
        Self { ctx, replica, entries, ends }
    }

    /// The number of entries in the response, and the end that it signs. Successive reads of the log
    /// return so many entries.
    #[track_caller]
    fn fetch(
        &mut self,
        after: u64,
        wanted: Option<Position>,
        reads: &[usize],
    ) -> Option<(usize, Option<Position>)> {
        let (ctx, Replica { core, log, fetch_server, .. }) = (&mut self.ctx, &mut self.replica);
        let stored = &self.entries[after as usize..];
        fetch_server.on_fetch(
            ctx,
            core,
            log,
            PEER,
            Fetch { after: Index(after), wanted, signature_only: false },
        );
        for count in reads {
            assert_eq!(ctx.out.log_reads.pop().unwrap().from, Index(after + 1));
            fetch_server.on_read(ctx, core, log, PEER, &stored[..*count]);
        }
        assert!(ctx.out.log_reads.is_empty());
        let mut frames = take_frames(ctx);
        let is_large = frames.last()?.1 == Lane::Bulk;
        let notices = frames.extract_if(.., |it| is_large && it.1 == Lane::Control).count();
        assert_eq!(notices, usize::from(is_large), "large responses are announced");
        let parts = Vec::from_iter(frames.iter().map(|(_, _, frame)| {
            let Header::Extended(header) = frame.header else { panic!("a legacy frame") };
            match PbftBody::decode(&header, &frame.body) {
                Ok((_, PbftBody::Entries(reply) | PbftBody::Part { reply, .. })) => reply,
                _ => panic!("not a response"),
            }
        }));
        let packed = Vec::from_iter(parts.iter().flat_map(|it| it.entries).copied());
        let reply = roadstead_spec::wire::body::Entries { entries: &packed, ..parts[0] };
        let entries = unpack(&reply.entries.to_vec().into()).unwrap();
        assert!(stored.starts_with(&entries));
        Some((entries.len(), reply.committed.map(|it| it.0)))
    }
}

#[test]
fn a_signed_segment_ends_with_a_whole_committed_batch() {
    let mut server = Server::new(10);
    let signed = [0, 1, 2].map(|it| Some(server.ends[it]));
    assert_eq!(server.fetch(0, None, &[8]), Some((6, signed[2])));
    assert_eq!(server.fetch(2, None, &[4]), Some((4, signed[2])));
    assert_eq!(server.fetch(0, None, &[5]), Some((4, signed[1])));
    assert_eq!(server.fetch(0, None, &[1, 8]), Some((2, signed[0])), "an oversized batch");
    assert_eq!(server.fetch(4, None, &[1, 2]), Some((2, signed[2])));
    assert_eq!(server.fetch(0, None, &[1, 1]), None);
    assert_eq!(server.fetch(0, None, &[0]), None);
    assert_eq!(server.fetch(6, None, &[]), None);
    server.replica.log.proved = server.ends[1];
    assert_eq!(server.fetch(4, None, &[4, 4]), None, "the proof is not durable yet");
}

#[test]
fn a_wanted_position_is_served_only_from_its_own_branch() {
    let mut server = Server::new(10);
    let ends = server.ends.clone();
    assert_eq!(server.fetch(1, Some(ends[1]), &[]), Some((3, None)));
    assert_eq!(server.fetch(4, Some(ends[3]), &[]), Some((4, None)));
    for other in [at(6, 9), at(8, 9), at(10, 9), ends[1]] {
        assert_eq!(server.fetch(4, Some(other), &[]), None, "{other:?}");
    }
    let log = &mut server.replica.log;
    log.chain.truncate_from(Index(7));
    log.tail.truncate_from(Index(7));
    log.record.lock.at = ends[3];
    assert_eq!(server.fetch(6, Some(ends[3]), &[]), None);
    let truncated = &mut server.replica.log.record.truncated;
    (truncated.after, truncated.packed) = (Index(6), pack(&server.entries[6..]));
    for (after, entries) in [(2, 4), (6, 2), (7, 1)] {
        assert_eq!(server.fetch(after, Some(ends[3]), &[]), Some((entries, None)));
        assert_eq!(server.fetch(after, Some(at(8, 9)), &[]), None);
    }
    server.replica.log.tail.truncate_from(Index(1));
    assert_eq!(server.fetch(1, Some(ends[1]), &[5]), Some((3, None)));
}

#[test]
fn a_response_from_memory_has_one_segment_and_at_least_one_entry() {
    for (bytes, entries) in [(SEGMENT_BYTES / 3, 4), (SEGMENT_BYTES + 1, 1)] {
        let mut server = Server::new(bytes);
        assert_eq!(server.fetch(1, Some(server.ends[3]), &[]), Some((entries, None)));
    }
}

#[test]
fn a_fetch_is_late_after_half_a_timeout_plus_the_time_for_its_bytes() {
    for (bytes, doublings, late) in
        [(0, 0, 600), (0, 2, 2_100), (20 << 10, 0, 610), (1 << 30, 0, 800)]
    {
        let (mut ctx, mut timer) = (pbft_replica(1).0, FetchTimer::new(Millis(100)));
        timer.on_bytes(Millis(300), bytes);
        assert_eq!(first_time(&mut ctx, |ctx| timer.is_late(ctx, doublings)), Some(late));
    }
}

#[test]
fn an_announced_response_is_awaited_for_a_bounded_time() {
    let segment = (SEGMENT_BYTES / PART_BYTES) as u64;
    for (received, parts, doublings, seconds) in
        [(0, 0, 0, 10), (5, 3, 1, 25), (500, 3, 0, 63), (500, 999, 0, 60 + segment)]
    {
        let ((mut ctx, replica), mut timer) = (pbft_replica(1), FetchTimer::default());
        (timer.is_announced, ctx.transfers.received) = (true, Millis(received * 1_000));
        (0..parts).for_each(|_| timer.on_part());
        let end =
            first_time(&mut ctx, |ctx| !timer.is_delayed(ctx, &replica.core, PEER, doublings));
        assert_eq!(end, Some(seconds * 1_000));
    }
}

#[test]
fn pongs_distinguish_a_lost_response_from_a_congested_link() {
    // A pong: how far its number is off, and whether it is the source's.
    for (connected, is_announced, pong, expected) in [
        (&[3, 4][..], false, None, (true, true, 2)),
        (&[4], false, None, (true, false, 1)),
        (&[2, 3], false, None, (false, true, 2)),
        (&[3, 4], true, Some((1, true)), (true, true, 2)),
        (&[3, 4], false, Some((0, false)), (true, false, 2)),
        (&[3, 4], true, Some((0, false)), (true, false, 0)),
        (&[3, 4], false, Some((0, true)), (false, false, 0)),
    ] {
        let ((mut ctx, Replica { core, .. }), mut timer) = (pbft_replica(1), FetchTimer::default());
        ctx.net.links = connected.iter().copied().map(NodeId).collect();
        timer.is_announced = is_announced;
        let number = ctx.numbers.next() + 1;
        let mut pings = |timer: &mut FetchTimer, now| {
            ctx.now = Millis(now);
            timer.ping_if_due(&mut ctx, &core);
            take_frames(&mut ctx).len()
        };
        assert_eq!(
            [0, 499, 500].map(|now| pings(&mut timer, now)),
            [connected.len(), 0, connected.len()]
        );
        [pong; 2]
            .into_iter()
            .flatten()
            .for_each(|(off, is_source)| timer.on_pong(number + off, is_source));
        let repeated = pings(&mut timer, 1_000);
        let found =
            (timer.is_delayed(&ctx, &core, PEER, 0), timer.is_congested(&ctx, &core, 0), repeated);
        assert_eq!(found, expected, "{connected:?}, {pong:?}");
        ctx.now = Millis(10_000);
        assert!(!timer.is_congested(&ctx, &core, 0));
    }
}

#[test]
fn sources_get_equal_shares_of_time_and_a_failed_one_comes_last() {
    let ((ctx, Replica { core, .. }), mut sources) = (pbft_replica(1), Sources::default());
    let mut equals = [(); 3].map(|()| sources.choose(&ctx.net, &core).unwrap().0);
    equals.sort_unstable();
    assert_eq!(equals, [2, 3, 4]);
    let mut fetches = [0; 3];
    for _ in 0..32 {
        let source = sources.choose(&ctx.net, &core).unwrap();
        fetches[source.0 as usize - 2] += 1;
        sources.record(source, [10, 20, 100][source.0 as usize - 2], true);
    }
    assert_eq!(fetches, [20, 10, 2]);
    for (source, ms, has_succeeded) in [(2, 500, true), (3, 0, false), (4, 0, false)] {
        sources.record(NodeId(source), ms, has_succeeded);
    }
    assert!((0..3).all(|_| sources.choose(&ctx.net, &core) == Some(NodeId(2))));
}

/// A member at 1,000 ms that has committed 50 entries, of which the peer has reported 20.
fn with_laggard(node: u32) -> (Context, Replica) {
    let (mut ctx, mut replica) = pbft_replica(node);
    replica.core.state.log = Log::new(at(50, 1), Vec::new());
    for now in [500, 999, 1_000] {
        ctx.now = Millis(now);
        replica.track_laggards(&mut ctx);
        replica.laggards.on_committed(ctx.now, PEER, Index(20));
        assert_eq!(replica.laggards.contains(PEER), now == 1_000, "it has half a timeout");
    }
    (ctx, replica)
}

#[test]
fn all_members_retain_the_log_for_a_laggard_and_the_primary_reports_it() {
    for node in [1, 2] {
        let (mut ctx, mut replica) = with_laggard(node);
        replica.log.first = Index(21);
        for (after, wanted, signature_only, retained, is_reported) in [
            (19, None, false, 19, false),
            (20, None, true, 20, true),
            (25, Some(30), true, 25, true),
            (30, Some(30), false, 30, true),
            (40, Some(40), true, 40, false),
            (49, None, false, 49, true),
            (50, None, false, 99, false),
        ] {
            let fetch =
                Fetch { after: Index(after), wanted: wanted.map(|it| at(it, 1)), signature_only };
            replica.laggards.on_fetch(ctx.now, PEER, fetch);
            replica.laggards.on_committed(ctx.now, NodeId(9), Index(1));
            replica.track_laggards(&mut ctx);
            assert_eq!(replica.checkpoints.retained.limit(Index(99)), Index(retained));
            let id = laggards::id(&replica.core, PEER);
            assert_eq!(ctx.transfers.contains(id), is_reported && node == 1, "{fetch:?}");
        }
    }
}

#[test]
fn a_silent_laggard_is_forgotten_sooner_if_it_is_disconnected() {
    for (is_connected, end) in [(true, 63_000), (false, 5_000)] {
        let (mut ctx, mut replica) = with_laggard(1);
        replica.laggards.on_committed(Millis(3_000), PEER, Index(21));
        ctx.net.links.retain(|_| is_connected);
        for now in [end - 1, end] {
            ctx.now = Millis(now);
            replica.track_laggards(&mut ctx);
            assert_eq!(replica.laggards.contains(PEER), now < end);
        }
    }
}

#[test]
fn a_laggard_is_dispensable_while_the_others_are_a_quorum() {
    let (mut ctx, mut replica) = with_laggard(1);
    let margins = [2, 4, 9].map(|it| replica.laggards.margin(&ctx.net, &replica.core, NodeId(it)));
    assert_eq!(margins, [Margin::new(2, 3), Margin::new(3, 3), Margin::LEARNER]);
    for last in [51, 50, 49] {
        replica.peers.standings.insert(PEER, Standing { last: Index(last), ..Standing::default() });
        assert_eq!(
            replica.laggards.is_dispensable(&ctx.net, &replica.core, &replica.peers, PEER),
            last == 49
        );
    }
    ctx.net.links.remove(&NodeId(2));
    assert!(!replica.laggards.is_dispensable(&ctx.net, &replica.core, &replica.peers, PEER));
}

#[test]
fn a_proposal_is_neither_sent_nor_retransmitted_to_a_dispensable_laggard() {
    let (mut ctx, mut it) = with_laggard(1);
    it.peers.standings.insert(PEER, Standing { last: Index(49), ..Standing::default() });
    let proposal = Message::PrePrepare { view: it.core.view(), prev: at(50, 1), end: at(51, 1) };
    (1..=4).for_each(|to| it.sending().send(&mut ctx, NodeId(to), proposal.clone(), &[]));
    assert_eq!(receivers(&mut ctx, "PrePrepare"), [2, 3]);
    it.sending().retransmit(&ctx.options, &mut ctx.net);
    assert_eq!(receivers(&mut ctx, "PrePrepare"), [2, 3]);
}
