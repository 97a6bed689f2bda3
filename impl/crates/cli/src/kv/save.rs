//! `roadstead kv save`: a backup of a group.

use std::{
    io,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

use clap::Args as ClapArgs;
use serde_json::json;

use super::{
    super::{
        admin::{Admin, AdminError},
        backup::download::{Downloader, Runtime},
        failure::Failure,
        output::Output,
        progress::progress,
    },
    Target,
    read::Freshness,
};
use roadstead_backup::{Destination, Export, Manifest, file::Writer};
use roadstead_kv::{ExportRequest, restore::is_item};

const AFTER_HELP: &str = "\
The file holds the keys as they are when the command begins, with their history, leases, users \
and roles. Writes and compactions can continue meanwhile. FILE is replaced when the new file is \
complete, and only its owner may read it.
`roadstead backup save` saves all groups, of any service.

Examples:
  roadstead kv save keys.backup
  roadstead kv save orders.backup --group 3
  roadstead kv restore orders.backup           into a new group 3
  roadstead kv save rest.backup --group 3 --consistency stale --endpoints 10.0.0.3:7400
                                               this node's replica of a group without a leader";

/// Write a group's data to a file
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// Output path or s3://BUCKET/KEY; `-` writes to standard output
    file: PathBuf,
    /// A linearizable backup has every acknowledged write; a stale one has the endpoint's local
    /// state
    #[arg(long, value_enum, default_value_t = Freshness::Linearizable)]
    consistency: Freshness,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    if args.target.verify.is_some() {
        return Err(Failure::Usage(
            "`kv save` cannot verify PBFT signatures; omit --verify, and connect to a node that \
             you trust"
                .to_owned(),
        ));
    }
    let failed = |error: io::Error| Failure::of_file(&args.file, &error);
    let mut file = crate::backup::destination(&args.file)?;
    let is_stream = file.is_stream();
    let (group, token) = args.target.ask(async |kv| {
        // Waits for the group, logs in if necessary, and fails unless the caller may save it.
        kv.export(ExportRequest::default(), args.consistency.into()).await?;
        Ok::<_, Failure>((kv.group().get(), kv.token()))
    })?;
    let items = download(args, group, token, &mut file)?;
    file.keep().map_err(failed)?;
    let said = format!("saved group {group}: {items} items\n");
    if is_stream {
        eprint!("{said}");
        return Ok(());
    }
    output.answer(|| json!({ "group": group, "items": items }), || said.into_bytes())
}

/// Returns the number of items.
fn download(
    args: &Args,
    group: i32,
    token: Option<String>,
    file: &mut Destination,
) -> Result<usize, Failure> {
    let (endpoints, bearer) = (&args.target.endpoints, token.map(|it| format!("Bearer {it}")));
    let failed = |error: io::Error| Failure::of_file(&args.file, &error);
    let downloader = Downloader {
        admin: Admin::with(endpoints.timeout, bearer.as_deref(), endpoints.tls()?)?,
        runtime: Runtime::start()?,
        route: "export",
        consistency: args.consistency,
        bar: progress(0, "{bytes}"),
    };
    let (mut nodes, mut errors) = (endpoints.nodes().into_iter(), Vec::new());
    let mut next = |errors: &mut Vec<String>| {
        let mut note = |error: AdminError| errors.push(error.to_string());
        nodes.find_map(|it| downloader.open(group, &it).map_err(&mut note).ok())
    };
    let advice = "check that an endpoint serves the admin API, which an embedded node does only \
                  with the `http` feature, and run the command again";
    let mut export =
        next(&mut errors).ok_or_else(|| Failure::unavailable(errors.join("; "), advice))?;
    let mut writer = Writer::new(file).map_err(failed)?;
    loop {
        let items = Arc::new(AtomicUsize::new(0));
        let Err(error) = writer.group(counted(export, Arc::clone(&items))).map_err(failed)? else {
            writer.finish_with(&Manifest::of_selection()).map_err(failed)?;
            return Ok(items.load(Relaxed));
        };
        errors.push(error);
        export = next(&mut errors)
            .ok_or_else(|| Failure::unavailable(errors.join("; "), "run the command again"))?;
    }
}

/// Counts the changes of keys, as a restore does.
fn counted(export: Export, items: Arc<AtomicUsize>) -> Export {
    let provenance = export.provenance.clone();
    let counted = Export::new(export.header.clone(), move |visit| {
        export.scan(&mut |key, value| {
            items.fetch_add(is_item(key).into(), Relaxed);
            visit(key, value)
        })
    });
    counted.with_provenance(provenance)
}
