//! The ledger commands that read: show a wallet, list transactions, show one transaction.

use super::owner;
use crate::{
    failure::Failure,
    output::{Output, lines, table},
    service::Target,
    wallet::unspent,
};
use roadstead_services::ledger::{Id, Operation, Owner, Recorded, calls};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// Show an owner's balances
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  \
                        roadstead utxo wallet alice.key\n  \
                        roadstead ledger wallet ed25519:3b6a…")]
pub(crate) struct Wallet {
    /// Public key, or private key file
    #[arg(value_parser = owner)]
    owner: Owner,
    #[command(flatten)]
    target: Target,
}

/// List transactions, oldest first
#[derive(clap::Args, Debug)]
#[command(after_help = "Examples:\n  \
                        roadstead utxo list --after 100 --limit 10\n  \
                        roadstead ledger list --asset 9f2c…")]
pub(crate) struct List {
    /// List only the transactions of this asset
    #[arg(long)]
    asset: Option<Id>,
    /// List only transactions after this sequence number
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    after: u64,
    /// Maximum number of transactions [default: all]
    #[arg(long, value_name = "N")]
    limit: Option<u32>,
    #[command(flatten)]
    target: Target,
}

/// Show one transaction
#[derive(clap::Args, Debug)]
#[command(after_help = "Example:\n  roadstead utxo transaction 9f2c…")]
pub(crate) struct One {
    /// Transaction id
    id: Id,
    #[command(flatten)]
    target: Target,
}

impl Wallet {
    pub(super) async fn run(&self, output: Output) -> Result<(), Failure> {
        let mut amounts = BTreeMap::<String, u128>::new();
        for it in unspent(&self.target.client()?, self.owner, None).await? {
            *amounts.entry(it.asset.to_string()).or_default() += u128::from(it.amount);
        }
        output.value(&amounts, |amounts| {
            let mut table = table(&[">AMOUNT", "ASSET"]);
            table.add_rows(
                amounts.iter().map(|(asset, amount)| [amount.to_string(), asset.clone()]),
            );
            lines(&table)
        })
    }
}

impl List {
    pub(super) async fn run(&self, output: Output) -> Result<(), Failure> {
        let (client, mut after, mut left) =
            (self.target.client()?, self.after, self.limit.unwrap_or(u32::MAX));
        loop {
            let page = client.call(calls::list(self.asset, after, left)).await?;
            page.iter().try_for_each(|recorded| print(output, recorded))?;
            let Some(last) = page.last() else { return Ok(()) };
            (after, left) = (last.number, left.saturating_sub(page.len() as u32));
        }
    }
}

impl One {
    pub(super) async fn run(&self, output: Output) -> Result<(), Failure> {
        let found = self.target.client()?.call(calls::transaction(self.id)).await?;
        print(output, &found.ok_or_else(|| Failure::refused("this group has no such transaction"))?)
    }
}

fn print(output: Output, recorded: &Recorded) -> Result<(), Failure> {
    let (Recorded { number, id, .. }, body) = (recorded, &recorded.transaction.body);
    let (what, issuer, data) = match &body.operation {
        Operation::Create { issuer, data } => ("CREATE", Some(issuer.to_string()), Some(data)),
        Operation::Transfer { .. } => ("TRANSFER", None, None),
    };
    let outputs =
        body.outputs.iter().map(|it| json!({"owner": it.owner.to_string(), "amount": it.amount}));
    let value = json!({
        "number": number,
        "id": id.to_string(),
        "operation": what,
        "asset": recorded.asset().to_string(),
        "issuer": issuer,
        "data": data,
        "inputs": body.inputs().iter().map(ToString::to_string).collect::<Value>(),
        "outputs": outputs.collect::<Value>(),
        "metadata": body.metadata,
    });
    output.value(&value, |_| {
        let mut text = format!("{number} {what} {id}\n");
        text.extend(data.map(|data| format!("  data {data:?}\n")));
        text.extend(body.inputs().iter().map(|input| format!("  from {input}\n")));
        text.extend(body.outputs.iter().map(|it| format!("  to {} {}\n", it.owner, it.amount)));
        text.extend((!body.metadata.is_empty()).then(|| format!("  metadata {:?}", body.metadata)));
        text
    })
}
