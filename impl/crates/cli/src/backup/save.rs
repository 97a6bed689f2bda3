//! `roadstead backup save`: copies each group into a file, from one of its members or from a
//! stopped node's directory.

use super::{
    download::{self, Downloader, Runtime, is_forbidden},
    inventory::{Found, Inventory},
    offline, progress,
    show::Listing,
};
use crate::{
    admin::Admin,
    copies::ask_each,
    endpoints::{List, Writer, items},
    failure::Failure,
    kv::Freshness,
    output::Output,
};
use indicatif::ProgressBar;
use roadstead_backup::{
    CatalogCopy, Destination, Export, Manifest,
    file::{self, Header, Record, Totals},
};
use roadstead_command::{ids::Ids, terminal};
use roadstead_spec::cluster::CATALOG;
use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
    time::Duration,
};

const AFTER_HELP: &str = "\
Each group is saved as a point-in-time snapshot, with its history, leases and users. Clients can \
keep writing. FILE is replaced only when the new backup is complete, and is readable only by its \
owner.

If a group or a node is unreachable, the command exits with 1 and saves the partial backup as \
FILE.incomplete.

Examples:
  roadstead backup save all.backup
  roadstead backup save - | gzip > all.backup.gz
  roadstead backup save orders.backup --group 3
  roadstead backup save all.backup --without-node 2     node 2 is down; no group exists only on it
  roadstead backup save last.backup --consistency stale --without-node 2,3
                                                        only one node of three is left
  roadstead backup save node1.backup --data-dir data    the node is stopped";

/// Back up all groups of a cluster to a file
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Output path or s3://BUCKET/KEY; `-` writes to standard output
    file: PathBuf,
    /// Back up only these group ids or id ranges
    #[arg(long, value_name = "ID,…")]
    group: Vec<List<Ids>>,
    /// Allow these nodes to be down; use this only if all their groups have replicas on other nodes
    #[arg(long, value_name = "NODE,…")]
    without_node: Vec<List<u32>>,
    /// Read consistency: `linearizable` includes every acknowledged write; `stale` saves one
    /// member's local data, and needs no quorum
    #[arg(long, value_enum, default_value_t = Freshness::Linearizable)]
    consistency: Freshness,
    /// Read the data directory of a stopped node instead of a running cluster
    #[arg(long, value_name = "DIR", conflicts_with = "consistency")]
    data_dir: Option<PathBuf>,
    #[command(flatten)]
    writer: Writer,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let backup = match &args.data_dir {
        Some(directory) => of_directory(args, directory)?,
        None => of_cluster(args)?,
    };
    backup.keep(output)
}

fn of_cluster(args: &Args) -> Result<Backup<'_>, Failure> {
    let named = Vec::from_iter(items(&args.group).into_iter().filter_map(Ids::single));
    let (mut downloader, inventory) = connect(&args.writer, &named, args.consistency)?;
    let Inventory { mut nodes, silent, mut groups, catalog, .. } = inventory;
    nodes.retain(|node, _| !silent.contains(node));

    let mut manifest = Manifest::default();
    if catalog.is_some() {
        let admin = downloader.admin.patient();
        let copies = ask_each::<Option<CatalogCopy>>(&admin, &nodes, "/v1/catalog/backup");
        let copies = downloader.runtime.block_on(copies).said.into_values().flatten();
        manifest.catalog = copies.max_by_key(|it| (it.head, it.is_current));
    }
    if let Some(catalog) = &manifest.catalog {
        // What a node has kept of a deleted group must not pass for its successor.
        let (listed, deleted) = (catalog.groups(), catalog.tombstones());
        groups.retain(|id, Found { status, .. }| {
            let incarnation = u64::from_str_radix(&status.incarnation, 16).unwrap_or_default();
            !deleted.contains(&(*id, incarnation)) && listed.get(id) <= Some(&status.generation)
        });
    }
    manifest.surveyed.extend(nodes.keys());
    manifest.silent.extend(silent);

    let mut backup = Backup::create(args, manifest)?;
    if catalog.is_some() && backup.manifest.catalog.is_none() && backup.is_open_ended() {
        backup.remark("failed to fetch the catalog (cluster metadata) from any node".to_owned())?;
    }
    groups.retain(|id, _| backup.wants(*id));
    backup.account_for(&groups.keys().copied().collect())?;
    downloader.bar = progress(0, "{msg}, {bytes}");
    for (done, (id, group)) in groups.iter().enumerate() {
        downloader.bar.set_message(format!("{done} of {} groups", groups.len()));
        match downloader.try_nodes(*id, &group.addresses(), |export| backup.add(export))? {
            Ok(()) => {}
            Err(errors) if backup.groups.is_empty() && is_forbidden(&errors) => {
                return Err(download::failure(*id, errors));
            }
            Err(errors) => {
                // The backup has failed already, and thousands of groups must not each be waited for.
                downloader.patience = Duration::ZERO;
                backup
                    .manifest
                    .add_failed(*id, &Vec::from_iter(errors.iter().map(ToString::to_string)));
            }
        }
    }
    Ok(backup)
}

