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

/// A group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    /// What transactions are signed for.
    pub chain_id: u64,
    /// Most gas of a transaction or a call.
    pub gas_limit: u64,
    /// Least price of gas, in wei.
    pub base_fee: u64,
    /// Number of the latest block.
    pub latest: u64,
}

/// An account. One that was never used is the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// In wei.
    pub balance: U256,
    /// That of its next transaction.
    pub nonce: u64,
    /// Keccak-256 of its code, if it has some.
    pub code: Option<B256>,
}

/// A transaction before it is signed, or a call.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Message {
    /// The sender.
    pub from: Address,
    /// `None` deploys `data`.
    pub to: Option<Address>,
    /// In wei.
    pub value: U256,
    /// Selector and arguments, or code.
    pub data: Data,
    /// Most gas; `None`: all that is allowed.
    pub gas: Option<u64>,
}

/// A block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Block {
    /// From 0, the genesis.
    pub number: u64,
    /// Keccak-256 of its parent's hash, its time and its transaction's hash, if it has one.
    pub hash: B256,
    /// That of the block before.
    pub parent: B256,
    /// Seconds since 1970; not below its parent's.
    pub time: u64,
    /// The genesis and empty blocks have none.
    pub receipt: Option<Receipt>,
}

/// A transaction, and what became of it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Receipt {
    /// As it was sent.
    pub transaction: Data,
    /// Its name.
    pub hash: B256,
    /// Who signed it.
    pub from: Address,
    /// What it has paid for.
    pub gas_used: u64,
    /// Why it has changed nothing but its sender's nonce and balance; `None`: it has succeeded.
    pub failure: Option<String>,
    /// The contract that it has deployed.
    pub created: Option<Address>,
    /// Ethereum's logs.
    pub events: Vec<Event>,
}

/// What a contract has emitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    /// The contract.
    pub address: Address,
    /// At most four.
    pub topics: Vec<B256>,
    /// The rest.
    pub data: Data,
}

impl Event {
    /// What it counts against limits.
    pub(super) fn bytes(&self) -> usize {
        self.data.len() + 32 * (self.topics.len() + 4)
    }
}

/// Which events. An empty set admits all.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Filter {
    /// The first block.
    pub from: Option<u64>,
    /// The last one.
    pub to: Option<u64>,
    /// Contracts.
    pub addresses: BTreeSet<Address>,
    /// For each position.
    pub topics: Vec<BTreeSet<B256>>,
}

/// An event with its place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Found {
    /// Number and hash.
    pub block: (u64, B256),
    /// Its transaction's hash.
    pub transaction: B256,
    /// Its place there, from 0.
    pub index: u64,
    /// The event.
    pub event: Event,
}

impl Block {
    /// Its events.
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

/// Executes a signed transaction; the answer is its hash, and whether it has succeeded. Sent again,
/// it gets the same answer; [`super::Wallet::sign_unique`] keeps equal payments apart.
pub fn send(transaction: Data) -> Call<(B256, bool), Refusal> {
    of(&Request::Send(transaction))
}

/// Describes the group.
pub fn about() -> Call<About, Refusal> {
    of(&Request::About)
}

/// A block by its number.
pub fn block(at: Option<u64>) -> Call<Option<Block>, Refusal> {
    of(&Request::Block(at))
}

/// The block that has this hash, or whose transaction has.
pub fn find(hash: B256) -> Call<Option<Block>, Refusal> {
    of(&Request::Find(hash))
}

/// Events, oldest first.
pub fn events(filter: Filter) -> Call<Vec<Found>, Refusal> {
    of(&Request::Events(filter))
}

/// An account.
pub fn account(address: Address, at: Option<u64>) -> Call<Account, Refusal> {
    of(&Request::At(at, OfState::Account(address)))
}

/// Its code.
pub fn code(address: Address, at: Option<u64>) -> Call<Data, Refusal> {
    of(&Request::At(at, OfState::Code(address)))
}

/// A word of its storage.
pub fn storage(address: Address, slot: U256, at: Option<u64>) -> Call<U256, Refusal> {
    of(&Request::At(at, OfState::Storage(address, slot)))
}

/// What a message returns in that block, or with `None` in the next. It changes and costs nothing.
pub fn call(message: Message, at: Option<u64>) -> Call<Data, Refusal> {
    of(&Request::At(at, OfState::Call(message)))
}

/// Gas with which it would succeed there.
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
