//! The errors for rejected transactions, which make no block, and for failed calls.

use super::{BYTES_MAX, Data};
use roadstead_base::call::Stop;
use serde::{Deserialize, Serialize};

/// Nothing has changed. Texts begin as geth's do where clients look for them. The order of the
/// variants is the format of answers: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The bytes are no request, or a query that writes.
    #[error("this is no request to a contract group; use the same release on client and node")]
    Malformed,
    /// See [`BYTES_MAX`].
    #[error(
        "oversized data: a transaction, its events and the result of a call have at most \
         {BYTES_MAX} bytes each"
    )]
    TooLarge,
    /// The bytes are no transaction, or one with blobs or authorizations.
    #[error("transaction type not supported: send a signed transaction of type 0, 1 or 2")]
    Type,
    /// No key has made the signature, or it is not canonical (EIP-2).
    #[error("invalid sender: the signature is wrong or not canonical")]
    Signature,
    /// It is signed for another chain than this one, or for all (EIP-155).
    #[error("invalid chain id: sign the transaction for chain {0}")]
    ChainId(u64),
    /// The nonce is used; this is the next.
    #[error("nonce too low: next nonce {0}")]
    NonceLow(u64),
    /// An earlier one is not used yet; this is the next.
    #[error(
        "nonce too high: next nonce {0}; send the transactions of an account one after the other"
    )]
    NonceHigh(u64),
    /// The sender has too little.
    #[error("insufficient funds for gas * price + value")]
    Funds,
    /// It asks for more gas than the genesis allows.
    #[error("exceeds block gas limit of {0}")]
    Gas(u64),
    /// Another rule of Ethereum, in revm's words.
    #[error("invalid transaction: {0}")]
    Invalid(String),
    /// A call was executed and did not succeed.
    #[error("{reason}")]
    Failed {
        /// For people.
        reason: String,
        /// What it has reverted with.
        data: Option<Data>,
    },
    /// The block does not exist, or its state is no longer kept; this is the latest.
    #[error(
        "historical state is not available: the latest block is {0}, and only recent ones keep \
         theirs, from when all members run release 0.3; ask for \"latest\""
    )]
    NotLatest(u64),
    /// There is too much to read or to answer; through this block there is not.
    #[error("too many blocks or events; ask through block {0}, and then for the rest")]
    Range(u64),
}

impl Refusal {
    /// Programs match on the variants, so a further cause gets none of its own.
    pub(super) fn failed(reason: impl ToString) -> Stop<Self> {
        Self::Failed { reason: reason.to_string(), data: None }.into()
    }
}

impl From<Refusal> for Stop<Refusal> {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}
