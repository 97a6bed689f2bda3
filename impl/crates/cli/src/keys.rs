//! `roadstead keys`: generates signing keys for PBFT groups, and prints their public keys.

use std::path::PathBuf;

use clap::{Args as ClapArgs, Subcommand};
use serde::Serialize;

use super::{failure::Failure, output::Output};
use roadstead_base::keys::SecretKey;

const AFTER_HELP: &str = "\
Members of a pbft group sign what they say. Each node has a secret of its own, which never leaves \
it, and all nodes list everybody's public key:

  key = \"n1.key\"                       this node's secret, at the top of its file

  [[peer]]                             the same list in the files of all nodes
  id = 1
  addr = \"10.0.0.1:7400\"
  key = \"ed25519:…\"                    what `roadstead keys show n1.key` prints on node 1

Examples:
  roadstead keys new n1.key            makes a secret that only you may read, prints the line
  roadstead keys show n1.key           prints the line again";

/// Make the keys that nodes sign with in pbft groups
#[derive(ClapArgs, Debug)]
#[command(arg_required_else_help = true, after_help = AFTER_HELP)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Make a secret key; a file that is there is never overwritten
    #[command(after_help = "Example:\n  roadstead keys new n1.key")]
    New {
        /// File for the secret
        file: PathBuf,
    },
    /// Print the public key that belongs to a secret
    #[command(after_help = "Example:\n  roadstead keys show n1.key")]
    Show {
        /// File with the secret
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
