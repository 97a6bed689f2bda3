//! Wrapping a node's storage engines, for example to inject disk faults in a test.

#[doc(inline)]
pub use {
    roadstead_base::memory::Databases,
    roadstead_env::engine::{Batch, Change, Durability, Engine, Read, Space, Visit},
    roadstead_store::open::{Engines, Kind},
};
