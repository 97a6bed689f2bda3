//! Synchronization primitives. Files that coordinate threads import them only from here, so that
//! `conformance/loom` can compile the same files over loom's primitives and explore how the threads
//! may interleave.

pub use roadstead_env::Condvar;
pub use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError,
    atomic::{AtomicUsize, Ordering::Relaxed},
};
