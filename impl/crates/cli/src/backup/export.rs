//! `roadstead backup export`: writes one `kv` group in another system's format.

use crate::{endpoints::Writer, failure::Failure, kv::Freshness, output::Output};
use roadstead_backup::{Destination, Error, EtcdInput, SnapshotOwner, Source, write_etcd_snapshot};
use roadstead_command::terminal;
use roadstead_spec::tenant::Policy;
use std::path::{Path, PathBuf};

const AFTER_HELP: &str = "\
The snapshot contains the keys with their revisions and history, and the leases, users and roles. \
`etcdutl snapshot restore` and `roadstead backup restore` can read it. FILE is replaced only when \
the new one is complete. An export from a cluster needs a temporary file of the same size, in \
$TMPDIR.

Examples:
  roadstead backup export --format etcd --group 1 snapshot.db
  roadstead backup export --format etcd --group 3 --from all.backup orders.db";

#[derive(Clone, Copy, Debug, clap::ValueEnum)]
enum Format {
    Etcd,
}

/// Export a kv group as an etcd snapshot
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Output path or s3://BUCKET/KEY; `-` writes to standard output
    file: PathBuf,
    /// Output format
    #[arg(long, value_enum)]
    format: Format,
    /// Group to export [default: the only kv group]
    #[arg(long, value_name = "ID", value_parser = clap::value_parser!(i32).range(0..))]
    group: Option<i32>,
    /// Read the group from this backup instead of a running cluster
    #[arg(long, value_name = "BACKUP", conflicts_with = "consistency")]
    from: Option<PathBuf>,
    /// Read consistency; `stale` exports one member's local data, and needs no quorum
    #[arg(long, value_enum, default_value_t = Freshness::Linearizable)]
    consistency: Freshness,
    #[command(flatten)]
    writer: Writer,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let Args { file, format: Format::Etcd, from, writer, .. } = args;
    let destination = super::destination(file)?;
    let source;
    let (group, input) = if let Some(from) = from {
        source = open(from, args)?;
        (source.parts[0].group, EtcdInput::Part(&source, 0))
    } else {
        let group = args.group.map_or_else(|| only_group(&kv_groups(writer)?), Ok)?;
        let (downloader, inventory) = super::save::connect(writer, &[group], args.consistency)?;
        let export = super::save::fetch(&downloader, &inventory, group)?;
        (group, EtcdInput::Once(Box::new(export)))
    };
    write(input, (file, destination), (group, None), output)
}

/// Writes the snapshot of a group, which may be a tenant's, and reports it.
pub(crate) fn write(
    input: EtcdInput<'_>,
    (file, mut destination): (&Path, Destination),
    (group, tenant): (i32, Option<&Policy>),
    output: Output,
) -> Result<(), Failure> {
    let what = tenant.map_or_else(|| format!("group {group}"), |it| format!("tenant {}", it.name));
    let owner = tenant.map(|it| SnapshotOwner::Tenant(it.id));
    let revision =
        write_etcd_snapshot(input, owner, &mut destination).map_err(|error| match error {
            Error::Io(_) => Failure::of_file(file, &error),
            _ => Failure::failed(format!("cannot export {what}: {error}")),
        })?;
    let is_stream = destination.is_stream();
    destination.keep().map_err(|error| Failure::of_file(file, &error))?;
    let text = format!("exported {what} at revision {revision}\n");
    if is_stream {
        terminal::report(text.trim_end());
        return Ok(());
    }
    output.answer(|| serde_json::json!({ "group": group, "revision": revision }), || text.into())
}

/// Opens a backup, and keeps only the requested group.
fn open(from: &Path, args: &Args) -> Result<Source, Failure> {
    let resolved = |path: &Path| std::fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
    if resolved(from) == resolved(&args.file) {
        return Err(Failure::Usage(
            "the output file would overwrite the --from backup; choose another file name"
                .to_owned(),
        ));
    }
    let mut source = Source::open(from, true).map_err(|error| Failure::of_file(from, &error))?;
    let groups = source.parts.iter().filter(|it| it.service() == "kv").map(|it| it.group);
    let group = args.group.map_or_else(|| only_group(&Vec::from_iter(groups)), Ok)?;
    source.parts.retain(|it| it.group == group);
    if source.parts.is_empty() {
        return Err(Failure::Usage(format!(
            "the backup has no group {group}; `roadstead backup show` lists its groups"
        )));
    }
    Ok(source)
}

fn kv_groups(writer: &Writer) -> Result<Vec<i32>, Failure> {
    let (_, inventory) = super::save::connect(writer, &[], Freshness::Stale)?;
    let groups = inventory.groups.into_iter().filter(|(_, it)| it.status.service == "kv");
    Ok(groups.map(|(id, _)| id).collect())
}

fn only_group(groups: &[i32]) -> Result<i32, Failure> {
    match groups {
        [group] => Ok(*group),
        [] => Err(Failure::refused("there is no kv group to export")),
        _ => Err(Failure::Usage(format!(
            "there are {} kv groups, and an etcd snapshot holds one; choose it with --group",
            groups.len()
        ))),
    }
}
