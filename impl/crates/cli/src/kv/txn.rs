//! `roadstead kv txn`: several operations, atomically.

use std::{io, path::PathBuf};

use roadstead_base::input;
use roadstead_kv::TxnRequest;

use super::{
    Target,
    print::{txn_json, txn_text},
    text::Encoding,
    txn_json::from_json,
    txn_text::from_text,
};
use crate::{failure::Failure, output::Output};

const AFTER_HELP: &str = r#"As text, a transaction has three parts, separated by blank lines:
the comparisons, the operations to run if all of them succeed, and the operations to run otherwise.

  value("account") = "100"         also version, create, mod, lease; =, !=, <, >
                                   (blank line)
  put account 90
  get account
                                   (blank line)
  get account

Operations: put KEY VALUE, get KEY [END], del KEY [END], with --prefix (get, del) and --prev-kv (put, del). Words with spaces go in double quotes.
As JSON (which may nest transactions):

  {"compare": [{"target": "value", "key": "account", "result": "=", "value": "100"}],
   "success": [{"put": {"key": "account", "value": "90"}}, {"get": {"key": "account"}}],
   "failure": [{"txn": {"success": [{"del": {"key": "account", "prefix": true}}]}}]}

Examples:
  roadstead kv txn < transfer.txt
  roadstead kv txn transfer.json --json
  printf 'version("lock") = 0\n\nput lock me\n\nget lock\n' | roadstead kv txn"#;

/// Run an atomic transaction: compare keys, then apply the success or the failure operations
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// A file with the transaction [default: stdin]
    file: Option<PathBuf>,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let encoding = args.target.encoding();
    let text = match &args.file {
        Some(file) => input::read_text(file).map_err(|error| Failure::of_file(file, &error))?,
        None => {
            input::text(io::stdin()).map_err(|error| Failure::failed(format!("stdin: {error}")))?
        }
    };
    let request = parse(&text, encoding)?;
    let response = args.target.ask(|kv| async move { kv.txn(request).await })?;
    output.answer(|| txn_json(&response, encoding), || txn_text(&response, encoding))
}

/// JSON begins with a brace, which no line of the text form does.
fn parse(text: &str, encoding: Encoding) -> Result<TxnRequest, Failure> {
    if text.trim_start().starts_with('{') {
        from_json(text, encoding)
    } else {
        from_text(text, encoding)
    }
}
