//! `roadstead kv save`: a backup of a group.

use std::{io, path::PathBuf};

use serde_json::json;

use super::{Target, read::Freshness};
use crate::{
    admin::Admin,
    backup::download::{Downloader, Runtime},
    failure::Failure,
    output::Output,
    progress::progress,
};
use roadstead_kv::RangeRequest;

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
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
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
    args.target.refuse_verify("save")?;
    let failed = |error: io::Error| Failure::of_file(&args.file, &error);
    let mut file = crate::backup::destination(&args.file)?;
    let is_stream = file.is_stream();
    let (group, token) = args.target.ask(async |kv| {
        // Waits for the group, and logs in if necessary.
        let any = RangeRequest { count_only: true, ..RangeRequest::key("k") };
        kv.range(any, args.consistency.into()).await?;
        Ok::<_, Failure>((kv.group().get(), kv.token()))
    })?;
    let (endpoints, bearer) =
        (&args.target.writer.endpoints, token.map(|it| format!("Bearer {it}")));
    let downloader = Downloader {
        admin: Admin::with(endpoints.timeout, bearer.as_deref(), endpoints.tls()?)?,
        runtime: Runtime::start()?,
        route: "export",
        consistency: args.consistency,
        patience: endpoints.timeout,
        bar: progress(0, "{bytes}"),
    };
    let items = downloader.save((group, &endpoints.nodes()), &mut file, failed)?;
    downloader.bar.finish_and_clear();
    file.keep().map_err(failed)?;
    let said = format!("saved group {group}: {items} items\n");
    if is_stream {
        eprint!("{said}");
        return Ok(());
    }
    output.answer(|| json!({ "group": group, "items": items }), || said.into_bytes())
}
