//! Transactions, and what their owners sign. The order of fields and variants is the stored format.

use roadstead_base::{
    hex,
    keys::{NotPublicKey, PublicKey, SecretKey},
};
use roadstead_spec::wire::body::Signature;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::{fmt, str::FromStr};

/// Most inputs of a transaction, most outputs, and most signatures.
pub const PARTS_MAX: usize = 64;
/// Most bytes of an encoded transaction, data and metadata included.
pub const TRANSACTION_BYTES_MAX: usize = 32 << 10;

/// A SHA-256. It names a group, a transaction, and the asset that a transaction creates.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Id(pub [u8; 32]);

/// The bytes of a public key. Whether they are one is seen when a signature is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Owner(pub [u8; 32]);

/// Names an output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OutputId {
    /// The transaction that made it.
    pub transaction: Id,
    /// Its place there, from 0.
    pub index: u16,
}

/// Units of an asset that belong to somebody.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Output {
    /// Who may spend them.
    pub owner: Owner,
    /// How many; at least 1.
    pub amount: u64,
}

/// Where the units of a transaction's outputs come from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operation {
    /// They are all that there will ever be of a new asset.
    Create {
        /// Who signs; all zeros in a genesis.
        issuer: Owner,
        /// What the asset is.
        data: String,
    },
    /// From outputs whose owners sign.
    Transfer {
        /// The asset of all of them.
        asset: Id,
        /// Each is spent whole.
        inputs: Vec<OutputId>,
    },
}

/// A transaction without its signatures.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Body {
    /// What it takes.
    pub operation: Operation,
    /// What it gives.
    pub outputs: Vec<Output>,
    /// Any text.
    pub metadata: String,
}

/// What is submitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// What is to happen.
    pub body: Body,
    /// Of the issuer, or one of each owner of an input, over the 32 bytes of [`Body::id`].
    pub signatures: Vec<(Owner, Signature)>,
}

impl Body {
    /// Its name in the group with this [`About::group`](super::About::group). It covers every
    /// field. What is hashed is a text, so that clients in any language can make it.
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

    /// Signs it for one group.
    pub fn sign<'k>(self, group: Id, keys: impl IntoIterator<Item = &'k SecretKey>) -> Transaction {
        let Id(id) = self.id(group);
        let signatures = keys.into_iter().map(|key| (key.public().into(), key.sign(&id))).collect();
        Transaction { body: self, signatures }
    }

    /// The outputs that it spends.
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

/// The text names no transaction, asset or output.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("an id has 64 hexadecimal digits; that of an output has a colon and its index behind them")]
pub struct NotId;

impl FromStr for Id {
    type Err = NotId;

    fn from_str(text: &str) -> Result<Self, NotId> {
        hex::decode(text).and_then(|bytes| bytes[..].try_into().ok()).map(Self).ok_or(NotId)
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
        f.write_str(&hex::encode(&self.0))
    }
}

impl fmt::Display for OutputId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.transaction, self.index)
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ed25519:{}", hex::encode(&self.0))
    }
}
