//! `roadstead kv history` and `roadstead kv cas`: versions of one key.

use super::{Target, print::kvs_json};
use crate::{failure::Failure, output::Output};
use roadstead_kv::{KeyValue, PutRequest};
use serde_json::json;

const HISTORY_HELP: &str = "\
Prints version and value, newest first, back to the key's creation or to the last compaction.

Example:
  roadstead kv history hello --top 3";

const CAS_HELP: &str = "\
Exits with 1 and prints the current version if the version does not match.

Examples:
  roadstead kv cas lock 0 mine        only if there is no such key
  roadstead kv cas lock 1 yours";

/// Read the earlier values of a key
#[derive(clap::Args, Debug)]
#[command(after_help = HISTORY_HELP)]
pub(crate) struct History {
    /// The key
    #[arg(allow_hyphen_values = true)]
    key: String,
    /// Print only the newest N versions
    #[arg(long, value_name = "N")]
    top: Option<usize>,
    #[command(flatten)]
    target: Target,
}

/// Set a key if its version matches (compare-and-swap)
#[derive(clap::Args, Debug)]
#[command(after_help = CAS_HELP)]
pub(crate) struct Cas {
    /// The key
    #[arg(allow_hyphen_values = true)]
    key: String,
    /// Expected version of the key; 0 if the key must not exist
    #[arg(value_name = "VERSION")]
    expected: i64,
    /// The new value
    #[arg(allow_hyphen_values = true)]
    value: String,
    #[command(flatten)]
    target: Target,
}

pub(super) fn history(args: &History, output: Output) -> Result<(), Failure> {
    let encoding = args.target.encoding();
    let (key, top) = (encoding.read_key(&args.key)?, args.top.unwrap_or(usize::MAX));
    let found = args.target.ask(|kv| async move { kv.history(key, top).await })?;
    let line = |it: &KeyValue| {
        [format!("{} ", it.version).into(), encoding.write(&it.value), vec![b'\n']].concat()
    };
    output.answer(
        || json!({"kvs": kvs_json(&found, encoding)}),
        || found.iter().flat_map(line).collect(),
    )
}

pub(super) fn cas(args: &Cas, output: Output) -> Result<(), Failure> {
    let encoding = args.target.encoding();
    let put = PutRequest::new(encoding.read_key(&args.key)?, encoding.read(&args.value)?);
    let done = args.target.ask(|kv| async move { kv.txn(put.if_version(args.expected)).await })?;
    match done.conflict() {
        Some(conflict) => Err(Failure::refused(conflict)),
        None => output.value(&json!({"revision": done.revision}), |_| "OK".to_owned()),
    }
}
