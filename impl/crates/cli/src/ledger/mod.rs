//! `roadstead utxo` and `roadstead ledger`. Transactions are signed here: no secret leaves this
//! process.

mod read;
mod write;

use super::{block_on, failure::Failure, output::Output, values::BadValue};
use clap::Subcommand;
use roadstead_base::keys::SecretKey;
use roadstead_services::ledger::Owner;
use std::path::{Path, PathBuf};

/// The commands that the utxo and ledger services share.
#[derive(Debug, Subcommand)]
pub(crate) enum Utxo {
    Transfer(write::Transfer),
    Wallet(read::Wallet),
    List(read::List),
    Transaction(read::One),
    /// Print the public key (the owner's identity) for a private key, or generate a key
    #[command(after_help = "Examples:\n  \
                            roadstead utxo keys carol.key --new\n  \
                            roadstead ledger keys carol.key")]
    Keys {
        /// Private key file
        file: PathBuf,
        /// Generate the key first; an existing file is never overwritten
        #[arg(long)]
        new: bool,
    },
}

#[derive(Debug, Subcommand)]
pub(crate) enum Ledger {
    Create(write::Create),
    #[command(flatten)]
    Both(Utxo),
}

pub(crate) fn run(command: &Ledger, output: Output) -> Result<(), Failure> {
    match command {
        Ledger::Create(args) => block_on(args.run(output)),
        Ledger::Both(Utxo::Transfer(args)) => block_on(args.run(output)),
        Ledger::Both(Utxo::Wallet(args)) => block_on(args.run(output)),
        Ledger::Both(Utxo::List(args)) => block_on(args.run(output)),
        Ledger::Both(Utxo::Transaction(args)) => block_on(args.run(output)),
        Ledger::Both(Utxo::Keys { file, new }) => {
            let key = if *new { SecretKey::create(file) } else { SecretKey::load(file) }?;
            output.value(&key.public().to_string(), String::clone)
        }
    }
}

/// A public key, or the file of its secret.
fn owner(text: &str) -> Result<Owner, BadValue> {
    match Path::new(text) {
        file if file.is_file() => Ok(SecretKey::load(file)?.public().into()),
        _ => text.parse().map_err(BadValue::Owner),
    }
}
