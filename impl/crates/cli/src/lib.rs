//! The `roadstead` command, with one module for each subcommand. They call nodes over HTTP or
//! through the native client, or read a data folder.
//!
//! Answers go to stdout, aligned for people or as stable JSON with `--json`; errors go to stderr
//! and nothing else does. Exit codes: 0 done, 1 refused or failed, 2 wrong usage or configuration.

mod backup;
mod catalog;
mod certs;
mod check;
mod cluster;
mod completions;
mod config;
#[cfg(feature = "evm")]
mod contract;
mod copies;
mod dev;
mod digest;
#[cfg(feature = "etcd")]
mod etcd;
mod flags;
mod group;
mod init;
mod intent;
mod keys;
mod kv;
mod ledger;
mod log;
mod logging;
mod members;
mod node;
mod nuraft;
mod operator;
mod progress;
mod repair;
mod retry;
mod settings;
mod shell;
mod status;
mod tenant;
mod tenant_table;
mod text;
mod time;
mod top;
mod trace;
mod values;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use output::Output;
use roadstead_bench as bench;
use roadstead_command::{
    admin, block_on, endpoints, failure, nodes, output, service, signals, wallet,
};
use roadstead_store::format::FORMAT;
use std::{ffi::OsString, process::ExitCode, sync::LazyLock};

static VERSION: LazyLock<String> =
    LazyLock::new(|| format!("{} (data format {FORMAT})", env!("CARGO_PKG_VERSION")));

const AFTER_HELP: &str = "\
Examples:
  roadstead dev --tls                          a cluster of three nodes on this machine
  roadstead tenant create acme --out acme/     then: . acme/env && etcdctl put hello world
  roadstead kv put hello world
  roadstead kv get hello
  roadstead status                             leaders, quorums and lagging replicas
  roadstead top                                which groups are busy or slow
  roadstead node --config node.toml            one node of a real cluster
  roadstead group list --endpoints 10.0.0.1:7400
  roadstead backup save all.backup
  roadstead trace check run-1                  check a run that was recorded with --trace run-1

Connection and login options (--endpoints, --timeout, --cacert, --cert, --key, --user, --password, \
--token) may come before or after the subcommand.

Exit codes: 0 success, 1 rejected or failed, 2 invalid usage or configuration.";

/// Many Raft and PBFT groups behind one TCP port.
#[derive(Debug, Parser)]
#[command(
    name = "roadstead",
    version = VERSION.as_str(),
    after_help = AFTER_HELP,
    propagate_version = true
)]
struct Cli {
    /// Print JSON (JSON Lines for streaming commands)
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Dev(dev::Args),
    Node(node::Args),
    #[cfg(feature = "etcd")]
    Etcd(etcd::Args),
    /// Prepare the nodes of a cluster, and manage its catalog (cluster metadata)
    #[command(subcommand)]
    Cluster(catalog::Command),
    /// Manage operators (cluster administrators)
    #[command(subcommand)]
    Operator(operator::Command),
    /// Check a node's configuration
    #[command(subcommand)]
    Config(config::Command),
    Status(status::Args),
    Top(top::Args),
    /// Manage tenants: separate etcd stores, selected by certificate or host name
    #[command(subcommand)]
    Tenant(tenant::Command),
    /// List, add and remove groups while the cluster runs
    #[command(subcommand)]
    Group(group::Command),
    /// Read and write keys of a group, or of the tenant whose `env` file is loaded
    #[command(subcommand)]
    Kv(kv::Command),
    /// Deploy and call EVM smart contracts in a group that runs the contract service
    #[cfg(feature = "evm")]
    #[command(subcommand)]
    Contract(contract::Command),
    /// Transfer coins in a group that runs the utxo service
    #[command(subcommand)]
    Utxo(ledger::Utxo),
    /// Create and transfer assets in a group that runs the ledger service
    #[command(subcommand)]
    Ledger(ledger::Ledger),
    /// Save all groups of a cluster to a file, and restore them
    #[command(subcommand)]
    Backup(backup::Command),
    /// Migrate a NuRaft cluster to a Roadstead group
    #[command(subcommand)]
    Nuraft(nuraft::Command),
    /// Inspect the replicated log of a group
    #[command(subcommand)]
    Log(log::Command),
    /// Check a recorded run against the specification, or print it
    #[command(subcommand)]
    Trace(trace::Command),
    Check(check::Args),
    Repair(repair::Args),
    /// Generate a certificate authority (CA) and TLS certificates
    #[command(subcommand)]
    Certs(certs::Command),
    /// Manage the signing keys that nodes use in pbft groups
    #[command(subcommand)]
    Keys(keys::Command),
    Bench(Box<bench::Args>),
    Completions(completions::Args),
    #[command(hide = true)]
    Man(completions::Man),
}

/// The definition of all commands.
fn command() -> clap::Command {
    flags::with_aliases(Cli::command())
}

/// Exits on a usage error, and after printing help.
fn parse(arguments: Vec<OsString>) -> Cli {
    let definition = command();
    let arguments = flags::reorder(&definition, arguments);
    Cli::from_arg_matches_mut(&mut definition.get_matches_from(arguments))
        .unwrap_or_else(|error| error.format(&mut command()).exit())
}

/// Runs the command of this process's arguments. `serve` is given from outside, so that the commands
/// and the servers of a node are built apart.
pub fn main(serve: node::Serve) -> ExitCode {
    let mut arguments = Vec::from_iter(std::env::args_os());
    // A link of that name serves a unit or a pod that was written for etcd.
    if arguments.first().is_some_and(|program| std::path::Path::new(program).ends_with("etcd")) {
        #[cfg(feature = "etcd")]
        if etcd::version::is_requested(&arguments) {
            return etcd::version::print()
                .map_or_else(|it| it.report(false), |()| ExitCode::SUCCESS);
        }
        arguments.insert(1, "etcd".into());
    }
    let Cli { json, command } = parse(arguments);
    let output = Output { json };
    let done = match command {
        Command::Dev(args) => dev::run(&args, output),
        Command::Node(args) => node::run(&args, output, serve),
        #[cfg(feature = "etcd")]
        Command::Etcd(args) => etcd::run(&args, output, serve),
        Command::Cluster(command) => catalog::run(&command, output),
        Command::Operator(command) => operator::run(&command, output),
        Command::Config(command) => config::run(&command, output),
        Command::Backup(command) => backup::run(&command, output),
        Command::Nuraft(command) => nuraft::run(&command, output),
        Command::Man(args) => completions::man(&args),
        Command::Status(args) => status::run(&args, output),
        Command::Top(args) => top::run(&args, output),
        Command::Tenant(command) => tenant::run(&command, output),
        Command::Group(command) => group::run(&command, output),
        Command::Kv(command) => kv::run(&command, output),
        #[cfg(feature = "evm")]
        Command::Contract(command) => contract::run(&command, output),
        Command::Utxo(command) => ledger::run(&ledger::Ledger::Both(command), output),
        Command::Ledger(command) => ledger::run(&command, output),
        Command::Log(command) => log::run(&command, output),
        Command::Trace(command) => trace::run(&command, output),
        Command::Check(args) => check::run(&args, output),
        Command::Repair(args) => repair::run(&args, output),
        Command::Certs(command) => certs::run(&command, output),
        Command::Keys(command) => keys::run(&command, output),
        Command::Bench(args) => bench::run(&args, output),
        Command::Completions(args) => completions::run(&args, output),
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(json),
    }
}
