//! GraphQL input and output types for ledger transactions. Amounts are strings, because GraphQL's
//! integers have only 32 bits.

use async_graphql::{Enum, Error, ID, InputObject, Result, SimpleObject};
use roadstead_base::hex;
use roadstead_services::{
    ledger,
    ledger::{Body, Owner, Recorded},
};
use roadstead_spec::wire::body;

#[derive(SimpleObject)]
pub(super) struct About {
    /// What transactions are signed for.
    group: ID,
    /// The one asset of a utxo group.
    coin: Option<ID>,
    /// How many are recorded.
    transactions: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Enum)]
enum Operation {
    Create,
    Transfer,
}

#[derive(SimpleObject)]
pub(super) struct Transaction {
    id: ID,
    /// Its place among all of the group, from 1.
    number: u64,
    operation: Operation,
    /// The id of the transaction that has created the asset.
    asset: ID,
    /// CREATE: who has signed.
    issuer: Option<String>,
    /// CREATE: what the asset is.
    data: Option<String>,
    /// TRANSFER: the outputs that it has spent.
    inputs: Vec<ID>,
    outputs: Vec<Output>,
    metadata: String,
    signatures: Vec<Signature>,
}

/// A CREATE has `issuer` and `data`, a TRANSFER has `asset` and `inputs`.
#[derive(InputObject)]
pub(super) struct TransactionInput {
    issuer: Option<String>,
    data: Option<String>,
    asset: Option<ID>,
    inputs: Option<Vec<ID>>,
    #[graphql(validator(max_items = 64))]
    outputs: Vec<Output>,
    #[graphql(default)]
    metadata: String,
    #[graphql(validator(max_items = 64))]
    signatures: Vec<Signature>,
}

#[derive(SimpleObject, InputObject)]
#[graphql(input_name = "OutputInput")]
struct Output {
    /// "ed25519:" and 64 hexadecimal digits.
    owner: String,
    /// Decimal.
    amount: String,
}

#[derive(SimpleObject, InputObject)]
#[graphql(input_name = "SignatureInput")]
struct Signature {
    owner: String,
    /// Ed25519 over the 32 bytes of the transaction's id, hexadecimal.
    signature: String,
}

#[derive(SimpleObject)]
pub(super) struct Unspent {
    /// That of its transaction, a colon, and its place there.
    id: ID,
    asset: ID,
    /// Decimal.
    amount: String,
}

impl From<ledger::About> for About {
    fn from(ledger::About { group, coin, transactions }: ledger::About) -> Self {
        Self { group: group.into(), coin: coin.map(Into::into), transactions }
    }
}

impl From<ledger::Unspent> for Unspent {
    fn from(ledger::Unspent { id, asset, amount }: ledger::Unspent) -> Self {
        Self { id: id.into(), asset: asset.into(), amount: amount.to_string() }
    }
}

impl From<Recorded> for Transaction {
    fn from(recorded: Recorded) -> Self {
        let (id, number, asset) = (recorded.id.into(), recorded.number, recorded.asset().into());
        let ledger::Transaction { body, signatures } = recorded.transaction;
        let inputs = body.inputs().iter().map(Into::into).collect();
        let (operation, issuer, data) = match body.operation {
            ledger::Operation::Create { issuer, data } => {
                (Operation::Create, Some(issuer.to_string()), Some(data))
            }
            ledger::Operation::Transfer { .. } => (Operation::Transfer, None, None),
        };
        let output = |it: ledger::Output| Output {
            owner: it.owner.to_string(),
            amount: it.amount.to_string(),
        };
        let signature = |(owner, it): (Owner, body::Signature)| Signature {
            owner: owner.to_string(),
            signature: hex::encode(it.0.as_flattened()),
        };
        let (outputs, metadata) = (body.outputs.into_iter().map(output).collect(), body.metadata);
        let signatures = signatures.into_iter().map(signature).collect();
        Self { id, number, operation, asset, issuer, data, inputs, outputs, metadata, signatures }
    }
}

impl TryFrom<TransactionInput> for ledger::Transaction {
    type Error = Error;

    fn try_from(input: TransactionInput) -> Result<Self> {
        let operation = match (input.issuer, input.data, input.asset, input.inputs) {
            (Some(issuer), Some(data), None, None) => {
                ledger::Operation::Create { issuer: issuer.parse()?, data }
            }
            (None, None, Some(asset), Some(inputs)) => {
                let inputs = inputs.iter().map(|id| id.parse()).collect::<Result<_, _>>()?;
                ledger::Operation::Transfer { asset: asset.parse()?, inputs }
            }
            _ => return Err("give either issuer and data, or asset and inputs".into()),
        };
        let outputs = input.outputs.iter().map(Output::parse).collect::<Result<_>>()?;
        let signatures = input.signatures.iter().map(Signature::parse).collect::<Result<_>>()?;
        Ok(Self { body: Body { operation, outputs, metadata: input.metadata }, signatures })
    }
}

impl Output {
    fn parse(&self) -> Result<ledger::Output> {
        let amount = self.amount.parse().map_err(|_| ledger::Refusal::Amount)?;
        Ok(ledger::Output { owner: self.owner.parse()?, amount })
    }
}

impl Signature {
    fn parse(&self) -> Result<(Owner, body::Signature)> {
        match hex::decode(&self.signature).unwrap_or_default().as_chunks() {
            (&[r, s], []) => Ok((self.owner.parse()?, body::Signature([r, s]))),
            _ => Err("a signature has 128 hexadecimal digits".into()),
        }
    }
}
