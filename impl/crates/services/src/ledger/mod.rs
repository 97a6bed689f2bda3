//! Assets that are created and transferred by signed transactions: the services `ledger` and
//! `utxo`.
//!
//! A transaction spends outputs of earlier ones and makes new ones of the same sum. Source:
//! Nakamoto 2008, §2 and §9; assets and metadata as in BigchainDB 2.0. In a `ledger` anybody may
//! create an asset. A `utxo` group has one asset, which its genesis creates; all other rules are
//! the same.

mod books;
pub mod calls;
mod genesis;
mod machine;
mod refusal;
mod rules;
mod transaction;

pub use calls::{About, PAGE_MAX, Recorded, Unspent};
pub use machine::Ledger;
pub use refusal::Refusal;
pub use transaction::{
    Body, Id, NotId, Operation, Output, OutputId, Owner, PARTS_MAX, TRANSACTION_BYTES_MAX,
    Transaction,
};

/// First byte of requests, answers and stored values.
const FORMAT: u8 = b'L';
