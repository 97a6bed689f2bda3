//! `roadstead kv restore`: loads a backup into new groups.

use std::path::PathBuf;

use bytes::Bytes;
use clap::Args as ClapArgs;
use serde_json::json;

use super::{
    super::{block_on, failure::Failure, output::Output},
    Target,
    save::of_file,
};
use roadstead_client::KvClient;
use roadstead_kv::{BackupReader, CompactRequest, ExportResponse, ImportRequest, Users};
use roadstead_spec::GroupId;

const AFTER_HELP: &str = "\
FILE comes from `roadstead kv save`, or from `etcdctl snapshot save` with a roadstead node. Each \
group in it is restored to
the group of the same number, which must be there and empty, and which nobody should use before \
the command has ended.
If it fails in the middle, remove the group, add it again with a higher --generation, and begin \
anew.

Examples:
  roadstead group add 9 --members 1,2,3 --consensus-protocol raft
  roadstead kv restore keys.backup --group 9   the one group of the file becomes group 9";

/// Leases that one command grants.
const LEASES_MAX: usize = 10_000;

/// Write the data of a file into new groups
#[derive(ClapArgs, Debug)]
#[command(after_help = AFTER_HELP)]
pub(super) struct Args {
    /// The file
    file: PathBuf,
    #[command(flatten)]
    target: Target,
}

pub(super) fn run(args: &Args, output: Output) -> Result<(), Failure> {
    let failed = |error| of_file(&args.file, &error);
    let mut file = BackupReader::open(&args.file).map_err(failed)?;
    let restored = block_on(async {
        let mut restored = Vec::<Restored>::new();
        while let Some((group, page)) = file.page().map_err(failed)? {
            if restored.last().is_none_or(|last| last.from != group) {
                let to = match args.target.group.map(GroupId::new) {
                    Some(Some(to)) if restored.is_empty() => to,
                    Some(_) => return Err(several_groups()),
                    None => group,
                };
                restored.push(Restored::begin(args.target.client(to)?, group, &page).await?);
            }
            if let Some(last) = restored.last_mut() {
                last.add(page).await?;
            }
        }
        for group in &mut restored {
            group.finish().await?;
        }
        Ok::<_, Failure>(restored)
    })?;
    let groups = restored.iter().map(|restored| (restored.kv.group().get(), restored.items));
    output.answer(
        || {
            let groups =
                groups.clone().map(|(group, items)| json!({ "group": group, "items": items }));
            json!({ "groups": groups.collect::<Vec<_>>() })
        },
        || {
            let lines = groups
                .clone()
                .map(|(group, items)| format!("restored group {group}: {items} items\n"));
            lines.collect::<String>().into_bytes()
        },
    )
}

fn several_groups() -> Failure {
    Failure::Usage(
        "--group: the file holds several groups, and the first one is restored now; remove it \
         again, and leave the option out: each is restored to the group of its number"
            .to_owned(),
    )
}

/// A group on its way.
struct Restored {
    kv: KvClient,
    from: GroupId,
    /// The last item that is there.
    last: Bytes,
    items: usize,
    revision: i64,
    /// They come last, since they might forbid the rest.
    users: Option<Box<Users>>,
}

impl Restored {
    /// Grants the leases, which are on the first page.
    async fn begin(kv: KvClient, from: GroupId, first: &ExportResponse) -> Result<Self, Failure> {
        for leases in first.leases.chunks(LEASES_MAX) {
            let leases = leases.to_vec();
            kv.import(ImportRequest { leases, ..ImportRequest::default() }).await?;
        }
        let (revision, users) = (first.revision, first.users.clone());
        Ok(Self { kv, from, last: Bytes::new(), items: 0, revision, users })
    }

    /// Writes the items of a page.
    async fn add(&mut self, page: ExportResponse) -> Result<(), Failure> {
        let Some((last, _)) = page.items.last().cloned() else { return Ok(()) };
        self.items += page.items.len();
        let after = std::mem::replace(&mut self.last, last);
        let items = ImportRequest { after, items: page.items, ..ImportRequest::default() };
        self.kv.import(items).await?;
        Ok(())
    }

    async fn finish(&mut self) -> Result<(), Failure> {
        if self.items > 0 {
            self.kv.compact(CompactRequest { revision: self.revision }).await?;
        }
        if self.users.is_some() {
            let (after, users) = (self.last.clone(), self.users.take());
            self.kv.import(ImportRequest { after, users, ..ImportRequest::default() }).await?;
        }
        Ok(())
    }
}
