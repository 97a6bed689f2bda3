//! Ethereum's JSON-RPC for contract groups. Sources: JSON-RPC 2.0; ethereum/execution-apis; geth.

mod chains;
mod error;
mod feed;
mod filters;
mod member;
mod methods;
mod objects;
mod params;
mod pool;
mod send;
mod session;
mod subscriptions;

pub use self::{
    chains::{Chain, Chains},
    session::Session,
};
use roadstead_services::contract::BYTES_MAX;

/// The largest transaction in hexadecimal, and its call.
pub const ETH_MESSAGE_BYTES_MAX: usize = 2 * BYTES_MAX + (4 << 10);
