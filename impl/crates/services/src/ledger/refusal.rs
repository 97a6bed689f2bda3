//! The errors for transactions that a ledger rejects.

use super::{Id, OutputId, Owner, PARTS_MAX, TRANSACTION_BYTES_MAX};
use roadstead_base::call::Stop;
use serde::{Deserialize, Serialize};

/// Nothing has changed. The order of the variants is the format of answers: append only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The bytes are no request, or a query that writes.
    #[error("this is no request to a ledger; use the same release on client and node")]
    Malformed,
    /// See [`TRANSACTION_BYTES_MAX`].
    #[error("a transaction has at most {TRANSACTION_BYTES_MAX} bytes; record a hash of large data")]
    TooLarge,
    /// See [`PARTS_MAX`].
    #[error("a transaction has 1 to {PARTS_MAX} outputs, and a transfer 1 to {PARTS_MAX} inputs")]
    Parts,
    /// An output is empty, or all are too much.
    #[error("each amount is at least 1, and their sum at most {}", u64::MAX)]
    Amount,
    /// It was recorded before, under this number.
    #[error("duplicate transaction: it is recorded already, as number {0}")]
    Duplicate(u64),
    /// An asset is created in a `utxo` group.
    #[error("only its genesis makes the coins of a utxo group; create assets in a ledger group")]
    Mint,
    /// No transaction created this asset.
    #[error("unknown asset {0}; its id is that of the transaction that created it")]
    UnknownAsset(Id),
    /// No transaction made this output.
    #[error("input {0} does not exist")]
    UnknownInput(OutputId),
    /// The input is of another asset.
    #[error("input {0} belongs to another asset")]
    OtherAsset(OutputId),
    /// The transaction has an input twice.
    #[error("input {0} is named twice")]
    InputTwice(OutputId),
    /// Another transaction has this input.
    #[error("double spend: input {0} is spent already; read the unspent outputs again")]
    Spent(OutputId),
    /// Units would be made or lost.
    #[error(
        "the inputs hold {inputs} and the outputs {outputs}; both must be equal, change included"
    )]
    Sums {
        /// What is taken.
        inputs: u64,
        /// What is given.
        outputs: u64,
    },
    /// An owner has not signed.
    #[error("the signature of {0} is missing")]
    Unsigned(Owner),
    /// Somebody has signed who need not, or twice.
    #[error("there is a signature too many, of {0}; each owner of an input signs once")]
    Signer(Owner),
    /// It is not this owner's, not for this transaction or group, or not canonical.
    #[error("invalid signature of {0}; sign the id that this transaction has in this group")]
    Signature(Owner),
}

impl From<Refusal> for Stop<Refusal> {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}
