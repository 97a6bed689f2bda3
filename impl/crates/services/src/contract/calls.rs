//! The requests and responses of a contract group. Field and variant order is the stored format.
//!
//! `at` is a block number; `None` means the latest block. Only recent blocks have a state.

use super::{Address, B256, Data, FORMAT, Refusal, U256};
use roadstead_base::call::{Call, encode};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::BTreeSet;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    /// The time that a quorum's clocks have reached, in seconds since 1970.
    Time(u64),
    Send(Data),
    About,
    Block(Option<u64>),
    Find(B256),
    Events(Filter),
    At(Option<u64>, OfState),
    Upgrade,
    Seal,
    Rpc(super::rpc::Query),
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum OfState {
    Account(Address),
    Code(Address),
    Storage(Address, U256),
    Call(Message),
    Estimate(Message),
}

/// The chain's parameters and latest block number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    /// The chain id that transactions must be signed for.
    pub chain_id: u64,
    /// The gas limit of a transaction or a call.
    pub gas_limit: u64,
    /// The minimum gas price in wei.
    pub base_fee: u64,
    /// Number of the latest block.
    pub latest: u64,
}

/// An account. Unused accounts have the default value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// The balance in wei.
    pub balance: U256,
    /// The nonce of the account's next transaction.
    pub nonce: u64,
    /// The Keccak-256 hash of the account's code, if any.
    pub code: Option<B256>,
}

/// A transaction before it is signed, or a call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The sender.
    pub from: Address,
    /// The recipient, or `None` to deploy `data` as a contract.
    pub to: Option<Address>,
    /// The amount to transfer, in wei.
    pub value: U256,
    /// Selector and arguments, or code.
    pub data: Data,
    /// The gas limit, or `None` for the maximum allowed.
    pub gas: Option<u64>,
}

/// A block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Block {
    /// The block number. The genesis block is 0.
    pub number: u64,
    /// Keccak-256 of its parent's hash, its time and its transaction's hash, if it has one.
    pub hash: B256,
    /// The hash of the parent block.
    pub parent: B256,
    /// The Unix timestamp in seconds. Never earlier than the parent's.
    pub time: u64,
    /// The receipt of the block's transaction, or `None` for the genesis and empty blocks.
    pub receipt: Option<Receipt>,
}

/// A transaction and its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// The transaction as it was submitted.
    pub transaction: Data,
    /// The transaction hash.
    pub hash: B256,
    /// The sender's address.
    pub from: Address,
    /// The gas that was charged.
    pub gas_used: u64,
    /// The reason for failure, or `None` on success. A failed transaction changes only the sender's
    /// nonce and balance.
    pub failure: Option<String>,
    /// The address of the deployed contract, if any.
    pub created: Option<Address>,
    /// The emitted events (Ethereum logs).
    pub events: Vec<Event>,
}

/// An event (log) emitted by a contract.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The contract.
    pub address: Address,
    /// Up to four indexed topics.
    pub topics: Vec<B256>,
    /// The non-indexed data.
    pub data: Data,
}

impl Event {
    /// What it counts against limits.
    pub(super) fn bytes(&self) -> usize {
        self.data.len() + 32 * (self.topics.len() + 4)
    }
}

/// An event filter. An empty set matches everything.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filter {
    /// The first block.
    pub from: Option<u64>,
    /// The last block.
    pub to: Option<u64>,
    /// The contract addresses to match.
    pub addresses: BTreeSet<Address>,
    /// The topics to match at each position.
    pub topics: Vec<BTreeSet<B256>>,
}

/// An event and its position in the chain.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// The block's number and hash.
    pub block: (u64, B256),
    /// The transaction hash.
    pub transaction: B256,
    /// The zero-based index of the event in its transaction.
    pub index: u64,
    /// The event.
    pub event: Event,
}

impl Block {
    /// Returns the block's events.
    pub fn events(&self) -> impl Iterator<Item = Found> {
        self.receipt.iter().flat_map(|receipt| {
            receipt.events.iter().cloned().zip(0..).map(|(event, index)| Found {
                block: (self.number, self.hash),
                transaction: receipt.hash,
                index,
                event,
            })
        })
    }
}

/// Executes a signed transaction, and returns its hash and whether it succeeded. Resending it
/// returns the same result; use [`super::Wallet::sign_unique`] to distinguish identical payments.
pub fn send(transaction: Data) -> Call<(B256, bool), Refusal> {
    of(&Request::Send(transaction))
}

/// Describes the group.
pub fn about() -> Call<About, Refusal> {
    of(&Request::About)
}

/// Returns a block by number.
pub fn block(at: Option<u64>) -> Call<Option<Block>, Refusal> {
    of(&Request::Block(at))
}

/// Finds a block by its hash or by its transaction's hash.
pub fn find(hash: B256) -> Call<Option<Block>, Refusal> {
    of(&Request::Find(hash))
}

/// Returns the matching events, oldest first.
pub fn events(filter: Filter) -> Call<Vec<Found>, Refusal> {
    of(&Request::Events(filter))
}

/// Returns an account.
pub fn account(address: Address, at: Option<u64>) -> Call<Account, Refusal> {
    of(&Request::At(at, OfState::Account(address)))
}

/// Returns an account's code.
pub fn code(address: Address, at: Option<u64>) -> Call<Data, Refusal> {
    of(&Request::At(at, OfState::Code(address)))
}

/// Returns the value of an account's storage slot.
pub fn storage(address: Address, slot: U256, at: Option<u64>) -> Call<U256, Refusal> {
    of(&Request::At(at, OfState::Storage(address, slot)))
}

/// Simulates a message in block `at`, or in the next block if `None`, and returns its output. It
/// changes no state and charges no gas.
pub fn call(message: Message, at: Option<u64>) -> Call<Data, Refusal> {
    of(&Request::At(at, OfState::Call(message)))
}

/// Estimates the gas that a message needs to succeed in block `at`.
pub fn estimate(message: Message, at: Option<u64>) -> Call<u64, Refusal> {
    of(&Request::At(at, OfState::Estimate(message)))
}

pub(super) fn of<T: DeserializeOwned>(request: &Request) -> Call<T, Refusal> {
    Call::new(
        FORMAT,
        encode(FORMAT, request),
        matches!(request, Request::Send(_) | Request::Upgrade | Request::Seal),
    )
}