fn of_directory<'a>(args: &'a Args, directory: &Path) -> Result<Backup<'a>, Failure> {
    let (stopped, mut manifest) = (offline::stopped(directory)?, Manifest::default());
    manifest.catalog = stopped.catalog.as_ref().map(|it| CatalogCopy::new(it, false));
    manifest.surveyed.insert(stopped.node);
    manifest.silent.extend(stopped.peers.iter().filter(|it| **it != stopped.node));
    let mut backup = Backup::create(args, manifest)?;
    let is_named = |id: i32| backup.wanted.iter().any(|it| it.single() == Some(id));
    let groups =
        stopped.groups.iter().filter(|(id, _, service)| service != CATALOG || is_named(*id));
    let groups = BTreeSet::from_iter(groups.map(|it| it.0).filter(|id| backup.wants(*id)));
    backup.account_for(&groups)?;
    for id in groups {
        if let Err(error) = stopped.export(id).map_or_else(|it| Ok(Err(it)), |it| backup.add(it))? {
            backup.manifest.add_failed(id, &[error]);
        }
    }
    Ok(backup)
}

/// The export of one group of a running cluster.
pub(crate) fn fetch(
    downloader: &Downloader,
    inventory: &Inventory,
    group: i32,
) -> Result<Export, Failure> {
    let fetched = downloader.try_nodes(group, &inventory.holders(group), |it| Ok(Ok(it)))?;
    fetched.map_err(|errors| download::failure(group, errors))
}

pub(crate) fn connect(
    writer: &Writer,
    named: &[i32],
    consistency: Freshness,
) -> Result<(Downloader, Inventory), Failure> {
    let (admin, runtime) = (Admin::writer(writer)?, Runtime::start()?);
    let inventory = runtime.block_on(Inventory::take(&admin, &writer.endpoints, named))?;
    let (patience, bar) = (writer.endpoints.timeout, ProgressBar::hidden());
    Ok((Downloader { admin, runtime, route: "backup", consistency, patience, bar }, inventory))
}

/// The file that is being written.
struct Backup<'a> {
    args: &'a Args,
    wanted: Vec<Ids>,
    file: file::Writer<Destination>,
    manifest: Manifest,
    groups: Vec<(Header, Totals)>,
    /// Gaps that the manifest cannot express.
    remarks: Vec<String>,
}

impl<'a> Backup<'a> {
    fn create(args: &'a Args, manifest: Manifest) -> Result<Self, Failure> {
        let file = file::Writer::new(super::destination(&args.file)?).map_err(args.failed())?;
        let wanted = items(&args.group);
        Ok(Self { args, wanted, file, manifest, groups: Vec::new(), remarks: Vec::new() })
    }

    fn wants(&self, id: i32) -> bool {
        self.wanted.is_empty() || self.wanted.iter().any(|it| it.contains(id))
    }

