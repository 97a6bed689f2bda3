//! The exact bounds of turns, chunks and sweeps.

use crate::support::{Node, RECEIVER, Tally, apply, group, id, query, transfer};
use roadstead_applier::{
    ANSWER_BYTES_MAX, Applier, ApplierThread, Done, Job, Outcome, Refusal, SWEEP_KEYS_MAX,
    SWEEP_PAUSE, StateEpoch, TURN_COST_MAX, Work, testing::StateMachineHarness,
};
use roadstead_store::memory::MemoryEngine;
use std::{
    sync::{Arc, mpsc::channel},
    time::Duration,
};

#[test]
fn a_full_turn_still_serves_groups_with_little_work() {
    let mut node = Node::with_groups(&[1, 2, 3, 4]);
    // An empty command costs 1 KiB.
    let job =
        |local, first, cost: usize| Job::Group(group(local), apply(first, &vec![""; cost >> 10]));
    let (half, little) = (TURN_COST_MAX / 2, TURN_COST_MAX / 16);
    let jobs = vec![
        job(1, 1, half),
        job(1, 513, half + 1024),
        job(2, 1, half),
        job(3, 1, little + 1024),
        job(4, 1, little),
    ];
    let served = |done| if let Done::Group(key, _) = done { key.local.0 } else { 0 };
    let turns =
        [jobs, Vec::new()].map(|jobs| Vec::from_iter(node.turn(jobs).into_iter().map(served)));
    assert_eq!(turns, [vec![1, 2, 4], vec![3, 1]]);
}

#[test]
fn a_chunk_takes_the_items_that_fit_and_at_least_one() {
    let mut node = Node::with_groups(&[1]);
    node.applied(group(1), 1, &["put aa 111", "put bb 222", "put cc 333"]);
    for (chunk_bytes, bytes) in [(1, 13), (25, 13), (26, 26)] {
        node.one(group(1), Work::SnapshotOpen { transfer: transfer(1), to: RECEIVER, chunk_bytes });
        let read = node.one(group(1), Work::SnapshotRead { transfer: transfer(1), sequence: 0 });
        assert!(matches!(read, Outcome::SnapshotChunk { chunk, .. } if chunk.items.len() == bytes));
    }
}

#[test]
fn a_sweep_deletes_one_batch_per_pause() {
    let mut node = Node::with_groups(&[1]);
    let puts = Vec::from_iter((0..3 * SWEEP_KEYS_MAX).map(|key| format!("put {key} v")));
    node.applied(group(1), 1, &Vec::from_iter(puts.iter().map(String::as_str)));
    node.turn(vec![Job::Group(group(1), Work::Destroy)]);
    for (now, batches) in [(SWEEP_PAUSE / 2, 2), (SWEEP_PAUSE, 1)] {
        node.now = now;
        node.turn(Vec::new());
        assert_eq!(node.data(group(1), StateEpoch(1)).len(), batches * SWEEP_KEYS_MAX);
    }
}

#[test]
fn abandoned_receptions_block_only_their_own_group() {
    let mut node = Node::with_groups(&[1, 2]);
    let begin = |(local, at)| {
        Job::Group(group(local), Work::StageBegin { transfer: transfer(1), at: id(1, at) })
    };
    let done = node.turn([(1, 1), (1, 2), (1, 3), (1, 4), (1, 5), (2, 1)].map(begin).into());
    let is_refused = |it: &Done| {
        matches!(it, Done::Group(_, Outcome::StageRefused { why: Refusal::Cleaning, .. }))
    };
    assert_eq!(
        Vec::from_iter(done.iter().map(is_refused)),
        [false, false, false, false, true, false]
    );
}

#[test]
fn answers_that_are_taken_make_room_for_more() {
    let (sender, done) = channel();
    let mut node = Node::with_groups(&[1]);
    node.applied(group(1), 1, &[&format!("put a {}", "v".repeat(1 << 20))]);
    let thread = ApplierThread::spawn(node.applier, move |it| drop(sender.send(it)), drop).unwrap();
    for _ in 0..(ANSWER_BYTES_MAX >> 20) + 2 {
        thread.sender().try_send(vec![Job::Group(group(1), query("get a", 0))]).unwrap();
        assert_eq!(done.recv_timeout(Duration::from_secs(60)).unwrap()[0].answer_bytes(), 1 << 20);
        thread.sender().taken(1 << 20);
    }
}

#[test]
fn diagnostics_name_their_subject() {
    let mut harness = StateMachineHarness::new(Tally::default).unwrap();
    harness.apply_noop().unwrap();
    assert_eq!(harness.applied(), id(1, 1));
    assert!(format!("{harness:?}").contains("applied"));
    assert!(format!("{:?}", Applier::new(Arc::new(MemoryEngine::new()))).contains("MemoryEngine"));
    let work =
        [Work::Install { epoch: StateEpoch(3) }, Work::StageAbort { transfer: transfer(10) }];
    assert_eq!(format!("{work:?}"), "[Install(epoch 3), StageAbort(a of node 1)]");
}

#[test]
fn closing_one_group_leaves_the_entries_of_another_queued() {
    let mut node = Node::with_groups(&[1, 2]);
    let jobs = [(1, apply(1, &["add a"])), (2, apply(1, &["add a"])), (1, Work::Close)];
    let done = node.turn(jobs.map(|(local, work)| Job::Group(group(local), work)).into());
    assert!(
        matches!(done[..], [_, _, Done::Group(key, Outcome::Applied { .. })] if key == group(2))
    );
}

#[test]
fn an_earlier_sync_completes_no_later_checkpoint() {
    let mut applier = Node::with_groups(&[]).applier;
    let sync = |applier: &mut Applier| {
        applier.turn(Duration::ZERO, &mut vec![Job::Checkpoint]).unwrap();
        applier.sync_wanted().unwrap().sync().unwrap()
    };
    let first = sync(&mut applier);
    assert_eq!(applier.synced(&first).len(), 1);
    let second = sync(&mut applier);
    assert_eq!([first, second].map(|it| applier.synced(&it).len()), [0, 1]);
}
