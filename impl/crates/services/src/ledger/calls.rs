//! The requests and responses of a ledger.

use super::{FORMAT, Id, Operation, OutputId, Owner, Refusal, Transaction};
use roadstead_base::call::{Call, encode};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

/// The maximum number of items in a page. Pages with large transactions have fewer, so only an
/// empty page marks the end.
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

/// Information about a ledger group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct About {
    /// The id that transactions are signed for:
    /// [`Genesis::id`](roadstead_base::state_machine::Genesis::id).
    pub group: Id,
    /// The only asset of a `utxo` group.
    pub coin: Option<Id>,
    /// The number of recorded transactions.
    pub transactions: u64,
}

/// A committed transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recorded {
    /// The transaction's sequence number in the group, starting at 1.
    pub number: u64,
    /// The transaction id.
    pub id: Id,
    /// The transaction as it was submitted.
    pub transaction: Transaction,
}

impl Recorded {
    /// Returns the asset of the transaction's outputs.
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
    /// The output id.
    pub id: OutputId,
    /// The asset id.
    pub asset: Id,
    /// The number of units.
    pub amount: u64,
}

/// Records a transaction, and returns its sequence number and id.
pub fn submit(transaction: Transaction) -> Call<(u64, Id), Refusal> {
    call(&Request::Submit(transaction))
}

/// Describes the group.
pub fn about() -> Call<About, Refusal> {
    call(&Request::About)
}

/// Returns a transaction by id.
pub fn transaction(id: Id) -> Call<Option<Recorded>, Refusal> {
    call(&Request::Transaction(id))
}

/// Lists transactions with numbers above `after`, oldest first: all, or the history of one asset.
pub fn list(asset: Option<Id>, after: u64, limit: u32) -> Call<Vec<Recorded>, Refusal> {
    call(&Request::List { asset, after, limit })
}

/// Lists an owner's unspent outputs, optionally for one asset, ordered by asset and id. `after` is
/// the last output of the previous page.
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
