//! `roadstead dev`: a whole cluster on this machine, each node a process of its own.
//!
//! The supervisor starts the nodes, watches them through the admin API and stops them. It takes no
//! part in the cluster: the user may kill and restart nodes, which behave as they would anywhere
//! else. If the supervisor itself is killed, the nodes that it started see their stdin close and
//! stop.

mod layout;
mod process;
mod screen;
mod supervisor;
mod users;
mod watch;

use std::{io::IsTerminal, path::PathBuf};

use self::{layout::Layout, screen::Screen};
use super::{block_on, failure::Failure, output::Output};
use roadstead_config::Protocol;

/// The name of the cluster.
pub(crate) const CLUSTER: &str = "dev";

const AFTER_HELP: &str = "\
Each node has a directory DIR/nN/ with node.toml, pid, log and data/. If DIR already contains a \
cluster, that cluster is restarted. Use --fresh to delete it and start over.

Examples:
  roadstead dev
  roadstead dev --nodes 5 --groups 64 --dir /tmp/five --port 7500
  roadstead dev --fresh
  roadstead dev --tls                          then: roadstead tenant create acme --out acme/
  roadstead dev --protocol pbft --dir /tmp/pbft     four nodes that tolerate a Byzantine one
  roadstead dev --service utxo --dir /tmp/coins     with the keys of two users who have coins
  roadstead dev --tls --dir /tmp/secure --port 7600
  roadstead dev --trace run-1                  then: roadstead trace check run-1
  kill -9 $(cat roadstead-dev/n1/pid)          from another terminal: see a new leader take over";

/// Start a local development cluster (three nodes and eight groups by default)
#[derive(clap::Args, Clone, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Consensus protocol: raft tolerates crashes, pbft also Byzantine members [default: as in the
    /// existing cluster, else raft]
    #[arg(long, value_name = "PROTOCOL", value_parser = crate::values::protocol)]
    protocol: Option<Protocol>,
    /// Service (state machine) that the groups run [default: as in the existing cluster, else kv]
    #[arg(long, value_name = "SERVICE", value_parser = crate::service::name)]
    service: Option<&'static str>,
    /// Number of nodes, 1 to 7 [default: as in the existing cluster, else 3, or 4 for pbft]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=7))]
    nodes: Option<u32>,
    /// Number of groups on every node; ids start at 1 [default: as in the existing cluster, else 8]
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    groups: Option<u32>,
    /// Directory for the cluster's configuration, logs and data
    #[arg(long, default_value = roadstead_command::dev::DIR)]
    dir: PathBuf,
    /// Port of the first node; the others use the following ports [default: as in the existing
    /// cluster, else 7400]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=65_000))]
    port: Option<u16>,
    /// Enable TLS and require client certificates, with a test CA and certificates in DIR/tls
    /// [default: as in the existing cluster]
    #[arg(long)]
    tls: bool,
    /// Record an execution trace of all nodes in this directory, for `roadstead trace check`
    #[arg(long, value_name = "DIR")]
    trace: Option<PathBuf>,
    /// Delete the existing cluster in --dir, including its data, and start a new one
    #[arg(long)]
    fresh: bool,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let program = std::env::current_exe().map_err(|error| {
        Failure::failed(format!("failed to find the path of the roadstead executable: {error}"))
    })?;
    let layout = Layout::prepare(args)?;
    let live = !output.json && std::io::stdout().is_terminal();
    let screen = Screen::new(output, live, &program, &layout);
    block_on(supervisor::run(&program, layout, screen))
}
