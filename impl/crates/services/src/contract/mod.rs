//! The service `contract`: smart contracts for the Ethereum Virtual Machine, run by revm.
//!
//! A command is a signed transaction in Ethereum's encoding (EIP-2718). Each valid transaction
//! produces its own block, which is final immediately. A batch cannot be a block, since members
//! split the log into batches differently. Block time is the timestamp that a member last wrote to
//! the log.

pub mod calls;
mod chain;
mod duplicates;
mod events;
mod evm;
mod genesis;
mod history;
mod inspect;
mod machine;
mod refusal;
#[doc(hidden)]
pub mod rpc;
mod signed;
mod upgrade;

pub use alloy_primitives::{Address, B256, Bytes as Data, U256};
pub use calls::{About, Account, Block, Event, Filter, Found, Message, Receipt};
pub use genesis::GAS_MAX;
pub use machine::Contracts;
pub use refusal::Refusal;
pub use signed::{Wallet, envelope};

/// The maximum size in bytes of a transaction, of its events, and of a call's output. Source:
/// geth's limit for transactions.
pub const BYTES_MAX: usize = 128 << 10;

/// First byte of requests, answers and stored values.
const FORMAT: u8 = b'C';
