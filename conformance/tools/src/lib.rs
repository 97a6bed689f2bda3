//! Support for tests in any crate: free ports, optional tools, and timing targets.

pub mod dns;
mod ports;
mod tool;

pub use ports::{free_address, free_ports};
pub use tool::{Tool, etcd, require, restore_for_etcd};

/// States what a scenario achieves on an idle machine: a latency, or that no election happens.
///
/// Any process can be paused for longer than a real timer, so tests do not depend on such a target.
/// It is asserted only with `ROADSTEAD_TIMING` set, by `.ci/run timing`, which runs one scenario at
/// a time. Tests assert bounds in virtual time, in the crate `shard`.
#[macro_export]
macro_rules! timing_target {
    ($($assertion:tt)*) => {
        if ::std::env::var_os("ROADSTEAD_TIMING").is_some() {
            assert!($($assertion)*);
        }
    };
}
