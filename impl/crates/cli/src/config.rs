//! `roadstead config check`: what a node would say of its configuration, without a start.

use crate::{failure::Failure, node, output::Output};
use roadstead_base::state_machine::Genesis;
use roadstead_config::{GroupConfig, NodeConfig, Sources};
use roadstead_net::tls::check_usable;
use roadstead_services::{SERVICES, check_new_genesis};
use roadstead_spec::Incarnation;
use serde_json::json;
use std::path::PathBuf;

const AFTER_HELP: &str = "\
Reads the file, the ROADSTEAD_CONFIG_* environment variables, and the keys, certificates and \
genesis files that they refer to. It opens neither the port nor the data directory, so the node \
can be running. A certificate that is expired, not yet valid or revoked is an error. Exits \
with 0 if the configuration is valid, and with 2 otherwise.

Example:
  roadstead config check /etc/roadstead/node.toml";

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Validate a configuration file, as a node does at startup
    #[command(after_help = AFTER_HELP)]
    Check {
        /// Node configuration file
        file: PathBuf,
    },
}

pub(crate) fn run(Command::Check { file }: &Command, output: Output) -> Result<(), Failure> {
    let config = Sources::read(Some(file), node::variables())?.load(None)?;
    let id = config.join.as_ref().map_or(Some(config.node), |it| it.node);
    if let Some(tls) = &config.tls {
        let node = id.or_else(|| tls.certified_node().ok()?).unwrap_or(config.node);
        check_usable(tls, node, &config.listeners.policy)
            .map_err(|error| Failure::Usage(error.to_string()))?;
    }
    for group in &config.groups {
        check_genesis(group).map_err(|why| {
            Failure::Usage(format!("{}: group {}: genesis: {why}", file.display(), group.id))
        })?;
    }
    let node = id.map_or("a joining node".to_owned(), |id| format!("node {id}"));
    let NodeConfig { listen, data, peers, groups, .. } = config;
    let (data, peers, groups) = (data.display().to_string(), peers.len(), groups.len());
    output.answer(
        || json!({ "node": id, "listen": listen.to_string(), "data": data, "peers": peers, "groups": groups }),
        || format!("{}: valid; {node} on {listen}, data in {data}; peers: {peers}, groups: {groups}\n", file.display()).into_bytes(),
    )
}

fn check_genesis(group: &GroupConfig) -> Result<(), String> {
    let Some((_, make)) = SERVICES.iter().find(|(name, _)| *name == group.service) else {
        return Ok(());
    };
    make().genesis(&Genesis { incarnation: Incarnation(1), text: &group.genesis })?;
    check_new_genesis(&group.service, &group.genesis)
}
