//! What a node allocates depends on the number of turns, not on how many entries or groups they
//! handle.
//!
//! One test, since the counter counts the whole process.

#[path = "../benches/nodes/mod.rs"]
mod nodes;

use nodes::{Log, Nodes, Part};
use roadstead_benches::members::Members;
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};
use std::alloc::System;

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

const ROUNDS: usize = 200;

/// Allocations and reallocations of one call, on average.
fn allocations(mut call: impl FnMut()) -> f64 {
    // Buffers grow to their size first.
    (0..ROUNDS).for_each(|_| call());
    let region = Region::new(ALLOCATOR);
    (0..ROUNDS).for_each(|_| call());
    let change = region.change();
    (change.allocations + change.reallocations) as f64 / ROUNDS as f64
}

/// Goal: the core and its outbox allocate nothing per commit once their buffers have grown; a whole
/// node allocates per turn, not per entry. Method: count over many commits, of few and of many
/// entries.
#[test]
#[ignore = "step slow-tests"]
fn nothing_is_allocated_per_entry() {
    for batch in [1, 64, 4_096] {
        let mut members = Members::elected();
        let each = allocations(|| members.commit(batch));
        println!("core and outbox, batches of {batch}: {each} allocations per commit");
        assert_eq!(each, 0.0, "the core allocates for a batch of {batch}");
    }
    for log in [Log::Nothing, Log::Memory] {
        let of = |batch: usize| {
            let mut nodes = Nodes::elected(1, log);
            allocations(|| nodes.commit(batch))
        };
        let (few, many) = (of(64), of(1_024));
        let per_entry = (many - few) / (1_024.0 - 64.0);
        println!(
            "three nodes, {log:?}: {few} allocations for 64 entries, {many} for 1,024: \
             {per_entry:.3} per further entry"
        );
        assert!(per_entry < PER_ENTRY_MAX, "{per_entry} allocations for each further entry");
    }
    nothing_is_allocated_per_group();
}

/// Every group commits two entries, sends a commit notice, and gets a tick with a heartbeat.
fn nothing_is_allocated_per_group() {
    const PARTS: [Part; 3] = [Part::EventLoop, Part::Storage, Part::Applier];
    const ROUNDS: usize = 6;
    // The lists of a log's items have just doubled then.
    const WARM_UP: usize = 8;
    let [few, many] = [64, 256].map(|groups| {
        let mut nodes = Nodes::elected(groups, Log::Segments);
        let [warm, total] = [WARM_UP, ROUNDS].map(|rounds| {
            for _ in 0..rounds {
                nodes.commit(2);
                nodes.pass(100);
            }
            PARTS.map(|part| nodes.allocations(part))
        });
        PARTS.map(|part| (total[part as usize] - warm[part as usize]) as f64 / ROUNDS as f64)
    });
    let per_group = |part| (many[part as usize] - few[part as usize]) / (256.0 - 64.0);
    for part in PARTS {
        println!("three nodes, {part:?}: {:.2} allocations per further group", per_group(part));
    }
    assert!(per_group(Part::EventLoop) < PER_GROUP_MAX);
    assert!(per_group(Part::Storage) < PER_GROUP_MAX);
    // The state machine allocates the value that it stores, once on each node.
    assert!(per_group(Part::Applier) < 3.0 + PER_GROUP_MAX);
}

/// One allocation per group on a single node would add 1. The rest is from vectors that double.
const PER_GROUP_MAX: f64 = 0.3;

/// Vectors that double take a few more allocations for a larger batch.
const PER_ENTRY_MAX: f64 = 0.1;
