//! `roadstead cluster init`: one folder for each node of a new cluster, ready to be copied there.

use crate::{
    certs::LOCAL_HOSTS,
    endpoints::{List, items},
    failure::Failure,
    output::Output,
    shell::quoted,
    text::joined,
};
use rand::{TryRng, rngs::SysRng};
use roadstead_base::{
    input,
    keys::SecretKey,
    settings::{HostPort, NotHostPort, PBFT_MEMBERS_MIN},
};
use roadstead_command::tenant::LEAVE;
use roadstead_config::{CatalogOptions, NodeConfig, Protocol, join::listen_address};
use roadstead_net::tls::authority::{self, Authority};
use roadstead_spec::{NodeId, tenant::Domain};
use roadstead_store::provision;
use serde_json::json;
use std::{
    fmt::Write as _,
    fs,
    io::{self, Write as _},
    net::{IpAddr, Ipv6Addr},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Component, Path, PathBuf},
};

const AFTER_HELP: &str = "\
Writes DIR/n1, DIR/n2 and so on. Each directory contains everything that its node needs: \
node.toml, its signing key, \
its data directory, and its certificate or the admin token. Group 1 has all nodes as members, \
and serves etcd's clients. Never install a generated data directory a second time: after a lost \
disk, start the node with an empty one, and it recovers from its peers.
The nodes use TLS, and require client certificates. DIR/tls contains the CA and the operator's \
certificate; do not copy it to the nodes. Source DIR/env to run commands as that operator. \
Nothing is overwritten.

Examples:
  roadstead cluster init --nodes 10.0.0.1,10.0.0.2,10.0.0.3
  roadstead cluster init --nodes 10.0.0.1,10.0.0.2,10.0.0.3 --tenant-domain db.example
  roadstead cluster init --nodes a.example,b.example,c.example,d.example --protocol pbft";

const PORT: u16 = 7400;
/// The most voters of a group.
const NODES_MAX: usize = 7;
const CONFIG: &str = "node.toml";
const STORE_COMMENT: &str = "\
# `cluster init` created the data directory. If the node finds it empty or missing, the node
# assumes a lost disk, and recovers from its peers.";
const TOKEN: &str = "admin.token";
const ENV: &str = "env";
/// Closes a new cluster to all but the certificate that comes with its CA. Belongs in `[catalog]`.
pub(crate) const OPERATORS: &str = "operators = [\"client\"]\n";

/// Generate a ready-to-run directory for each node
#[derive(Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Init {
    /// Advertised address of each node [default port: 7400, incremented for a repeated host]
    #[arg(long, value_name = "HOST[:PORT],…", required = true)]
    nodes: Vec<List<String>>,
    /// Consensus protocol of group 1: raft or pbft
    #[arg(long, default_value = "raft", value_parser = crate::values::protocol)]
    protocol: Protocol,
    /// Use TLS, and require client certificates (the default)
    #[arg(long)]
    tls: bool,
    /// Use plain text and an admin token; whoever reaches a node can read and write group 1
    #[arg(long, conflicts_with = "tls")]
    insecure: bool,
    /// Let clients reach tenant NAME at the host name NAME.DOMAIN; node certificates also cover
    /// *.DOMAIN
    #[arg(long, value_name = "DOMAIN")]
    tenant_domain: Option<Domain>,
    /// Reuse the CA in this directory (ca.pem and ca-key.pem), so that clients keep their files
    #[arg(long, value_name = "DIR", conflicts_with = "insecure")]
    ca: Option<PathBuf>,
    /// Validity of the certificates, in days
    #[arg(long, default_value_t = 365, value_parser = clap::value_parser!(i32).range(1..=3650))]
    days: i32,
    /// Output directory
    #[arg(long, default_value = "cluster")]
    dir: PathBuf,
    /// Data directory on each node, absolute or relative to node.toml
    #[arg(long, value_name = "DIR", default_value = "data")]
    data: String,
    /// Create the initial data directories (n1/data, …) even if --data is outside the node's
    /// directory; move each to the --data path before the node's first start
    #[arg(long)]
    create_data: bool,
}

impl Init {
    /// Whether the data directory travels with the node's folder.
    fn is_data_inside(&self) -> bool {
        Path::new(&self.data)
            .components()
            .all(|it| matches!(it, Component::Normal(_) | Component::CurDir))
    }

    /// Where the data directory is created, within the node's folder. One that has to be moved is
    /// opt-in: a deployment that does not move it would start with all disks lost.
    fn created_data(&self) -> Option<&str> {
        if self.is_data_inside() { Some(&self.data) } else { self.create_data.then_some("data") }
    }
}

