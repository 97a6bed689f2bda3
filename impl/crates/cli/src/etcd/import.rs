//! Restores a snapshot into a member's directory: for `roadstead etcd import`, and at the first start
//! on a directory from `etcdutl snapshot restore`.

use super::{
    folder::{Folder, FolderError, Imported},
    imported::{self, FoundersError},
    member,
};
use crate::{
    backup::{load::Reading, offline},
    failure::Failure,
    output::Output,
};
use roadstead_backup::{EtcdBootstrap, Format, Plan, Source};
use roadstead_base::settings::ClusterId;
use roadstead_node::{
    GroupOptions, NodeOptions,
    offline::{RestoreOptions, restore},
};
use roadstead_spec::NodeId;
use roadstead_store::offline::Reservation;
use std::{collections::BTreeSet, net::Ipv4Addr, path::PathBuf};

#[derive(clap::Args, Debug)]
pub(super) struct Args {
    /// A file written by `etcdctl snapshot save`, `roadstead backup save` or `roadstead kv save`
    snapshot: PathBuf,
    /// The new data directory
    #[arg(long, value_name = "DIR", env = "ETCD_DATA_DIR")]
    data_dir: PathBuf,
    /// All voters of the new cluster (default: those in the snapshot)
    #[arg(long, value_name = "NAME=URL,…")]
    initial_cluster: Option<String>,
    /// Unique token, the same on all members; needed if this snapshot was imported before
    #[arg(long, value_name = "TEXT")]
    initial_cluster_token: Option<String>,
    /// The group to import, if the file has several
    #[arg(long, value_name = "ID")]
    group: Option<i32>,
    #[command(flatten)]
    reading: Reading,
}

impl From<FolderError> for Failure {
    /// A folder of another kind is a wrong `--data-dir`.
    fn from(error: FolderError) -> Self {
        match error {
            FolderError::Mixed(_) | FolderError::OfNode(_) | FolderError::OfEtcd(_) => {
                Self::Usage(error.to_string())
            }
            _ => Self::failed(error.to_string()),
        }
    }
}

impl From<FoundersError> for Failure {
    fn from(error: FoundersError) -> Self {
        Self::Usage(error.to_string())
    }
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let (dir, existed) = (&args.data_dir, args.data_dir.exists());
    let (items, imported) = import(args).inspect_err(|_| {
        if !existed {
            // Succeeds only if nothing was written.
            let _ = std::fs::remove_dir(dir);
        }
    })?;
    let Imported { peers, sha256, cluster, .. } = &imported;
    let (members, cluster) = (peers.join(", "), cluster.as_deref().unwrap_or_default());
    output.answer(
        || serde_json::json!({ "items": items, "peers": peers, "sha256": sha256, "cluster": cluster }),
        || {
            format!(
                "imported {items} key revisions into data directory {}; cluster id {cluster}, \
                 member addresses {members}\n",
                dir.display()
            )
            .into_bytes()
        },
    )
}

fn import(args: &Args) -> Result<(u64, Imported), Failure> {
    let (file, folder) = (&args.snapshot, Folder::open(&args.data_dir)?);
    folder.refuse_etcd()?;
    let reservation = reserve(&folder)?;
    let mut source = args.reading.open(file)?;
    select_group(&mut source, args.group)?;
    let etcd = (source.format == Format::Etcd).then(|| source.etcd_cluster()).transpose();
    let (membership, sha256) = etcd.map_err(|error| Failure::of_file(file, &error))?.unzip();
    let peers = imported::founders(membership.as_ref(), args.initial_cluster.as_deref())?;
    let plan = args.reading.plan(file, source)?;
    let token = args.initial_cluster_token.clone().unwrap_or_default();
    let mut imported = load(&folder, reservation, &plan, peers, token)?;
    imported.sha256 = hex::encode(sha256.unwrap_or(plan.begin(0).first));
    folder.finish_import(&imported)?;
    Ok((plan.items(0), imported))
}

fn select_group(source: &mut Source, group: Option<i32>) -> Result<(), Failure> {
    if group.is_none() && !source.gaps.is_empty() {
        let gaps = source.gaps.join("; ");
        return Err(Failure::refused(format!(
            "the backup is incomplete: {gaps}; choose one of its groups with --group"
        )));
    }
    source.parts.retain(|part| group.is_none_or(|it| it == part.group));
    source.catalog = None;
    match &mut source.parts[..] {
        [part] if part.service() == roadstead_services::DEFAULT => {
            part.group = member::GROUP.get();
            Ok(())
        }
        _ => Err(Failure::Usage(
            "the import needs exactly one kv group; choose it with --group. `roadstead backup \
             show` lists the file's groups"
                .to_owned(),
        )),
    }
}

/// Imports the database in etcd's directory, which stays as it is until that has succeeded.
pub(super) fn convert(folder: &Folder, etcd: &EtcdBootstrap) -> Result<(), Failure> {
    let file = folder.etcd_database();
    tracing::info!(file = %file.display(), "importing the database written by `etcdutl snapshot restore`");
    let peers = imported::of_bootstrap(etcd)?;
    let (reservation, own) = (reserve(folder)?, Some(peers[etcd.own].clone()));
    let unreadable = |error| Failure::of_file(&file, &error);
    let mut source = Source::open(&file, false).map_err(unreadable)?;
    select_group(&mut source, None)?;
    let plan = Plan::new(source, 0).map_err(unreadable)?;
    let imported = load(folder, reservation, &plan, peers, etcd.cluster.to_string())?;
    folder.finish_import(&Imported { own, ..imported })?;
    let kept = folder.set_etcd_aside()?;
    tracing::info!(
        items = plan.items(0),
        "import finished; {} is no longer needed",
        kept.display()
    );
    Ok(())
}

fn reserve(folder: &Folder) -> Result<Reservation, Failure> {
    offline::reserve(&folder.import_target()?)
}

/// All members get the same store. The first start, whose flags select one, assigns its id.
fn load(
    folder: &Folder,
    reservation: Reservation,
    plan: &Plan,
    peers: Vec<String>,
    token: String,
) -> Result<Imported, Failure> {
    let sorted = BTreeSet::from_iter(peers.iter().cloned());
    let mut node = NodeOptions::new(NodeId(1), (Ipv4Addr::LOCALHOST, 0).into(), reservation.path());
    node.cluster = member::base_cluster_id(sorted.iter()).0;
    node.peers = (1..).map(NodeId).zip(sorted).collect();
    let members = Vec::from_iter(node.peers.keys().copied());
    node.peers.remove(&node.node);
    node.groups.push(GroupOptions::raft(member::GROUP, roadstead_services::DEFAULT, &members));
    let mut options = RestoreOptions::default();
    (options.members, options.token) = (Some(members), token);
    folder.begin_import()?;
    let restored = restore(reservation, &node, plan, &options).map_err(offline::failure)?;
    let cluster = Some(ClusterId(restored.cluster).to_string());
    Ok(Imported { peers, is_checked: true, cluster, ..Imported::default() })
}
