//! `roadstead certs`: generates certificates for trying out TLS.

use std::path::PathBuf;

use clap::{Args as ClapArgs, Subcommand};
use serde::Serialize;

use roadstead_spec::NodeId;

use super::{
    endpoints::{List, items},
    failure::Failure,
    output::Output,
};
use roadstead_net::tls::authority::{self, Authority, InitError, Plan};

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
    Add(Add),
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
    hosts: Vec<List<String>>,
    /// Common Name of the client: its user
    #[arg(long, value_name = "NAME", default_value = "client")]
    client: String,
    /// Days that the certificates are valid
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(i32).range(1..=3650))]
    days: i32,
}

const ADD_HELP: &str = "\
Writes node-ID.pem or NAME.pem, and beside it the private key. Files are never overwritten.

Examples:
  roadstead certs add tls --node 4 --host 10.0.0.4
  roadstead certs add tls --client ada";

/// Make a further certificate with the authority of a folder
#[derive(ClapArgs, Debug)]
#[command(after_help = ADD_HELP, group = clap::ArgGroup::new("owner").required(true))]
struct Add {
    /// The folder with ca.pem and ca-key.pem
    dir: PathBuf,
    /// For the node with this id
    #[arg(long, value_name = "ID", group = "owner", value_parser = clap::value_parser!(u32).range(1..))]
    node: Option<u32>,
    /// For a client with this Common Name: its user
    #[arg(long, value_name = "NAME", group = "owner")]
    client: Option<String>,
    /// A name or IP address by which clients dial the node; may be repeated
    #[arg(long = "host", value_name = "HOST", default_values = LOCAL_HOSTS)]
    hosts: Vec<List<String>>,
    /// Days that the certificate is valid
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(i32).range(1..=3650))]
    days: i32,
}

fn add(Add { dir, node, client, hosts, days }: &Add) -> Result<PathBuf, Failure> {
    let authority = Authority::load(dir)?;
    let (name, signed) = match (node, client) {
        (Some(node), _) => {
            (format!("node-{node}"), authority.node(NodeId(*node), &items(hosts), *days))
        }
        (None, Some(name)) if !name.is_empty() && !name.contains('/') => {
            (name.clone(), authority.client(name, *days))
        }
        _ => {
            return Err(Failure::Usage(
                "--client: it names a file, too, so it is not empty and has no slash".to_owned(),
            ));
        }
    };
    Ok(signed.map_err(InitError::from)?.save(dir, &name)?)
}

#[derive(Serialize)]
struct Made {
    files: Vec<PathBuf>,
}

pub(crate) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let files = match &args.command {
        Command::Init(Init { dir, nodes, hosts, client, days }) => authority::init(
            dir,
            &Plan { nodes: *nodes, hosts: items(hosts), client: client.clone(), days: *days },
        )?,
        Command::Add(args) => vec![add(args)?],
    };
    output.value(&Made { files }, |made| {
        made.files.iter().map(|file| format!("{}\n", file.display())).collect()
    })
}
