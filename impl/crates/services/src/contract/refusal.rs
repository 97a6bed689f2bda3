//! The errors for rejected transactions, which make no block, and for failed calls.

use super::{BYTES_MAX, Data};
use roadstead_base::call::Stop;
use serde::{Deserialize, Serialize};

/// The error of a rejected transaction or a failed call, which had no effect. Messages that clients
/// match on begin like geth's. The order of the variants is part of the wire format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The request cannot be decoded, or a write was sent as a query.
    #[error("malformed request to a contract group; use the same release on client and node")]
    Malformed,
    /// The size exceeds [`BYTES_MAX`].
    #[error(
        "oversized data: a transaction, its events and the result of a call are limited to \
         {BYTES_MAX} bytes each"
    )]
    TooLarge,
    /// The transaction cannot be decoded, or has blobs or authorizations, which are not supported.
    #[error("transaction type not supported: send a signed transaction of type 0, 1 or 2")]
    Type,
    /// The signature is invalid or not canonical (EIP-2).
    #[error("invalid sender: the signature is wrong or not canonical")]
    Signature,
    /// The transaction is signed for another chain, or has no chain id (EIP-155).
    #[error("invalid chain id: sign the transaction for chain {0}")]
    ChainId(u64),
    /// The nonce was already used. Contains the expected nonce.
    #[error("nonce too low: next nonce {0}")]
    NonceLow(u64),
    /// The nonce would leave a gap. Contains the expected nonce.
    #[error("nonce too high: next nonce {0}; send an account's transactions in nonce order")]
    NonceHigh(u64),
    /// The sender has insufficient funds.
    #[error("insufficient funds for gas * price + value")]
    Funds,
    /// The transaction requests more gas than the genesis allows.
    #[error("exceeds block gas limit of {0}")]
    Gas(u64),
    /// The transaction violates another Ethereum rule. Contains revm's message.
    #[error("invalid transaction: {0}")]
    Invalid(String),
    /// A call was executed and did not succeed.
    #[error("{reason}")]
    Failed {
        /// A human-readable reason.
        reason: String,
        /// The revert data.
        data: Option<Data>,
    },
    /// The block does not exist, or its state is no longer kept. Contains the latest block number.
    #[error(
        "historical state is not available: the latest block is {0}, and earlier state is kept \
         only for recent blocks; use \"latest\""
    )]
    NotLatest(u64),
    /// The query covers too many blocks or events. Contains the last block that fits within the
    /// limits.
    #[error("too many blocks or events; query up to block {0}, then query the rest separately")]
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
