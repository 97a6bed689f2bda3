//! One round: some blocks of the frontier are expanded in parallel, then what is new is taken over
//! in order.
//!
//! Two threads may meet the same state at the same time. Who keeps it decides which path is
//! remembered, so the race must not decide it: the first half only reads the set of visited states,
//! and the second gives each thread its own part of the set and shows it all successors in the
//! order of the frontier. So the frontier, the paths and all counts are the same for any number of
//! threads, and no thread waits for a lock.

use std::{
    sync::{
        Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    thread,
};

use super::{
    expand::{BLOCK, Expansion, expand},
    visited::Visited,
};
use crate::{Model, engine::threads::on_threads};

/// Blocks of a round. Its successors are in memory at once, those that two blocks meet even
/// twice.
pub(super) const ROUND: usize = 32;

/// Expands blocks, the first state of which has the number `first`. What lies behind the first
/// violated invariant is left out.
pub(super) fn expand_all<W: Model>(
    model: &W,
    blocks: &[Vec<W::State>],
    first: u32,
    visited: &Visited,
    threads: usize,
) -> Vec<Expansion<W::State>> {
    let slots: Vec<_> = blocks.iter().map(|_| Mutex::new(None)).collect();
    let needed = until_broken(blocks.len(), threads, &|number| {
        // All blocks but the last one of a level are full.
        let expansion = expand(model, &blocks[number], first + (number * BLOCK) as u32, visited);
        let mut slot = slots[number].lock().expect("only one thread uses a slot");
        slot.insert(expansion).broken.is_some()
    });
    let mut expansions = Vec::with_capacity(needed);
    for slot in slots.into_iter().take(needed) {
        expansions.push(slot.into_inner().ok().flatten().expect("blocks are handed out in order"));
    }
    expansions
}

/// Calls `breaks` for each block, up to and including the first that violates an invariant, and
/// returns how many those are. Some later blocks may be tried too.
fn until_broken(blocks: usize, threads: usize, breaks: &(dyn Fn(usize) -> bool + Sync)) -> usize {
    let next = AtomicUsize::new(0);
    let needed = AtomicUsize::new(blocks);
    on_threads(threads.min(blocks), &|| {
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            // Blocks behind a violated invariant are not needed; those before it are, since they
            // may break one earlier.
            if number >= needed.load(Ordering::Relaxed) {
                return;
            }
            if breaks(number) {
                needed.fetch_min(number + 1, Ordering::Relaxed);
            }
        }
    });
    needed.into_inner()
}

/// Adds all successors to the set and says which of them are new: for each expansion, the places of
/// the new ones, in order.
pub(super) fn keep_new(visited: &mut Visited, prints: &[&[u64]], threads: usize) -> Vec<Vec<u32>> {
    let successors: usize = prints.iter().map(|prints| prints.len()).sum();
    // A thread costs as much as some hundred insertions.
    let threads = if successors < 2_048 { 1 } else { threads };
    let mut shares: Vec<_> = visited.share(threads).collect();
    if let [share] = shares.as_mut_slice() {
        return new_of(|fingerprint| share.insert(fingerprint), prints);
    }
    let parts: Vec<Vec<Vec<u32>>> = thread::scope(|scope| {
        let workers: Vec<_> = shares
            .into_iter()
            .map(|mut share| {
                scope.spawn(move || new_of(|fingerprint| share.insert(fingerprint), prints))
            })
            .collect();
        workers.into_iter().map(|worker| worker.join().expect("a set does not panic")).collect()
    });
    let mut kept = vec![Vec::new(); prints.len()];
    for part in parts {
        for (all, mine) in kept.iter_mut().zip(part) {
            all.extend(mine);
        }
    }
    for places in &mut kept {
        places.sort_unstable();
    }
    kept
}

fn new_of(mut insert: impl FnMut(u64) -> bool, prints: &[&[u64]]) -> Vec<Vec<u32>> {
    let places = |prints: &&[u64]| {
        prints
            .iter()
            .zip(0..)
            .filter(|(print, _)| insert(**print))
            .map(|(_, place)| place)
            .collect()
    };
    prints.iter().map(places).collect()
}
