//! `roadstead keys`: generates signing keys for PBFT groups, and prints their public keys.

use std::path::PathBuf;

use super::{failure::Failure, output::Output};
use roadstead_base::keys::SecretKey;

const AFTER_HELP: &str = "\
Members of a pbft group sign their messages. Each node has its own private key, which never \
leaves the node. Every node's configuration lists the public keys of all nodes:

  key = \"n1.key\"                       this node's private key, at the top of its file

  [[peer]]                             the same list in the files of all nodes
  id = 1
  addr = \"10.0.0.1:7400\"
  key = \"ed25519:…\"                    what `roadstead keys show n1.key` prints on node 1

Examples:
  roadstead keys new n1.key            generate a key (mode 0600), and print its `key` line
  roadstead keys show n1.key           print that line again";

#[derive(Debug, clap::Subcommand)]
#[command(after_help = AFTER_HELP)]
pub(crate) enum Command {
    /// Generate a private key; an existing file is never overwritten
    #[command(after_help = "Example:\n  roadstead keys new n1.key")]
    New {
        /// Output file for the private key
        file: PathBuf,
    },
    /// Print the public key for a private key
    #[command(after_help = "Example:\n  roadstead keys show n1.key")]
    Show {
        /// Private key file
        file: PathBuf,
    },
}

pub(crate) fn run(command: &Command, output: Output) -> Result<(), Failure> {
    let key = match command {
        Command::New { file } => SecretKey::create(file),
        Command::Show { file } => SecretKey::load(file),
    };
    let key = key?.public().to_string();
    output.value(&serde_json::json!({ "key": key }), |_| format!("key = \"{key}\""))
}
