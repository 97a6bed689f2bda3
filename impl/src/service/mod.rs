//! The built-in services: state machines that a configuration selects by name.

#[cfg(feature = "evm")]
#[doc(inline)]
pub use roadstead_services::contract;
#[doc(inline)]
pub use roadstead_services::{Call, DEFAULT, Make, SERVICES, create, ledger, names};

pub mod kv;