    /// Whether groups are wanted that the user has not named one by one.
    fn is_open_ended(&self) -> bool {
        self.wanted.is_empty() || self.wanted.iter().any(|it| it.single().is_none())
    }

    /// Records what is wanted, and not among the groups that were `found`.
    fn account_for(&mut self, found: &BTreeSet<i32>) -> Result<(), Failure> {
        let (args, catalog) = (self.args, self.manifest.catalog.as_ref());
        let accepts_stale = args.consistency == Freshness::Stale || args.data_dir.is_some();
        let knows_all = !self.is_open_ended()
            || catalog.is_some_and(|it| it.is_exhaustive() && (it.is_current || accepts_stale));
        let listed = catalog.map(CatalogCopy::groups).unwrap_or_default().into_keys();
        let missing = Vec::from_iter(listed.filter(|id| self.wants(*id) && !found.contains(id)));
        let (excused, wanted) = (items(&args.without_node), self.wanted.clone());
        self.manifest.silent.retain(|node| !knows_all && !excused.contains(node));
        match args.data_dir {
            Some(_) => self.manifest.elsewhere.extend(missing),
            None => missing.into_iter().for_each(|id| self.manifest.add_unhosted(id)),
        }
        if !wanted.is_empty() {
            self.manifest.select(|id| wanted.iter().any(|it| it.contains(id)));
        }
        let mut absent = wanted.iter().filter(|it| !found.iter().any(|id| it.contains(*id)));
        absent.try_for_each(|ids| match args.data_dir {
            Some(_) => Err(Failure::refused(format!("the data directory has no {ids}"))),
            None => self.remark(format!("no reachable node has {ids}")),
        })
    }

    fn remark(&mut self, gap: String) -> Result<(), Failure> {
        self.remarks.push(gap.clone());
        self.file.record(&Record::Gap(gap)).map_err(self.args.failed())
    }

    /// The outer error is the file's.
    fn add(&mut self, export: Export) -> Result<Result<(), String>, Failure> {
        let header = export.header.clone();
        let written = self.file.group(export).map_err(self.args.failed())?;
        Ok(written.map(|totals| self.groups.push((header, totals))))
    }

    fn keep(self, output: Output) -> Result<(), Failure> {
        let Self { args, file, manifest, groups, remarks, .. } = self;
        let gaps = [remarks, manifest.gaps()].concat();
        // One node's directory is not expected to hold the whole cluster.
        let is_good =
            if args.data_dir.is_some() { manifest.failed.is_empty() } else { gaps.is_empty() };
        let destination = file.finish_with(&manifest).map_err(args.failed())?;
        let is_stream = destination.is_stream();
        let kept =
            if is_good { destination.keep().map(|()| None) } else { destination.keep_incomplete() };
        let kept = kept.map_err(args.failed())?;

        let lacks = gaps.join("; ");
        let listing = Listing::of_saved(&groups, &manifest, gaps);
        if is_stream {
            terminal::report(listing.table().trim_end());
        } else {
            output.value(&listing, Listing::table)?;
        }
        if is_good {
            if !lacks.is_empty() {
                output.warn(&format!(
                    "this backup contains only one node's groups: {lacks}; restore it together \
                     with the other nodes' files, or with --allow-incomplete"
                ));
            }
            return Ok(());
        }
        let kept = kept
            .map_or_else(String::new, |it| format!("; the partial backup is in {}", it.display()));
        let hint = if args.data_dir.is_some() {
            "save the missing groups from another node, and restore the files together"
        } else {
            "if the unreachable nodes have other addresses, add those to --endpoints; otherwise \
             skip the nodes with --without-node, and use --consistency stale for groups without \
             a quorum"
        };
        Err(Failure::unavailable(format!("the backup is incomplete: {lacks}{kept}"), hint))
    }
}

impl Args {
    fn failed(&self) -> impl Fn(io::Error) -> Failure {
        move |error| Failure::of_file(&self.file, &error)
    }
}
