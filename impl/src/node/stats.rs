//! The statistics in an [`Observation`](super::Observation).
//!
//! Later releases may add fields, so read these structs field by field.

#[doc(inline)]
pub use {
    roadstead_base::histogram::{BOUNDS_US, Histogram},
    roadstead_net::port::{
        ConnectionCounts, LinkState, PeerIdentity, PeerStatus, PortStatus, Traffic,
    },
    roadstead_shard::{Counters, Latencies},
    roadstead_spec::wire::{Start, Version},
    roadstead_store::stats::StorageStats,
};
