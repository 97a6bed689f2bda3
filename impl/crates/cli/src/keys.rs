//! `roadstead keys`: generates signing keys for PBFT groups, and prints their public keys.

use std::path::PathBuf;

use clap::{Args as ClapArgs, Subcommand};
use serde::Serialize;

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

/// Manage the signing keys that nodes use in pbft groups
#[derive(ClapArgs, Debug)]
#[command(arg_required_else_help = true, after_help = AFTER_HELP)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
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

#[derive(Serialize)]
struct Shown {
    key: String,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let key = match &args.command {
        Command::New { file } => SecretKey::create(file),
        Command::Show { file } => SecretKey::load(file),
    };
    output.value(&Shown { key: key?.public().to_string() }, |shown| {
        format!("key = \"{}\"\n", shown.key)
    })
}
