//! `backup restore` into a data directory, and the directory that `backup save` reads.

use super::{
    intent::When,
    load::{self, Restored},
    restore,
};
use crate::{
    endpoints::items,
    failure::Failure,
    node::{prepare_process, variables},
    output::Output,
};
use roadstead_backup::{Location, Source};
use roadstead_config::{ClusterId, Protocol, Sources};
use roadstead_node::{
    Data, NodeOptions, Services,
    offline::{self, RestoreOptions, Stopped},
};
use roadstead_spec::NodeId;
use roadstead_store::offline::Reservation;
use std::{
    net::Ipv4Addr,
    path::{Path, PathBuf},
};

#[derive(clap::Args, Debug)]
#[group(skip)]
#[command(group = clap::ArgGroup::new("offline").multiple(true).conflicts_with_all(["in_place", "start_over"]))]
pub(super) struct Args {
    /// Restore offline, into the empty data directory of the node with this configuration
    #[arg(long, value_name = "FILE", group = "offline")]
    config: Option<PathBuf>,
    /// Restore offline into this directory, for a node that is started with --join
    #[arg(long, value_name = "DIR", group = "offline")]
    data_dir: Option<PathBuf>,
    /// Id of the node to restore offline, if its configuration does not set one
    #[arg(long, value_name = "ID", requires = "offline", value_parser = clap::value_parser!(u32).range(1..1 << 31))]
    id: Option<u32>,
    /// Token that makes the restored cluster's id unique; pass a new one, the same on all nodes, if
    /// this backup was restored offline before
    #[arg(long, value_name = "TEXT", requires = "offline")]
    cluster_token: Option<String>,
}

/// A node, as far as it is known without its cluster.
struct Node {
    dir: PathBuf,
    options: NodeOptions,
    store: Option<u128>,
    cluster: Option<u128>,
    has_joined: bool,
}

impl Args {
    pub(super) const fn is_set(&self) -> bool {
        self.config.is_some() || self.data_dir.is_some()
    }

    fn node(&self) -> Result<Node, Failure> {
        let needs_id = || {
            let why = "the node id is unknown; pass --id with the id that this node had; `roadstead \
                 backup show` lists the members";
            Failure::Usage(why.to_owned())
        };
        let Some(file) = &self.config else {
            let (id, dir) = self.id.zip(self.data_dir.clone()).ok_or_else(needs_id)?;
            let options = NodeOptions::new(NodeId(id), (Ipv4Addr::LOCALHOST, 0).into(), &dir);
            return Ok(Node { dir, options, store: None, cluster: None, has_joined: true });
        };
        let mut sources = Sources::read(Some(file), variables())?;
        self.id.iter().for_each(|id| sources.set("--id", "node", &id.to_string()));
        let config = sources.load(None)?;
        let join = config.join.as_ref();
        if join.is_some_and(|it| it.node.is_none()) {
            return Err(needs_id());
        }
        let cluster = join.map_or(Some(config.cluster), |it| it.cluster).map(|it| it.0);
        let has_joined = join.is_some_and(|it| !it.is_complete);
        let dir = self.data_dir.clone().unwrap_or_else(|| config.data.clone());
        let store = config.store;
        let options = NodeOptions { data: Data::Folder(dir.clone()), ..config.into() };
        Ok(Node { dir, options, store, cluster, has_joined })
    }
}

