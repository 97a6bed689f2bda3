//! The ledger commands that write: create an asset, transfer units of it.

use super::owner;
use crate::{failure::Failure, service::Target, values::BadValue, wallet::pay};
use roadstead_base::keys::SecretKey;
use roadstead_services::ledger::{Body, Id, Operation, Output, calls};
use serde_json::json;
use std::path::PathBuf;

const CREATE_HELP: &str = "\
Prints the transaction id, which is also the asset id.

Example:
  roadstead ledger create '{\"ship\": \"Vasa\"}' --amount 100 --from alice.key";

const TRANSFER_HELP: &str = "\
Spends the senders' largest unspent outputs. The change goes to the owner of the last output \
spent. Prints the transaction id.

Examples:
  roadstead utxo transfer ed25519:3b6a…=30 --from alice.key
  roadstead utxo transfer carol.key=30 dave.key=5 --from alice.key --from bob.key
  roadstead ledger transfer bob.key=10 --asset 9f2c… --from alice.key --metadata sold";

/// Create an asset
#[derive(clap::Args, Debug)]
#[command(after_help = CREATE_HELP)]
pub(crate) struct Create {
    /// Description of the asset (any text)
    data: String,
    /// Number of units to issue
    #[arg(long, default_value_t = 1)]
    amount: u64,
    /// Private key file of the first owner
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    /// Free-form text to store with the transaction
    #[arg(long, default_value = "")]
    metadata: String,
    #[command(flatten)]
    target: Target,
}

/// Transfer coins or units of an asset
#[derive(clap::Args, Debug)]
#[command(after_help = TRANSFER_HELP)]
pub(crate) struct Transfer {
    /// Recipient (a public key or a private key file) and amount
    #[arg(value_name = "OWNER=AMOUNT", required = true, value_parser = payment)]
    to: Vec<Output>,
    /// Private key file of a sender; may be repeated
    #[arg(long, value_name = "FILE", required = true)]
    from: Vec<PathBuf>,
    /// Id of the asset to transfer [default: the coin of a utxo group]
    #[arg(long)]
    asset: Option<Id>,
    /// Free-form text to store with the transaction
    #[arg(long, default_value = "")]
    metadata: String,
    #[command(flatten)]
    target: Target,
}

impl Create {
    pub(super) async fn run(&self, output: crate::output::Output) -> Result<(), Failure> {
        let (client, key) = (self.target.client()?, SecretKey::load(&self.from)?);
        let owner = key.public().into();
        let body = Body {
            operation: Operation::Create { issuer: owner, data: self.data.clone() },
            outputs: vec![Output { owner, amount: self.amount }],
            metadata: self.metadata.clone(),
        };
        let group = client.call(calls::about()).await?.group;
        print(output, client.call(calls::submit(body.sign(group, [&key]))).await?)
    }
}

impl Transfer {
    pub(super) async fn run(&self, output: crate::output::Output) -> Result<(), Failure> {
        let keys =
            self.from.iter().map(|file| SecretKey::load(file)).collect::<Result<Vec<_>, _>>()?;
        print(
            output,
            pay(&self.target.client()?, &keys, self.asset, self.to.clone(), &self.metadata).await?,
        )
    }
}

fn payment(text: &str) -> Result<Output, BadValue> {
    let (to, amount) = text.rsplit_once('=').ok_or(BadValue::Expected("OWNER=AMOUNT"))?;
    Ok(Output { owner: owner(to)?, amount: amount.parse().map_err(BadValue::Amount)? })
}

fn print(output: crate::output::Output, (number, id): (u64, Id)) -> Result<(), Failure> {
    output.value(&json!({"number": number, "id": id.to_string()}), |_| id.to_string())
}
