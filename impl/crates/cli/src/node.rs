//! `roadstead node`: one node, until it is told to stop.

use std::{num::NonZero, path::PathBuf};

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::warn;

use roadstead_config::{LogFormat, LogLevel, NodeConfig};
use roadstead_store::{
    Expected, Store,
    format::read_identity,
    provision::{self, Found},
};

use crate::{failure::Failure, logging, members, output::Output};

/// Runs a node to its end. The last two arguments are `--trace` and `--exit-with-stdin`.
pub(crate) type Serve =
    fn(NodeConfig, Option<Prepare<'_>>, Option<PathBuf>, bool) -> Result<(), Failure>;
/// Slow work before the start, during which the node's addresses respond to probes.
type Prepare<'a> = &'a dyn Fn(&mut NodeConfig) -> Result<(), Failure>;

const AFTER_HELP: &str = "\
The node validates its configuration and opens its data before it accepts connections.

Exit codes: 0 after SIGTERM or Ctrl-C, 2 if the configuration is invalid, and 1 for any other \
failure. The last ERROR line in the log says what to do.

Examples:
  roadstead node --config node.toml
  roadstead node --join 10.0.0.1:7400 --token-file admin.token
  roadstead node --config node.toml --log json 2>> node.log";

/// Run a node, or manage the nodes of a cluster
#[derive(clap::Args, Debug)]
#[command(
    after_help = AFTER_HELP,
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true
)]
pub(super) struct Args {
    #[command(subcommand)]
    command: Option<members::node::Command>,
    /// Configuration file; docs/examples/node.toml explains every key
    #[arg(long, value_name = "FILE", required_unless_present = "join")]
    config: Option<PathBuf>,
    /// Format of the log on stderr [default: `[log] format` in the configuration]
    #[arg(long, value_name = "FORMAT")]
    log: Option<LogFormat>,
    /// Minimum severity to log [default: `[log] level` in the configuration]
    #[arg(long, value_name = "LEVEL")]
    log_level: Option<LogLevel>,
    /// Record an execution trace in this directory, one file per start, for `roadstead trace check`
    #[arg(long, value_name = "DIR")]
    trace: Option<PathBuf>,
    /// After a lost disk, start with an empty data directory, and recover the node's groups from
    /// their other members; ID is the lost directory's store id, which `roadstead status` shows
    #[arg(long, value_name = "ID", value_parser = store_id)]
    replaces: Option<u128>,
    /// Allow a new cluster to listen beyond loopback without TLS; same as `[listen] insecure`
    #[arg(long)]
    insecure: bool,
    /// Exit when stdin is closed, so that the node stops if its supervisor dies
    #[arg(long, hide = true)]
    exit_with_stdin: bool,
    /// How many nodes share the cgroup's memory limit
    #[arg(long, hide = true)]
    cgroup_nodes: Option<NonZero<u64>>,
    #[command(flatten)]
    joining: Box<roadstead_join::Flags>,
}

pub(super) fn run(args: &Args, output: Output, serve: Serve) -> Result<(), Failure> {
    if let Some(command) = &args.command {
        return members::node::run(command, output);
    }
    let sources = args.joining.sources(args.config.as_deref(), variables());
    let mut log =
        sources.as_ref().ok().and_then(|it| Some(it.load(None).ok()?.log)).unwrap_or_default();
    log.format = args.log.unwrap_or(log.format);
    log.level = args.log_level.unwrap_or(log.level);
    logging::init(log);
    let mut sources = sources.map_err(|error| Failure::logged(2, &error))?;
    prepare_process();
    roadstead_join::follow_restore(&mut sources)?;
    if !args.insecure && args.replaces.is_none() {
        // Before `configure`, which may found the cluster. It reports an invalid configuration.
        sources.load(None).iter().try_for_each(refuse_plain_text)?;
    }
    let mut config = roadstead_join::configure(&sources, &args.joining)?;
    config.cgroup_nodes = args.cgroup_nodes;
    replace_folder(&config, args.replaces)?;
    replace_folder(&config, roadstead_join::missed_restore(&config))?;
    if let Some(store) = config.store {
        prepare_directory(&config, store)?;
    }
    serve(config, None, args.trace.clone(), args.exit_with_stdin)
}

/// Refuses to found a cluster that serves other machines in plain text. A node of an existing cluster
/// always starts, and `roadstead status` reports that cluster as open.
fn refuse_plain_text(config: &NodeConfig) -> Result<(), Failure> {
    let is_exposed = config.tls.is_none() && !config.listen.ip().to_canonical().is_loopback();
    let is_founder = config.join.is_none()
        || !config.groups.is_empty()
        || config.catalog.founders.contains(&config.node);
    // With a store id, an empty directory is a lost disk.
    let is_new = config.store.is_none() && matches!(read_identity(&config.data), Ok(None));
    if is_exposed && is_founder && is_new && !config.is_insecure {
        let error = format!(
            "refusing to start a new node on {} without TLS, because whoever reaches it could read \
             and write its data; add a [tls] section (docs/operate/tls.md), or allow plain text \
             with --insecure, or with `insecure = true` under [listen]",
            config.listen
        );
        return Err(Failure::logged(2, &error));
    }
    Ok(())
}

/// For a node whose data directory `cluster init` has created.
fn prepare_directory(config: &NodeConfig, store: u128) -> Result<(), Failure> {
    let expected = Expected { cluster: config.cluster.0, node: config.node };
    let found = provision::prepare(&config.data, expected, store)
        .map_err(|error| Failure::logged(error.exit_code(), &error))?;
    if found == Found::Nothing {
        tracing::error!(
            "the data directory {} was empty or missing, so this node assumes that it has lost \
             its disk and recovers from its peers; if the disk is just not mounted, stop the \
             node and mount it; if the cluster has never served requests, stop all nodes and \
             replace their data directories with those from `cluster init`; if all nodes have \
             lost their data, stop them, move these directories aside, and run `roadstead backup \
             restore FILE --config NODE.toml` on each",
            config.data.display()
        );
    }
    Ok(())
}

/// Begins an empty data folder in the place of the one with this id, if one is named.
pub(super) fn replace_folder(config: &NodeConfig, store: Option<u128>) -> Result<(), Failure> {
    let Some(store) = store else { return Ok(()) };
    let expected = Expected { cluster: config.cluster.0, node: config.node };
    let replaced = Store::replace(&config.data, expected, store);
    replaced.map(drop).map_err(|error| Failure::logged(error.exit_code(), &error))
}

/// A store id as the `identity` file, the log and the status write it.
pub(super) fn store_id(text: &str) -> Result<u128, &'static str> {
    u128::from_str_radix(text, 16).map_err(|_| {
        "expected a store id of 32 hexadecimal digits, as in the data directory's `identity` file"
    })
}

/// The variables of this process.
pub(super) fn variables() -> impl Iterator<Item = (String, String)> {
    let text = |it: std::ffi::OsString| it.to_string_lossy().into_owned();
    std::env::vars_os().map(move |(name, value)| (text(name), text(value)))
}

/// This process is the node's alone.
pub(super) fn prepare_process() {
    // What the node writes is for its own user alone, whatever creates the file.
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
    // The usual soft limit is there for programs that call select.
    let limit = getrlimit(Resource::Nofile);
    if limit.current != limit.maximum
        && let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })
    {
        warn!(%error, "failed to raise the open file limit");
    }
}
