//! The requests and responses of a ledger.

use super::{FORMAT, Id, Operation, OutputId, Owner, Refusal, Transaction};
use roadstead_base::call::{Call, encode};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// Most items of an answer. One with large transactions has fewer: only an empty one is the last.
pub const PAGE_MAX: u32 = 100;

/// The order of the variants is the format of logs: append only.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Request {
    Submit(Transaction),
    About,
    Transaction(Id),
    List { asset: Option<Id>, after: u64, limit: u32 },
    Unspent { owner: Owner, asset: Option<Id>, after: Option<OutputId> },
}

/// A group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    /// What transactions are signed for: [`Genesis::id`](roadstead_base::state_machine::Genesis::id).
    pub group: Id,
    /// The one asset of a `utxo` group.
    pub coin: Option<Id>,
    /// How many are recorded.
    pub transactions: u64,
}

/// A transaction that has happened.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recorded {
    /// Its place among all of the group, from 1.
    pub number: u64,
    /// Its name.
    pub id: Id,
    /// As it was submitted.
    pub transaction: Transaction,
}

impl Recorded {
    /// The asset of its outputs.
    pub const fn asset(&self) -> Id {
        match self.transaction.body.operation {
            Operation::Create { .. } => self.id,
            Operation::Transfer { asset, .. } => asset,
        }
    }
}

/// An output that its owner may spend.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unspent {
    /// Which.
    pub id: OutputId,
    /// Of what.
    pub asset: Id,
    /// How much.
    pub amount: u64,
}

/// Records a transaction; the answer is its number and its id.
pub fn submit(transaction: Transaction) -> Call<(u64, Id), Refusal> {
    call(&Request::Submit(transaction))
}

/// Describes the group.
pub fn about() -> Call<About, Refusal> {
    call(&Request::About)
}

/// One transaction.
pub fn transaction(id: Id) -> Call<Option<Recorded>, Refusal> {
    call(&Request::Transaction(id))
}

/// Transactions with numbers above `after`, oldest first: all, or the history of one asset.
pub fn list(asset: Option<Id>, after: u64, limit: u32) -> Call<Vec<Recorded>, Refusal> {
    call(&Request::List { asset, after, limit })
}

/// What somebody owns, of all assets or of one, ordered by asset and id. `after` is the last output
/// of the answer before.
pub fn unspent(
    owner: Owner,
    asset: Option<Id>,
    after: Option<OutputId>,
) -> Call<Vec<Unspent>, Refusal> {
    call(&Request::Unspent { owner, asset, after })
}

fn call<T: DeserializeOwned>(request: &Request) -> Call<T, Refusal> {
    Call::new(FORMAT, encode(FORMAT, request), matches!(request, Request::Submit(_)))
}
