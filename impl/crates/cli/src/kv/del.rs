//! `roadstead kv del`: deletes keys.

use super::{
    Target,
    print::{delete_json, delete_text},
    txn_json::delete,
};
use crate::{failure::Failure, output::Output};

const AFTER_HELP: &str = "\
Prints how many keys were deleted.

Examples:
  roadstead kv del hello
  roadstead kv del user/ --prefix
  roadstead kv del a c                         from \"a\" to before \"c\"";

/// Delete a key, a range of keys, or all keys with a prefix
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// The key, or the start of the range
    #[arg(allow_hyphen_values = true)]
    key: String,
    /// End of the range (exclusive)
    #[arg(allow_hyphen_values = true, conflicts_with = "prefix")]
    end: Option<String>,
    /// All keys that begin with KEY
    #[arg(long)]
    prefix: bool,
    /// Also print the deleted keys and values
    #[arg(long)]
    prev_kv: bool,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let encoding = args.target.encoding();
    let mut request = delete(encoding, &args.key, args.end.as_deref(), args.prefix)?;
    request.prev_kv = args.prev_kv;
    let response = super::tenant::call(&args.target, async |it| it.delete(&request).await)
        .unwrap_or_else(|| args.target.ask(|kv| async move { kv.delete(request).await }))?;
    output.answer(|| delete_json(&response, encoding), || delete_text(&response, encoding))
}
