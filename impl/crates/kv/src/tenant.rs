//! The requests and responses of a [`Tenant`].
//!
//! ```text
//! envelope   0x03 0x7e, the caller in postcard, any key-value or node request
//! refusal    0x04, the refusal in postcard
//! ```
//! An envelope begins like a node's request, so no release accepts one from a client. A plain
//! key-value group knows no such request, and responds that it is malformed.

pub use crate::{
    envelope::{Refusal, envelop, is_renewal},
    machine::{
        quota::{charge_of_record, charge_of_users},
        tenant::Tenant,
    },
    policy::{genesis, parse_genesis},
};
