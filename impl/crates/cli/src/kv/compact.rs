//! `roadstead kv compact`: discards old revisions.

use serde_json::json;

use roadstead_client::{Consistency, KvClient, KvFailure};
use roadstead_kv::{CompactRequest, RangeRequest};

use super::Target;
use crate::{failure::Failure, output::Output};

const AFTER_HELP: &str = "\
Overwritten and deleted values stay readable at their old revisions, and use memory and disk space \
until they are compacted.

Examples:
  roadstead kv compact                         only the newest revision stays readable
  roadstead kv compact 1000                    discard revisions below 1000
  roadstead kv compact --physical              wait until their data is deleted, too";

/// Discard the key history before a revision
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// Oldest revision that stays readable [default: the newest]
    #[arg(value_parser = clap::value_parser!(i64).range(1..))]
    revision: Option<i64>,
    /// Wait until the data is deleted
    #[arg(long)]
    physical: bool,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let (revision, physical) = (args.revision, args.physical);
    let compacted = args.target.ask(|kv| compact(kv, revision, physical))?;
    let text = format!("revisions below {compacted} are compacted");
    output.value(&json!({ "compacted": compacted }), |_| text)
}

/// Returns the oldest revision that is still readable.
async fn compact(kv: KvClient, revision: Option<i64>, physical: bool) -> Result<i64, KvFailure> {
    let newest = RangeRequest { count_only: true, ..RangeRequest::key("\0") };
    let revision = match revision {
        Some(revision) => revision,
        None => kv.range(newest, Consistency::Linearizable).await?.revision,
    };
    kv.compact(CompactRequest { revision }).await?;
    // Once in any case: few commands that would sweep come to a disk that runs full, and it waits
    // for this.
    while kv.sweep().await?.pending && physical {}
    Ok(revision)
}
