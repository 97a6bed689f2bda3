//! `roadstead certs`: generates certificates for trying out TLS.

use std::path::PathBuf;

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

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    Init(Init),
    Add(Add),
}

const AFTER_HELP: &str = "\
Writes ca.pem, client.pem, and node-1.pem, node-2.pem and so on, each with its private key, such \
as node-1-key.pem. Existing files are never overwritten. The CA's private key is stored in the \
same directory; keep it offline. Your own CA can issue the certificates instead \
(docs/operate/tls.md).

Examples:
  roadstead certs init tls
  roadstead certs init tls --nodes 5 --host node1.example --host 10.0.0.1 --client ada";

/// Generate a CA, a certificate for each node, and a client certificate
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Init {
    /// Output directory
    dir: PathBuf,
    /// Number of nodes; their ids start at 1
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..=1000))]
    nodes: u32,
    /// Host name or IP address that clients use to connect to a node; may be repeated
    #[arg(long = "host", value_name = "HOST", default_values = LOCAL_HOSTS)]
    hosts: Vec<List<String>>,
    /// Common name (CN) of the client certificate, which is its user name
    #[arg(long, value_name = "NAME", default_value = "client")]
    client: String,
    /// Validity of the certificates, in days
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(i32).range(1..=3650))]
    days: i32,
}

const ADD_HELP: &str = "\
Writes node-ID.pem or NAME.pem, and its private key. Existing files are never overwritten. If the \
cluster has a tenant domain, a node's certificate also needs that domain's wildcard.

Examples:
  roadstead certs add tls --node 4 --host 10.0.0.4
  roadstead certs add tls --node 4 --host 10.0.0.4 --host '*.db.example'
  roadstead certs add tls --client ada";

/// Issue another certificate from an existing CA
#[derive(clap::Args, Debug)]
#[command(after_help = ADD_HELP, group = clap::ArgGroup::new("owner").required(true))]
pub(crate) struct Add {
    /// Directory that contains ca.pem and ca-key.pem
    dir: PathBuf,
    /// Issue a node certificate for this node id
    #[arg(long, value_name = "ID", group = "owner", value_parser = clap::value_parser!(u32).range(1..))]
    node: Option<u32>,
    /// Issue a client certificate with this common name (CN), which is its user name
    #[arg(long, value_name = "NAME", group = "owner")]
    client: Option<String>,
    /// Host name or IP address that clients use to connect to the node; may be repeated
    #[arg(long = "host", value_name = "HOST", default_values = LOCAL_HOSTS)]
    hosts: Vec<List<String>>,
    /// Validity of the certificate, in days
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
                "--client must not be empty or contain a slash, because it is also used as a \
                 file name"
                    .to_owned(),
            ));
        }
    };
    Ok(signed.map_err(InitError::from)?.save(dir, &name)?)
}

#[derive(Serialize)]
struct Made {
    files: Vec<PathBuf>,
}

pub(crate) fn run(command: &Command, output: Output) -> Result<(), Failure> {
    let files = match command {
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
