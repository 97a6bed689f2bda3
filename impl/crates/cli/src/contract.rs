//! `roadstead contract`. Transactions are signed here: no secret leaves this process.

use super::{
    admin::Admin,
    block_on,
    endpoints::Writer,
    failure::Failure,
    nodes::{addresses, pick},
    output::Output,
    service::Target,
};
use alloy_json_abi::Function;
use clap::Subcommand;
use roadstead_api::types::GroupStatus;
use roadstead_client::ServiceClient;
use roadstead_command::abi;
use roadstead_services::contract::{Address, B256, Data, Message, Receipt, U256, Wallet, calls};
use serde_json::{Value, json};
use std::path::PathBuf;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Deploy a contract, and print its address
    #[command(after_help = "Example:\n  roadstead contract deploy Token.json Gold 1000000 --from \
                            alice.key")]
    Deploy {
        /// Compiled contract: JSON with "abi" and "bytecode", as written by Foundry or Hardhat
        file: PathBuf,
        /// Constructor arguments
        #[arg(allow_negative_numbers = true)]
        arguments: Vec<String>,
        #[command(flatten)]
        sender: Sender,
    },
    /// Send a transaction, and print its hash
    #[command(after_help = "Examples:\n  \
                            roadstead contract send 0x5FbD… 'transfer(address,uint256)' 0x7099… 25 \
                            --from alice.key\n  \
                            roadstead contract send 0x7099… --value 1000 --from alice.key")]
    Send {
        /// Address of the receiving contract or account
        to: Address,
        /// Function signature: NAME(TYPE,…)
        #[arg(value_parser = abi::function)]
        function: Option<Function>,
        /// Function arguments
        #[arg(allow_negative_numbers = true)]
        arguments: Vec<String>,
        #[command(flatten)]
        sender: Sender,
    },
    /// Call a function without sending a transaction, and print the result
    #[command(
        after_help = "Example:\n  roadstead contract call 0x5FbD… 'balanceOf(address)(uint256)' \
                      0x7099…"
    )]
    Call {
        /// Contract address
        to: Address,
        /// Function signature with argument and return types: NAME(TYPE,…)(TYPE,…)
        #[arg(value_parser = abi::function)]
        function: Function,
        /// Function arguments
        #[arg(allow_negative_numbers = true)]
        arguments: Vec<String>,
        #[command(flatten)]
        target: Target,
    },
    /// Show the receipt of a transaction
    #[command(after_help = "Example:\n  roadstead contract receipt 0x8c1f…")]
    Receipt {
        /// Transaction hash
        hash: B256,
        #[command(flatten)]
        target: Target,
    },
    /// Show or set the JSON-RPC response to a duplicate transaction
    #[command(after_help = "Example:\n  roadstead contract duplicates error --group 2")]
    Duplicates {
        /// `error` rejects a duplicate, as geth does; `hash` returns its hash, so two identical
        /// payments may both appear to succeed although only one is executed
        #[arg(value_parser = ["error", "hash"])]
        response: Option<String>,
        /// Group id
        #[arg(long, default_value = "1", value_parser = clap::value_parser!(i32).range(0..))]
        group: i32,
        #[command(flatten)]
        writer: Writer,
    },
    /// Print the account address of a private key, or generate a key
    #[command(after_help = "Example:\n  roadstead contract keys carol.key --new")]
    Keys {
        /// Private key file
        file: PathBuf,
        /// Generate the key first; an existing file is never overwritten
        #[arg(long)]
        new: bool,
    },
}

#[derive(clap::Args, Debug)]
pub(crate) struct Sender {
    /// Private key file of the sender
    #[arg(long, value_name = "FILE")]
    from: PathBuf,
    /// Amount to transfer, in wei
    #[arg(long, default_value = "0")]
    value: U256,
    /// Gas limit [default: an estimate; a transaction that would fail is not sent]
    #[arg(long)]
    gas: Option<u64>,
    #[command(flatten)]
    target: Target,
}

