//! `roadstead certs`: generates certificates for trying out TLS.

use std::path::PathBuf;

use clap::{Args as ClapArgs, Subcommand};
use serde::Serialize;

use super::{failure::Failure, output::Output};
use roadstead_net::tls::authority::{self, Plan};

/// How this machine's own clients dial its nodes.
pub(super) const LOCAL_HOSTS: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

/// Make certificates to try TLS with
#[derive(ClapArgs, Debug)]
#[command(arg_required_else_help = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Init(Init),
}

const AFTER_HELP: &str = "\
Writes ca.pem, node-1.pem and so on, client.pem, and beside each its private key, such as \
node-1-key.pem. Files are never overwritten. The
authority's key lies there, too: for a cluster that matters, let an authority of yours sign \
certificates with the same names (docs/operate/tls.md).

Examples:
  roadstead certs init tls
  roadstead certs init tls --nodes 5 --host node1.example --host 10.0.0.1 --client ada";

/// Make a test authority, a certificate for each node, and one for a client
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
struct Init {
    /// Folder for the files
    dir: PathBuf,
    /// Nodes, numbered from 1
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1000))]
    nodes: u32,
    /// A name or IP address by which clients dial a node; may be repeated
    #[arg(long = "host", value_name = "HOST", default_values = LOCAL_HOSTS)]
    hosts: Vec<String>,
    /// Common Name of the client: its user
    #[arg(long, value_name = "NAME", default_value = "client")]
    client: String,
    /// Days that the certificates are valid
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(i32).range(1..=3650))]
    days: i32,
}

#[derive(Serialize)]
struct Made {
    files: Vec<PathBuf>,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let Command::Init(init) = &args.command;
    let plan = Plan {
        nodes: init.nodes,
        hosts: init.hosts.clone(),
        client: init.client.clone(),
        days: init.days,
    };
    let files = authority::init(&init.dir, &plan)?;
    output.value(&Made { files }, |made| {
        made.files.iter().map(|file| format!("{}\n", file.display())).collect()
    })
}
