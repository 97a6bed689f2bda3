//! What `tests` run: the pieces of production, by path and not copied, and what is asked of them.
//!
//! `docs/verify/testing.md` says which pieces there are, what is explored and what is not.
#![forbid(unsafe_code)]

// The included files import `roadstead_base::sync`, and so get this crate's `sync`.
extern crate self as roadstead_base;

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    time::Instant,
};

#[path = "../../../impl/crates/base/src/flow/atomic_quota.rs"]
#[expect(dead_code, reason = "not all of it is asked")]
mod atomic_quota;
mod entrances {
    /// A slot only carries these, and the real ones would bring TLS.
    #[derive(Clone, Copy, Debug, Default)]
    pub struct Terms(());
}
#[path = "../../../impl/crates/net/src/port/slots.rs"]
#[expect(dead_code, reason = "not all of it is asked")]
mod slots;
mod store;
mod sync;
#[path = "../../../impl/crates/client/src/target.rs"]
#[expect(dead_code, reason = "not all of it is asked")]
mod target;

pub mod counts;
pub mod injected;
pub mod threads;

/// Explores the orders in which the threads that `model` starts may interleave, and says how many
/// there were: all of them, or those in which threads are interrupted where they do not wait no
/// more than `interruptions_max` times. `LOOM_MAX_PREEMPTIONS` is another bound.
fn explore(name: &str, interruptions_max: Option<usize>, model: impl Fn() + Send + Sync + 'static) {
    let orders = Arc::new(AtomicUsize::new(0));
    let (counted, begin) = (orders.clone(), Instant::now());
    let mut builder = loom::model::Builder::new();
    builder.preemption_bound = interruptions_max.map(|max| builder.preemption_bound.unwrap_or(max));
    builder.check(move || {
        counted.fetch_add(1, Relaxed);
        model();
    });
    println!("{name}: {} orders in {:.1?}", orders.load(Relaxed), begin.elapsed());
}
