//! `roadstead etcd`: a node that is started as a member of etcd is (`docs/operate/from-etcd.md`).
//!
//! [`flags`] reads what the user has written, [`known`] says what becomes of each flag, [`member`]
//! finds out which node this is, and [`node`] makes its configuration.

mod file;
mod flags;
mod folder;
mod imported;
mod known;
mod member;
mod node;
mod security;
mod yaml;

use self::{flags::Flags, folder::Folder};
use crate::{
    backup::load::Reading,
    failure::Failure,
    logging,
    node::{Serve, prepare_process, replace_folder, store_id, variables},
    output::Output,
};
use std::path::PathBuf;

const AFTER_HELP: &str = "\
Takes etcd's flags, its ETCD_* variables and its --config-file. A flag that has no meaning here \
is named once in the log, and one whose promise cannot be kept is refused. A data folder of \
etcd's is never touched: import a snapshot into a new one.

Examples:
  roadstead etcd
  roadstead etcd --name a --listen-peer-urls http://10.0.0.1:2380 --initial-advertise-peer-urls http://10.0.0.1:2380 \\
    --listen-client-urls http://10.0.0.1:2379 --advertise-client-urls http://10.0.0.1:2379 \\
    --initial-cluster a=http://10.0.0.1:2380,b=http://10.0.0.2:2380,c=http://10.0.0.3:2380";

const IMPORT_HELP: &str = "\
Checks the snapshot, and puts it into a new data folder. Do so on every member, with the same \
file. They load it when `roadstead etcd` starts, and clients wait until then.

Example:
  roadstead etcd import snapshot.db --data-dir /var/lib/etcd";

/// Run a node with etcd's flags, in the place of a member of etcd
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP, args_conflicts_with_subcommands = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    command: Option<Command>,
    /// As etcd takes them
    #[arg(value_name = "FLAG", allow_hyphen_values = true, trailing_var_arg = true)]
    flags: Vec<String>,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Prepare a data folder with a snapshot of etcd
    #[command(after_help = IMPORT_HELP)]
    Import(Import),
}

#[derive(clap::Args, Debug)]
struct Import {
    /// A file of `etcdctl snapshot save`, of etcd 3.4 to 3.6
    snapshot: PathBuf,
    /// The new data folder
    #[arg(long, value_name = "DIR", env = "ETCD_DATA_DIR")]
    data_dir: PathBuf,
    /// All voters of the new cluster (default: those in the snapshot)
    #[arg(long, value_name = "NAME=URL,…")]
    initial_cluster: Option<String>,
    #[command(flatten)]
    reading: Reading,
}

pub(crate) fn run(args: &Args, output: Output, serve: Serve) -> Result<(), Failure> {
    if let Some(Command::Import(args)) = &args.command {
        return import(args, output);
    }
    let flags = Flags::read(&args.flags, variables());
    logging::init(flags.as_ref().map(node::log).unwrap_or_default());
    let usage = |why: String| Failure::logged(2, &why);
    let flags = flags.map_err(usage)?;
    prepare_process();
    // All flags are checked before the folder records anything.
    let (mut config, mut extras) = node::configure(&flags).map_err(usage)?;
    if !flags.unused.is_empty() {
        tracing::warn!("these settings have no meaning here: {}", flags.unused.join(", "));
    }
    if !flags.unknown.is_empty() {
        tracing::warn!(
            "etcd has no such settings; check their spelling: {}",
            flags.unknown.join(", ")
        );
    }
    node::check_files(&flags, &config, &extras).map_err(usage)?;
    let replaces = flags.parsed("replaces", "a store id", |it| store_id(it).ok()).map_err(usage)?;
    let folder = Folder::open(&node::data_dir(&flags)).map_err(usage)?;
    let member = member::find(&flags, &folder, config.tls.as_ref()).map_err(usage)?;
    member.configure(&folder, &mut config, &mut extras).map_err(usage)?;
    replace_folder(&config, replaces)?;
    serve(config, extras, None, false)
}

fn import(
    Import { snapshot, data_dir, initial_cluster, reading }: &Import,
    output: Output,
) -> Result<(), Failure> {
    let folder = Folder::open(data_dir).map_err(Failure::Usage)?;
    let source = reading.open(snapshot)?;
    let (membership, sha256) =
        source.etcd_cluster().map_err(|error| Failure::of_file(snapshot, &error))?;
    let peers =
        imported::founders(&membership, initial_cluster.as_deref()).map_err(Failure::Usage)?;
    let plan = reading.plan(snapshot, source)?;
    let (items, stored) = (plan.items(0), plan.stored());
    let stored = stored.map_err(|error| Failure::of_file(snapshot, &error))?;
    let imported =
        folder::Imported { sha256: roadstead_base::hex::encode(&sha256), peers, is_checked: true };
    folder.stage(snapshot, &stored, &imported).map_err(Failure::failed)?;
    output.answer(
        || serde_json::json!({ "items": items, "peers": imported.peers, "sha256": imported.sha256 }),
        || format!("{}: {items} items, for the members {}; `roadstead etcd` loads \
                    them\n", data_dir.display(), imported.peers.join(", ")).into_bytes(),
    )
}