pub(crate) fn run(command: &Command, output: Output) -> Result<(), Failure> {
    match command {
        Command::Deploy { file, arguments, sender } => {
            let compiled = roadstead_base::input::read_text(file)
                .map_err(|error| Failure::Usage(format!("{}: {error}", file.display())))?;
            block_on(sender.send(None, abi::deployment(&compiled, arguments)?, output))
        }
        Command::Send { to, function, arguments, sender } => {
            let data = function.as_ref().map(|it| abi::invocation(it, arguments)).transpose()?;
            block_on(sender.send(Some(*to), data.unwrap_or_default(), output))
        }
        Command::Call { to, function, arguments, target } => {
            let message = Message {
                to: Some(*to),
                data: abi::invocation(function, arguments)?,
                ..Message::default()
            };
            let data =
                block_on(async { Ok(target.client()?.call(calls::call(message, None)).await?) })?;
            output.value(&abi::results(function, &data)?, |results| {
                results.iter().map(|it| it.as_str().map_or(it.to_string(), plain) + "\n").collect()
            })
        }
        Command::Receipt { hash, target } => {
            let (block, receipt) = block_on(async { receipt(&target.client()?, *hash).await })?;
            output.value(&json!({"block": block, "receipt": receipt}), |_| text(block, &receipt))
        }
        Command::Duplicates { response, group, writer } => {
            block_on(duplicates(writer, *group, response.as_deref(), output))
        }
        Command::Keys { file, new } => {
            let wallet = if *new { Wallet::create(file) } else { Wallet::load(file) }?;
            output.value(&wallet.address().to_string(), String::clone)
        }
    }
}

/// Each member has the setting for itself. One that fails does not keep the others from changing.
async fn duplicates(
    writer: &Writer,
    group: i32,
    response: Option<&str>,
    output: Output,
) -> Result<(), Failure> {
    let (admin, path) = (Admin::writer(writer)?, format!("/v1/groups/{group}"));
    let (_, status): (_, GroupStatus) = admin.get_any(&writer.endpoints, &path).await?;
    let members = pick(&addresses(&admin, &writer.endpoints).await?, &status.everybody())?;
    let (path, mut rows, mut errors) = (path + "/contract", Vec::new(), Vec::new());
    for (node, address) in members {
        let settings: Result<Value, _> = match response {
            Some(it) => admin.post(&address, &path, &json!({"duplicates": it})).await,
            None => admin.get(&address, &path).await,
        };
        match settings {
            Ok(it) => rows.push(json!({"node": node, "duplicates": it["duplicates"]})),
            Err(error) => errors.push((node, error)),
        }
    }
    if rows.is_empty()
        && let Some((_, error)) = errors.pop()
    {
        return Err(error.into());
    }
    output.value(&rows, |rows| {
        let setting = |row: &Value| plain(row["duplicates"].as_str().unwrap_or_default());
        rows.iter().map(|row| format!("node {}: {}\n", row["node"], setting(row))).collect()
    })?;
    let errors = Vec::from_iter(errors.iter().map(|(node, error)| format!("node {node}: {error}")));
    let hint = "start these members, and run the command again";
    if errors.is_empty() { Ok(()) } else { Err(Failure::unavailable(errors.join("; "), hint)) }
}

impl Sender {
    async fn send(&self, to: Option<Address>, data: Data, output: Output) -> Result<(), Failure> {
        let (client, wallet) = (self.target.client()?, Wallet::load(&self.from)?);
        let mut message =
            Message { from: wallet.address(), to, value: self.value, data, gas: self.gas };
        let about = client.call(calls::about()).await?;
        if message.gas.is_none() {
            message.gas = Some(client.call(calls::estimate(message.clone(), None)).await?);
        }
        let nonce = client.call(calls::account(message.from, None)).await?.nonce;
        let created = to.is_none().then(|| message.from.create(nonce));
        let signed = wallet.sign_unique(&about, nonce, message)?;
        let (hash, succeeded) = client.call(calls::send(signed)).await?;
        if !succeeded {
            let why = receipt(&client, hash).await.ok().and_then(|(_, receipt)| receipt.failure);
            return Err(Failure::refused(format!(
                "transaction {hash} has failed: {}",
                plain(&why.unwrap_or_default())
            )));
        }
        let shown = created.map_or(hash.to_string(), |contract| contract.to_string());
        output.value(&json!({"hash": hash, "created": created}), |_| shown)
    }
}

/// With the number of its block.
async fn receipt(client: &ServiceClient, hash: B256) -> Result<(u64, Receipt), Failure> {
    let found = client.call(calls::find(hash)).await?.and_then(|it| Some((it.number, it.receipt?)));
    found.ok_or_else(|| Failure::refused("this group has no such transaction"))
}

fn text(block: u64, receipt: &Receipt) -> String {
    let Receipt { from, gas_used, failure, created, events, .. } = receipt;
    let status = plain(failure.as_deref().unwrap_or("success"));
    let mut text =
        format!("status    {status}\nblock     {block}\nfrom      {from}\ngas used  {gas_used}\n");
    text.extend(created.map(|contract| format!("created   {contract}\n")));
    for event in events {
        text += &format!("event of  {}\n", event.address);
        text.extend(event.topics.iter().map(|topic| format!("  topic   {topic}\n")));
        text += &format!("  data    {}\n", event.data);
    }
    text
}

/// A contract's text must not steer the terminal.
fn plain(text: &str) -> String {
    text.replace(char::is_control, " ")
}
