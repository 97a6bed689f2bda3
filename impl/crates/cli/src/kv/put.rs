//! `roadstead kv put`: sets a key.

use std::io::{self, Read};

use bytes::Bytes;

use roadstead_kv::PutRequest;

use super::{
    Target,
    print::{put_json, put_text},
    text::Encoding,
};
use crate::{failure::Failure, output::Output};

const AFTER_HELP: &str = "\
Prints OK once a quorum of the members has stored the write durably.

Examples:
  roadstead kv put hello world
  roadstead kv put hello again --prev-kv --group 3
  roadstead kv put picture < picture.png";

/// Set a key
#[derive(clap::Args, Debug)]
#[command(after_help = AFTER_HELP)]
pub(crate) struct Args {
    /// The key
    #[arg(allow_hyphen_values = true)]
    key: String,
    /// The value [default: the bytes of stdin]
    #[arg(allow_hyphen_values = true)]
    value: Option<String>,
    /// Also print the previous key and value
    #[arg(long)]
    prev_kv: bool,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let encoding = args.target.encoding();
    let key = encoding.read_key(&args.key)?;
    let value = match &args.value {
        Some(value) => encoding.read(value)?,
        None => read_stdin(encoding)?,
    };
    let request = PutRequest { prev_kv: args.prev_kv, ..PutRequest::new(key, value) };
    let response = super::tenant::call(&args.target, async |it| it.put(&request).await)
        .unwrap_or_else(|| args.target.ask(|kv| async move { kv.put(request).await }))?;
    output.answer(|| put_json(&response, encoding), || put_text(&response, encoding))
}

fn read_stdin(encoding: Encoding) -> Result<Bytes, Failure> {
    let mut bytes = Vec::new();
    io::stdin()
        .read_to_end(&mut bytes)
        .map_err(|error| Failure::failed(format!("stdin: {error}")))?;
    match encoding {
        Encoding::Text => Ok(bytes.into()),
        Encoding::Hex => encoding.read(String::from_utf8_lossy(&bytes).trim()),
    }
}
