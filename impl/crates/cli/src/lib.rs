//! The `roadstead` command, with one module for each subcommand. They call nodes over HTTP or
//! through the native client, or read a data folder.
//!
//! Answers go to stdout, aligned for people or as stable JSON with `--json`; errors go to stderr
//! and nothing else does. Exit codes: 0 done, 1 refused or failed, 2 wrong usage or configuration.

mod certs;
mod check;
mod cluster;
mod completions;
#[cfg(feature = "evm")]
mod contract;
mod copies;
mod dev;
mod digest;
mod group;
mod keys;
mod kv;
mod ledger;
mod log;
mod logging;
mod members;
mod node;
mod repair;
mod status;

use clap::{Parser, Subcommand};
use output::Output;
use roadstead_bench as bench;
use roadstead_command::{admin, block_on, endpoints, failure, output, service, signals, wallet};
use roadstead_store::format::FORMAT;
use std::{process::ExitCode, sync::LazyLock};

static VERSION: LazyLock<String> =
    LazyLock::new(|| format!("{} (data format {FORMAT})", env!("CARGO_PKG_VERSION")));

const AFTER_HELP: &str = "\
Examples:
  roadstead dev                                a cluster of three nodes on this machine
  roadstead kv put hello world
  roadstead kv get hello
  roadstead status                             is there a leader, is a quorum alive, who is behind
  roadstead node --config node.toml            one node of a real cluster
  roadstead group list --endpoints 10.0.0.1:7400

Exit codes: 0 done, 1 refused or failed, 2 wrong usage or configuration.";

/// Many Raft groups behind one TCP port.
#[derive(Debug, Parser)]
#[command(
    name = "roadstead",
    version = VERSION.as_str(),
    after_help = AFTER_HELP,
    propagate_version = true
)]
struct Cli {
    /// Print JSON: one value, or one per line where a command goes on
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Dev(dev::Args),
    Node(node::Args),
    Status(status::Args),
    Group(group::Args),
    Kv(kv::Args),
    /// Deploy and call contracts of a group
    #[cfg(feature = "evm")]
    #[command(subcommand)]
    Contract(contract::Command),
    /// Transfer the coins of a group
    #[command(subcommand)]
    Utxo(ledger::Utxo),
    /// Create and transfer assets of a group
    #[command(subcommand)]
    Ledger(ledger::Ledger),
    Log(log::Args),
    Check(check::Args),
    Repair(repair::Args),
    Certs(certs::Args),
    Keys(keys::Args),
    Bench(Box<bench::Args>),
    Completions(completions::Args),
}

/// Runs the command of this process's arguments. `serve` is given from outside, so that the commands
/// and the servers of a node are built apart.
pub fn main(serve: node::Serve) -> ExitCode {
    let Cli { json, command } = Cli::parse();
    let output = Output { json };
    let done = match command {
        Command::Dev(args) => dev::run(&args, output),
        Command::Node(args) => node::run(&args, output, serve),
        Command::Status(args) => status::run(&args, output),
        Command::Group(args) => group::run(&args, output),
        Command::Kv(args) => kv::run(&args, output),
        #[cfg(feature = "evm")]
        Command::Contract(command) => contract::run(&command, output),
        Command::Utxo(command) => ledger::run(&ledger::Ledger::Both(command), output),
        Command::Ledger(command) => ledger::run(&command, output),
        Command::Log(args) => log::run(&args, output),
        Command::Check(args) => check::run(&args, output),
        Command::Repair(args) => repair::run(&args, output),
        Command::Certs(args) => certs::run(&args, output),
        Command::Keys(args) => keys::run(&args, output),
        Command::Bench(args) => bench::run(&args, output),
        Command::Completions(args) => completions::run(&args, output),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(json),
    }
}
