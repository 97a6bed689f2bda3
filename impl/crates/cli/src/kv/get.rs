//! `roadstead kv get`: one key, or all with a prefix.

use super::{Target, read::Read, txn_json::get};
use crate::{failure::Failure, output::Output};

const AFTER_HELP: &str = "\
Prints the key and the value on separate lines, or nothing if the key does not exist.

Examples:
  roadstead kv get hello
  roadstead kv get hello --value-only
  roadstead kv get user/ --prefix --keys-only --limit 10
  roadstead kv get hello --rev 5 --json";

/// Read a key, or all keys with a prefix
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// The key
    #[arg(allow_hyphen_values = true)]
    key: String,
    /// All keys that begin with KEY
    #[arg(long)]
    prefix: bool,
    #[command(flatten)]
    read: Read,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let range = get(args.target.encoding(), &args.key, None, args.prefix)?;
    args.read.run(&args.target, range, output)
}
