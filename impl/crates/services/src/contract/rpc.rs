//! The requests that a node's JSON-RPC makes beside those of [`super::calls`]. No public API. A
//! member may pass them to its leader, so their encodings only grow.

use super::{
    About, Address, B256, Block, Data, Filter, Found, Message, Refusal,
    calls::{Request, of},
};
use roadstead_base::call::Call;
use roadstead_spec::Index;
use serde::{Deserialize, Serialize};

pub use super::signed::sender;

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Query {
    Status,
    Blocks(u64, u64),
    Search(Filter),
    Nonces(Vec<Address>),
    Call(Unsigned, At),
    Estimate(Unsigned, At),
    AccessList(Unsigned, At),
    Trace { block: u64, only_top_call: bool, with_log: bool },
    IsDuplicate(Index),
}

/// The block in which something runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum At {
    /// This one, on the state that it has left.
    Number(u64),
    /// The same for the latest.
    Latest,
    /// The one that a transaction would get now.
    Next,
}

impl At {
    /// The block whose state it reads; `None` is the latest.
    pub const fn state(self) -> Option<u64> {
        if let Self::Number(number) = self { Some(number) } else { None }
    }
}

/// Accounts, each with slots of its storage (EIP-2930).
pub type Accessed = Vec<(Address, Vec<B256>)>;

/// A [`Message`] with the other fields of a transaction.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Unsigned {
    /// What it does.
    pub message: Message,
    /// The most that it pays for gas. With 0 it pays nothing, and sees a base fee of 0.
    pub max_fee: u128,
    /// The most of that beyond the base fee.
    pub max_tip: u128,
    /// Its access list.
    pub accessed: Accessed,
    /// It must be the group's.
    pub chain_id: Option<u64>,
}

impl From<Message> for Unsigned {
    fn from(message: Message) -> Self {
        Self { message, ..Self::default() }
    }
}

/// A group, as of the asked member's clock.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Status {
    /// The chain's parameters and latest block number.
    pub about: About,
    /// See [`upgrade`].
    pub is_upgraded: bool,
    /// Whether [`seal`] would add a block.
    pub is_block_due: bool,
    /// Whether the latest block is also older than one of Ethereum would be.
    pub is_outdated: bool,
}

/// The beginning of a search for events.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Page {
    /// Each with the time of its block.
    pub found: Vec<(Found, u64)>,
    /// The last block that was searched.
    pub through: u64,
}

/// Turns on recent states, the index of events, empty blocks and the CREATE2 deployer. Members
/// propose it themselves.
pub fn upgrade() -> Call<(), Refusal> {
    of(&Request::Upgrade)
}

/// Whether the transaction in this applied entry had been executed before, if the member knows.
pub fn is_duplicate(entry: Index) -> Call<Option<bool>, Refusal> {
    of(&Request::Rpc(Query::IsDuplicate(entry)))
}

/// Adds the empty blocks that are due, and returns the number of the latest.
pub fn seal() -> Call<u64, Refusal> {
    of(&Request::Seal)
}

/// See [`Status`].
pub fn status() -> Call<Status, Refusal> {
    of(&Request::Rpc(Query::Status))
}

/// The first of these blocks, and as many more as fit an answer.
pub fn blocks(from: u64, to: u64) -> Call<Vec<Block>, Refusal> {
    of(&Request::Rpc(Query::Blocks(from, to)))
}

/// See [`Page`].
pub fn search(filter: Filter) -> Call<Page, Refusal> {
    of(&Request::Rpc(Query::Search(filter)))
}

/// The next nonce of each account.
pub fn nonces(accounts: Vec<Address>) -> Call<Vec<u64>, Refusal> {
    of(&Request::Rpc(Query::Nonces(accounts)))
}

/// What it returns.
pub fn call(unsigned: Unsigned, at: At) -> Call<Data, Refusal> {
    of(&Request::Rpc(Query::Call(unsigned, at)))
}

/// Gas with which it succeeds as a transaction.
pub fn estimate(unsigned: Unsigned, at: At) -> Call<u64, Refusal> {
    of(&Request::Rpc(Query::Estimate(unsigned, at)))
}

/// What it accesses; and with that list, the gas that it uses and why it fails.
pub fn access_list(unsigned: Unsigned, at: At) -> Call<(Accessed, u64, Option<String>), Refusal> {
    of(&Request::Rpc(Query::AccessList(unsigned, at)))
}

/// The calls of a block's transaction, as the JSON of geth's `callTracer`.
pub fn trace(block: u64, only_top_call: bool, with_log: bool) -> Call<String, Refusal> {
    of(&Request::Rpc(Query::Trace { block, only_top_call, with_log }))
}