pub(crate) fn run(init: &Init, output: Output) -> Result<(), Failure> {
    let nodes = addresses(&items(&init.nodes))?;
    let fewest = if init.protocol == Protocol::Pbft { PBFT_MEMBERS_MIN } else { 1 };
    if !(fewest..=NODES_MAX).contains(&nodes.len()) {
        return Err(Failure::Usage(format!(
            "--nodes: a {} group must have {fewest} to {NODES_MAX} members; more nodes can join \
             later",
            init.protocol
        )));
    }
    // Without a last slash, so that a suffix makes a name beside it.
    let dir = PathBuf::from_iter(init.dir.components());
    let is_there = fs::read_dir(&dir).is_ok_and(|mut entries| entries.next().is_some());
    if !is_there {
        let part = dir.with_added_extension(format!("{}.part", std::process::id()));
        let written = write(init, &part, &nodes)
            .and_then(|()| fs::rename(&part, &dir).map_err(|error| Failure::of_file(&dir, &error)));
        written.inspect_err(|_| drop(fs::remove_dir_all(&part)))?;
    } else if !is_same(init, &nodes) {
        return Err(Failure::refused(format!(
            "{} is not empty and does not match these options, so nothing was written; choose \
             another directory with --dir",
            dir.display()
        )));
    }
    let folders = Vec::from_iter((1..=nodes.len()).map(|id| dir.join(format!("n{id}"))));
    output.answer(
        || json!({ "folders": folders, "written": !is_there }),
        || advice(init, &dir, &nodes).into_bytes(),
    )
}

fn addresses(named: &[String]) -> Result<Vec<HostPort>, Failure> {
    let mut nodes = Vec::<HostPort>::new();
    for text in named {
        let bare = input::url(text).0;
        let node = bare
            .parse()
            .ok()
            .filter(|_| bare.parse::<Ipv6Addr>().is_err())
            .map_or_else(|| on_next_port(bare, &nodes), Ok);
        let node = node.map_err(|why| Failure::Usage(format!("--nodes: {text:?}: {why}")))?;
        if nodes.contains(&node) || node.host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()) {
            return Err(Failure::Usage(format!(
                "--nodes: {node} is a duplicate or wildcard address; each node needs its own \
                 reachable address"
            )));
        }
        nodes.push(node);
    }
    Ok(nodes)
}

fn on_next_port(host: &str, before: &[HostPort]) -> Result<HostPort, NotHostPort> {
    let host = if host.parse::<Ipv6Addr>().is_ok() { format!("[{host}]") } else { host.to_owned() };
    let mut node: HostPort = format!("{host}:{PORT}").parse()?;
    while before.contains(&node) {
        node.port += 1;
    }
    Ok(node)
}

/// Whether the folder is what this very command has written before.
fn is_same(init: &Init, nodes: &[HostPort]) -> bool {
    let ca = |dir: &Path| Authority::load(dir).ok().map(|it| it.own().cert);
    init.ca.as_ref().is_none_or(|it| ca(it) == ca(&init.dir.join("tls")))
        && (1..).zip(nodes).all(|(id, address)| {
            let loaded = NodeConfig::load(&init.dir.join(format!("n{id}")).join(CONFIG));
            loaded.is_ok_and(|config| {
                (config.advertised.as_ref(), config.peers.len() + 1, config.tls.is_some())
                    == (Some(address), nodes.len(), !init.insecure)
                    && config.tenant_domain == init.tenant_domain
                    && (config.store.is_some() || !init.create_data)
                    && config.groups.first().is_some_and(|group| group.protocol == init.protocol)
            })
        })
}

fn write(init: &Init, dir: &Path, nodes: &[HostPort]) -> Result<(), Failure> {
    let folder = |name: &str| {
        let made = fs::DirBuilder::new().recursive(true).mode(0o700).create(dir.join(name));
        made.map(|()| dir.join(name)).map_err(|error| Failure::of_file(&init.dir, &error))
    };
    let (cluster, token) = (random(4)?, random(32)? + "\n");
    let (mut folders, mut peers) = (Vec::new(), String::new());
    for (id, address) in (1..).zip(nodes) {
        let own = folder(&format!("n{id}"))?;
        let key = SecretKey::create(&own.join("node.key"))?.public();
        let _ = write!(peers, "\n[[peer]]\nid = {id}\naddr = \"{address}\"\nkey = \"{key}\"\n");
        folders.push(own);
    }
    let authority = match &init.ca {
        Some(dir) => Some(Authority::load(dir)?),
        None => {
            (!init.insecure).then(Authority::new).transpose().map_err(authority::InitError::from)?
        }
    };
    if let Some(authority) = &authority {
        let (tls, client) = (
            folder("tls")?,
            authority.client("client", init.days).map_err(authority::InitError::from)?,
        );
        authority.own().save(&tls, "ca")?;
        client.save(&tls, "client")?;
    } else {
        secret(&dir.join(TOKEN), &token)?;
    }
    secret(&dir.join(ENV), &env(init, nodes)?)?;
    for ((id, address), own) in (1..).zip(nodes).zip(&folders) {
        if let Some(authority) = &authority {
            let hosts = Vec::from_iter(
                [&*address.host]
                    .into_iter()
                    .chain(LOCAL_HOSTS.into_iter().filter(|it| *it != address.host))
                    .map(str::to_owned)
                    .chain(init.tenant_domain.iter().map(|domain| format!("*.{domain}"))),
            );
            authority
                .node(NodeId(id), &hosts, init.days)
                .map_err(authority::InitError::from)?
                .save(own, "node")?;
            secret(&own.join("ca.pem"), &authority.own().cert)?;
        } else {
            secret(&own.join(TOKEN), &token)?;
        }
        let mut tables = String::new();
        if let Some(data) = init.created_data().map(|data| own.join(data)) {
            provision::create(&data).map_err(|error| Failure::of_file(&data, &error))?;
            tables = format!("\n[storage]\n{STORE_COMMENT}\nid = \"{}\"\n", random(16)?);
        }
        if let Some(domain) = &init.tenant_domain {
            let _ = write!(tables, "\n[tenants]\ndomain = \"{domain}\"\n");
        }
        tables += &CatalogOptions::table_for(nodes.len());
        tables.extend((!init.insecure).then_some(OPERATORS));
        tables += &peers;
        secret(&own.join(CONFIG), &config(init, (id, address), &cluster, &tables, nodes.len()))?;
        NodeConfig::load(&own.join(CONFIG))?;
    }
    Ok(())
}

