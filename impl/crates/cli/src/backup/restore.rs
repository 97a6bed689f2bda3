//! `roadstead backup restore`: its options, and which groups of a file go where.

use super::load::{self, Loader, NewGroups, Reading};
use crate::{
    block_on,
    endpoints::{List, Writer, items},
    failure::Failure,
    output::Output,
};
use roadstead_command::ids::Ids;
use roadstead_spec::cluster::CATALOG;
use std::path::PathBuf;

const AFTER_HELP: &str = "\
FILE comes from `roadstead backup save`, `roadstead kv save` or `etcdctl snapshot save`. It is \
read and checked before anything is written. Groups that are missing are added as they were; \
those that are there must be unused. A group serves nobody until it has all its data. If the \
command breaks off, repeat it.

Examples:
  roadstead backup restore all.backup
  roadstead backup restore all.backup --bump-revision 1000000000 --mark-compacted
  roadstead backup restore all.backup --group 3 --to 9
  roadstead backup restore all.backup --consensus-protocol pbft --members 1,2,3,4";

/// Write the groups of a file into a cluster
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// The file
    file: PathBuf,
    /// Only these groups or ranges of the file
    #[arg(long, value_name = "ID,…")]
    group: Vec<List<Ids>>,
    /// The id that the one group gets
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
    to: Option<i32>,
    /// The protocol of groups that are added [default: the one that each had]
    #[arg(long, value_name = "PROTOCOL", value_parser = ["raft", "pbft"], ignore_case = true)]
    consensus_protocol: Option<String>,
    /// Their members [default: those that each had]
    #[arg(long, value_name = "NODE,…")]
    members: Vec<List<u32>>,
    /// Their generation; a higher one makes a new group under the id of one that was removed
    #[arg(long)]
    generation: Option<u64>,
    /// Restore what there is of a backup that lacks groups
    #[arg(long)]
    allow_incomplete: bool,
    #[command(flatten)]
    reading: Reading,
    #[command(flatten)]
    unfinished: load::Unfinished,
    #[command(flatten)]
    writer: Writer,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let mut source = args.reading.open(&args.file)?;
    let wanted = items(&args.group);
    if let Some(ids) =
        wanted.iter().find(|ids| source.parts.iter().all(|it| !ids.contains(it.group)))
    {
        return Err(Failure::Usage(format!(
            "the file has no {ids}; `roadstead backup show` lists its groups"
        )));
    }
    if !wanted.is_empty() {
        source.parts.retain(|part| wanted.iter().any(|it| it.contains(part.group)));
    }
    let is_exact = !wanted.is_empty() && wanted.iter().all(|it| it.single().is_some());
    if !is_exact && !source.gaps.is_empty() && !args.allow_incomplete {
        let gaps = source.gaps.join("; ");
        return Err(Failure::refused(format!(
            "the backup is incomplete: {gaps}; add --allow-incomplete to restore the rest"
        )));
    }
    if args.to.is_some() && source.parts.len() > 1 {
        return Err(Failure::Usage(
            "--to: the file holds several groups; choose one with --group".to_owned(),
        ));
    }
    let new = NewGroups {
        protocol: args.consensus_protocol.as_deref().map(str::to_lowercase),
        members: Some(items(&args.members)).filter(|members| !members.is_empty()),
        generation: args.generation,
    };
    let restored = block_on(async {
        let catalogs = source.parts.iter().filter(|it| it.service() == CATALOG);
        let ids = Vec::from_iter(catalogs.map(|it| args.to.unwrap_or(it.group)));
        let loader = Loader::with_catalogs(&args.writer, &ids).await?;
        let plan = loader.plan(&args.file, source, args.to, &args.reading).await?;
        Ok(loader.load(&plan, &new, args.unfinished).await??)
    })?;
    load::report(&restored, output)
}
