//! Transactions, and what their owners sign. The order of fields and variants is the stored format.

use roadstead_base::keys::{NotPublicKey, PublicKey, SecretKey};
use roadstead_spec::wire::body::Signature;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::{fmt, str::FromStr};

/// The maximum number of inputs, of outputs, and of signatures in a transaction.
pub const PARTS_MAX: usize = 64;
/// The maximum size in bytes of an encoded transaction, data and metadata included.
pub const TRANSACTION_BYTES_MAX: usize = 32 << 10;

/// A SHA-256 hash that identifies a group, a transaction, or the asset that a transaction creates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Id(pub [u8; 32]);

/// An owner's public key. It is not validated until a signature is verified.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Owner(pub [u8; 32]);

/// Identifies a transaction output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OutputId {
    /// The transaction that created the output.
    pub transaction: Id,
    /// The zero-based index of the output in that transaction.
    pub index: u16,
}

/// An amount of an asset, assigned to an owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Output {
    /// The owner who may spend the output.
    pub owner: Owner,
    /// The number of units, at least 1.
    pub amount: u64,
}

/// Where the units of a transaction's outputs come from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// Creates a new asset. The outputs are its entire supply.
    Create {
        /// The issuer, who must sign. All zeros in a genesis.
        issuer: Owner,
        /// A description of the asset.
        data: String,
    },
    /// Spends existing outputs, whose owners must sign.
    Transfer {
        /// The asset that all inputs belong to.
        asset: Id,
        /// The outputs to spend, each in full.
        inputs: Vec<OutputId>,
    },
}

/// A transaction without its signatures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Body {
    /// The source of the units: a new asset, or existing outputs.
    pub operation: Operation,
    /// The outputs to create.
    pub outputs: Vec<Output>,
    /// Any text.
    pub metadata: String,
}

/// A signed transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// The signed contents.
    pub body: Body,
    /// The issuer's signature, or one signature per input owner, over the 32 bytes of [`Body::id`].
    pub signatures: Vec<(Owner, Signature)>,
}

impl Body {
    /// Returns the transaction id in the group with this [`About::group`](super::About::group). It
    /// covers every field. The hash input is plain text, so clients in any language can compute the
    /// id.
    pub fn id(&self, group: Id) -> Id {
        let mut text = format!("roadstead transaction 1\ngroup {group}\n");
        match &self.operation {
            Operation::Create { issuer, data } => {
                text += &format!("create {issuer} {}\n", Id::of(data));
            }
            Operation::Transfer { asset, inputs } => {
                text += &format!("transfer {asset}\n");
                text.extend(inputs.iter().map(|input| format!("input {input}\n")));
            }
        }
        text.extend(self.outputs.iter().map(|it| format!("output {} {}\n", it.owner, it.amount)));
        Id::of(&(text + &format!("metadata {}\n", Id::of(&self.metadata))))
    }

    /// Signs the transaction for one group.
    pub fn sign<'k>(self, group: Id, keys: impl IntoIterator<Item = &'k SecretKey>) -> Transaction {
        let Id(id) = self.id(group);
        let signatures = keys.into_iter().map(|key| (key.public().into(), key.sign(&id))).collect();
        Transaction { body: self, signatures }
    }

    /// Returns the outputs that the transaction spends.
    pub fn inputs(&self) -> &[OutputId] {
        match &self.operation {
            Operation::Create { .. } => &[],
            Operation::Transfer { inputs, .. } => inputs,
        }
    }
}

impl Id {
    fn of(text: &str) -> Self {
        Self(Sha256::digest(text).into())
    }
}

/// The error for an invalid transaction, asset or output id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid id: expected 64 hexadecimal digits, followed by `:INDEX` for a transaction output"
)]
pub struct NotId;

impl FromStr for Id {
    type Err = NotId;

    fn from_str(text: &str) -> Result<Self, NotId> {
        hex::decode(text).ok().and_then(|bytes| bytes[..].try_into().ok()).map(Self).ok_or(NotId)
    }
}

impl FromStr for OutputId {
    type Err = NotId;

    fn from_str(text: &str) -> Result<Self, NotId> {
        let (transaction, index) = text.split_once(':').ok_or(NotId)?;
        Ok(Self { transaction: transaction.parse()?, index: index.parse().map_err(|_| NotId)? })
    }
}

impl FromStr for Owner {
    type Err = NotPublicKey;

    fn from_str(text: &str) -> Result<Self, NotPublicKey> {
        text.parse::<PublicKey>().map(Self::from)
    }
}

impl From<PublicKey> for Owner {
    fn from(key: PublicKey) -> Self {
        Self(*key.as_bytes())
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&hex::encode(self.0))
    }
}

impl fmt::Display for OutputId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.transaction, self.index)
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ed25519:{}", hex::encode(self.0))
    }
}
