//! Tools to test a state machine without running a node; see [`testing`].

#[doc(inline)]
pub use roadstead_applier::{Failure, StateEpoch, testing};