fn config(
    init: &Init,
    (id, address): (u32, &HostPort),
    cluster: &str,
    tables: &str,
    nodes: usize,
) -> String {
    let (listen, data) = (listen_address(address), json!(init.data));
    let (members, protocol) = (Vec::from_iter(1..=nodes), init.protocol);
    let guard = if init.insecure {
        format!("insecure = true\n\n[admin]\ntoken_file = \"{TOKEN}\"\n")
    } else {
        "\n[tls]\ncert = \"node.pem\"\nkey = \"node-key.pem\"\nca = \"ca.pem\"\n\
         clients = \"certificate\"\n"
            .to_owned()
    };
    format!(
        "node = {id}\ncluster = \"cluster-{cluster}\"\ndata = {data}\nkey = \"node.key\"\n\n\
         [listen]\naddr = \"{listen}\"\n{guard}{tables}\n\
         [[group]]\nid = 1\nmembers = {members:?}\nconsensus_protocol = \"{protocol}\"\n\n\
         [etcd]\ndefault_group = 1\n"
    )
}

/// The shell commands that make `roadstead` an operator of this cluster, whatever was sourced before.
fn env(init: &Init, nodes: &[HostPort]) -> Result<String, Failure> {
    let dir = std::path::absolute(&init.dir).map_err(|it| Failure::of_file(&init.dir, &it))?;
    let endpoints = joined(nodes, ",");
    let mut text = format!(
        "# Source this file, and run roadstead as the cluster's operator.\n{LEAVE}\n\
         unset ROADSTEAD_CACERT ROADSTEAD_CERT ROADSTEAD_KEY ROADSTEAD_TOKEN ROADSTEAD_TOKEN_FILE\n\
         export ROADSTEAD_ENDPOINTS={}\n",
        quoted(&endpoints)
    );
    let files: &[_] = if init.insecure {
        &[("TOKEN_FILE", TOKEN)]
    } else {
        &[("CACERT", "tls/ca.pem"), ("CERT", "tls/client.pem"), ("KEY", "tls/client-key.pem")]
    };
    for (variable, file) in files {
        let _ = writeln!(text, "export ROADSTEAD_{variable}={}", quoted(&dir.join(file)));
    }
    Ok(text)
}

fn random(bytes: usize) -> Result<String, Failure> {
    let mut drawn = vec![0; bytes];
    SysRng
        .try_fill_bytes(&mut drawn)
        .map_err(|error| Failure::failed(format!("failed to generate random bytes: {error}")))?;
    Ok(hex::encode(&drawn))
}

fn secret(file: &Path, text: &str) -> Result<(), Failure> {
    let write = || -> io::Result<()> {
        fs::File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(file)?
            .write_all(text.as_bytes())
    };
    write().map_err(|error| Failure::of_file(file, &error))
}

fn advice(init: &Init, dir: &Path, nodes: &[HostPort]) -> String {
    let (env, dir, mut text) = (quoted(&dir.join(ENV)), dir.display(), String::new());
    for (id, address) in (1..).zip(nodes) {
        let _ = writeln!(
            text,
            "{dir}/n{id}: copy it to {}, and run `roadstead node --config n{id}/{CONFIG}`",
            address.host
        );
    }
    let _ = writeln!(text, "Consensus protocol of group 1: {}", init.protocol);
    if init.created_data().is_none() {
        text += "These nodes treat an empty data directory as a first start, even after a lost \
                 disk; to prevent that, run `cluster init` again with --create-data and a new \
                 --dir\n";
    } else if !init.is_data_inside() {
        let _ = writeln!(text, "Before a node's first start, move its nID/data to {}", init.data);
    }
    text + &format!("Then, on this machine: . {env} && roadstead status\n")
}
