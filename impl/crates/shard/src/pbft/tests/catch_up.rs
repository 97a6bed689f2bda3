//! When a member fetches, and which responses it takes.

use super::at;
use crate::{
    context::Context,
    pbft::{
        Replica,
        catch_up::{NOTICE, PART_BYTES},
    },
    signing::batch::BATCH_ENTRIES_MAX,
    tests::parts::{first_time, pbft_replica, receivers, take_frames},
};
use roadstead_spec::{
    Index, NodeId, Term,
    wire::{
        Header,
        body::{Entries, PbftBody, Standing},
    },
};
use roadstead_store::{Entry, EntryKind, space::Room};

/// The others have `committed` so far, and the first `holders` of them have discarded nothing.
fn behind(wanted: Option<u64>, committed: u64, holders: u32) -> (Context, Replica) {
    let (ctx, mut it) = pbft_replica(1);
    for nth in 0..3 {
        let first = Index(if nth < holders { 1 } else { 2 });
        let standing = Standing { first, committed: Index(committed), ..it.standing() };
        it.peers.standings.insert(NodeId(nth + 2), standing);
    }
    if let Some(index) = wanted {
        it.epoch.catch_up.want(at(index, 1));
    }
    (ctx, it)
}

/// The members that are asked. All of them respond to a ping at once.
fn fetch(ctx: &mut Context, it: &mut Replica, stalled: bool) -> Vec<u32> {
    it.epoch.catch_up.fetch(ctx, &it.core, (&it.peers, &it.laggards, &it.state_receiver), stalled);
    let (mut asked, mut has_pinged) = (Vec::new(), false);
    for (to, _, frame) in take_frames(ctx) {
        let Header::Extended(header) = frame.header else { panic!("a legacy frame") };
        match PbftBody::decode(&header, &frame.body).unwrap().1 {
            PbftBody::Fetch(_) => asked.push(to),
            PbftBody::Ping(number) => {
                it.epoch.catch_up.on_pong(&it.peers, NodeId(to), number);
                has_pinged = true;
            }
            _ => {}
        }
    }
    if has_pinged && asked.is_empty() { fetch(ctx, it, stalled) } else { asked }
}

fn reply(after: u64, entries: &[u8]) -> Entries<'_> {
    Entries { after: Index(after), wanted: Some(at(99, 1)), committed: None, entries }
}

#[test]
fn a_near_position_is_fetched_from_one_member_and_a_segment_from_all() {
    let near = 16 * BATCH_ENTRIES_MAX as u64;
    for row @ (wanted, committed, holders, stalled, asked) in [
        (None, 0, 3, true, 0),
        (None, 9, 3, false, 0),
        (None, 9, 2, true, 3),
        (None, 9, 1, true, 0),
        (Some(9), 9, 1, true, 1),
        (Some(9), 9, 0, true, 0),
        (Some(9), 0, 0, false, 1),
        (Some(near), 9, 3, true, 1),
        (Some(near + 1), 9, 3, true, 3),
    ] {
        let (mut ctx, mut it) = behind(wanted, committed, holders);
        assert_eq!(fetch(&mut ctx, &mut it, stalled).len(), asked, "{row:?}");
        assert_eq!(it.epoch.catch_up.is_idle(), wanted.is_none() && asked == 0, "{row:?}");
    }
}

#[test]
fn a_full_disk_fetches_no_commands() {
    for (wanted, asked) in [(1, 1), (99, 0)] {
        let (mut ctx, mut it) = behind(Some(wanted), 0, 3);
        ctx.space.set(ctx.now, Room::Full);
        assert_eq!(fetch(&mut ctx, &mut it, true).len(), asked);
    }
}

#[test]
fn the_timeout_doubles_four_times_and_then_a_state_is_needed() {
    let (mut ctx, mut it) = behind(Some(99), 99, 2);
    for due in [0, 500, 1_500, 3_500, 7_500, 15_500, 23_500] {
        assert_eq!(first_time(&mut ctx, |ctx| !fetch(ctx, &mut it, true).is_empty()), Some(due));
        assert_eq!(it.epoch.catch_up.needs_state(&ctx.net, &it.core, &it.peers), due >= 7_500);
    }
}

#[test]
fn a_notice_of_the_source_extends_the_wait_only_for_committed_entries() {
    // Members are given by their distance from the source.
    for row @ (committed, from, lost, is_receiving, due) in [
        (99, 0, 1, true, 10_000),
        (0, 0, 1, true, 500),
        (99, 1, 1, false, 500),
        (99, 0, 0, false, 500),
    ] {
        let (mut ctx, mut it) = behind(Some(99), committed, 3);
        let source = fetch(&mut ctx, &mut it, true)[0];
        let (catch_up, notice) =
            (&mut it.epoch.catch_up, (NodeId(source + from), &reply(NOTICE, &[])));
        for _ in 0..2 {
            catch_up.on_reply(&mut ctx, &it.core, &it.peers, notice, Vec::new());
        }
        catch_up.on_disconnect(NodeId(source + lost));
        assert_eq!(catch_up.is_receiving(), is_receiving, "{row:?}");
        assert_eq!(
            first_time(&mut ctx, |ctx| !fetch(ctx, &mut it, true).is_empty()),
            Some(due),
            "{row:?}"
        );
    }
}

#[test]
fn parts_must_be_full_in_order_and_from_the_source() {
    const FULL: usize = PART_BYTES;
    for row @ (first, other, offset, total) in [
        (FULL, 0, FULL, Some(FULL + 1)),
        (FULL, 0, 0, Some(1)),
        (FULL, 1, FULL, None),
        (FULL, 0, 2 * FULL, None),
        (9, 0, 9, None),
    ] {
        let (mut ctx, mut it) = behind(Some(99), 99, 3);
        let source = fetch(&mut ctx, &mut it, true)[0];
        let mut part = |from, bytes, offset, done| {
            it.epoch.catch_up.on_part(
                &mut ctx,
                (NodeId(from), &reply(0, &vec![7; bytes])),
                offset,
                done,
            )
        };
        assert_eq!(part(source, first, 0, false), None);
        assert_eq!(
            part(source + other, 1, offset as u64, true).map(|it| it.len()),
            total,
            "{row:?}"
        );
    }
}

#[test]
fn a_source_is_asked_for_more_uncommitted_entries_a_bounded_number_of_times() {
    for row @ (committed, other, each, repeats) in
        [(0, 0, 1, 48), (0, 0, 33, 2), (0, 0, 0, 0), (0, 1, 1, 0), (9, 0, 1, 0)]
    {
        let (mut ctx, mut it) = behind(Some(99), committed, 3);
        let from = NodeId(fetch(&mut ctx, &mut it, true)[0] + other);
        let entry = Entry { term: Term(1), kind: EntryKind::Command, payload: "a".into() };
        for nth in 0..60 {
            let entries = vec![entry.clone(); each as usize];
            it.epoch.catch_up.on_reply(
                &mut ctx,
                &it.core,
                &it.peers,
                (from, &reply(nth * each, &[])),
                entries,
            );
        }
        assert_eq!(receivers(&mut ctx, "Fetch"), vec![from.0; repeats], "{row:?}");
    }
}
