//! `roadstead etcd`: a node that is started as a member of etcd is (`docs/operate/from-etcd.md`).
//!
//! [`flags`] reads what the user has written, [`known`] says what becomes of each flag, [`member`]
//! finds out which node this is, and [`node`] makes its configuration.

mod auto_tls;
mod file;
mod flags;
mod folder;
mod import;
mod imported;
mod known;
mod member;
mod node;
mod security;
mod url;
pub(crate) mod version;
mod yaml;

use self::{flags::Flags, folder::Folder};
use crate::{
    failure::Failure,
    logging,
    node::{Serve, prepare_process, replace_folder, store_id, variables},
    output::Output,
};
use roadstead_config::NodeConfig;

const AFTER_HELP: &str = "\
Accepts etcd's flags, ETCD_* environment variables and --config-file. Flags that have no effect \
in Roadstead are logged once and ignored. Flags that request unsupported behavior are rejected. A \
data directory created by `etcdutl snapshot restore` is imported. A directory in which etcd has \
run is rejected and left unchanged.

Examples:
  roadstead etcd
  roadstead etcd --name a --listen-peer-urls http://10.0.0.1:2380 --initial-advertise-peer-urls http://10.0.0.1:2380 \\
    --listen-client-urls http://10.0.0.1:2379 --advertise-client-urls http://10.0.0.1:2379 \\
    --initial-cluster a=http://10.0.0.1:2380,b=http://10.0.0.2:2380,c=http://10.0.0.3:2380";

const IMPORT_HELP: &str = "\
Run it on every member, with the same file and options. The cluster serves once a quorum has \
started. If the command is interrupted, run it again. SNAPSHOT is a path or s3://BUCKET/KEY.

Example:
  roadstead etcd import snapshot.db --data-dir /var/lib/etcd";

/// Run a node as a drop-in replacement for an etcd member, with etcd's flags
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// Flags of the etcd server
    #[arg(value_name = "FLAG", allow_hyphen_values = true, trailing_var_arg = true)]
    flags: Vec<String>,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Restore a snapshot or a backup into a new data directory
    #[command(after_help = IMPORT_HELP)]
    Import(import::Args),
}

pub(crate) fn run(args: &Args, output: Output, serve: Serve) -> Result<(), Failure> {
    if let Some(Command::Import(args)) = &args.command {
        return import::run(args, output);
    }
    let flags = Flags::read(&args.flags, variables());
    logging::init(flags.as_ref().map(node::log).unwrap_or_default());

    let flags = flags.map_err(usage)?;
    prepare_process();
    // All flags are checked before the folder records anything.
    let mut config = node::configure(&flags).map_err(usage)?;
    if !flags.unused.is_empty() {
        tracing::warn!(
            "ignoring etcd settings that have no effect in Roadstead: {}",
            flags.unused.join(", ")
        );
    }
    if !flags.unknown.is_empty() {
        tracing::warn!(
            "ignoring unknown settings; check their spelling: {}",
            flags.unknown.join(", ")
        );
    }
    let replaces = flags.parsed("replaces", "a store id", |it| store_id(it).ok()).map_err(usage)?;
    let folder = Folder::open(&node::data_dir(&flags)).map_err(usage)?;
    let bootstrap = folder.etcd_bootstrap().map_err(usage)?;
    auto_tls::generate(&flags).map_err(usage)?;
    node::check_files(&flags, &config)?;
    let connector = node::peer_connector(&config).map_err(usage)?;
    let is_forced = flags.is_set("force-new-cluster").map_err(usage)?;
    config.etcd.default_group = Some(member::GROUP);
    config.catalog.follows = Some(member::GROUP);
    let prepare = |config: &mut NodeConfig| {
        if let Some(bootstrap) = &bootstrap {
            import::convert(&folder, bootstrap)?;
        }
        let member = member::find(&flags, &folder, &connector).map_err(usage)?;
        member.configure(&folder, config).map_err(usage)?;
        // As in etcd, the flag has no effect on an empty directory.
        if is_forced && folder.data().exists() {
            force_new_cluster(config)?;
        }
        replace_folder(config, replaces.or_else(|| roadstead_join::missed_restore(config)))
    };
    if bootstrap.is_some() {
        return serve(config, Some(&prepare), None, false);
    }
    prepare(&mut config)?;
    serve(config, None, None, false)
}

/// A node reports a wrong configuration in its log.
fn usage(error: impl std::error::Error) -> Failure {
    Failure::logged(2, &error)
}

fn force_new_cluster(config: &NodeConfig) -> Result<(), Failure> {
    let forced = roadstead_node::offline::force_new_cluster(&config.clone().into());
    if forced.map_err(|error| Failure::logged(1, &format!("--force-new-cluster: {error}")))? {
        tracing::warn!(
            "--force-new-cluster removed all other members; writes that only they had are lost"
        );
    }
    tracing::warn!(
        "remove --force-new-cluster, or the next start removes the members that you add"
    );
    Ok(())
}
