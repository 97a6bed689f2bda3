//! The errors for transactions that a ledger rejects.

use super::{Id, OutputId, Owner, PARTS_MAX, TRANSACTION_BYTES_MAX};
use roadstead_base::call::Stop;
use serde::{Deserialize, Serialize};

/// The error of a rejected request, which had no effect. The order of the variants is part of the
/// wire format: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The request cannot be decoded, or a write was sent as a query.
    #[error("malformed request to a ledger; use the same release on client and node")]
    Malformed,
    /// The size exceeds [`TRANSACTION_BYTES_MAX`].
    #[error(
        "the transaction exceeds the limit of {TRANSACTION_BYTES_MAX} bytes; store a hash of \
         large data instead"
    )]
    TooLarge,
    /// There are too few or too many inputs or outputs. See [`PARTS_MAX`].
    #[error(
        "a transaction must have 1 to {PARTS_MAX} outputs, and a transfer 1 to {PARTS_MAX} inputs"
    )]
    Parts,
    /// An output's amount is zero, or the sum overflows.
    #[error("each amount must be at least 1, and their sum at most {}", u64::MAX)]
    Amount,
    /// The transaction was already recorded with this sequence number.
    #[error("duplicate transaction: already recorded as number {0}")]
    Duplicate(u64),
    /// Assets cannot be created in a `utxo` group.
    #[error(
        "cannot create an asset in a utxo group, whose coins all come from its genesis file; use \
         a ledger group"
    )]
    Mint,
    /// No transaction created this asset.
    #[error("unknown asset {0}; an asset's id is the id of the transaction that created it")]
    UnknownAsset(Id),
    /// No transaction made this output.
    #[error("input {0} does not exist")]
    UnknownInput(OutputId),
    /// The input belongs to another asset.
    #[error("input {0} belongs to another asset")]
    OtherAsset(OutputId),
    /// The transaction has an input twice.
    #[error("input {0} appears twice in the transaction")]
    InputTwice(OutputId),
    /// Another transaction has already spent this input.
    #[error("double spend: input {0} is already spent; read the unspent outputs again")]
    Spent(OutputId),
    /// The sums of the inputs and outputs differ.
    #[error(
        "the inputs total {inputs} but the outputs total {outputs}; the sums must be equal, so \
         include any change as an output"
    )]
    Sums {
        /// The sum of the inputs.
        inputs: u64,
        /// The sum of the outputs.
        outputs: u64,
    },
    /// An owner has not signed.
    #[error("the signature of {0} is missing")]
    Unsigned(Owner),
    /// A signature is unnecessary or duplicated.
    #[error("unexpected or duplicate signature of {0}; each input owner must sign exactly once")]
    Signer(Owner),
    /// The signature does not match the owner, transaction or group, or is not canonical.
    #[error("invalid signature of {0}; sign the transaction id computed for this group")]
    Signature(Owner),
}

impl From<Refusal> for Stop<Refusal> {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}
