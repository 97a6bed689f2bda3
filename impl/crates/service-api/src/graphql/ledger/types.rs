//! GraphQL input and output types for ledger transactions. Amounts are strings, because GraphQL's
//! integers have only 32 bits.

use async_graphql::{Enum, Error, ID, InputObject, Result, SimpleObject};
use roadstead_services::{
    ledger,
    ledger::{Body, Owner, Recorded},
};
use roadstead_spec::wire::body;

#[derive(SimpleObject)]
pub(super) struct About {
    /// The identifier of this ledger, which transaction signatures are bound to.
    group: ID,
    /// The id of a utxo group's only asset.
    coin: Option<ID>,
    /// The number of recorded transactions.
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
    /// The transaction's sequence number in the group, starting at 1.
    number: u64,
    operation: Operation,
    /// The id of the transaction that created the asset.
    asset: ID,
    /// For a CREATE, the issuer who signed it.
    issuer: Option<String>,
    /// For a CREATE, the data that describes the asset.
    data: Option<String>,
    /// For a TRANSFER, the outputs that it spent.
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
    /// The owner's public key: "ed25519:" followed by 64 hexadecimal digits.
    owner: String,
    /// The amount, as a decimal string.
    amount: String,
}

#[derive(SimpleObject, InputObject)]
#[graphql(input_name = "SignatureInput")]
struct Signature {
    owner: String,
    /// The Ed25519 signature of the 32-byte transaction id, in hexadecimal.
    signature: String,
}

#[derive(SimpleObject)]
pub(super) struct Unspent {
    /// The output's id: the transaction id, a colon, and the output's index in that transaction.
    id: ID,
    asset: ID,
    /// The amount, as a decimal string.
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
            _ => {
                return Err(
                    "specify either issuer and data (CREATE), or asset and inputs (TRANSFER)"
                        .into(),
                );
            }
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
            _ => Err("a signature must have 128 hexadecimal digits".into()),
        }
    }
}
