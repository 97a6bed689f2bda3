//! `roadstead kv save`: a backup of a group.

use std::{
    collections::BTreeSet,
    io::{self, BufWriter},
    path::{Path, PathBuf},
};

use bytes::Bytes;
use clap::Args as ClapArgs;
use serde_json::json;

use super::{
    super::{failure::Failure, output::Output},
    Target,
    read::Freshness,
};
use roadstead_base::api_types::RoutedParts;
use roadstead_client::{Consistency, KvClient};
use roadstead_kv::{BackupWriter, ExportRequest, Response};

const AFTER_HELP: &str = "\
The file holds the keys as they are when the command begins, without their history, and leases, \
users and roles. Writes may
go on meanwhile. FILE is replaced when the new one is whole, and only its owner may read it.
`roadstead backup save` saves all groups, of any service.

Examples:
  roadstead kv save keys.backup
  roadstead kv save orders.backup --group 3
  roadstead kv restore orders.backup           into a new group 3
  roadstead kv save rest.backup --group 3 --consistency stale --endpoints 10.0.0.3:7400
                                               what this node has, of a group without a leader";

/// Write a group's data to a file
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// The file; - is standard output
    file: PathBuf,
    /// Whether the file must hold every write that was acknowledged before, or may be what the node
    /// at the endpoint has
    #[arg(long, value_enum, default_value_t = Freshness::Linearizable)]
    consistency: Freshness,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    if args.target.verify.is_some() {
        return Err(Failure::Usage(
            "a backup is not verified; leave --verify out, and name a node that you trust"
                .to_owned(),
        ));
    }
    let failed = |error: io::Error| Failure::of_file(&args.file, &error);
    let destination = crate::backup::destination(&args.file)?;
    let (is_stream, mut file) = (destination.is_stream(), BufWriter::new(destination));
    let (group, items) = args.target.at(&[], output).ask(async |kv| {
        let items = save(&kv, (&mut file, &args.file), args.consistency.into()).await?;
        warn_of_others(args, kv.group().get(), output).await;
        Ok::<_, Failure>((kv.group().get(), items))
    })?;
    file.into_inner().map_err(|error| failed(error.into_error()))?.keep().map_err(failed)?;
    let said = format!("saved group {group}: {items} items\n");
    if is_stream {
        eprint!("{said}");
        return Ok(());
    }
    output.answer(|| json!({ "group": group, "items": items }), || said.into_bytes())
}

/// Whoever names no group may believe that the file has all keys.
async fn warn_of_others(args: &Args, saved: i32, output: Output) {
    let all = Bytes::from_static(&[0]);
    let at = args.target.at(&[(&all, &all)], output);
    if args.target.group.is_none()
        && let Ok(Ok(RoutedParts { parts, .. })) = at.question("/v1/routes").await
    {
        let others =
            BTreeSet::from_iter(parts.iter().filter_map(|it| it.group).filter(|it| *it != saved));
        let others = Vec::from_iter(others.iter().map(|group| format!("group {group}"))).join(", ");
        if !others.is_empty() {
            output.warn(&format!(
                "the file lacks the keys that are routed to {others}; `roadstead \
                                  backup save` saves all groups"
            ));
        }
    }
}

/// Returns the number of items.
async fn save(
    kv: &KvClient,
    (file, path): (&mut impl io::Write, &Path),
    consistency: Consistency,
) -> Result<usize, Failure> {
    let failed = |error: io::Error| Failure::of_file(path, &error);
    let (mut writer, mut request, mut items) =
        (BackupWriter::default(), ExportRequest::default(), 0);
    file.write_all(&writer.begin()).map_err(failed)?;
    loop {
        let page = kv.export(request, consistency).await?;
        items += page.items.len();
        request = ExportRequest { after: page.through.clone(), revision: page.revision };
        let answer = Response::encode(&Ok(Response::Export(page)));
        file.write_all(&writer.page(kv.group(), &answer)).map_err(failed)?;
        file.write_all(&answer).map_err(failed)?;
        if request.after.is_empty() {
            break;
        }
    }
    file.write_all(&writer.end()).map_err(failed)?;
    Ok(items)
}
