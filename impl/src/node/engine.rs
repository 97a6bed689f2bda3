//! Wrapping a node's storage engines, for example to inject disk faults in a test.

#[doc(inline)]
pub use {
    roadstead_base::{
        engine::{Batch, Change, Durability, Engine, Read, Space, Visit},
        memory::Databases,
    },
    roadstead_store::open::{Engines, Kind},
};
