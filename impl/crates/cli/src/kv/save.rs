//! `roadstead kv save`: a backup of a group.

use std::{
    fs::{self, File},
    io::{self, BufWriter, Write as _},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

use clap::Args as ClapArgs;
use serde_json::json;

use super::{
    super::{failure::Failure, output::Output},
    Target,
    read::Freshness,
};
use roadstead_client::{Consistency, KvClient};
use roadstead_kv::{BackupWriter, ExportRequest, Response};

const AFTER_HELP: &str = "\
The file holds the keys as they are when the command begins, without their history, and leases, \
users and roles. Writes may
go on meanwhile. FILE is replaced when the new one is whole, and only its owner may read it.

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
    /// The file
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
    let part = {
        let mut name = args.file.clone().into_os_string();
        name.push(".part");
        PathBuf::from(name)
    };
    let consistency = args.consistency.into();
    let written = args.target.at(&[], output).ask(async |kv| save(&kv, &part, consistency).await);
    let (group, items) = written.inspect_err(|_| drop(fs::remove_file(&part)))?;
    fs::rename(&part, &args.file).map_err(|error| of_file(&args.file, &error))?;
    output.answer(
        || json!({ "group": group, "items": items }),
        || format!("saved group {group}: {items} items\n").into_bytes(),
    )
}

/// Returns the group and the number of its items.
async fn save(
    kv: &KvClient,
    path: &Path,
    consistency: Consistency,
) -> Result<(i32, usize), Failure> {
    let failed = |error: io::Error| of_file(path, &error);
    // It holds the key that signs tokens. A file that an earlier run has left may be open to others.
    let _ = fs::remove_file(path);
    let file = File::options().write(true).create_new(true).mode(0o600).open(path);
    let mut file = BufWriter::new(file.map_err(failed)?);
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
    file.into_inner().map_err(|error| failed(error.into()))?.sync_all().map_err(failed)?;
    Ok((kv.group().get(), items))
}

/// A file that cannot be read or written.
pub(super) fn of_file(path: &Path, error: &dyn std::fmt::Display) -> Failure {
    Failure::failed(format!("{}: {error}", path.display()))
}