pub(super) fn run(args: &restore::Args, output: Output) -> Result<(), Failure> {
    let Node { dir, options: mut node, store, cluster, has_joined } = args.offline.node()?;
    let reservation = reserve(&dir)?;
    let mut source = open(args, &node)?;
    node.cluster = cluster.or(source.cluster).ok_or_else(|| {
        Failure::Usage(
            "the backup does not contain a cluster id; pass --config with a file that sets \
             `cluster`"
                .to_owned(),
        )
    })?;
    assign_groups(&mut source, args.to, &node)?;
    let plan = args.reading.plan(&args.files[0], source)?;

    let mut options = RestoreOptions::default();
    let members = Vec::from_iter(items(&args.members).into_iter().map(NodeId));
    options.members = Some(members).filter(|it| !it.is_empty());
    options.protocol = [Protocol::Raft, Protocol::Pbft].into_iter().find(|it| {
        args.consensus_protocol.as_ref().is_some_and(|name| name.eq_ignore_ascii_case(it.name()))
    });
    (options.generation, options.allow_incomplete) = (args.generation, args.allow_incomplete);
    options.token = args.offline.cluster_token.clone().unwrap_or_default();
    (options.store, options.catalog_founders) = (store, node.catalog.founders.clone());
    options.has_joined = has_joined;
    let restored = offline::restore(reservation, &node, &plan, &options).map_err(failure)?;

    let unlisted = restored.others.iter().filter(|it| !has_joined && !node.peers.contains_key(it));
    let unlisted = Vec::from_iter(unlisted.map(ToString::to_string));
    if !unlisted.is_empty() {
        output.warn(&format!(
            "the restored groups also have replicas on nodes {}, which this configuration does \
             not list, and may have no quorum without them; restore those nodes too, or run this \
             command again on every node with --members",
            unlisted.join(", ")
        ));
    }
    let (id, cluster) = (node.node.0, ClusterId(restored.cluster).to_string());
    let groups = Vec::from_iter(restored.groups.iter().map(|&(group, items)| Restored {
        group,
        items,
        protocol: restored.protocols.get(&group).copied(),
    }));
    let last = format!("{} is ready for node {id} of cluster {cluster}\n", dir.display());
    output.answer(
        || serde_json::json!({ "groups": groups, "node": id, "cluster": cluster }),
        || (load::describe(&groups) + &last).into_bytes(),
    )?;
    load::report_protocols(&groups, output)
}

fn open(args: &restore::Args, node: &NodeOptions) -> Result<Source, Failure> {
    let sources = args.files.iter().map(|file| {
        let location = match &node.backup {
            Some(schedule) => Location::from(file).with_s3(&schedule.s3),
            None => Location::from(file),
        };
        Source::open(location, !args.reading.skip_hash_check)
            .map_err(|error| Failure::of_file(file, &error))
    });
    let merged = Source::merge(sources.collect::<Result<_, _>>()?).map_err(Failure::refused)?;
    let was_selection = merged.is_selection;
    let mut source = restore::select(args, merged)?;
    match args.catalog {
        When::Always => source.is_selection = was_selection,
        When::Auto if args.to.is_none() => {}
        When::Auto | When::Never => source.catalog = None,
    }
    Ok(source)
}

/// Comes before the backup is read, so that a node cannot start empty if the command is killed.
pub(crate) fn reserve(dir: &Path) -> Result<Reservation, Failure> {
    prepare_process();
    Reservation::take(dir).map_err(Failure::refused)
}

pub(crate) fn failure(error: offline::Error) -> Failure {
    match error {
        offline::Error::Refused(why) => Failure::Usage(why),
        error => Failure::failed(error.to_string()),
    }
}

/// A snapshot of etcd names no group, so its keys go to the default group.
fn assign_groups(
    source: &mut Source,
    mut to: Option<i32>,
    node: &NodeOptions,
) -> Result<(), Failure> {
    if to.is_none() && source.is_for_default_group() {
        let why = "cannot determine which group to restore the etcd snapshot into; set `[etcd] \
                   default_group`, or pass --to";
        to = Some(node.default_group().ok_or_else(|| Failure::Usage(why.to_owned()))?.get());
    }
    source.parts.iter_mut().for_each(|part| part.group = to.unwrap_or(part.group));
    Ok(())
}

/// Opens the data directory of `roadstead node`, or the `--data-dir` of `roadstead etcd`.
pub(crate) fn stopped(dir: &Path) -> Result<Stopped, Failure> {
    let inner = Some(dir.join("roadstead")).filter(|_| dir.join("member.json").exists());
    Stopped::open(inner.as_deref().unwrap_or(dir), Services::default()).map_err(failure)
}
