//! `roadstead backup restore`: its options, and which groups of a file go where.

use super::{
    intent,
    load::{self, How, Loader, NewGroups, Reading},
};
use crate::{
    block_on,
    endpoints::{List, Writer, items},
    failure::Failure,
    output::Output,
    text::joined,
};
use roadstead_backup::Source;
use roadstead_command::ids::Ids;
use roadstead_spec::cluster::CATALOG;
use std::path::PathBuf;

const AFTER_HELP: &str = "\
FILE is an archive of scheduled backups, or is written by `roadstead backup save`, `roadstead kv \
save` or `etcdctl snapshot save`. It is \
verified before anything is changed. Missing groups are created with their original settings. \
Existing groups must be unused, unless you pass --in-place. A group rejects requests until all \
its data is restored. If the command is interrupted, run it again.

Examples:
  roadstead backup restore all.backup
  roadstead backup restore all.backup --config node.toml
  roadstead backup restore all.backup --group 3 --to 9
  roadstead backup restore all.backup --group 3 --in-place --yes
  roadstead backup restore node-1.backup node-4.backup
  roadstead backup restore all.backup --consensus-protocol pbft --members 1,2,3,4";

/// Restore the groups in a backup file to a cluster
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// A path or s3://BUCKET/KEY, or several partial backups of one cluster
    #[arg(value_name = "FILE", required = true)]
    pub(super) files: Vec<PathBuf>,
    /// Restore only these group ids or id ranges
    #[arg(long, value_name = "ID,…")]
    pub(super) group: Vec<List<Ids>>,
    /// Restore a single group under this group id
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
    pub(super) to: Option<i32>,
    /// Consensus protocol of the groups that are created [default: as in the backup]
    #[arg(long, value_name = "PROTOCOL", value_parser = ["raft", "pbft"], ignore_case = true)]
    pub(super) consensus_protocol: Option<String>,
    /// Members of the groups that are created [default: as in the backup]
    #[arg(long, value_name = "NODE,…")]
    pub(super) members: Vec<List<u32>>,
    /// Generation of the groups that are created; increase it to reuse the id of a removed group
    #[arg(long)]
    pub(super) generation: Option<u64>,
    /// Restore the available groups even if the backup is incomplete
    #[arg(long)]
    pub(super) allow_incomplete: bool,
    /// Replace the data of groups that are in use, and keep the old data for `backup undo`
    #[arg(long)]
    pub(super) in_place: bool,
    /// Confirm --in-place
    #[arg(long, requires = "in_place")]
    pub(super) yes: bool,
    /// Whether to restore the catalog (cluster metadata): operators, settings and placement rules
    #[arg(long, value_name = "WHEN", value_enum, default_value_t = intent::When::Auto)]
    pub(super) catalog: intent::When,
    #[command(flatten)]
    pub(super) reading: Reading,
    #[command(flatten)]
    pub(super) unfinished: load::Unfinished,
    #[command(flatten)]
    pub(super) offline: super::offline::Args,
    #[command(flatten)]
    pub(super) writer: Writer,
}

/// Keeps the groups that the options name.
pub(super) fn select(args: &Args, mut source: Source) -> Result<Source, Failure> {
    let wanted = items(&args.group);
    if let Some(ids) =
        wanted.iter().find(|ids| source.parts.iter().all(|it| !ids.contains(it.group)))
    {
        return Err(Failure::Usage(format!(
            "the file has no {ids}; `roadstead backup show` lists its groups"
        )));
    }
    if !wanted.is_empty() {
        source.is_selection = true;
        source.parts.retain(|part| wanted.iter().any(|it| it.contains(part.group)));
    }
    let is_exact = !wanted.is_empty() && wanted.iter().all(|it| it.single().is_some());
    if !is_exact && !source.gaps.is_empty() && !args.allow_incomplete {
        let gaps = source.gaps.join("; ");
        return Err(Failure::refused(format!(
            "the backup is incomplete: {gaps}; specify the other partial backups too, or add \
             --allow-incomplete to restore the rest"
        )));
    }
    if args.to.is_some() && source.parts.len() > 1 {
        return Err(Failure::Usage(
            "--to: the file holds several groups; choose one with --group".to_owned(),
        ));
    }
    if args.to.is_some() && source.parts.iter().any(|it| it.tenant.is_some()) {
        return Err(Failure::Usage(
            "--to: the group belongs to a tenant; use `roadstead tenant restore NAME FILE`"
                .to_owned(),
        ));
    }
    Ok(source)
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let restore = if args.offline.is_set() { super::offline::run } else { run_online };
    restore(args, output)
}

fn run_online(args: &Args, output: Output) -> Result<(), Failure> {
    let sources = args.files.iter().map(|it| args.reading.open(it)).collect::<Result<_, _>>()?;
    let source = select(args, Source::merge(sources).map_err(Failure::refused)?)?;
    let new = NewGroups {
        protocol: args.consensus_protocol.as_deref().map(str::to_lowercase),
        members: Some(items(&args.members)).filter(|members| !members.is_empty()),
        generation: args.generation,
    };
    let how = How {
        new_groups: Some(new),
        in_place: args.in_place,
        catalog: if args.to.is_some() { intent::When::Never } else { args.catalog },
        unfinished: args.unfinished,
    };
    let restored = block_on(async {
        let catalogs = source.parts.iter().filter(|it| it.service() == CATALOG);
        let ids = Vec::from_iter(catalogs.map(|it| args.to.unwrap_or(it.group)));
        if args.in_place && !ids.is_empty() {
            let why = "the catalog's group cannot be restored in place; to restore the catalog, \
                       use a backup of the whole cluster and add --catalog always";
            return Err(Failure::Usage(why.to_owned()));
        }
        let must_be_closed =
            args.catalog != intent::When::Never && intent::has_closed_groups(&source);
        let loader = Loader::connect(&args.writer, &ids, must_be_closed).await?;
        let plan = loader.plan(&args.files[0], source, args.to, &args.reading).await?;
        if args.in_place && !args.yes {
            let groups = joined(plan.parts().iter().map(|it| it.group), ", ");
            return Err(Failure::Usage(format!(
                "this takes group {groups} offline, and replaces its data and users with those \
                 in the backup; the old data is kept for `roadstead backup undo`, and data kept \
                 by an earlier restore is deleted; add --yes to confirm"
            )));
        }
        loader.load(&plan, &how, output).await
    })?;
    load::report(&restored, output)
}
