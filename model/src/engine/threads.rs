//! Worker threads. Not generic, so that spawning is compiled once rather than for each model.

use std::thread;

/// Runs `work` on each of `threads` threads, and waits for them. A single one is the caller's.
pub(super) fn on_threads(threads: usize, work: &(dyn Fn() + Sync)) {
    if threads <= 1 {
        return work();
    }
    thread::scope(|scope| {
        let workers: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        for worker in workers {
            worker.join().expect("a model does not panic");
        }
    });
}
