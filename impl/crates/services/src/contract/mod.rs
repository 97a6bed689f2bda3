//! Contracts for Ethereum's virtual machine, run by revm: the service `contract`.
//!
//! A command is a signed transaction in Ethereum's bytes (EIP-2718). Each valid one makes a block
//! of its own, which is final at once. Members cut the log into batches in different places, so a
//! batch can be no block. Time is what the leader has last written into the log.

pub mod calls;
mod chain;
mod evm;
mod genesis;
mod machine;
mod refusal;
mod signed;

pub use alloy_primitives::{Address, B256, Bytes as Data, U256};
pub use calls::{About, Account, Block, Event, Filter, Found, Message, Receipt};
pub use genesis::GAS_MAX;
pub use machine::Contracts;
pub use refusal::Refusal;
pub use signed::{Wallet, envelope};

/// Most bytes of a transaction, of its events, and of what a call returns. Source: geth's limit for
/// transactions.
pub const BYTES_MAX: usize = 128 << 10;

/// First byte of requests, answers and stored values.
const FORMAT: u8 = b'C';
